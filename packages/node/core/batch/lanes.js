'use strict';

// Runs the messages of a batch on Postgres or DynamoDB, by the rule for time.

const { Permanent } = require('../source/item');
const { RESERVE_MS, isOpen, receivesOf } = require('../record/messages');
const { isUnstorable, unlisted } = require('../ground/errors');
const { atOnce, isPatient, lanesOf, turnOf } = require('./turns');
const { endsWithin } = require('../ground/deadline');

/** @import { Invocation, Worker } from './invocation.js' */
/** @import { Message } from '../record/messages.js' */

/** A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it. */
const TURNS_FAIR = 10;

/** The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late. */
const TURNS_FAIR_IF_DUE = 3;

/** A stored record that is stopped has failed only if it had this part of the handlers' time. */
const MOST = 0.8;

/**
 * On one shared connection, a handler's COMMIT can take a neighbour's claim along. Only a claim shows whether it is shared, so the first
 * handler has a head start: the function's time divided by this. A longer one would hold up the handlers of a pool.
 */
const HEAD_START = 50;

/** We ask the table after this many messages, so that the last question fits into the reserve. */
const UNSETTLED_MAX = 500;

/**
 * What only Postgres has. All but `settle` are for other sources than SQS.
 * @typedef {object} OfPostgres
 * @property {(invocation: Invocation, messages: Message[]) => Promise<void>} [settle] Asks which messages have committed.
 * @property {InstanceType<typeof import('../postgres/parking/table.js').Parking>} [parking]
 * @property {InstanceType<typeof import('../postgres/parking/crashes.js').Starts>} [starts]
 * @property {boolean} [wereDue] Whether the messages are from the table of parked records.
 * @property {boolean} [followsSets] Whether the sets of a bulk handler have had part of the time.
 */

/**
 * Runs each message that is open, and finds out which have committed.
 * @type {(invocation: Invocation, messages: Message[], ofPostgres?: OfPostgres) => Promise<void>}
 */
