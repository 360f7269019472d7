'use strict';

// Runs the messages of a batch in sets, and halves a set that fails. docs/guide/batches.md has the rules.
//
// A set goes through the usual transaction as one message, its stand-in. A message that ends up alone is left to the lanes, with all that
// must wait for it. So only the lanes decide about a single message's time, and about parking.

const { runLanes } = require('../../batch/lanes');
const { RESERVE_MS, isOpen, receivesOf } = require('../../record/messages');
const { hasState, reason } = require('../../ground/errors');
const { TURNS_MAX, mostReceives } = require('../../batch/turns');
const { SomeFailed } = require('./handler');
const { hasAPlainKey, lookUp } = require('./look-up');
const { setsOf, tiesOf, wavesOf } = require('./plan');
const { claimOf } = require('./sql');

/** @import { Invocation } from '../../batch/invocation.js' */
/** @import { OfPostgres } from '../../batch/lanes.js' */
/** @import { Message } from '../../record/messages.js' */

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
  #busyClaims = 0;
  /** The stand-in of the last set that has failed with a message. @type {Map<Message, Message>} */
  #failedIn = new Map();

  /**
   * @param {Invocation} invocation
   * @param {Message[]} messages
   */
  constructor(invocation, messages) {
    this.invocation = invocation;
    this.messages = messages.filter((it) => isOpen(it) && !it.isBehind);
  }

  /** Runs each message that is open, and finds out which have committed. @param {OfPostgres} ofPostgres */
  async run(ofPostgres) {
    const { consumer, settings, log } = this.invocation;
    try {
      if (!ofPostgres.wereDue && !ofPostgres.starts?.isWatched) await this.#runWaves();
    } catch (error) {
      if (!this.#hasClaimed) throw error;
      // What is proven stays done.
      return log('error', 'cannot ask the database what has committed', { reason: reason(error, 0) });
    }
    const rest = this.messages.filter(isOpen);
    for (const message of rest.filter(canShare)) message.claimSql ??= claimOf(consumer, [message], settings.claimWaitMs);
    await runLanes(this.invocation, rest, { ...ofPostgres, followsSets: this.#hasStarted });
    await this.#reportUnfinishedSearch(rest, ofPostgres);
  }

  async #runWaves() {
    const blocked = new Set();
    for (const wave of wavesOf(this.messages)) {
      const ready = wave.filter((it) => canShare(it) && !(blocked.size && tiesOf(it).some((tie) => blocked.has(tie))));
      const parts = setsOf(ready).map((members) => ({ members, waitMs: this.invocation.settings.claimWaitMs, isNew: mostReceives(members) === 1 }));
      await this.#search(parts);
      for (const tie of wave.filter(({ done }) => !done).flatMap(tiesOf)) blocked.add(tie);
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
    for (let siblings; (siblings = stack.pop()); ) {
      for (let part; (part = siblings.shift()); ) {
        const smaller = await this.#attempt(part);
        if (this.#failedIn.get(part.members[0])?.wasStopped) stack.unshift(smaller);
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
    const { consumer, time, ends, progress } = this.invocation;
    const { members } = part;
    const claimSql = claimOf(consumer, members, part.waitMs);
    const left = ends - RESERVE_MS - Date.now();
    if (members.length === 1) members[0].claimSql = claimSql;
    if (members.length < 2 || left < time / TURNS_MAX) return [];
    // Half of the time stays for its parts, and for the others.
    const hasAll = part.isNew && this.messages.filter(canShare).length === members.length;
    const { record, raw, key } = members[0];
    /** @type {Message} */
    const standIn = { record, raw, key, outcome: 'processed', members, claimSql };
    const worker = this.invocation.worker();
    this.#hasStarted = progress.hasAnyStarted = true;
    await worker.attempt(standIn, hasAll ? left : left / 2, () => undefined).finally(worker.close);
    this.#hasClaimed ||= standIn.claimed === 'yes';
    await this.#settle(standIn, members);
    const rest = members.filter(canShare);
    if (rest.length === members.length) return this.#halve(part, standIn);
    const smaller = { ...part, members: rest, namings: (part.namings ?? 0) + Number(standIn.error instanceof SomeFailed) };
    return smaller.namings >= NAMINGS_MAX && rest.length > 1 ? this.#halve(smaller, standIn) : [smaller];
  }

  /**
   * Notes what the attempt has shown about each member.
   * @type {(standIn: Message, members: Message[]) => Promise<void>}
   */
  async #settle(standIn, members) {
    if (standIn.hasReturned) return this.#settleCommit(standIn, members);
    if (standIn.isDuplicate) return lookUp(this.invocation, members);
    // This also tells an outage from a claim that one message spoils.
    if (standIn.claimed !== 'yes') return lookUp(this.invocation, members.filter(hasAPlainKey));
    if (standIn.error instanceof SomeFailed) for (const [message, error] of standIn.error.failed) fail(message, standIn, error);
  }

  /** @type {(standIn: Message, members: Message[]) => Promise<void>} */
  async #settleCommit(standIn, members) {
    try {
      // One key would prove nothing about the others, because another delivery may have stored it.
      if (!standIn.done) await lookUp(this.invocation, members);
    } catch (error) {
      for (const message of members) Object.assign(fail(message, standIn), { hasReturned: true, isInDoubt: true });
      throw error;
    }
    if (!standIn.done && !members.every(({ done, outcome }) => done && outcome !== 'mismatch')) return;
    for (const message of members) Object.assign(message, { done: true, hasReturned: true, outcome: 'processed' });
  }

  /** @type {(part: Part, standIn: Message) => Part[]} */
  #halve({ members, waitMs }, standIn) {
    const isBusy = hasState(standIn.claimError, /^55P03$/);
    if (isBusy) this.#busyClaims += 1;
    if ((isBusy && this.#busyClaims >= SEARCH_MAX) || this.invocation.context?.lambdaInbox?.failsBeforeCommit) {
      for (const message of members) fail(message, standIn);
      return [];
    }
    if (!isBusy) {
      // If each part succeeds, nothing else tells of it.
      if (!this.#failedIn.size) this.invocation.log('warn', 'a set has failed, and is halved', { count: members.length, reason: why(standIn) });
      for (const message of members) this.#failedIn.set(message, standIn);
    }
    const middle = Math.floor(members.length / 2);
    return [members.slice(0, middle), members.slice(middle)].map((half) => ({ members: half, waitMs: isBusy ? PART_WAIT_MS : waitMs, isNew: false }));
  }

  /**
   * If the time has ended before we knew who spoils a set, one member reports the failure. Other sources than SQS count no receives, so
   * we count a try of the record that has the most, which makes the next sets smaller and blames nobody.
   * @type {(rest: Message[], ofPostgres: OfPostgres) => Promise<void>}
   */
  async #reportUnfinishedSearch(rest, { parking }) {
    const unjudged = rest.filter((it) => isOpen(it) && !it.isNoted).sort((a, b) => receivesOf(b) - receivesOf(a));
    const [message] = unjudged.filter((it) => this.#failedIn.has(it));
    const standIn = this.#failedIn.get(message);
    if (!standIn) return;
    const text = `its set of ${standIn.members?.length} has failed, and too little time was left to find the cause: ${why(standIn)}`;
    if (canShare(message)) Object.assign(message, { outcome: 'failed', reason: text });
    const counted = receivesOf(unjudged[0]) > receivesOf(message) ? unjudged[0] : message;
    if (counted.row) await parking?.noteTry(counted, text);
  }
}

/** @param {Message} message */
const canShare = ({ done, isIgnored, isHeld, outcome }) => !done && !isIgnored && !isHeld && outcome === 'not_started';

/** @type {(message: Message, standIn: Message, error?: unknown) => Message} */
function fail(message, standIn, error = standIn.error) {
  return Object.assign(message, { outcome: 'failed', error, claimed: standIn.claimed, claimError: standIn.claimError });
}

/** @param {Message} standIn */
const why = ({ error }) => (error ? reason(error, 0) : 'it has not committed');

module.exports = { Sets };
