'use strict';

// Tells people about each message: in the log, in the failure log, and by counts for CloudWatch.

const { textLog } = require('../ground/log');
const { reason, sqlstate, withFix } = require('../ground/errors');
const { bytes, literal, schema } = require('../ground/sql');
const { judge } = require('./verdict');
const { within } = require('../ground/deadline');

/** @import { Invocation } from './invocation.js' */
/** @import { Level, Log } from '../ground/log.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Verdict } from './verdict.js' */

/** The other metrics have the names of their outcomes. */
const METRICS = { duplicate: 'duplicates', mismatch: 'mismatches' };

/** If a large batch does not fit, a line for each message that has not started would use up the reserve. The metric counts all. */
const NOT_STARTED_LINES_MAX = 100;

/** How long the failure log may delay the response. */
const FAILURE_LOG_MS = 1000;

const FAILURE_LOG_FIX = 'run the migrations (`npx lambda-inbox migrate`), grant the role INSERT on inbox_failure, or switch the log off';

/** @type {(invocation: Invocation, messages: Message[]) => Promise<void>} */
async function report(invocation, messages) {
  const { consumer, settings, log, context, runsTransactions } = invocation;
  const judged = messages.map((message) => ({ message, verdict: judge(message, runsTransactions) }));
  const metrics = [];
  let notStarted = 0;
  for (const { message, verdict } of judged) {
    const { record, key, isNoted } = message;
    const isParked = message.isInTable && !message.isStored;
    const fields = { message_id: record.messageId, key: key?.id, outcome: verdict.outcome, reason: verdict.reason };
    const [level, text] = (settings.logsText ? sentence : line)(message, verdict);
    // The command `invoke` and the test helper show the outcomes themselves.
    const isShown = context?.printOutcome && (level === 'info' || runsTransactions);
    const isTooMany = verdict.outcome === 'not_started' && level === 'info' && (notStarted += 1) > NOT_STARTED_LINES_MAX;
    if (!isShown && !isTooMany) log(level, text, settings.logsText ? { message_id: record.messageId } : fields);
    if (isParked && isNoted && !isShown) {
      log('error', 'record parked: see `inboxctl parked`', settings.logsText ? { message_id: record.messageId } : fields);
    }
    if (verdict.outcome === 'duplicate') warnOfLastingId(message, log);
    message.outcome = verdict.outcome;
    context?.printOutcome?.(record.messageId, isParked ? 'parked' : verdict.outcome, withoutStack(verdict), !runsTransactions);

    if (runsTransactions || !verdict.isViolation) metrics.push(METRICS[verdict.outcome] ?? verdict.outcome);
    if (verdict.isViolation) metrics.push('boundary_violations');
    if (key?.isWeak) metrics.push('weak_ids');
    if (isParked && isNoted) metrics.push('parked');
  }
  count(consumer, metrics);
  if (settings.failureLog) await writeFailureLog(invocation, judged);
}

/** @type {(verdict: Verdict) => string | undefined} */
const withoutStack = (verdict) => verdict.reason?.replace(/(\n +at .*)+$/, '');

/**
 * The level and text that Rust logs. Outcome and reason are fields.
 * @type {(message: Message, verdict: Verdict) => [Level, string]}
 */
function line({ done, item, isInTable, isNoted }, { outcome, isBug }) {
  if (isBug) return ['error', 'the handler has a bug'];
  if ((done && outcome === 'mismatch') || (isInTable && !isNoted)) return ['warn', 'record skipped'];
  if (done) return outcome === 'duplicate' ? ['info', 'duplicate skipped'] : ['debug', 'record done'];
  const waits = outcome === 'busy' || outcome === 'not_started';
  return [waits ? 'info' : 'warn', item ? `record ${waits ? 'waits' : 'failed'}` : 'record reported to SQS'];
}

/**
 * What exactlyOnce logs behind the message's id, if it has no logger.
 * @type {(message: Message, verdict: Verdict) => [Level, string]}
 */
