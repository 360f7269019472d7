'use strict';

// The work that a joined handler has started and has not awaited. We wait for it, because the asynchronous context is unreliable if two
// messages overlap: a limiter such as p-limit 3 starts each job in the context of the job that has just ended.
//
// If the handler returns, we wait for its queries and connections before the COMMIT, and then up to 1 s for HTTP requests and short timers,
// whose writes commit separately with a warning. If it throws, we wait before the ROLLBACK, for up to 30 s while the work makes progress.
// Waits for timers, requests and promises use at most a quarter of the invocation's time. We do not wait for intervals or `unref` timers,
// but an uncleared `setTimeout` or an unread `fetch` body delays the message.
//
// Work that outlasts the wait can still read. If its message failed, its writes are rejected, and the first rejection reruns the current
// message, on whose behalf a limiter may have run it. If its message committed, each write waits for the current message, and is rejected
// and lost if a handler that was stopped or failed may have been waiting for it. One gap remains: a failed message's job that a limiter
// runs in an earlier message's context can write on a new connection, unless the user binds it with `AsyncResource.bind`.
//
// We commit before waiting for timers and requests, because they may exist to notify another service of the new rows. We never wait for
// promises after a success, because `Promise.race` leaves some pending forever.

const { asyncHooks, builtin } = require('../../ground/builtin');
const { nextTurn, realSleep } = require('../../ground/deadline');
const { context } = require('../run');

/** @import { Run } from '../run.js' */

/** @typedef {'query' | 'request' | 'timer'} Kind */

/**
 * The length of a normal wait, and how long a long wait lasts for promises that make no progress. We do not wait for a timer whose
 * delay is at least as long as the wait, because it is probably a timeout.
 */
const WAIT_MS = 1000;
/** How long a long wait lasts for one query, request or timer. */
const ACTIVE_WAIT_MS = 5000;
/** How long a long wait lasts for work that keeps making progress. */
const WAIT_MAX_MS = 30_000;
const POLL_MS = 2;
/** A shorter wait for a timer is not worth a warning. */
const TIMER_WARNING_MS = 20;

const TIMER_WAIT =
  'the inbox waited for a timer that the handler left running, but the timer sent no query. To avoid the wait, ' +
  'clear the timer, call its unref(), or start it in inbox.outside()';

/** The work of the running handler. Only one joined handler runs at a time. @type {PendingWork | undefined} */
let current;

const pendingWorkOfCaller = () => (current && context.getStore() === current.run ? current : undefined);

const hook = asyncHooks.createHook({
  init(id, type, triggerId, /** @type {any} */ resource) {
    const work = pendingWorkOfCaller();
    if (!work) return;
    work.started += 1;
    // Track only the promises of `await` and `then`, because V8 does not report the rejection of a promise without a listener.
    if (type === 'PROMISE' && triggerId !== asyncHooks.executionAsyncId()) work.promises.add(id);
    if (type === 'Timeout') work.add('timer', (limitMs) => isRunningTimer(resource) && resource._idleTimeout < limitMs);
  },
  before: (id) => void current?.promises.delete(id),
  promiseResolve: (id) => void current?.promises.delete(id),
});

/** Intervals and timers with `unref` are background work. @type {(timer: any) => boolean} */
const isRunningTimer = (timer) => !timer._destroyed && !timer._repeat && timer.hasRef();

/** The requests of `fetch` whose response has begun. */
const answered = new WeakSet();

/** A request counts until its response begins, because healthy code may never read the body. @type {Record<string, (event: any) => unknown>} */
const CHANNELS = {
  'undici:request:create': ({ request }) => pendingWorkOfCaller()?.add('request', () => !answered.has(request) && !request.aborted),
  'undici:request:headers': ({ request }) => answered.add(request),
  'http.client.request.start': ({ request }) => pendingWorkOfCaller()?.add('request', () => !request.res && !request.destroyed),
};

/** A test's fake timers replace Date.now and performance.now, but not this clock. */
const nowMs = () => process.uptime() * 1000;

