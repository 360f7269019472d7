'use strict';

// Runs the messages of a batch: their order, and their share of the time.

const { Permanent } = require('./item');
const { RESERVE_MS, isOpen, isSuspect, share, split } = require('./messages');
const { settle } = require('./postgres');
const { isUnstorable, unlisted } = require('./setup');

/** @import { Invocation, Worker } from './invocation.js' */
/** @import { Message } from './messages.js' */

/** An equal part is at least the function's time divided by this. Otherwise no message of a large batch could finish. */
const TURNS_MAX = 100;

/** A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it. */
const TURNS_FAIR = 10;

/** The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late. */
const TURNS_FAIR_IF_DUE = 3;

/** We ask the table after this many messages, so that the last question fits into the reserve. */
const UNSETTLED_MAX = 500;

/**
 * Runs each message that is open, and finds out which have committed. `wereDue` if they are from the table of parked records.
 * @type {(invocation: Invocation, messages: Message[], parking?: InstanceType<typeof import('./parking.js').Parking>, wereDue?: boolean) => Promise<void>}
 */
async function runLanes(invocation, messages, parking, wereDue = false) {
  const { settings: { concurrency }, log, time, ends, runsTransactions } = invocation;
  const isOrdered = Boolean(parking) || messages.some(({ group }) => group !== undefined);
  const lanes = split(messages.filter(isOpen));
  let waiting = lanes.flat().length;
  let wasAnyStopped = false;
  let leastPart = time / TURNS_MAX;
  /** @type {Message[]} */
  const unsettled = [];

  /** The time for a message that is still counted as waiting. @param {Message} message */
  const limitOf = (message) => {
    const [left, others] = [ends - RESERVE_MS - Date.now(), waiting - 1];
    const limit = Math.min(left, share(left, others, time));
    // Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
    return wasAnyStopped && isSuspect(message) ? Math.min(limit, Math.max(left / (Math.ceil(others / concurrency) + 1), leastPart)) : limit;
  };

  /** @type {(message: Message, limit: number, began: number) => Promise<void>} */
  const conclude = async (message, limit, began) => {
    message.hadLittleTime = limit < (wereDue ? (time - RESERVE_MS) / TURNS_FAIR_IF_DUE : time / TURNS_FAIR);
    if (message.wasStopped) wasAnyStopped = true;
    if (!message.error) leastPart = Math.max(leastPart, 2 * (Date.now() - began));
    // Some handlers do it only if all goes well, and the next one gets their connection.
    if (message.claimed && message.error) await invocation.rollBack();
    if (!message.done) unsettled.push(message);
    if (unsettled.length >= (isOrdered ? 1 : UNSETTLED_MAX)) await settle(invocation, unsettled.splice(0));
    if ((parking || runsTransactions) && !message.done && message.outcome !== 'mismatch' && isHopeless(message)) message.outcome = 'poison';
    if (!message.done && message.row) await parking?.note([message]);
  };

  /** @param {Worker} worker */
  const work = async (worker) => {
    /** @type {Message[]} */
    let lane = [];
    const peek = () => (lane.length ? lane : (lane = lanes.shift() ?? []))[0];
    const next = () => {
      const message = peek();
      const limit = message && canRun(message) ? limitOf(message) : 0;
      return limit > 0 ? { message, limit } : undefined;
    };
    for (let message; (message = peek()); ) {
      const [own, began, limit] = [lane, Date.now(), limitOf(message)];
      if (limit <= 0) return log('error', 'starts no more messages, and they come back, because its time is nearly up');
      own.shift();
      waiting -= 1;
      if (canRun(message)) {
        message.outcome = 'processed';
        await worker.attempt(message, limit, next);
      }
      await conclude(message, limit, began);
      // What is behind it in its group must wait for it.
      if (isOrdered && isOpen(message)) waiting -= own.splice(0).length;
    }
  };
  const workers = Array.from({ length: Math.min(concurrency, lanes.length) }, invocation.worker);
  const ended = await Promise.allSettled(workers.map((worker) => work(worker).finally(worker.close)));
  for (const it of ended) if (it.status === 'rejected') throw it.reason;
  // A handler that was stopped may have committed since.
  const stopped = parking || !isOrdered ? messages.filter(({ wasStopped }) => wasStopped) : [];
  await settle(invocation, [...new Set([...unsettled, ...stopped])]);
}

/** Poison and mismatches never reach a handler. @param {Message} message */
const canRun = ({ outcome }) => outcome === 'not_started';

/**
 * Whether a record that has run can never succeed: its handler says so, or the database cannot store its key.
 * @type {(message: Message) => boolean}
 */
function isHopeless({ error, claimError }) {
  return Boolean(error) && (unlisted(error) instanceof Permanent || isUnstorable(claimError));
}

module.exports = { runLanes };
