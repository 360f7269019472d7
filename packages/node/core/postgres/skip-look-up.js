'use strict';

// Saves a busy function the round trip that looks a batch's keys up. Each claim finds a duplicate anyway, as it does after a race.

const { receivesOf } = require('../record/messages');

/** @import { Invocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */

/** After a longer pause the look-up is needed, because it finds a dead connection before that costs a message its turn. */
const PAUSE_MAX_MS = 5000;

/**
 * For each inbox, when its last batch ended, if all of its messages were new and have committed.
 * @type {WeakMap<object, number>}
 */
const ends = new WeakMap();

/**
 * A handler of exactlyOnce runs before its claim, so that form always looks up.
 * @type {(invocation: Invocation, messages: Message[]) => void}
 */
function noteBatch({ settings, runsTransactions }, messages) {
  const wereNew = messages.every((it) => it.done && it.hasReturned && !it.isDuplicate && !it.error);
  if (runsTransactions && messages.length && wereNew) ends.set(settings, Date.now());
}

/**
 * Whether this batch is probably as new as the last. It ends the streak, until `noteBatch`.
 * @type {(invocation: Invocation, messages: Message[]) => boolean}
 */
function continuesStreak({ settings }, messages) {
  const isRecent = Date.now() - (ends.get(settings) ?? -Infinity) < PAUSE_MAX_MS;
  ends.delete(settings);
  // In a group, a claim that gets no answer would hold up all messages behind it.
  return isRecent && messages.every((it) => !it.item && it.group === undefined && it.outcome === 'not_started' && receivesOf(it) === 1);
}

module.exports = { continuesStreak, noteBatch };
