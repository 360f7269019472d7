'use strict';

// Restricts a real connection that a failed message's leftover work takes after the ROLLBACK. That work may read, because it may be filling
// a cache that later messages wait for. Its queries run in read-only transactions, so the server rejects any write.

const { hasState } = require('../../ground/errors');
const { inOrder } = require('../../ground/in-order');
const { caller } = require('../../ground/place');
const { openJoinedRun } = require('../run');
const { sqlIn, statementsOf, writesOf } = require('../statement');

/** @import { Run } from '../run.js' */

const REFUSED =
  'a write was refused, because the handler that started it has failed. If a timer, queue or socket serves several messages, start it in inbox.outside(), or bind its callbacks with AsyncResource.bind';

const BEGINS = /^(begin|start)\b/i;
const ENDS = /^(commit|end|abort|rollback(?!.*\bto\b))\b/is;

/** The failed runs whose work has already failed a later message. */
const runsThatCausedRetry = new WeakSet();
/** @type {string | undefined} */
let lastRetriedMessageId;

/**
 * Returns the function that sends the connection's queries.
 * @type {(run: InstanceType<typeof Run>, origin?: Error) => (send: (...args: any[]) => Promise<unknown>, args: any[]) => Promise<unknown>}
 */
function readOnlySender(run, origin) {
  const queue = inOrder();
  let isInTransaction = false;
  return (send, args) =>
    queue(async () => {
      const statements = statementsOf(sqlIn(args));
      const escapesReadOnly = statements.some(
        ({ words }, index) => /\bread\s+write\b|^notify\b|\bpg_notify\b/i.test(words) || (ENDS.test(words) && statements[index + 1]),
      );
      if (escapesReadOnly || statements.some((statement) => writesOf(statement).length)) throw refuse(run, origin);
      // A deferrable transaction would wait for the open message, which may be waiting for this read.
      if (!isInTransaction) await send('BEGIN READ ONLY NOT DEFERRABLE');
      const ends = statements.some(({ words }) => ENDS.test(words));
      isInTransaction = !ends && (isInTransaction || statements.some(({ words }) => BEGINS.test(words)));
      try {
        return await send(...args);
      } catch (error) {
        throw hasState(error, /^25006$/) ? refuse(run, origin) : error;
      } finally {
        if (!isInTransaction) await send('COMMIT');
      }
    });
}

/** @type {(run: InstanceType<typeof Run>, origin?: Error) => Error} */
function refuse(run, origin) {
  run.warn(REFUSED, caller(origin));
  // A limiter may have started a job of the open message in this context, and that message must not commit without it. We do this only once
  // per failed run and per open message, because a failed handler may have started an interval that writes for the life of the process.
  const open = openJoinedRun();
  if (open && !runsThatCausedRetry.has(run) && open.messageId !== lastRetriedMessageId) {
    // With the code of a serialization failure, the message is retried at once, so its SQS receive count does not increase.
    open.failure ??= Object.assign(new Error(REFUSED), { code: '40001' });
    runsThatCausedRetry.add(run);
    lastRetriedMessageId = open.messageId;
  }
  return new Error(REFUSED);
}

module.exports = { readOnlySender };
