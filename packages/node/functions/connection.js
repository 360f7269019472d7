'use strict';

// The connection of one invocation, which ends before the function's time does.

const { logIn } = require('../core/connection/rotation');
const { databaseSettings } = require('../core/connection/variables');
const { findDriver, openConnection } = require('../core/connection/open');
const { Late, endsWithin, within } = require('../core/ground/deadline');
const { jsonLog } = require('../core/ground/log');

/** @typedef {import('../core/connection/open.js').Connection['run']} Run */

const OUT_OF_TIME =
  "the function's time ran out; check that its subnets and security group reach the database, and that no transaction holds a lock " +
  'for long, or raise its timeout';

/** How long we wait for a connection to close. */
const CLOSE_MS = 200;

/** Aurora Serverless wakes in 15 seconds, or in 30 and more after a day's pause. RDS rotates a password in about a minute. */
const RETRY_MAX_MS = 90_000;
const RETRY_PAUSE_MS = 1000;

/** The server is silent, or hangs up. pg has no code for either. */
const NO_ANSWER = /^no connection.*(timeout expired|terminated unexpectedly|CONNECT_TIMEOUT|CONNECTION_CLOSED|ECONNRESET|ETIMEDOUT)/;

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
  const opening = openPatiently(until);
  try {
    const { run } = await within(until - Date.now(), opening);
    return await within(until - Date.now(), work(run));
  } catch (error) {
    throw error instanceof Late ? new Error(OUT_OF_TIME) : error;
  } finally {
    await endsWithin(CLOSE_MS, opening.then(({ close }) => close()).catch(() => {}));
  }
}

/**
 * On Lambda it waits for a database that wakes up, and for a rotation. It begins no attempt after half of its time, so that the last
 * one can still report the cause.
 * @type {(until: number) => ReturnType<typeof openConnection>}
 */
async function openPatiently(until) {
  const settings = databaseSettings((await findDriver())?.name);
  const retryUntil = Date.now() + Math.min((until - Date.now()) / 2, RETRY_MAX_MS);
  for (;;) {
    try {
      return await logIn(settings, openConnection);
    } catch (/** @type {any} */ error) {
      const mayPass = NO_ANSWER.test(error.message) || error.code === '57P03' || (error.code === '28P01' && settings.secretArn);
      if (!mayPass || !process.env.AWS_LAMBDA_FUNCTION_NAME || Date.now() + RETRY_PAUSE_MS >= retryUntil) throw error;
      jsonLog()('warn', 'connecting again', { reason: error.message });
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
  }
}

module.exports = { connected, workUntil };
