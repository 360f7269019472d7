'use strict';

// Runs the messages of a batch on Redis. Each claims, runs and marks by itself, so a silent node of a cluster holds up only its own keys.

const { clock } = require('../ground/clock');
const { agrees } = require('../key/fingerprint');
const { reason, unlisted } = require('../ground/errors');
const { causeOfMismatch, idempotencyKey } = require('../key/key');
const { randomId } = require('../key/random');
const { RESERVE_MS, receivesOf } = require('../record/messages');
const { throwIfFailure } = require('../outcome/returned');
const { hindered } = require('../record/state');
const { Permanent } = require('../source/item');
const { Places } = require('./limiter');
const { nameOf } = require('../key/expiring');
const { ask } = require('./store');
const { atOnce, postpone, isPatient, lanesOf, mayPostpone, turnOf } = require('../batch/turns');
const { endsWithin } = require('../ground/deadline');

/** @import { RedisClient } from '../../index.js' */
/** @import { Log } from '../ground/log.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Attempt } from '../record/state.js' */

/**
 * One key of the batch. Messages with the same key share it, and only one of them runs.
 * @typedef {object} Claim
 * @property {string} name
 * @property {string} idempotencyKey
 * @property {string} token
 * @property {'asked'|'ours'|'running'|'abandoned'|'ending'|'unconfirmed'|'released'|'done'|'busy'|'foreign'} state
 * @property {Promise<unknown>} [step] What is under way for this key: a claim, or a handler and its mark.
 * @property {Message} [runner] The message whose handler was started.
 * @property {unknown} [error] What that handler has thrown.
 * @property {string} [fingerprint] That of the body for which the key is done, or will be. Earlier releases have stored none.
 */

/**
 * @typedef {object} Settings
 * @property {string} consumer
 * @property {RedisClient} client
 * @property {Function} handler
 * @property {number} concurrency
 * @property {number} kept
 * @property {boolean} checksEviction
 * @property {'report' | 'skip'} mismatch
 * @property {Log} log
 * @property {import('../batch/invocation.js').Spans} spans
 */

/** After this time without an answer about one key, the messages with other keys go on. */
const SLOW_MS = 500;

/** How long we try to mark a message whose handler has outlived its invocation. */
const LATE_MARK_MS = 5000;

class RedisBatch {
  /** @type {Map<Message, Claim>} */
  claimOf = new Map();
  /** Why Redis has left a step without an answer, if it has. */
  problem = '';
  /** @type {import('../batch/turns.js').Progress} */
  #progress = {};

  /**
   * @param {Settings} settings
   * @param {Message[]} messages
   * @param {number} time
   */
  constructor(settings, messages, time) {
    this.settings = settings;
    this.messages = messages;
    this.time = time;
    this.ends = clock.now() + time;
    this.places = new Places(atOnce(messages, settings.concurrency));
    this.isPatient = isPatient('redis', messages);
  }