async function runLanes(invocation, messages, { settle = async () => {}, parking, starts, wereDue, followsSets } = {}) {
  const { settings: { concurrency }, log, time, ends, progress, guard, runsTransactions } = invocation;
  const isOrdered = Boolean(parking) || messages.some(({ group }) => group !== undefined);
  const open = messages.filter((it) => isOpen(it) && !it.isBehind);
  const lanes = lanesOf(open).map(untilHeld).filter((lane) => lane.length);
  const firstLanes = lanes.splice(0, guard?.isShared || starts?.isWatched ? 1 : atOnce(open, concurrency));
  const rule = { time, workers: firstLanes.length, isPatient: isPatient('postgres', open) };
  let waiting = lanes.flat().filter(canRun).length;
  /** @type {Message[]} */
  const unsettled = [];

  /** @type {(message: Message, longestSuccess?: number) => number | undefined} */
  const limitOf = (message, longestSuccess = progress.longestSuccess) => {
    const given = { ...rule, ...progress, longestSuccess, elapsed: time - (ends - Date.now()), receives: receivesOf(message) };
    // If we cannot give a handler up, it starts only if it can finish, and it gets all the time, as if nobody waited.
    return turnOf(guard?.isUnsafe ? { ...given, waiting: 0, isPatient: true } : { ...given, waiting });
  };

  /** The longest success, if the handler that began then has succeeded. @param {number} began */
  const longestWith = (began) => Math.max(progress.longestSuccess ?? 0, Date.now() - began);

  /** @type {(message: Message, limit: number, began: number) => Promise<void>} */
  const conclude = async (message, limit, began) => {
    message.hadLittleTime = limit < (wereDue ? (time - RESERVE_MS) / TURNS_FAIR_IF_DUE : time / TURNS_FAIR);
    // It may be merely slow, and a later delivery gives it all the time.
    message.hadLittleTime ||= followsSets || (rule.isPatient && progress.longestSuccess !== undefined);
    message.wasCutShort = wereDue && message.wasStopped && limit < (time - RESERVE_MS) * MOST;
    if (message.wasStopped) progress.wasAnyStopped = true;
    if (hasSucceeded(message)) progress.longestSuccess = longestWith(began);
    // Some handlers do it only if all goes well, and the next one gets their connection.
    if (message.claimed && message.error) await invocation.rollBack();
    if (!message.done) unsettled.push(message);
    if (unsettled.length >= (isOrdered ? 1 : UNSETTLED_MAX)) await settle(invocation, unsettled.splice(0));
    if ((parking || runsTransactions) && !message.done && message.outcome !== 'mismatch' && isHopeless(message)) message.outcome = 'poison';
    if (!message.done && message.row) await parking?.noteFailures([message]);
  };

  /** @type {(worker: Worker, lane: Message[], before?: Promise<void>) => Promise<void>} */
  const work = async (worker, lane, before) => {
    const peek = () => {
      if (!lane.length) {
        lane = lanes.shift() ?? [];
        waiting -= lane.filter(canRun).length;
      }
      return lane[0];
    };
    /** @param {number} began */
    const next = (began) => {
      const message = peek();
      const limit = message && canRun(message) && !starts?.isWatched && limitOf(message, longestWith(began));
      return limit ? { message, limit } : undefined;
    };
    for (let message; (message = peek()); ) {
      if (guard?.isShared) await Promise.resolve(before).then(() => guard.makeWay(ends));
      if (starts?.isWatched && canRun(message) && limitOf(message) && !(await starts.begin(message))) {
        lane.splice(0, message.isStored ? lane.length : 1);
        continue;
      }
      const [own, began, limit] = [lane, Date.now(), limitOf(message)];
      if (!limit) return log('warn', 'starts no more messages, and they come back, because too little of its time is left');
      own.shift();
      if (canRun(message)) {
        message.outcome = 'processed';
        progress.hasAnyStarted = true;
        await worker.attempt(message, limit, () => next(began));
      }
      await conclude(message, limit, began);
      await starts?.end(message);
      // What is behind it in its group must wait for it. In a retry it also waits for one that is parked again.
      if (isOrdered && (isOpen(message) || message.isStored || (wereDue && !message.done))) own.length = 0;
    }
  };
  /**
   * `before` ends with all earlier workers.
   * @type {(lane: Message[], before?: Promise<void>) => Promise<void>}
   */
  const start = async (lane, before) => {
    if (guard && before && guard.isShared === undefined) await endsWithin(time / HEAD_START, Promise.race([guard.isKnownApart, before]));
    const worker = invocation.worker();
    await work(worker, lane, before).finally(worker.close);
    await before;
  };
  /** @type {Promise<void>[]} */
  const workers = [];
  for (const lane of firstLanes) workers.push(start(lane, workers.at(-1)));
  const ended = await Promise.allSettled(workers);
  for (const it of ended) if (it.status === 'rejected') throw it.reason;
  // A handler that was stopped may have committed since.
  const stopped = parking || !isOrdered ? messages.filter(({ wasStopped }) => wasStopped) : [];
  await settle(invocation, [...new Set([...unsettled, ...stopped])]);
}

/** Poison and mismatches never reach a handler. @param {Message} message */
const canRun = ({ outcome }) => outcome === 'not_started';

/** `claim.nothing()` is no success, because it stores no key and so happens again at each delivery. @param {Message} message */
const hasSucceeded = ({ outcome, error, isDuplicate, isIgnored }) => outcome === 'processed' && !error && !isDuplicate && !isIgnored;

/** @type {(lane: Message[]) => Message[]} */
function untilHeld(lane) {
  const held = lane.findIndex(({ isHeld }) => isHeld);
  return held < 0 ? lane : lane.slice(0, held);
}

/**
 * Whether a record that has run can never succeed: its handler says so, or the database cannot store its key.
 * @type {(message: Message) => boolean}
 */
function isHopeless({ error, claimError }) {
  return Boolean(error) && (unlisted(error) instanceof Permanent || isUnstorable(claimError));
}

module.exports = { runLanes };
