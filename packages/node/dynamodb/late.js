'use strict';

// A handler may go on adding to the list that it has returned, as with forEach(async ...). Those writes would be lost without a word.

const { AsyncLocalStorage } = require('../core/ground/builtin').asyncHooks;
const { nextTurn } = require('../core/ground/deadline');
const { checked } = require('./writes');

const LATE =
  'a write was added after its handler had returned, and IS NOT STORED: await that work, and use for...of instead of forEach(async ...)';

/** @typedef {{ returned?: unknown, error?: Error, report: (text: string) => void }} Run */

/** @type {import('node:async_hooks').AsyncLocalStorage<Run>} */
const runs = new AsyncLocalStorage();

/** We do not freeze the list, because the next message's handler may fill it again. @param {Function} add */
const refusing = (add) => ({
  configurable: true,
  /** @type {(this: unknown[], ...writes: unknown[]) => unknown} */
  value(...writes) {
    const run = runs.getStore();
    if (run?.returned !== this) return add.apply(this, writes);
    // The handler may catch the error.
    if (!run.error) run.report(LATE);
    throw (run.error ??= new TypeError(LATE));
  },
});

const METHODS = { push: refusing(Array.prototype.push), unshift: refusing(Array.prototype.unshift) };

/** Runs a handler, and returns its writes. @type {(handle: () => Promise<unknown>, report: Run['report']) => Promise<object[]>} */
async function finalWrites(handle, report) {
  /** @type {Run} */
  const run = { report };
  const writes = checked((run.returned = await runs.run(run, handle)));
  if (Object.isExtensible(run.returned)) Object.defineProperties(run.returned, METHODS);
  await nextTurn();
  if (run.error) throw run.error;
  return writes;
}

module.exports = { finalWrites };