  /** Afterwards each message knows whether it is done. */
  async run() {
    const lanes = lanesOf(this.messages);
    const claims = this.#claimAll(lanes.flat());
    if (mayPostpone(this.messages)) {
      await endsWithin(Math.min(SLOW_MS, this.#left() / 4), Promise.all(claims.map(({ step }) => step)));
      for (const message of this.messages) this.#noteMark(message);
      postpone(this.messages, this.settings.log);
    }
    await Promise.all(lanes.map((lane) => this.#runLane(lane).finally(() => this.places.leave(lane))));

    // A claim without an answer may have arrived. We do not wait for that node again, because the claim expires by itself.
    for (const claim of claims) if (claim.state === 'asked') this.#ask(claim, '');
    await Promise.all(claims.filter(({ state }) => state === 'ours').map((claim) => this.#ask(claim, '')));
    await Promise.all(claims.filter(({ state }) => state === 'ending').map(({ step }) => step));
    for (const [message, claim] of this.claimOf) {
      this.#noteMark(message);
      const attempt = attemptOf(message, claim);
      if (attempt) message.state.noteAttempt(attempt);
    }
  }

  /** @type {(messages: Message[]) => Claim[]} */
  #claimAll(messages) {
    const { consumer } = this.settings;
    const byName = new Map();
    for (const message of messages) {
      if (!message.key) continue;
      const name = nameOf(consumer, message.key);
      if (!byName.has(name)) {
        byName.set(name, { name, idempotencyKey: idempotencyKey(consumer, message.key), token: `claim:${randomId()}` });
        this.#claim(byName.get(name));
      }
      this.claimOf.set(message, byName.get(name));
    }
    return [...byName.values()];
  }

  /** @param {Message[]} lane */
  async #runLane(lane) {
    let hasWaited = false;
    for (const [position, message] of lane.entries()) {
      const claim = this.claimOf.get(message);
      if (!claim) return;
      await this.#awaitStep(lane, claim);
      // A message that has waited claims again, because a failover may have lost its claim.
      for (let isFresh = !hasWaited; claim.state === 'ours'; isFresh = true) {
        if (message.state.isPostponed || !this.#turn(message)) return;
        hasWaited = true;
        if (isFresh && this.places.take(lane)) await this.#takeTurn(lane, message, claim);
        else await this.places.wait(lane, lane.length - position);
        if (claim.state === 'ours' && this.#turn(message)) this.#claim(claim);
        await this.#awaitStep(lane, claim);
      }
      if (!this.#noteMark(message)) return;
    }
  }

  /**
   * Waits until nothing is under way for a key, or until the time is up for its handler.
   * @type {(lane: Message[], claim: Claim) => Promise<void>}
   */
  async #awaitStep(lane, claim) {
    for (let step; step !== claim.step;) {
      step = claim.step;
      if (this.places.has(lane) && !(await endsWithin(SLOW_MS, step))) {
        // The node may be silent. All lanes that wait now claim at once, so that we do not wait for it once for each.
        this.places.dismiss();
        this.places.leave(lane);
      }
      await (claim.runner ? endsWithin(this.#left(), step) : step);
    }
  }

  /**
   * Returns when the handler has ended. If the turn is over first, the lane gives its place away, and the handler goes on.
   * @type {(lane: Message[], message: Message, claim: Claim) => Promise<void>}
   */
  async #takeTurn(lane, message, claim) {
    const turn = this.#turn(message) ?? 0;
    this.#progress.hasAnyStarted = true;
    Object.assign(claim, { state: 'running', runner: message, fingerprint: message.fingerprint ?? '' });
    const handled = this.settings.spans.around(message, () => this.#handle(message, claim));
    claim.step = handled.then(() => this.#mark(message, claim));
    if (await endsWithin(turn, handled)) return;
    this.#progress.wasAnyStopped = true;
    this.places.leave(lane);
  }

  /** @type {(message: Message, claim: Claim) => Promise<void>} */
  async #handle(message, claim) {
    const began = clock.now();
    try {
      const result = message.isIgnored ? Promise.resolve() : this.settings.handler(message.record, claim.idempotencyKey);
      if (typeof result?.then !== 'function') {
        claim.error = new TypeError('the handler returned no promise, so the inbox cannot tell when its work has ended: make it async');
        claim.state = 'abandoned';
        return;
      }
      throwIfFailure(await result);
      if (!message.isIgnored) this.#progress.longestSuccess = Math.max(this.#progress.longestSuccess ?? 0, clock.now() - began);
    } catch (error) {
      claim.error = error || new Error("the handler's promise was rejected without a reason");
    }
    claim.state = 'ending';
  }

  /** Marks a message whose handler has succeeded, and otherwise frees its key. @type {(message: Message, claim: Claim) => Promise<void>} */
  async #mark(message, claim) {
    if (claim.state === 'abandoned') return;
    const hasExpired = clock.now() > this.ends;
    if (claim.error) {
      if (!hasExpired) await this.#ask(claim, '');
      claim.state = 'released';
    } else {
      const [mark, ends] = [`done:${claim.fingerprint}`, hasExpired ? clock.now() + LATE_MARK_MS : this.ends];
      const answer = await this.#ask(claim, mark, ends);
      learn(claim, answer, 'done', 'unconfirmed');
      // The effect has happened, so a late mark replaces the claim of a later delivery.
      if (hasExpired && answer?.startsWith('claim:')) await this.#ask({ ...claim, token: answer }, mark, ends);
    }
  }

  /** @param {Claim} claim */
  #claim(claim) {
    claim.state = 'asked';
    claim.step = this.#ask(claim, claim.token).then((answer) => learn(claim, answer, 'ours', 'asked'));
  }

  /** @type {(claim: Claim, value: string, ends?: number) => Promise<string | undefined>} */
  async #ask({ name, token }, value, ends = this.ends) {
    const { answer, problem = '' } = await ask(this.settings, [name, token, value], ends);
    this.problem ||= problem;
    return answer;
  }

  /** Notes what the mark of its key says about a message. Returns whether it is done. @param {Message} message */
  #noteMark(message) {
    const claim = this.claimOf.get(message);
    if (claim?.state !== 'done') return false;
    const { state, key, fingerprint = '' } = message;
    if (claim.runner === message || agrees(fingerprint, claim.fingerprint ?? '')) state.noteKeyFound();
    else state.noteMismatch(`the same key was already processed with another body: ${causeOfMismatch(key)}`, this.settings.mismatch);
    return state.isDone;
  }

  /** @param {Message} message */
  #turn(message) {
    const { time, isPatient, places } = this;
    const elapsed = time - (this.ends - clock.now());
    return turnOf({
      ...this.#progress,
      time,
      elapsed,
      isPatient,
      waiting: places.waiting,
      workers: places.size,
      receives: receivesOf(message),
    });
  }

  #left() {
    return this.ends - RESERVE_MS - clock.now();
  }
}

/**
 * What has happened to a message by the end of its batch. Each reason follows the message's id in the log.
 * @type {(message: Message, claim: Claim) => Attempt | undefined}
 */
function attemptOf(message, { state, runner, error }) {
  if (runner === message) {
    if (state === 'done') return { stage: 'committed' };
    if (unlisted(error) instanceof Permanent) return { stage: 'claimed', error };
    if (error) return hindered('aborted', reason(error));
    if (state === 'running') return hindered('aborted', 'comes back, because its handler has not ended in time; its key stays claimed');
    return hindered('unconfirmed', 'was handled, but Redis did not confirm that it is marked as done, so it comes back AND MAY RUN AGAIN');
  }
  if (state === 'done') return { stage: 'known' };
  if (state === 'foreign') return hindered('aborted', 'comes back, because its Redis key holds a value that no inbox wrote');
  return state === 'busy' || runner ? hindered('contended', 'comes back, because another delivery has claimed it') : undefined;
}

/** @type {(claim: Claim, answer: string | undefined, ifOk: Claim['state'], ifNone: Claim['state']) => void} */
function learn(claim, answer, ifOk, ifNone) {
  if (answer === undefined || answer === 'ok') claim.state = answer ? ifOk : ifNone;
  else if (/^done:[\da-fA-F]*$/.test(answer)) [claim.state, claim.fingerprint] = ['done', answer.slice('done:'.length)];
  else claim.state = answer.startsWith('claim:') ? 'busy' : 'foreign';
}

module.exports = { RedisBatch };