function sentence({ done, claimed, isInTable, isStored }, { outcome, reason: why = '', isBug }) {
  const andThen = isInTable ? '' : ' and comes back';
  if (outcome === 'duplicate') return [isBug ? 'error' : 'info', `was processed before, and is skipped${isBug ? `, but ${why}` : ''}`];
  if (isBug) return ['error', why];
  if (outcome === 'mismatch' && done) return ['warn', `is a mismatch, and IS SKIPPED; set mismatch: 'report' to keep such messages: ${why}`];
  if (outcome === 'mismatch') return ['error', `is a mismatch${andThen}: ${why}`];
  if (outcome === 'busy') return ['info', `is busy${andThen}: ${why}`];
  if (outcome === 'poison') return ['error', `can never be processed: ${why}`];
  if (outcome === 'failed') return ['error', `failed${andThen}${claimed === 'yes' ? '' : ' before it was claimed'}: ${why}`];
  return isInTable && !isStored ? ['error', `is skipped, because ${why}`] : ['debug', outcome];
}

/**
 * Nothing depends on it: if it cannot be written, the response stays the same.
 * @type {(invocation: Invocation, judged: { message: Message, verdict: Verdict }[]) => Promise<void>}
 */
async function writeFailureLog({ consumer, query, rollBack, log, ends }, judged) {
  const failed = judged.filter(({ verdict }) => ['failed', 'poison', 'mismatch', 'unknown'].includes(verdict.outcome));
  const calls = failed.map(({ message: { key, record, error }, verdict }) => {
    const [ids, state] = [[key?.source, key?.id, record.messageId].map(bytes), sqlstate(error)];
    const receives = /^\d{1,9}$/.exec(record.attributes?.ApproximateReceiveCount)?.[0] ?? 1;
    const why = bytes(withoutStack(verdict)?.replaceAll('\0', '').slice(0, 2000) ?? '');
    return `CAST(${schema()}.log_failure(${[literal(consumer), ...ids, literal(verdict.outcome), state ? literal(state) : 'NULL', why, receives]}) AS text)`;
  });
  if (!calls.length) return;
  const sql = `SELECT array_to_string(ARRAY[${calls}], '')`;
  // If `query` has left a transaction open, the next question would fail in it.
  const write = async () => Promise.resolve(query(sql)).finally(rollBack);
  await within(Math.min(FAILURE_LOG_MS, (ends - Date.now()) / 2), write()).catch((error) => {
    log('warn', 'the failure log was not written', { count: calls.length, reason: reason(withFix(error, FAILURE_LOG_FIX), 0).replace(sql, '...') });
  });
}

/**
 * For a duplicate. Its sender cannot tell a new event from a second run if both have the same key and body.
 * @type {(message: Message, log: Log) => void}
 */
function warnOfLastingId({ key, record }, log) {
  if (key?.source !== 'outbox' || !key.id.startsWith('ffff')) return;
  const text =
    'a message from an outbox is skipped, because its id is known. That is right after a retry or a restore. If the sender is a clone, or ' +
    'its producer uses keys again, it may be a new event: see "Copies and restores" in the guide "The outbox"';
  log('warn', text, { message_id: record.messageId, key: key.id });
}

/** @type {(consumer: string, messages: Message[], log?: Log) => void} */
function warnOfNil(consumer, messages, log = textLog(consumer)) {
  for (const advice of new Set(messages.flatMap(({ key }) => key?.advice ?? []))) log('warn', advice);
}

/**
 * Writes a line from which CloudWatch counts outcomes, for the alarms of lambda-inbox's template.
 * @type {(consumer: string, outcomes: string[]) => void}
 */
function count(consumer, outcomes) {
  /** @type {Record<string, number>} */
  const counts = {};
  for (const outcome of outcomes) counts[outcome] = (counts[outcome] ?? 0) + 1;
  writeMetrics('inbox', counts, { Unit: 'Count', consumer });
}

/**
 * Writes a line in CloudWatch's embedded metric format. The metrics are named `lambda_inbox.GROUP.NAME`.
 * @type {(group: string, values: Record<string, number>, more?: { Unit?: string, consumer?: string }) => void}
 */
function writeMetrics(group, values, { Unit, consumer } = {}) {
  const function_name = process.env.AWS_LAMBDA_FUNCTION_NAME;
  if (!function_name) return;
  const named = Object.fromEntries(Object.entries(values).map(([name, value]) => [`lambda_inbox.${group}.${name}`, value]));
  const Metrics = Object.keys(named).map((Name) => ({ Name, Unit }));
  const CloudWatchMetrics = [{ Namespace: 'lambda-inbox', Dimensions: [['function_name']], Metrics }];
  const line = { _aws: { Timestamp: Date.now(), CloudWatchMetrics }, function_name, consumer, ...named };
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

module.exports = { count, report, warnOfLastingId, warnOfNil, writeMetrics };
