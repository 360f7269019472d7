'use strict';

// The one place that names a message's outcome. It reads the message's state, and changes nothing.

const { Duplicate, Violation, hasState, isDisconnect, isReadOnly, isUnstorable, reason, unlisted } = require('../ground/errors');
const { isOpen } = require('../record/messages');
const { hasTriedToCommit, isPastClaim } = require('../record/state');
const { Permanent } = require('../source/item');

/** @import { Message } from '../record/messages.js' */
/** @import { Attempt, Obstacle } from '../record/state.js' */
/** @import { Judged, Outcome, Verdict } from './outcomes.js' */

/** @typedef {(message: Message, attempt: Attempt) => Verdict} JudgeAttempt What an attempt means depends on who sends the COMMIT. */

const POSTPONED = 'so that finished messages in the batch are acknowledged first; an earlier invocation probably timed out or crashed';
const BUSY = "another delivery of the same message is in progress, or another transaction has locked the inbox's table";
const NO_TIME = 'too little time was left to start it';
const GROUP_BLOCKED = 'an earlier message of its group did not finish, so this message waits to preserve the order';
const BEHIND = 'the record is queued behind an earlier record of its group';
const KEEPS_ENDING = 'the batch keeps crashing the process, and the broker would soon discard this record';
const IN_THE_TABLE = 'an earlier delivery has parked it or stored it for a retry';

const SWALLOWED =
  'an SQL statement failed, and the handler continued; let the error propagate, or if the failure is expected, use ON CONFLICT DO ' +
  'NOTHING or a nested transaction';
const ENDED = 'the handler ended the transaction itself; remove its COMMIT or ROLLBACK, and throw an error to roll back';
const UNGUARDED =
  "the handler ended the transaction itself, but the message's key was stored. If the inbox's trigger is disabled, ONLY A PART OF " +
  'ITS WORK MAY HAVE COMMITTED: check its effect, and run the migrations';
const LEVEL = 'the transaction begins before the handler runs; to set its isolation level, call createInbox with the option isolationLevel';

const ONE_EACH = 'use one function for each database (see docs/guide/scaling.md#several-databases)';
const UNCOMMITTED =
  'the transaction ended without an error, but did not commit; await each query in the handler. If the client chooses between ' +
  `several databases, the inbox queried the wrong one: ${ONE_EACH}`;
const KEY_GONE =
  "the claim found the message's key, but the next query did not. If this keeps happening, the client chooses between several " +
  `databases or reads a replica: ${ONE_EACH}`;
const ELSEWHERE =
  'comes back, because the handler has claimed it in another database, not the one that `query` uses, so the inbox never sees the ' +
  `commit: connect both to the same primary, or ${ONE_EACH}`;

const UNCLAIMED =
  'comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: await it first in the ' +
  'transaction, or call claim.nothing() if there is nothing to do';
const CLAIM_UNCOMMITTED =
  'comes back, because its claim has not committed although the handler returned: is a COMMIT or an await missing, ' +
  'or was an SQL error ignored? If the work ran on a different connection from the claim, IT HAPPENS AGAIN';

/** @type {Record<Obstacle['kind'], Outcome>} */
const BY_OBSTACLE = { unserved: 'not_started', contended: 'busy', aborted: 'failed', unconfirmed: 'unknown' };

/** @type {Verdict} */
const DUPLICATE = { outcome: 'duplicate', reason: 'committed by an earlier delivery' };

/** Why a message has not started depends on the others. @type {(messages: Message[], judgeAttempt: JudgeAttempt) => Judged[]} */
function judgeBatch(messages, judgeAttempt) {
  const outage = messages.map(({ state }) => state.attempt?.obstacle).find((obstacle) => obstacle?.isOutage)?.reason;
  const blockedGroups = new Set();
  return messages.map((message) => {
    const verdict = judge(message, judgeAttempt, blockedGroups.has(message.group) ? GROUP_BLOCKED : outage);
    if (message.group !== undefined && isOpen(message)) blockedGroups.add(message.group);
    return { message, verdict };
  });
}

/** @type {(message: Message, judgeAttempt: JudgeAttempt, whyNotStarted?: string) => Verdict} */
function judge(message, judgeAttempt, whyNotStarted = NO_TIME) {
  const { state, parking } = message;
  const { attempt } = state;
  if (!state.isDone && parking?.isBehind) return { outcome: 'not_started', reason: whyBehind(message) };
  if (parking?.place && !parking.isNoted) return { outcome: 'not_started', reason: IN_THE_TABLE };
  if (state.isMismatch) return { outcome: 'mismatch', reason: state.error.message };
  if (state.isRefused) return { outcome: 'failed', reason: state.error.message };
  if (attempt?.obstacle) return { outcome: BY_OBSTACLE[attempt.obstacle.kind], reason: attempt.obstacle.reason };
  if (attempt) return judgeAttempt(message, attempt);
  if (state.isDone) return DUPLICATE;
  if (state.error) return { outcome: 'poison', reason: state.error.message };
  return {
    outcome: 'not_started',
    reason: state.isPostponed ? `the message is postponed to its next delivery, ${POSTPONED}` : whyNotStarted,
  };
}

