'use strict';

// Runs a handler of exactlyOnce for one message: gives it `claim`, and stops waiting if it takes too long.

const { AsyncResource } = require('../ground/builtin').asyncHooks;
const { clock } = require('../ground/clock');
const { idempotencyKey } = require('../key/key');
const { RESERVE_MS } = require('../record/messages');
const { Duplicate, withFix } = require('../ground/errors');
const { claimMessageSql } = require('./claim-sql');
const { WHICH_DATABASE, first } = require('../ground/sql');
const { isPastClaim } = require('../record/state');

/** @import { ClaimOfMessage, Run } from '../../index.js' */
/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Attempt } from '../record/state.js' */

/** @typedef {(record: any, claim: ClaimOfMessage) => unknown} Handler */
/** @typedef {InstanceType<typeof import('./stopped-handlers.js').Guard>} Guard */

const CROWDED = 'another handler is running on the same connection, so this one cannot claim its message';

/** @type {(invocation: PostgresInvocation, guard: Guard, message: Message, handler: Handler, limit: number) => Promise<Attempt>} */
async function runHandler(invocation, guard, message, handler, limit) {
  const { consumer, settings, context } = invocation;
  /** @type {Attempt} */
  const attempt = { stage: 'unclaimed' };
  const { record } = message;
  const turnEnds = clock.now() + limit;
  const outside = new AsyncResource('lambda-inbox');
  let isRefused = false;
  const refuseIfCrowded = () => {
    isRefused = guard.isCrowded;
    if (isRefused) throw new Error(CROWDED);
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
    const leftMs = (guard.isUnsafe ? invocation.ends : turnEnds) + RESERVE_MS - clock.now();
    // Its record may be parked by now, and its group may have gone on.
    if (message.item && attempt.wasStopped) throw new Error('this handler was stopped, so it cannot claim its record any more');
    attempt.stage = 'claiming';
    const how = { leftMs, waitMs: settings.claimWaitMs, callerCommits, callerBegan: true };
    let answer;
    try {
      const sql = `${claimMessageSql(settings, message, how)} || ' ' || ${WHICH_DATABASE}`;
      [answer, attempt.database] = String(first(guard.notice(await run(sql)))).split(/ (.*)/s);
    } catch (error) {
      attempt.claimError = error;
      throw error;
    } finally {
      // The claim goes first. If the handler forgets to await it, a question would put the claim behind the COMMIT.
      if (guard.mustCompare(settings.concurrency > 1 || Boolean(attempt.wasStopped))) await guard.compare(run, outside);
      refuseIfCrowded();
    }
    attempt.stage = answer === 'duplicate' ? 'known' : 'claimed';
    if (attempt.stage === 'known') throw new Duplicate('this message was processed before, so its transaction is rolled back');
    if (!/^\d+$/.test(String(answer))) throw new TypeError("the function that you pass to claim must return the query's result");
  };
  /** @param {Run} run */
  const claim = (run) => {
    const asked = ask(run).catch((error) => Promise.reject(withFix(error)));
    // If nobody awaits it, a failure must not end the process. The transaction cannot commit then.
    asked.catch(() => {});
    return asked;
  };
  claim.nothing = () => {
    if (attempt.stage === 'unclaimed') attempt.stage = 'declined';
  };
  claim.context = context;
  // Few handlers read it, and nothing else may need the module crypto.
  Object.defineProperty(claim, 'idempotencyKey', {
    enumerable: true,
    get: () => idempotencyKey(consumer, /** @type {Key} */ (message.key)),
  });
  let cancelTimer = () => {};
  const late = new Promise((_, reject) => {
    cancelTimer = clock.setTimer(limit, () => {
      attempt.wasStopped = true;
      reject(new Error(`it was stopped after ${Math.round(limit)} ms`));
    });
  });
  const handle = async () => {
    await (message.isIgnored ? claim.nothing() : handler(record, claim));
    // A handler that was stopped may still succeed.
    if (isPastClaim(attempt)) attempt.error = undefined;
  };
  try {
    await Promise.race([guard.watch(attempt, record.messageId, () => context?.lambdaInbox?.aroundHandler?.(handle) ?? handle()), late]);
  } catch (error) {
    attempt.error = error ?? new Error("the handler's promise was rejected without a reason");
  }
  cancelTimer();
  if (isRefused) [attempt.obstacle, attempt.error] = [{ kind: 'unserved', reason: CROWDED }, undefined];
  await guard.makeWay(invocation.ends, attempt);
  // Some handlers end their transaction only if all goes well, and the next one gets their connection.
  if (attempt.error) await guard.rollBack(invocation.ends);
  return attempt;
}

/**
 * If a key is missing although nothing has failed, the handler has rolled back, or has claimed in another database.
 * @type {(invocation: PostgresInvocation, messages: Message[]) => Promise<void>}
 */
async function findStrays({ form }, messages) {
  /** @type {Attempt[]} */
  const unproven = messages.flatMap(({ state }) => (state.isUnproven && state.attempt) || []);
  const missing = unproven.filter(({ database, stage, error }) => database && (stage === 'known' || !error));
  if (!missing.length) return;
  try {
    const ours = first(await form.query(`SELECT ${WHICH_DATABASE}`));
    for (const attempt of missing) attempt.isElsewhere = attempt.database !== ours;
  } catch {
    // Only the text of the log depends on it.
  }
}

module.exports = { findStrays, runHandler };
