'use strict';

// Runs the messages of a batch on Postgres or DynamoDB, by the rule for time.

const { isOpen, placeOf, receivesOf } = require('../record/messages');
const { atOnce, isPatient, lanesOf, turnOf } = require('./turns');
const { clock } = require('../ground/clock');
const { endsWithin } = require('../ground/deadline');

/** @import { Invocation, Next, Worker } from './invocation.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * On one shared connection, a handler's COMMIT can take a neighbour's claim along. Only a claim shows whether it is shared, so the first
 * handler has a head start: the function's time divided by this. A longer one would hold up the handlers of a pool.
 */
const HEAD_START = 50;

/** We ask the table after this many messages, so that the last question fits into the reserve. */
const UNCONFIRMED_MAX = 500;

/**
 * What the lanes and a bulk handler's sets tell the table of parked records.
 * @typedef {object} Parking
 * @property {boolean} runsDue Whether the messages are from that table.
 * @property {(message: Message, limit: number, isHurried: boolean) => void} noteStop `isHurried` if a later delivery has more time.
 * @property {(messages: Message[]) => Promise<void>} noteFailures
 * @property {(message: Message, reason: string) => Promise<void>} noteTry
 */

/**
 * Looks for a record that ends the process. The records then run one at a time.
 * @typedef {object} CrashDetector
 * @property {(message: Message) => Promise<boolean>} begin Returns whether it may run.
 * @property {(message: Message) => Promise<void>} end
 */

/** The messages of a lane run one after the other. */
class Lanes {
  /** @type {Message[]} */
  #unconfirmed = [];
  #beginsPatient;

  /**
   * `followsSets` if the sets of a bulk handler have had part of the time. `claimsAhead` if no look-up has tested the connection of the only worker.
   * @param {Invocation} invocation
   * @param {Message[]} messages
   * @param {{ parking?: Parking, crashDetector?: CrashDetector, followsSets?: boolean, claimsAhead?: boolean }} [options]
   */
  constructor(invocation, messages, { parking, crashDetector, followsSets = false, claimsAhead = false } = {}) {
    this.invocation = invocation;
    this.messages = messages;
    this.parking = parking;
    this.crashDetector = crashDetector;
    this.followsSets = followsSets;
    this.claimsAhead = claimsAhead;
    this.guard = invocation.form.guard;
    this.isOrdered = Boolean(parking) || messages.some(({ group }) => group !== undefined);
    const open = messages.filter((it) => isOpen(it) && !it.parking?.isBehind);
    this.#beginsPatient = isPatient('postgres', open);
    this.lanes = lanesOf(open)
      .map(untilPostponed)
      .filter((lane) => lane.length);
    this.firstLanes = this.lanes.splice(0, this.guard?.isShared || crashDetector ? 1 : atOnce(open, invocation.settings.concurrency));
    this.waiting = this.lanes.flat().filter(canRun).length;
  }

  /** After a call of `once`, a message starts only if it is likely to finish, because an interrupted call has an unknown outcome. */
  get isPatient() {
    return this.#beginsPatient || Boolean(this.invocation.progress.hasAnyCallStarted);
  }

