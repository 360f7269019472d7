'use strict';

const { builtin } = require('./builtin');
const { clock } = require('./clock');

/** The time was up. What we waited for goes on. */
class Late extends Error {}

/**
 * Waits for `work`, but no longer than `ms`.
 * @template T
 * @param {number} ms
 * @param {PromiseLike<T>} work
 * @returns {Promise<T>}
 */
function within(ms, work) {
  return new Promise((resolve, reject) => {
    const cancelTimer = clock.setTimer(Math.max(ms, 0), () => reject(new Late(`the database did not answer within ${Math.round(ms)} ms`)));
    Promise.resolve(work).then(resolve, reject).finally(cancelTimer);
  });
}

/**
 * Waits for `work`, but no longer than `ms`. Returns whether it has ended.
 * @type {(ms: number, work: unknown) => Promise<boolean>}
 */
function endsWithin(ms, work) {
  return within(ms, Promise.resolve(work)).then(() => true, (error) => (error instanceof Late ? false : Promise.reject(error)));
}

/** Waits for one turn of the event loop. The fake timers of a user's test would stop setImmediate. @type {() => Promise<void>} */
const nextTurn = () => builtin('node:timers/promises').scheduler.yield();

// We keep this function from the start, because a user's test may install fake timers later.
const { setTimeout: setRealTimeout } = builtin('node:timers');

/** @type {(ms: number) => Promise<void>} */
const realSleep = (ms) => new Promise((resolve) => setRealTimeout(resolve, ms));

module.exports = { Late, endsWithin, nextTurn, realSleep, within };
