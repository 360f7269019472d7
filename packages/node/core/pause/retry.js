'use strict';

// When SQS delivers a failed message again: later and later, or when the handler said. We hide the message for longer before the
// response is sent. If that fails, the queue's own timeout holds, and nothing is lost.

/** @import { Judged } from '../outcome/outcomes.js' */
/** @import { Log } from '../outbox/outbox.js' */
/** @import { RetrySettings } from './hide.js' */
/** @import { Failed, Wish } from './length.js' */

/**
 * From this receive on, a FIFO message gets no backoff. Our FIFO queues allow up to 1,000 receives, so longer delays would keep a failing
 * message from reaching the DLQ within a week.
 */
const BACKOFF_RECEIVES_FIFO = 22;

/** See types/outbox.d.ts. */
class RetryAfter extends Error {
  name = 'RetryAfter';

  /**
   * @param {number} seconds
   * @param {string} [message]
   * @param {{ cause?: unknown }} [options]
   */
  constructor(seconds, message = `the handler requested a retry delay of ${seconds} s`, options = undefined) {
    if (typeof seconds !== 'number' || !(seconds >= 0))
      throw new TypeError('RetryAfter takes a number of seconds (0 or more) as its first argument');
    super(message, options);
    this.seconds = seconds;
  }
}

let hasSaidThatItIsOff = false;

/**
 * Hides the failed messages of a batch from SQS for as long as each should wait. It never rejects.
 * @type {(settings: RetrySettings, log: Log, judged: Judged[], ends?: number) => Promise<void>}
 */
async function applyBackoff(settings, log, judged, ends) {
  try {
    const unfinished = judged.filter(({ message }) => !message.state.isDone);
    const failed = unfinished.map(failedOf).filter(({ record }) => record.receiptHandle);
    const wantsBackoff = failed.some(needsPause);
    if (wantsBackoff && !settings.retryPauseMaxSeconds) logOnceThatBackoffIsDisabled(log);
    const retriesPoison = settings.poisonRetrySeconds && hasLeadingPoison(failed);
    if (retriesPoison || (wantsBackoff && settings.retryPauseMaxSeconds)) await require('./hide').hide(settings, failed, ends);
  } catch (error) {
    const reason = require('../ground/aws').textOf(error);
    log(
      'warn',
      "could not set the retry delay of some failed messages, so they will be redelivered after the queue's visibility timeout, not " +
        'when they should be',
      { reason },
    );
  }
}

/** @type {(log: Log) => void} */
function logOnceThatBackoffIsDisabled(log) {
  if (hasSaidThatItIsOff) return;
  hasSaidThatItIsOff = true;
  const fix = 'backoff requires the options sqs and retryPauseMaxSeconds';
  log('info', `failed messages are redelivered after the queue's visibility timeout, even if a handler requests another delay: ${fix}`, {});
}

/** @type {(judged: Judged) => Failed} */
function failedOf(judged) {
  const { record, group } = judged.message;
  return { record, group, wish: wishOf(judged), isPoison: ['poison', 'mismatch'].includes(judged.verdict.outcome) };
}

/**
 * Returns whether a poison message has no unfinished message of its group ahead of it.
 * @type {(failed: Failed[]) => boolean}
 */
function hasLeadingPoison(failed) {
  const seenGroups = new Set();
  for (const { group, isPoison } of failed) {
    if (isPoison && !seenGroups.has(group)) return true;
    if (group !== undefined) seenGroups.add(group);
  }
  return false;
}

/**
 * Most often it does not: the first pause is the queue's own timeout.
 * @type {(message: Failed) => boolean}
 */
function needsPause({ record, wish }) {
  return wish === 'later' ? Number(record.attributes?.ApproximateReceiveCount) > 1 : wish !== undefined;
}

/** @type {(judged: Judged) => Wish} */
function wishOf({ message, verdict: { outcome } }) {
  if (message.group !== undefined && Number(message.record.attributes?.ApproximateReceiveCount) >= BACKOFF_RECEIVES_FIFO) return undefined;
  const { error } = message.state;
  for (let it = error, seen = new Set(); it && !seen.has(it); it = it.cause) {
    if (it instanceof RetryAfter) return it.seconds;
    seen.add(it);
  }
  // A message that has an error and did not start has met an outage. Poison and mismatches need not stay longer in the queue, nor
  // hold up their group. The others did not fail themselves.
  return outcome === 'failed' || (outcome === 'not_started' && error) ? 'later' : undefined;
}

module.exports = { RetryAfter, applyBackoff };
