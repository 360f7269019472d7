'use strict';

// The inbox on Redis. We claim a message's key, run its handler, and then mark the key as done or release it.

const { causeOfMismatch, checkConsumer } = require('../key/key');
const { textLog } = require('../ground/log');
const { keptMs } = require('../key/expiring');
const { OUTSIDE_OF_LAMBDA_MS, READING_OPTIONS, read, readingOf } = require('../record/messages');
const { mismatchOf, warnOfVariables } = require('../settings');
const { RedisBatch } = require('./engine');
const { count, warnOfLastingId, warnOfNil } = require('../batch/report');
const { responseOf } = require('../batch/response');
const { printable, reason } = require('../ground/errors');
const { HELD } = require('../batch/turns');

/** @import { Message } from '../record/messages.js' */
/** @import { Claim } from './engine.js' */

/** The other metrics have the names of their outcomes. */
const METRICS = { mismatch: 'mismatches' };

const OPTIONS = [...READING_OPTIONS, 'mismatch', 'concurrency', 'retention'];

/** @type {typeof import('../../index.js').onceOnRedis} */
function onceOnRedis(consumer, client, handler, options = {}) {
  checkConsumer(consumer);
  if (typeof client?.eval !== 'function' || typeof handler !== 'function') {
    throw new TypeError('onceOnRedis takes a name, a client of node-redis, ioredis or iovalkey (not a promise of one), and a handler');
  }
  for (const name in options) {
    if (!OPTIONS.includes(name)) throw new TypeError(`onceOnRedis has no option "${name}"; it has ${OPTIONS.join(', ')}`);
  }
  const concurrency = options.concurrency ?? Number(process.env.LAMBDA_INBOX_CONCURRENCY?.trim() || 100);
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError('concurrency (or LAMBDA_INBOX_CONCURRENCY) must be a whole number, at least 1');
  }
  const [mismatch, kept] = [mismatchOf(options.mismatch), keptMs(options.retention)];
  const [reading, reports] = [readingOf({ ...options, mismatch }), mismatch === 'report'];
  // The user's own code makes the client from REDIS_URL.
  warnOfVariables(['CONCURRENCY', 'RETENTION', 'MISMATCH_POLICY', 'REDIS_URL'], textLog(consumer));

  return async (event, context) => {
    const { messages, isWhole } = read(event, reading);
    if (isWhole) throw new TypeError('the inbox on Redis takes only events of SQS; other sources need exactlyOnce and Postgres');
    const time = context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS;
    const batch = new RedisBatch({ consumer, client, handler, concurrency, kept, reports, log: textLog(consumer) }, messages, time);
    warnOfNil(consumer, messages);
    await batch.run();
    const { claimOf, problem } = batch;

    // The command `invoke` has it.
    const printOutcome = /** @type {any} */ (context)?.printOutcome;
    for (const message of messages) {
      explain(consumer, message, claimOf.get(message), !printOutcome);
      if (message.outcome === 'duplicates') warnOfLastingId(message, textLog(consumer));
      printOutcome?.(message.record.messageId, message.outcome);
    }
    if (problem) console.error(`lambda-inbox: ${consumer} cannot use Redis: ${problem}`);
    const outcomes = messages.flatMap(({ outcome, key }) => [METRICS[outcome] ?? outcome, ...(key?.isWeak ? ['weak_ids'] : [])]);
    count(consumer, problem ? [...outcomes, 'outages'] : outcomes);
    // A new process has a new connection. But only a response acknowledges the messages that are done.
    const isUnusable = problem && !messages.some(({ done }) => done);
    // Lambda would freeze that handler, and thaw it after a later delivery has gone on with its group.
    const breaksOrder = messages.some((message) => message.group !== undefined && claimOf.get(message)?.state === 'running');
    if (process.env.AWS_LAMBDA_FUNCTION_NAME && (isUnusable || breaksOrder)) {
      const why = breaksOrder ? ', because a handler of a FIFO group still runs; give remote calls a timeout' : '';
      console.error(`lambda-inbox: ${consumer} ends, and the whole batch comes again${why}`);
      process.exit(1);
    }
    return responseOf(messages, ({ done }) => !done);
  };
}

/**
 * Names the outcome of a message, and logs what a person should know.
 * @type {(consumer: string, message: Message, claim: Claim | undefined, logsDuplicates: boolean) => void}
 */
function explain(consumer, message, claim, logsDuplicates) {
  const say = (outcome, text, log = console.error) => {
    message.outcome = outcome;
    if (text) log(`lambda-inbox: ${consumer}, message ${printable(message.record.messageId)} ${text}`);
  };
  if (!claim) say('poison', `can never be processed: ${message.error.message}`);
  else if (claim.runner === message) {
    if (message.done) say(message.isIgnored ? 'ignored' : 'processed');
    else if (message.error) say('failed', `failed and comes back: ${reason(message.error)}`);
    else if (claim.state === 'running') say('failed', 'comes back, because its handler has not ended in time; it keeps its claim');
    else say('unknown', 'has run, but Redis has not confirmed its mark, so it comes back AND MAY RUN AGAIN');
  } else if (message.outcome === 'mismatch') {
    const why = `the same key was marked for another body: ${causeOfMismatch(message.key)}`;
    if (message.done) say('mismatch', `is a mismatch, and IS SKIPPED; set mismatch: 'report' to keep such messages: ${why}`, console.warn);
    else say('mismatch', `is a mismatch and comes back: ${why}`);
  } else if (message.done) say('duplicates', logsDuplicates && 'was processed before, and is skipped', console.info);
  else if (claim.state === 'foreign') say('failed', 'comes back, because its key in Redis has a value that is not from the inbox');
  else if (claim.state === 'busy' || claim.runner) say('busy', 'comes back, because another delivery has claimed it', console.info);
  else say('not_started', `was not started, and comes back${message.isHeld ? `, ${HELD}` : ''}`, console.info);
}

module.exports = { onceOnRedis };
