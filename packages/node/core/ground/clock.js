'use strict';

// The clock that deadlines and turns use. Our tests replace its methods, so call them as `clock.now()` and do not destructure them.
// Each method looks up its global when it is called, because a user's tests may install fake timers after this module has loaded.

const clock = {
  /** The time in milliseconds since the epoch. */
  now: () => Date.now(),

  /**
   * Calls `callback` after `ms`. Returns a function that cancels the timer.
   * @type {(ms: number, callback: () => void) => () => void}
   */
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms);
    return () => clearTimeout(timer);
  },

  /**
   * A signal that aborts after `ms`.
   * @type {(ms: number) => AbortSignal}
   */
  timeoutSignal: (ms) => AbortSignal.timeout(ms),
};

module.exports = { clock };
