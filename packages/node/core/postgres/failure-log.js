'use strict';

// Writes why messages have failed into the table inbox_failure.

const { withoutStack } = require('../batch/report');
const { clock } = require('../ground/clock');
const { within } = require('../ground/deadline');
const { reason, sqlstate, withFix } = require('../ground/errors');
const { bytes, literal, schema } = require('../ground/sql');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Judged } from '../outcome/outcomes.js' */

/** How long the failure log may delay the response. */
const FAILURE_LOG_MS = 1000;

const FAILURE_LOG_FIX =
  'run the migrations (`npx --no-install lambda-inbox migrate`), grant the role INSERT on inbox_failure, or disable the failure log';

/**
 * Nothing depends on it: if it cannot be written, the response stays the same.
 * @type {(invocation: PostgresInvocation, judged: Judged[]) => Promise<void>}
 */
async function writeFailureLog({ consumer, form: { write, rollBack }, log, ends }, judged) {
  const failed = judged.filter(({ verdict }) => ['failed', 'poison', 'mismatch', 'unknown'].includes(verdict.outcome));
  const calls = failed.map(({ message: { key, record, state, group, item }, verdict }) => {
    const [ids, code] = [[key?.source, key?.id, record.messageId].map(bytes), sqlstate(state.error)];
    const receives = /^\d{1,9}$/.exec(record.attributes?.ApproximateReceiveCount)?.[0] ?? 1;
    const why = bytes(withoutStack(verdict)?.replaceAll('\0', '').slice(0, 2000) ?? '');
    // A stream's group is left out, because it can be part of the record's data.
    const fifoGroup = bytes(item ? null : group);
    const values = [literal(consumer), ...ids, literal(verdict.outcome), code ? literal(code) : 'NULL', why, receives, fifoGroup];
    return `CAST(${schema()}.log_failed_attempt(${values}) AS text)`;
  });
  if (!calls.length) return;
  const sql = `SELECT array_to_string(ARRAY[${calls}], '')`;
  // If `query` has left a transaction open, the next question would fail in it.
  const writeRows = async () => Promise.resolve(write(sql)).finally(rollBack);
  await within(Math.min(FAILURE_LOG_MS, (ends - clock.now()) / 2), writeRows()).catch((error) => {
    log('warn', 'the failure log was not written', {
      count: calls.length,
      reason: reason(withFix(error, FAILURE_LOG_FIX), 0).replace(sql, '...'),
    });
  });
}

module.exports = { writeFailureLog };
