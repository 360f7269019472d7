'use strict';

// A handler may go on adding to the list that it has returned, as with forEach(async ...). Those writes would be lost without a word.

const { AsyncLocalStorage } = require('../core/ground/builtin').asyncHooks;

const LATE =
  'a write was added after its handler had returned, and IS NOT STORED: await that work, and write for...of in place of forEach(async ...)';

/** @type {import('node:async_hooks').AsyncLocalStorage<{ returned?: unknown, report: (text: string) => void }>} */
const runs = new AsyncLocalStorage();

/** We do not freeze the list, because the next message's handler may fill it again. @param {Function} add */
const refusing = (add) => ({
  configurable: true,
  /** @type {(this: unknown[], ...writes: unknown[]) => unknown} */
  value(...writes) {
    const run = runs.getStore();
    if (run?.returned !== this) return add.apply(this, writes);
    // The handler may catch the error.
    run.report(LATE);
    throw new TypeError(LATE);
  },
});

const METHODS = { push: refusing(Array.prototype.push), unshift: refusing(Array.prototype.unshift) };

/** @type {(handle: () => Promise<unknown>, report: (text: string) => void) => Promise<unknown>} */
async function refusingLateWrites(handle, report) {
  const run = { report, returned: /** @type {unknown} */ (undefined) };
  const writes = (run.returned = await runs.run(run, handle));
  return Array.isArray(writes) && Object.isExtensible(writes) ? Object.defineProperties(writes, METHODS) : writes;
}

module.exports = { refusingLateWrites };
