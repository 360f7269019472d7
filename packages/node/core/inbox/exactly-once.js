'use strict';

// The form in which the handler runs its own transaction, and calls `claim` in it.

const { run } = require('../postgres/engine');
const { Guard } = require('../postgres/stopped-handlers');
const { attempt } = require('../postgres/own-transaction');
const { begin } = require('../batch/invocation');
const { settingsOf } = require('../settings');
const { canCompareBodies } = require('../postgres/look-up');

/** @import { Invocation } from '../batch/invocation.js' */

/** How often we ask whether old tables have been migrated. */
const ASK_EVERY_MS = 600_000;

const OLD_TABLES =
  'the tables cannot compare bodies: run the migrations (`npx lambda-inbox migrate`), and grant the role EXECUTE on the functions ' +
  'claim_message and look_up';

/**
 * See index.d.ts. Done is what has committed, as the inbox's table tells, whatever the handler says.
 * @type {typeof import('../../index.js').exactlyOnce}
 */
function exactlyOnce(consumer, query, handler, options = {}) {
  const settings = settingsOf('exactlyOnce', consumer, options);
  if (typeof query !== 'function' || typeof handler !== 'function') {
    throw new TypeError('exactlyOnce takes a name, a function that runs SQL, and a handler');
  }
  let [comparesBodies, askAt] = [false, 0];
  const guard = new Guard(query, settings.log);

  /** The function must go on working if the package is upgraded before the tables. @param {Invocation} invocation */
  const prepare = async (invocation) => {
    if (comparesBodies || Date.now() < askAt) return;
    comparesBodies = invocation.comparesBodies = await canCompareBodies(invocation);
    if (comparesBodies) return;
    if (options.mismatch === 'report') throw new Error(OLD_TABLES);
    if (!askAt) settings.log('warn', `${OLD_TABLES}. Until then, a known key with another body is skipped without a warning`);
    askAt = Date.now() + ASK_EVERY_MS;
  };

  return async (event, context) => {
    /** @type {Invocation} */
    const invocation = {
      ...begin(settings, context),
      runsTransactions: false,
      comparesBodies,
      guard,
      query: (sql) => guard.query(sql, invocation.ends),
      rollBack: () => guard.rollBack(invocation.ends),
      worker: () => ({ attempt: (message, limit) => attempt(invocation, guard, message, handler, limit), close: async () => {} }),
    };
    return run(invocation, event, prepare);
  };
}

module.exports = { exactlyOnce };
