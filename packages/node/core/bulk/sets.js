'use strict';

// Runs the messages of a batch in sets, and halves a set that fails. docs/guide/scaling.md has the rules.
//
// A set goes through the usual transaction as one message, its stand-in. A message that ends up alone is left to the lanes, with all that
// must wait for it. So only the lanes decide about a single message's time, and about parking.

const { Lanes } = require('../batch/lanes');
const { RESERVE_MS, isOpen, receivesOf } = require('../record/messages');
const { State, hasTriedToCommit, hindered, isPastClaim } = require('../record/state');
const { isBusy } = require('../outcome/verdict');
const { clock } = require('../ground/clock');
const { reason } = require('../ground/errors');
const { TURNS_MAX, mostReceives } = require('../batch/turns');
const { SomeFailed } = require('./handler');
const { hasAPlainKey, lookUp } = require('./look-up');
const { setsOf, tiesOf, wavesOf } = require('./plan');
const { claimOf } = require('./sql');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Parking, CrashDetector } from '../batch/lanes.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Attempt } from '../record/state.js' */

/**
 * @typedef {object} Part
 * @property {Message[]} members
 * @property {number} waitMs
 * @property {boolean} isNew Whether all are delivered for the first time, and have not failed together.
 * @property {number} [namings] How often it has run, and lost members that were named as failed.
 */

/** How long the claim of a part waits while we search for the keys that another delivery holds. */
const PART_WAIT_MS = 5;

/** How many claims may fail in that search. The rest is then reported as busy. */
const SEARCH_MAX = 200;

/** A set is halved after so many namings, because its handler may name only the first of many bad messages. */
const NAMINGS_MAX = 3;

/** One batch of a bulk handler. */
class Sets {
  #hasStarted = false;
  #hasClaimed = false;
  #isOutage = false;
  #busyClaims = 0;
  /** The last set that has failed with a message. @type {Map<Message, { size: number, attempt: Attempt }>} */
  #failedIn = new Map();

  /**
   * @param {PostgresInvocation} invocation
   * @param {Message[]} messages
   * @param {{ parking?: Parking, crashDetector?: CrashDetector }} options
   */
  constructor(invocation, messages, { parking, crashDetector }) {
    this.invocation = invocation;
    this.parking = parking;
    this.crashDetector = crashDetector;
    this.messages = messages.filter((it) => isOpen(it) && !it.parking?.isBehind);
  }

