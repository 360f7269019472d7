'use strict';

// Names what has happened to a message, in the words that Rust has for it.

const { causeOfMismatch } = require('../key/key');
const { hasState, isDisconnect, reason } = require('../ground/errors');
const { HELD } = require('./turns');

/** @import { Invocation } from './invocation.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * @typedef {object} Verdict
 * @property {'processed' | 'ignored' | 'duplicate' | 'mismatch' | 'busy' | 'not_started' | 'failed' | 'poison' | 'unknown'} outcome
 * @property {string} [reason]
 * @property {boolean} [isBug] Whether somebody must mend the handler.
 * @property {boolean} [isViolation] Whether the handler has ended or broken its transaction.
 */

/** A claim throws it, so that the transaction of a duplicate is rolled back. */
class Duplicate extends Error {}

const BUSY = "another delivery of the same message is at work on it, or another transaction locks the inbox's table";
const NOT_STARTED = 'too little time was left to start it, or an earlier message of its group did not finish';
const BEHIND = 'it waits behind an earlier record of its group, and runs after it';
const KEEPS_ENDING = 'its batch keeps ending the process, and its broker would soon give it up';
const IN_THE_TABLE = 'an earlier delivery has parked it, or stored it';

const SWALLOWED =
  'an SQL statement failed, and the handler went on; let its error through, or if it may fail use ON CONFLICT DO NOTHING or a nested transaction';
const ENDED = 'the handler has ended the transaction itself; remove its COMMIT or ROLLBACK, and throw an error to roll back';

const ONE_EACH = 'make one function for each database, as the guide "Several databases" shows';
const UNCOMMITTED =
  'the transaction has ended without an error, but has not committed; await each query of the handler. If the client chooses between ' +
  `several databases, we have asked the wrong one: ${ONE_EACH}`;
const KEY_GONE = `the claim has found its key, but the next query has not. If that repeats, the client chooses between several databases or reads a replica: ${ONE_EACH}`;
const ELSEWHERE =
  'comes back, because the handler has claimed it in another database than the one that `query` asks, so its commit is never seen: ' +
  `let both use the same primary, or ${ONE_EACH}`;

const UNCLAIMED =
  'comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: await it first in the ' +
  'transaction, or call claim.nothing() if there is nothing to do';
const CLAIM_UNCOMMITTED =
  'comes back, because its claim has not committed although the handler returned: is a COMMIT or an await missing, ' +
  'or was an SQL error ignored? If the work ran on another connection than the claim, IT HAPPENS AGAIN';

/** @type {(message: Message, runsTransactions: boolean) => Verdict} */
function judge(message, runsTransactions) {
  const { outcome, done, error, claimError } = message;
  if (message.reason) return { outcome: /** @type {Verdict['outcome']} */ (outcome), reason: message.reason };
  if (outcome === 'mismatch') return { outcome, reason: error.message };
  if (done) return runsTransactions ? committedByUs(message) : committedByHandler(message);
  if (outcome === 'poison') return { outcome, reason: message.key ? reason(error, 0).replace(/^Permanent: /, '') : error.message };
  if (message.isHeld) return { outcome: 'not_started', reason: `it was not started, ${HELD}` };
  if (message.isBehind) return { outcome: 'not_started', reason: whyBehind(message) };
  if (outcome === 'not_started') return { outcome, reason: message.isInTable && !message.isNoted ? IN_THE_TABLE : NOT_STARTED };
  if (error && hasState(claimError, /^55P03$/)) return { outcome: 'busy', reason: BUSY };
  if (runsTransactions) return rolledBack(message);
  if (message.isElsewhere) return { outcome: 'failed', reason: ELSEWHERE, isBug: true, isViolation: true };
  if (error) return { outcome: 'failed', reason: reason(error) };
  return { outcome: 'failed', reason: message.claimed === 'yes' ? CLAIM_UNCOMMITTED : UNCLAIMED, isBug: true, isViolation: true };
}

/** @param {Message} message */
const whyBehind = ({ group }) => (group === undefined ? KEEPS_ENDING : BEHIND);

/** @type {Verdict} */
const DUPLICATE = { outcome: 'duplicate', reason: 'committed by an earlier delivery' };

/** @type {(message: Message) => Verdict} */
function committedByUs({ hasReturned, isIgnored }) {
  if (!hasReturned) return DUPLICATE;
  return isIgnored ? { outcome: 'ignored', reason: "S3's test message: there is nothing to do" } : { outcome: 'processed' };
}

/** @type {(message: Message) => Verdict} */
function committedByHandler({ outcome, claimed, isDuplicate, error }) {
  if (outcome === 'ignored' && claimed === 'no') return { outcome };
  if (isDuplicate && !(error instanceof Duplicate)) {
    return { outcome: 'duplicate', reason: 'the handler went on after claim: await it, and do not catch its error', isBug: true };
  }
  if (isDuplicate || claimed !== 'yes') return DUPLICATE;
  return error ? { outcome: 'processed', reason: `has committed, and failed afterwards: ${reason(error)}`, isBug: true } : { outcome: 'processed' };
}

/** @type {(message: Message) => Verdict} */
function rolledBack({ claimed, error, hasReturned, isDuplicate, isInDoubt, wasStopped }) {
  if (!claimed && error && (isDisconnect(error) || hasState(error, /^53300$/))) return { outcome: 'not_started', reason: reason(error, 0) };
  /** @type {(why: string) => Verdict} */
  const violation = (why) => ({ outcome: 'failed', reason: `BoundaryViolation: ${why}`, isBug: true, isViolation: true });
  if (hasState(error, /^25P02$/)) return violation(SWALLOWED);
  if (hasState(error, /^2D000$/)) return violation(ENDED);
  if (isDuplicate && !isInDoubt) return { outcome: 'unknown', reason: KEY_GONE, isBug: true };
  if (isDuplicate || (hasReturned && (isInDoubt || (error && isDisconnect(error))))) {
    return { outcome: 'unknown', reason: `${error ? reason(error, 0) : 'the database could not say what has committed'}; the next delivery finds out` };
  }
  return error ? { outcome: 'failed', reason: hasReturned || wasStopped ? reason(error, 0) : reason(error) } : violation(UNCOMMITTED);
}

/**
 * On SQS, exactlyOnce skips a mismatch by default, so that an upgrade makes no dead letters. It skips none that its handler has rejected.
 * @type {(invocation: Invocation, message: Message) => void}
 */
function mismatched({ settings, runsTransactions }, message) {
  const policy = settings.mismatch ?? (runsTransactions || message.item ? 'report' : 'skip');
  const wasRejected = !settings.mismatch && message.claimed === 'no' && message.error;
  const error = Object.assign(new Error(`the same key was committed for another body: ${causeOfMismatch(message.key)}`), { name: 'Mismatch' });
  Object.assign(message, { outcome: 'mismatch', done: policy === 'skip' && !wasRejected, error });
}

module.exports = { Duplicate, judge, mismatched, whyBehind };
