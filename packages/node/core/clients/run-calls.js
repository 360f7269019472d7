'use strict';

// What one run of a handler knows about its calls of `once`. Any error of `once` fails the message, even if the handler catches it.

const INSIDE_ONE_CALL = 'put a fallback, a retry loop or an optional call inside one call';
const NOT_REACHED = 'this attempt has not reached an earlier call of its message: see `inboxctl calls`';

class RunCalls {
  /** Whether the run has reached all earlier calls of its message. It is undefined until begin_call has answered. @type {boolean | undefined} */
  hasCaughtUp;
  /** Whether the run fails because it has skipped an earlier call. */
  hasSkipped = false;
  /** How many calls have begun and not ended, except those that wait for the run to catch up. */
  activeCount = 0;
  /**
   * The first error of a call that is left for a later delivery. It overrides a permanent error, or the call would never be made.
   * @type {Error | undefined}
   */
  postponed;
  /** The names of the calls that have no `id`. @type {Set<string>} */
  namesWithoutId = new Set();
  /** The latest begin_call. They all lock one row, so concurrent ones would only occupy more connections. @type {Promise<unknown>} */
  lastQuery = Promise.resolve();
  /** The first error of any call. @type {{ cause: unknown } | undefined} */
  #error;
  /** The first error of a call that is not independent. @type {{ cause: unknown } | undefined} */
  #dependentError;

  /** @type {(cause: unknown, isIndependent: boolean) => void} */
  noteError(cause, isIndependent) {
    this.#error ??= { cause };
    if (!isIndependent) this.#dependentError ??= { cause };
  }

  /** Returns the earlier error that keeps a new call from starting, because the new call may be a fallback. @param {boolean} maySkip */
  obstacle(maySkip) {
    return maySkip ? this.#dependentError : this.#error;
  }

  /** Call it after the handler has returned. */
  throwIfIncomplete() {
    if (this.postponed) throw this.postponed;
    if (this.#error)
      throw new Error(`the handler continued without a call's result, so nothing was stored: ${INSIDE_ONE_CALL}`, this.#error);
    this.hasSkipped = this.hasCaughtUp === false;
    if (this.hasSkipped) throw new Error(NOT_REACHED);
  }
}

module.exports = { INSIDE_ONE_CALL, NOT_REACHED, RunCalls };