  /** Runs each message that is open, and finds out which have committed. */
  async run() {
    const { parking, crashDetector } = this;
    const { consumer, settings, log } = this.invocation;
    try {
      if (!parking?.runsDue && !crashDetector) await this.#runWaves();
    } catch (error) {
      if (!this.#hasClaimed) throw error;
      // What is proven stays done.
      return log('error', 'the inbox cannot ask the database which messages have committed', { reason: reason(error, 0) });
    }
    if (this.#isOutage) return;
    const rest = this.messages.filter(isOpen);
    for (const message of rest.filter(canShare)) message.claimSql ??= claimOf(consumer, [message], settings.claimWaitMs);
    await new Lanes(this.invocation, rest, { parking, crashDetector, followsSets: this.#hasStarted }).run();
    await this.#reportUnfinishedSearch(rest);
  }

  async #runWaves() {
    const blocked = new Set();
    for (const wave of wavesOf(this.messages)) {
      const ready = wave.filter((it) => canShare(it) && !(blocked.size && tiesOf(it).some((tie) => blocked.has(tie))));
      const parts = setsOf(ready).map((members) => ({
        members,
        waitMs: this.invocation.settings.claimWaitMs,
        isNew: mostReceives(members) === 1,
      }));
      await this.#search(parts);
      for (const tie of wave.filter(({ state }) => !state.isDone).flatMap(tiesOf)) blocked.add(tie);
    }
  }

  /**
   * Both halves run before either is halved, because one of them is often good. Then the newest parts come first, so that some get
   * small enough to commit before the time ends. The parts of a set that hung come last.
   * What remains of a set without its named messages is probably good, so it runs at once.
   * @param {Part[]} sets
   */
  async #search(sets) {
    const stack = [sets];
    for (let siblings; (siblings = stack.pop());) {
      for (let part; (part = siblings.shift());) {
        const smaller = await this.#attempt(part);
        if (this.#failedIn.get(part.members[0])?.attempt.wasStopped) stack.unshift(smaller);
        else if (smaller.length === 1) siblings.unshift(...smaller);
        else stack.push(smaller);
      }
    }
  }

  /**
   * Returns the sets that must run in its place.
   * @type {(part: Part) => Promise<Part[]>}
   */
  async #attempt(part) {
    const { consumer, time, ends, progress, spans } = this.invocation;
    const { members } = part;
    const claimSql = claimOf(consumer, members, part.waitMs);
    const left = ends - RESERVE_MS - clock.now();
    if (members.length === 1) members[0].claimSql = claimSql;
    if (members.length < 2 || this.#isOutage || left < time / TURNS_MAX) return [];
    // Half of the time stays for its parts, and for the others.
    const hasAll = part.isNew && this.messages.filter(canShare).length === members.length;
    const { record, raw, key } = members[0];
    /** @type {Message} */
    const standIn = { record, raw, key, state: new State(), members, claimSql };
    const worker = this.invocation.form.worker();
    this.#hasStarted = progress.hasAnyStarted = true;
    const attempt = await spans
      .around(standIn, () => worker.attempt(standIn, hasAll ? left : left / 2, () => undefined))
      .finally(worker.close);
    this.#hasClaimed ||= isPastClaim(attempt);
    if (attempt.obstacle?.isOutage) {
      this.#isOutage = true;
      for (const { state } of members) state.noteAttempt(attempt);
      return [];
    }
    await this.#noteResults(attempt, members);
    const rest = members.filter(canShare);
    if (rest.length === members.length) return this.#halve(part, attempt);
    const smaller = { ...part, members: rest, namings: (part.namings ?? 0) + Number(attempt.error instanceof SomeFailed) };
    return smaller.namings >= NAMINGS_MAX && rest.length > 1 ? this.#halve(smaller, attempt) : [smaller];
  }

  /**
   * Notes what the attempt has shown about each member.
   * @type {(attempt: Attempt, members: Message[]) => Promise<void>}
   */
  async #noteResults(attempt, members) {
    if (hasTriedToCommit(attempt)) return this.#confirmCommit(attempt, members);
    if (attempt.stage === 'known') return lookUp(this.invocation, members);
    // This also tells an outage from a claim that one message spoils.
    if (attempt.stage === 'opening') return lookUp(this.invocation, members.filter(hasAPlainKey));
    if (attempt.error instanceof SomeFailed) for (const [message, error] of attempt.error.failed) fail(message, attempt, error);
  }

  /** @type {(attempt: Attempt, members: Message[]) => Promise<void>} */
  async #confirmCommit(attempt, members) {
    if (attempt.stage !== 'committed') {
      try {
        // One key would prove nothing about the others, because another delivery may have stored it.
        await lookUp(this.invocation, members);
      } catch (error) {
        for (const message of members) {
          fail(message, attempt);
          message.state.noteDoubt();
        }
        throw error;
      }
      if (!members.every(({ state }) => state.isDone && !state.isMismatch)) return;
    }
    for (const { state } of members) state.noteAttempt({ stage: 'committed' });
  }

  /** @type {(part: Part, attempt: Attempt) => Part[]} */
  #halve({ members, waitMs }, attempt) {
    const wasBusy = isBusy(attempt);
    if (wasBusy) this.#busyClaims += 1;
    if ((wasBusy && this.#busyClaims >= SEARCH_MAX) || this.invocation.context?.lambdaInbox?.failsBeforeCommit) {
      for (const message of members) fail(message, attempt);
      return [];
    }
    if (!wasBusy) {
      // If each part succeeds, nothing else tells of it.
      if (!this.#failedIn.size)
        this.invocation.log('warn', 'a bulk transaction has failed, so its messages are retried in two halves', {
          count: members.length,
          reason: why(attempt),
        });
      for (const message of members) this.#failedIn.set(message, { size: members.length, attempt });
    }
    const middle = Math.floor(members.length / 2);
    return [members.slice(0, middle), members.slice(middle)].map((half) => ({
      members: half,
      waitMs: wasBusy ? PART_WAIT_MS : waitMs,
      isNew: false,
    }));
  }

  /**
   * If the time has ended before we knew who spoils a set, one member reports the failure. Other sources than SQS count no receives, so
   * we count a try of the record that has the most, which makes the next sets smaller and blames nobody.
   * @param {Message[]} rest
   */
  async #reportUnfinishedSearch(rest) {
    const unjudged = rest.filter((it) => isOpen(it) && !it.parking?.isNoted).sort((a, b) => receivesOf(b) - receivesOf(a));
    const [message] = unjudged.filter((it) => this.#failedIn.has(it));
    const set = this.#failedIn.get(message);
    if (!set) return;
    const text = `a bulk transaction of ${set.size} message(s) has failed, and too little time was left to find the cause: ${why(set.attempt)}`;
    if (canShare(message)) message.state.noteAttempt(hindered('aborted', text));
    const counted = receivesOf(unjudged[0]) > receivesOf(message) ? unjudged[0] : message;
    if (counted.parking?.row) await this.parking?.noteTry(counted, text);
  }
}

/** @param {Message} message */
const canShare = ({ state, isIgnored }) => state.canRun && !isIgnored;

/** @type {(message: Message, ofSet: Attempt, error?: unknown) => void} */
function fail({ state }, ofSet, error = ofSet.error) {
  state.noteAttempt({ stage: ofSet.stage, claimError: ofSet.claimError, error });
}

/** @param {Attempt} attempt */
const why = ({ error }) => (error ? reason(error, 0) : 'the transaction did not commit');

module.exports = { Sets };