class PendingWork {
  /** The ids of the promises whose continuation has not run. @type {Set<number>} */
  promises = new Set();
  /** The number of asynchronous resources so far. It grows while the work makes progress. */
  started = 0;
  /** Whether some work needs the message's transaction to end first. We then wait for it afterwards. */
  continuesAfterTransaction = false;
  /** For each activity, whether it is still running. @type {Record<Kind, ((limitMs: number) => boolean)[]>} */
  #activities = { query: [], request: [], timer: [] };
  #hasQueried = false;

  /**
   * @param {InstanceType<typeof Run>} run
   * @param {{ leftMs: number }} budget The time that the waits of this invocation may still take.
   */
  constructor(run, budget) {
    this.run = run;
    this.budget = budget;
  }

  /** Starts tracking the work in the run's context. */
  start() {
    current?.stop();
    current = this;
    hook.enable();
    for (const [name, listener] of Object.entries(CHANNELS)) builtin('node:diagnostics_channel').subscribe(name, listener);
  }

  stop() {
    if (current !== this) return;
    current = undefined;
    this.promises.clear();
    this.#activities = { query: [], request: [], timer: [] };
    hook.disable();
    for (const [name, listener] of Object.entries(CHANNELS)) builtin('node:diagnostics_channel').unsubscribe(name, listener);
  }

  /** @type {(kind: Kind, isRunning: (limitMs: number) => boolean) => void} */
  add(kind, isRunning) {
    if (current === this) this.#activities[kind].push(isRunning);
  }

  /** @type {<T>(query: Promise<T>) => Promise<T>} */
  track(query) {
    let isRunning = true;
    this.add('query', () => isRunning);
    return query.finally(() => (isRunning = false));
  }

  /** Records a query that the polling in `wait` could miss, because it may begin and end between two polls. */
  noteQuery() {
    this.#hasQueried = true;
  }

  /** @param {Kind} kind */
  isRunning(kind, limitMs = WAIT_MS) {
    return this.#activities[kind].some((isRunning) => isRunning(limitMs));
  }

  /**
   * Waits until the work has ended, or until `isOver` returns true. Returns true if it has given up on a running query, request or timer.
   * A long wait has longer limits and includes pending promises. Call it outside of the run's context.
   * @param {{ isLong: boolean, maxMs: number, isOver?: () => boolean }} options
   */
  async wait({ isLong, maxMs, isOver }) {
    const limitMs = isLong ? ACTIVE_WAIT_MS : WAIT_MS;
    const ends = nowMs() + Math.min(maxMs, isLong ? WAIT_MAX_MS : WAIT_MS);
    let seen = this.started;
    let lastProgress = nowMs();
    let chargedSince = nowMs();
    let hasGivenUp = false;
    let timerWaitMs = 0;
    let hasSeenQuery = false;
    this.#hasQueried = false;
    await nextTurn();
    while (current === this && !isOver?.()) {
      const isQuerying = this.isRunning('query');
      const waitsOnlyForTimer = !isQuerying && !this.isRunning('request') && this.isRunning('timer', limitMs);
      const isActive = isQuerying || waitsOnlyForTimer || this.isRunning('request');
      hasSeenQuery ||= isQuerying || this.#hasQueried;
      // Healthy code leaves promises that never settle, such as the loser of a Promise.race, so only a long wait includes them.
      if (!isActive && !(isLong && this.promises.size)) break;
      const now = nowMs();
      if (seen !== this.started) lastProgress = now;
      seen = this.started;
      // Time spent on queries is not charged to the budget, because a successful handler would have needed it too.
      if (isLong && (isQuerying || this.#hasQueried)) chargedSince = now;
      this.#hasQueried = false;
      const isOverBudget = now - chargedSince > Math.max(this.budget.leftMs, 0);
      if (isOverBudget || now >= Math.min(ends, lastProgress + (isActive ? limitMs : WAIT_MS))) {
        hasGivenUp = isActive;
        break;
      }
      await realSleep(POLL_MS);
      if (waitsOnlyForTimer) timerWaitMs += nowMs() - now;
    }
    if (timerWaitMs >= TIMER_WARNING_MS && !hasSeenQuery && !this.#hasQueried) this.run.warn(TIMER_WAIT);
    this.budget.leftMs -= nowMs() - chargedSince;
    return hasGivenUp;
  }
}

module.exports = { PendingWork };
