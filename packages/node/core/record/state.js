'use strict';

// What has happened to a message in this invocation. These are facts, and outcome/verdict.js names the outcome that follows from them.

/**
 * How far an attempt has come. To claim a message is to write its key in the open transaction.
 * - `opening`: we have no answer to our own claim, so no handler has begun
 * - `unclaimed`: a handler of exactlyOnce has begun, and has not called `claim`
 * - `declined`: it has called `claim.nothing()` instead
 * - `claiming`: its claim has no answer yet, or has failed
 * - `known`: the claim has found the key
 * - `claimed`: the claim has written the key
 * - `committing`: the handler has returned in time, so we have tried to commit
 * - `committed`: the store has confirmed our commit
 * @typedef {'opening' | 'unclaimed' | 'declined' | 'claiming' | 'known' | 'claimed' | 'committing' | 'committed'} Stage
 */

/**
 * Why an attempt has ended, if its stage and its error do not tell.
 * - `unserved`: the store was not available to it, which says nothing about the message. With `isOutage` its worker stops.
 * - `contended`: another delivery is at work on it
 * - `aborted`: its work has failed, or was refused
 * - `unconfirmed`: it may have committed, and we cannot ask
 * @typedef {{ kind: 'unserved' | 'contended' | 'aborted' | 'unconfirmed', reason: string, isOutage?: boolean }} Obstacle
 */

/**
 * What a worker returns. Only that worker's form writes it. It can still change afterwards, because a handler that was stopped goes on.
 * @typedef {object} Attempt
 * @property {Stage} stage
 * @property {any} [error] Whatever was thrown.
 * @property {any} [claimError] Why the database refused the claim.
 * @property {Obstacle} [obstacle]
 * @property {boolean} [wasStopped]
 * @property {boolean} [isRunning] Whether a handler that can commit by itself has not ended.
 * @property {string} [database] Where such a handler has claimed the message.
 * @property {boolean} [isElsewhere] Whether that is another database than the one that we ask.
 */

class State {
  /** @type {Error | undefined} */
  #defect;
  /** @type {Attempt | undefined} */
  #attempt;
  /** @type {Error | undefined} */
  #mismatch;
  /** @type {Error | undefined} */
  #refusal;
  #isDone = false;
  #isPostponed = false;
  #isInDoubt = false;

  /** It can never run, for example because it has no key. @param {string} why */
  noteDefect(why) {
    this.#defect = new Error(why);
  }

  /** It must not start, so that finished messages of its batch are acknowledged first. */
  postpone() {
    this.#isPostponed = true;
  }

  /** @param {Attempt} attempt */
  noteAttempt(attempt) {
    this.#attempt = attempt;
    this.#isDone ||= attempt.stage === 'committed';
  }

  /** It is done if its handler had nothing to do. Call it late, because work that the handler has not awaited may still claim. */
  acceptIfDeclined() {
    this.#isDone ||= this.isUnproven && this.#attempt?.stage === 'declined' && !this.#attempt.error;
  }

  /** The store has its key, from this delivery or from another. */
  noteKeyFound() {
    this.#isDone = true;
  }

  /**
   * The store has its key, for another body.
   * @param {string} why
   * @param {'report' | 'skip'} policy
   */
  noteMismatch(why, policy) {
    this.#mismatch = Object.assign(new Error(why), { name: 'Mismatch' });
    this.#isDone = policy === 'skip';
  }

  /** The store has its key, but another function may have committed it. @param {string} why */
  noteRefusal(why) {
    this.#refusal = new Error(why);
  }

  /** The store could not say whether it has the key. */
  noteDoubt() {
    this.#isInDoubt = true;
  }

  /** Whether the response may acknowledge it. */
  get isDone() {
    return this.#isDone;
  }

  /** Whether it still waits for its attempt, and may have it. */
  get canRun() {
    return !(this.#isDone || this.#isPostponed || this.#attempt || this.#defect || this.#mismatch || this.#refusal);
  }

  /** Whether it has run, and only the store can say if it has committed. */
  get isUnproven() {
    return Boolean(this.#attempt && !this.#attempt.obstacle && !this.#isDone && !this.#mismatch && !this.#refusal);
  }

  /** @returns {Readonly<Attempt> | undefined} */
  get attempt() {
    return this.#attempt;
  }

  get error() {
    return this.#mismatch ?? this.#refusal ?? this.#attempt?.error ?? this.#defect;
  }

  get isMismatch() {
    return Boolean(this.#mismatch);
  }

  get isRefused() {
    return Boolean(this.#refusal);
  }

  get isPostponed() {
    return this.#isPostponed;
  }

  get isInDoubt() {
    return this.#isInDoubt;
  }
}

/** @type {(kind: Obstacle['kind'], reason: string) => Attempt} */
const hindered = (kind, reason) => ({ stage: 'opening', obstacle: { kind, reason } });

/** @type {(attempt?: Attempt) => boolean} */
const isBeforeClaim = (attempt) => attempt?.stage === 'unclaimed' || attempt?.stage === 'declined';

/** Whether the store has answered the claim. @type {(attempt?: Attempt) => boolean} */
const isPastClaim = (attempt) => attempt?.stage === 'known' || attempt?.stage === 'claimed' || hasTriedToCommit(attempt);

/** @type {(attempt?: Attempt) => boolean} */
const hasTriedToCommit = (attempt) => attempt?.stage === 'committing' || attempt?.stage === 'committed';

module.exports = { State, hasTriedToCommit, hindered, isBeforeClaim, isPastClaim };
