'use strict';

// Runs the user's handler for one message: gives it `claim`, and stops waiting if it takes too long.

const { isStorable } = require('./key');
const { RESERVE_MS } = require('./messages');
const { withFix } = require('./setup');
const { first, literal, schema } = require('./sql');

/** @import { Claim, Run, SqsRecord } from './index.js' */
/** @import { Key } from './key.js' */
/** @import { Message } from './messages.js' */

/** Thrown by `claim`, so that your transaction is rolled back. */
class Duplicate extends Error {}

/**
 * @type {<R extends SqsRecord>(
 *   consumer: string, message: Message<R>, key: Key, handler: (record: R, claim: Claim) => unknown, limit: number
 * ) => Promise<void>}
 */
async function attempt(consumer, message, key, handler, limit) {
  const { record } = message;
  // The server ends the transaction a little later than we stop waiting. Until then it keeps its locks.
  const ends = Date.now() + limit + RESERVE_MS;
  /** @param {Run} run */
  const ask = async (run) => {
    if (typeof run !== 'function') {
      throw new TypeError('claim takes a function that runs SQL in your transaction, such as (sql) => client.query(sql)');
    }
    // Its record may be parked by now, and its group may have gone on.
    if (message.item && message.wasStopped) throw new Error('this handler was stopped, so it cannot claim its record any more');
    message.claimed = 'asked';
    const values = [consumer, key.id, key.source].map(literal).join(', ');
    const sentAt = /^\d{1,14}$/.test(key.sentAt ?? '') ? `to_timestamp(${key.sentAt} / 1000.0)` : 'NULL';
    const delivery = `${isStorable(record.messageId) ? literal(record.messageId) : 'NULL'}, '${Math.round(ends - Date.now())} ms'`;
    let isNew;
    try {
      isNew = first(await run(`SELECT CAST(${schema()}.claim(${values}, ${sentAt}, ${delivery}) AS text)`));
    } catch (error) {
      message.claimError = error;
      throw error;
    }
    message.claimed = 'yes';
    message.isDuplicate = isNew === 'false';
    if (message.isDuplicate) throw new Duplicate('this message was processed before, so its transaction is rolled back');
    if (isNew !== 'true') throw new TypeError("what you give to claim must return the query's result");
  };
  /** @param {Run} run */
  const claim = (run) => {
    const asked = ask(run).catch((error) => Promise.reject(withFix(error)));
    // If nobody awaits it, a failure must not end the process. The transaction cannot commit then.
    asked.catch(() => {});
    return asked;
  };
  claim.nothing = () => {
    message.outcome = 'ignored';
  };
  Object.assign(message, { outcome: 'processed', claimed: 'no', isRunning: true });
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => {
      message.wasStopped = true;
      reject(new Error(`it was stopped after ${Math.round(limit)} ms`));
    }, limit);
  });
  const handle = async () => {
    try {
      await handler(record, claim);
    } finally {
      message.isRunning = false;
    }
  };
  try {
    await Promise.race([handle(), late]);
  } catch (error) {
    message.error = error ?? new Error('it was rejected without a reason');
  }
  clearTimeout(timer);
}

module.exports = { Duplicate, attempt };