  /** Runs each message that is open, and finds out which have committed. */
  async run() {
    /** @type {Promise<void>[]} */
    const workers = [];
    for (const lane of this.firstLanes) workers.push(this.#startWorker(lane, workers.at(-1)));
    for (const it of await Promise.allSettled(workers)) if (it.status === 'rejected') throw it.reason;
    // A handler that was stopped may have committed since.
    const stopped = this.parking || !this.isOrdered ? this.messages.filter(({ state }) => state.attempt?.wasStopped) : [];
    await this.invocation.form.confirmCommits?.([...new Set([...this.#unconfirmed, ...stopped])]);
  }

  /**
   * `before` ends with all earlier workers.
   * @type {(lane: Message[], before?: Promise<void>) => Promise<void>}
   */
  async #startWorker(lane, before) {
    const { guard, invocation } = this;
    if (guard && before && guard.isShared === undefined) {
      await endsWithin(invocation.time / HEAD_START, Promise.race([guard.isKnownApart, before]));
    }
    const worker = invocation.form.worker();
    await this.#work(worker, lane, before).finally(worker.close);
    await before;
  }

  /** @type {(worker: Worker, lane: Message[], before?: Promise<void>) => Promise<void>} */
  async #work(worker, lane, before) {
    const { guard, crashDetector, invocation } = this;
    const [first] = lane;
    if (this.claimsAhead && this.#limitOf(first)) {
      const outage = await worker.claimAhead?.(first, () => this.#limitOf(first) ?? 0);
      if (outage) return first.state.noteAttempt(outage);
    }
    const peek = () => {
      if (!lane.length) {
        lane = this.lanes.shift() ?? [];
        this.waiting -= lane.filter(canRun).length;
      }
      return lane[0];
    };
    for (let message; (message = peek());) {
      if (guard?.isShared) await Promise.resolve(before).then(() => guard.makeWay(invocation.ends));
      if (crashDetector && canRun(message) && this.#limitOf(message) && !(await crashDetector.begin(message))) {
        lane.splice(0, placeOf(message) === 'stored' ? lane.length : 1);
        continue;
      }
      const [own, limit] = [lane, this.#limitOf(message)];
      if (!limit) return invocation.log('warn', 'the function is running out of time, so the remaining messages will be redelivered');
      own.shift();
      invocation.progress.unstarted = this.waiting + own.length;
      if (canRun(message)) await this.#attempt(worker, message, limit, peek);
      await this.#conclude(message);
      await crashDetector?.end(message);
      if (message.state.attempt?.obstacle?.isOutage) return;
      if (this.#holdsUpItsGroup(message)) own.length = 0;
    }
  }

  /** @type {(worker: Worker, message: Message, limit: number, peek: () => Message | undefined) => Promise<void>} */
  async #attempt(worker, message, limit, peek) {
    const { progress, spans } = this.invocation;
    const began = clock.now();
    const longestWithThis = () => Math.max(progress.longestSuccess ?? 0, clock.now() - began);
    /** @type {Next} */
    const next = () => {
      const following = peek();
      const itsLimit = following && canRun(following) && !this.crashDetector && this.#limitOf(following, longestWithThis());
      return itsLimit ? { message: following, limit: itsLimit } : undefined;
    };
    progress.hasAnyStarted = true;
    const attempt = await spans.around(message, () => worker.attempt(message, limit, next));
    message.state.noteAttempt(attempt);
    if (attempt.wasStopped) {
      progress.wasAnyStopped = true;
      this.parking?.noteStop(message, limit, this.followsSets || (this.isPatient && progress.longestSuccess !== undefined));
    }
    // `claim.nothing()` is no success, because it stores no key and so happens again at each delivery.
    const hasWorked = attempt.stage !== 'known' && attempt.stage !== 'declined' && !message.isIgnored;
    if (hasWorked && !attempt.error && !attempt.obstacle) progress.longestSuccess = longestWithThis();
  }

  /** @param {Message} message */
  async #conclude(message) {
    if (message.state.isDone) return;
    this.#unconfirmed.push(message);
    if (this.isOrdered || this.#unconfirmed.length >= UNCONFIRMED_MAX)
      await this.invocation.form.confirmCommits?.(this.#unconfirmed.splice(0));
    if (!message.state.isDone && message.parking?.row) await this.parking?.noteFailures([message]);
  }

  /** Only a parked record is overtaken, unless it is parked again after a retry. @param {Message} message */
  #holdsUpItsGroup(message) {
    return isOpen(message) || placeOf(message) === 'stored' || (this.parking?.runsDue && !message.state.isDone);
  }

  /** @type {(message: Message, longestSuccess?: number) => number | undefined} */
  #limitOf(message, longestSuccess = this.invocation.progress.longestSuccess) {
    const { time, ends, progress } = this.invocation;
    // If we cannot give a handler up, it starts only if it can finish, and it gets all the time, as if nobody waited.
    const { waiting, isPatient } = this.guard?.isUnsafe ? { waiting: 0, isPatient: true } : this;
    const [elapsed, workers] = [time - (ends - clock.now()), this.firstLanes.length];
    return turnOf({ ...progress, longestSuccess, time, elapsed, workers, waiting, isPatient, receives: receivesOf(message) });
  }
}

/** @param {Message} message */
const canRun = ({ state }) => state.canRun;

/** @type {(lane: Message[]) => Message[]} */
function untilPostponed(lane) {
  const postponed = lane.findIndex(({ state }) => state.isPostponed);
  return postponed < 0 ? lane : lane.slice(0, postponed);
}

module.exports = { Lanes };
