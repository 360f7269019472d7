'use strict';

// How long each failed message should wait. All times are in seconds.

/** @typedef {number | 'later' | undefined} Wish Seconds that the handler asked for, or longer each time, or the queue's timeout. */
/** @typedef {{ record: any, group?: string, wish: Wish, isPoison?: boolean }} Failed A mismatch counts as poison. */
/** @typedef {{ timeout: number, retention: number, receivesMax?: number }} Rules Without a dead-letter queue there is no `receivesMax`. */

/** How many times longer each pause is than the one before. The first is the queue's visibility timeout. */
const FACTOR = 4;

/** A pause is shorter by up to this part, so that messages that failed together do not all come back at once. */
const SPREAD = 0.25;

/** SQS counts its limit of 12 hours from when the message was received, so we keep an hour for that. */
const PAUSE_MAX = 11 * 3600;

/** Backoff lets a FIFO message reach the DLQ by this age, because it blocks its group until then. */
const FIFO_AGE_MAX = 6 * 86400;

/**
 * Receipts, and how long to hide each message. Leaves out those for which the queue's own timeout is right.
 *
 * SQS delivers no later message of a FIFO group while an earlier one is hidden. So all messages of a group wait as long as the first
 * one that failed. The exception is a poison message, which is retried alone after `poisonDelay`, so that the rest of its group does
 * not use up its receives. Without `backoffMax`, backoff is disabled.
 * @type {(failed: Failed[], queue: Rules, backoffMax?: number, poisonDelay?: number) => [string, number][]}
 */
function pauses(failed, queue, backoffMax, poisonDelay) {
  /** @type {Map<unknown, number | undefined>} */
  const ofGroups = new Map();
  return failed.flatMap((message) => {
    const group = message.group ?? message;
    if (!ofGroups.has(group)) {
      // Without a dead-letter queue, the message would be retried at this rate until it expires.
      if (message.isPoison && poisonDelay && queue.receivesMax) {
        ofGroups.set(group, undefined);
        return [[message.record.receiptHandle, Math.min(poisonDelay, queue.timeout)]];
      }
      ofGroups.set(group, backoffMax ? pauseOf(message, queue, backoffMax) : undefined);
    }
    const pause = ofGroups.get(group);
    return pause === undefined ? [] : [[message.record.receiptHandle, Math.ceil(pause)]];
  });
}

/** @type {(message: Failed, queue: Rules, max: number) => number | undefined} */
function pauseOf({ record, group, wish }, queue, max) {
  const earlier = Math.max(0, Number(record.attributes?.ApproximateReceiveCount) - 1 || 0);
  if (wish === undefined || (wish === 'later' && !earlier)) return undefined;
  const grown = Math.min(queue.timeout * FACTOR ** Math.min(earlier, 16), max) * (1 - SPREAD * Math.random());
  // A shorter pause than the queue's own would turn messages into dead letters sooner.
  const wanted = wish === 'later' ? Math.max(grown, queue.timeout) : wish;
  const age = Math.max(0, (Date.now() - Number(record.attributes?.SentTimestamp)) / 1000 || 0);
  return Math.min(wanted, longest(earlier, age, group !== undefined, queue), PAUSE_MAX);
}

/**
 * SQS deletes a message at the end of the queue's retention, without a word. So a pause must leave time for the receives that make
 * it a dead letter. We keep the last quarter of the retention for people, because a dead letter of a standard queue keeps its age.
 * @type {(earlier: number, age: number, isFifo: boolean, queue: Rules) => number}
 */
function longest(earlier, age, isFifo, { timeout, retention, receivesMax }) {
  if (!receivesMax) return PAUSE_MAX;
  const needed = timeout * Math.max(0, receivesMax - earlier);
  // A message that is old at its first failure still gets pauses: together a quarter of the time that it has.
  const share = (retention - age) / 4 / receivesMax;
  const ageMax = Math.min((retention * 3) / 4, isFifo ? FIFO_AGE_MAX : Infinity);
  return Math.max(ageMax - age - needed, share, timeout);
}

module.exports = { pauses };