/** @type {JudgeAttempt} */
function ifInboxCommits({ state: { isDone, isInDoubt }, isIgnored }, attempt) {
  const { stage, error, wasStopped } = attempt;
  if (isDone) {
    if (hasState(error, /^2D000$/)) return { outcome: 'duplicate', reason: UNGUARDED, isBug: true };
    if (!hasTriedToCommit(attempt)) return DUPLICATE;
    return isIgnored
      ? { outcome: 'ignored', reason: "this is a probe or S3's test message, so there is nothing to process" }
      : { outcome: 'processed' };
  }
  /** @type {(why: string) => Verdict} */
  const violation = (why) => ({
    outcome: 'failed',
    reason: `BoundaryViolation: ${why}`,
    isBug: true,
    metrics: ['failed', 'boundary_violations'],
  });
  if (error instanceof Violation) return violation(error.message);
  if (isHopeless(attempt)) return poison(attempt);
  if (isBusy(attempt)) return { outcome: 'busy', reason: BUSY };
  const isCutOff = stage !== 'claimed' && error && isDisconnect(error);
  if (stage === 'opening' && isCutOff) return { outcome: 'not_started', reason: reason(error, 0) };
  if (hasState(error, /^25P02$/)) return violation(SWALLOWED);
  if (hasState(error, /^2D000$/)) return violation(ENDED);
  if (hasState(error, /^25001$/)) return { outcome: 'failed', reason: `${LEVEL}: ${reason(error)}` };
  if (stage === 'known' && !isInDoubt) return { outcome: 'unknown', reason: KEY_GONE, isBug: true };
  if (stage === 'known' || (stage === 'committing' && (isInDoubt || isCutOff))) {
    const why = error ? reason(error, 0) : 'the database could not confirm the commit';
    return { outcome: 'unknown', reason: `${why}; the next delivery will check` };
  }
  if (!error) return violation(UNCOMMITTED);
  return { outcome: 'failed', reason: stage === 'committing' || wasStopped ? reason(error, 0) : reason(error) };
}

/** @type {JudgeAttempt} */
function ifHandlerCommits({ state }, attempt) {
  const { stage, error } = attempt;
  if (state.isDone) {
    if (stage === 'declined') return { outcome: 'ignored' };
    if (stage === 'known' && !(error instanceof Duplicate)) {
      return { outcome: 'duplicate', reason: 'the handler continued after claim: await it, and do not catch its error', isBug: true };
    }
    if (stage !== 'claimed') return DUPLICATE;
    if (!error) return { outcome: 'processed' };
    return { outcome: 'processed', reason: `has committed, but the handler failed afterwards: ${reason(error)}`, isBug: true };
  }
  /** @type {(why: string) => Verdict} */
  const violation = (why) => ({ outcome: 'failed', reason: why, isBug: true, metrics: ['boundary_violations'] });
  if (isHopeless(attempt)) return poison(attempt);
  if (isBusy(attempt)) return { outcome: 'busy', reason: BUSY };
  if (isReadOnly(attempt.claimError)) return { outcome: 'not_started', reason: reason(attempt.claimError, 0) };
  if (attempt.isElsewhere) return violation(ELSEWHERE);
  if (error) return { outcome: 'failed', reason: reason(error) };
  return violation(isPastClaim(attempt) ? CLAIM_UNCOMMITTED : UNCLAIMED);
}

/** Whether the message can never succeed: its handler says so, or the database cannot store its key. @param {Attempt} attempt */
const isHopeless = ({ error, claimError }) => Boolean(error) && (unlisted(error) instanceof Permanent || isUnstorable(claimError));

/** @param {Attempt} attempt */
const isBusy = ({ error, claimError }) => Boolean(error) && hasState(claimError, /^(55P03|57014)$/);

/** @type {(attempt: Attempt) => Verdict} */
const poison = ({ error }) => ({ outcome: 'poison', reason: reason(error, 0).replace(/^Permanent: /, '') });

/** @param {Message} message */
const whyBehind = ({ group }) => (group === undefined ? KEEPS_ENDING : BEHIND);

module.exports = { GROUP_BLOCKED, POSTPONED, ifHandlerCommits, ifInboxCommits, isBusy, judge, judgeBatch, whyBehind };
