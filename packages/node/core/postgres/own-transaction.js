'use strict';

// Runs a handler of exactlyOnce for one message: gives it `claim`, and stops waiting if it takes too long.

const { AsyncResource } = require('../ground/builtin').asyncHooks;
const { idempotencyKey } = require('../key/key');
const { RESERVE_MS } = require('../record/messages');
const { withFix } = require('../ground/errors');
const { claimMessageSql, claimSql } = require('./claim-sql');
const { WHICH_DATABASE, first } = require('../ground/sql');
const { Duplicate } = require('../batch/verdict');

/** @import { ClaimOfMessage, Run } from '../../index.js' */
/** @import { Invocation } from '../batch/invocation.js' */
/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {(record: any, claim: ClaimOfMessage) => unknown} Handler */

/** @type {(invocation: Invocation, guard: NonNullable<Invocation['guard']>, message: Message, handler: Handler, limit: number) => Promise<void>} */
async function attempt(invocation, guard, message, handler, limit) {
  const { consumer, settings, context, comparesBodies } = invocation;
  const { record } = message;
  const turnEnds = Date.now() + limit;
  const outside = new AsyncResource('lambda-inbox');
  let isRefused = false;
  const refuseIfCrowded = () => {
    isRefused = guard.isCrowded;
    if (isRefused) throw new Error('another handler runs on the same connection, so this one cannot claim its message');
  };
  // The test helper can have the server refuse the COMMIT.
  const callerCommits = !context?.lambdaInbox?.failsBeforeCommit;
  /** @param {Run} run */
  const ask = async (run) => {
    if (typeof run !== 'function') {
      throw new TypeError('claim takes a function that runs SQL in your transaction, such as (sql) => client.query(sql)');
    }
    refuseIfCrowded();
    // The server ends the transaction a little later than we stop waiting. Until then it keeps its locks.
    const leftMs = (guard.isUnsafe ? invocation.ends : turnEnds) + RESERVE_MS - Date.now();
    // Its record may be parked by now, and its group may have gone on.
    if (message.item && message.wasStopped) throw new Error('this handler was stopped, so it cannot claim its record any more');
    message.claimed = 'asked';
    const how = { leftMs, waitMs: settings.claimWaitMs, callerCommits };
    let answer;
    try {
      const sql = `${(comparesBodies ? claimMessageSql : claimSql)(consumer, message, how)} || ' ' || ${WHICH_DATABASE}`;
      [answer, message.database] = String(first(guard.notice(await run(sql)))).split(/ (.*)/s);
    } catch (error) {
      message.claimError = error;
      throw error;
    } finally {
      // The claim goes first. If the handler forgets to await it, a question would put the claim behind the COMMIT.
      if (guard.mustCompare(settings.concurrency > 1 || Boolean(message.wasStopped))) await guard.compare(run, outside);
      refuseIfCrowded();
    }
    message.claimed = 'yes';
    message.isDuplicate = answer === 'duplicate';
    if (message.isDuplicate) throw new Duplicate('this message was processed before, so its transaction is rolled back');
    if (!/^(true|\d+)$/.test(String(answer))) throw new TypeError("what you give to claim must return the query's result");
  };
  /** @param {Run} run */
  const claim = (run) => {
    const asked = ask(run).catch((error) => Promise.reject(withFix(error)));
    // If nobody awaits it, a failure must not end the process. The transaction cannot commit then.
    asked.catch(() => {});
    return asked;
  };
  claim.nothing = () => {
    message.outcome = 'ignored';
  };
  claim.context = context;
  // Few handlers read it, and nothing else may need the module crypto.
  Object.defineProperty(claim, 'idempotencyKey', { enumerable: true, get: () => idempotencyKey(consumer, /** @type {Key} */ (message.key)) });
  message.claimed = 'no';
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => {
      message.wasStopped = true;
      reject(new Error(`it was stopped after ${Math.round(limit)} ms`));
    }, limit);
  });
  const handle = async () => {
    await (message.isIgnored ? claim.nothing() : handler(record, claim));
    // A handler that was stopped may still succeed.
    if (message.claimed === 'yes') message.error = undefined;
  };
  try {
    await Promise.race([guard.watch(message, handle), late]);
  } catch (error) {
    message.error = error ?? new Error('it was rejected without a reason');
  }
  clearTimeout(timer);
  if (isRefused) Object.assign(message, { outcome: 'not_started', error: undefined });
  await guard.makeWay(invocation.ends, message);
}

module.exports = { attempt };
