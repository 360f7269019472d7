'use strict';

// The connection of one invocation, which ends before the function's time does.

const { loginOf } = require('../core/connection/secret');
const { databaseSettings } = require('../core/connection/variables');
const { openConnection } = require('../core/connection/open');
const { Late, endsWithin, within } = require('../core/ground/deadline');

/** @typedef {import('../core/connection/open.js').Connection['run']} Run */

const OUT_OF_TIME =
  "the function's time ran out; check that its subnets and security group reach the database, and that no transaction holds a lock " +
  'for long, or raise its timeout';

/** How long we wait for a connection to close. */
const CLOSE_MS = 200;

/**
 * The time at which work must stop, so that the answer still gets out. We keep a tenth of the time, from 1.5 to 10 seconds.
 * @type {(context?: { getRemainingTimeInMillis?(): number }) => number}
 */
function workUntil(context) {
  const left = context?.getRemainingTimeInMillis?.() ?? 60_000;
  return Date.now() + left - Math.min(Math.max(left / 10, 1500), 10_000);
}

/**
 * Runs `work` on a new connection. At `until` it rejects and closes the connection, which rolls back what is open.
 * @type {<T>(until: number, work: (run: Run) => Promise<T>) => Promise<T>}
 */
async function connected(until, work) {
  const opening = loginOf(databaseSettings()).then(openConnection);
  try {
    const { run } = await within(until - Date.now(), opening);
    return await within(until - Date.now(), work(run));
  } catch (error) {
    throw error instanceof Late ? new Error(OUT_OF_TIME) : error;
  } finally {
    await endsWithin(CLOSE_MS, opening.then(({ close }) => close()).catch(() => {}));
  }
}

module.exports = { connected, workUntil };
