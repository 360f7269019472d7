'use strict';

// Saves a busy function the round trip that looks a batch's keys up. Each claim finds a duplicate anyway, as it does after a race.

const { clock } = require('../ground/clock');
const { receivesOf } = require('../record/messages');
const { hasTriedToCommit } = require('../record/state');

/** @import { Message } from '../record/messages.js' */

/** After a longer pause the look-up is needed, because it finds a dead connection before that costs a message its turn. */
const PAUSE_MAX_MS = 5000;

/** A run of batches whose messages were all new, and have committed. It is only for handlers that start after their claim. */
class Streak {
  #lastEnded = -Infinity;

  /** Returns whether it is probably as new as the last. The streak is broken until `endBatch`. @param {Message[]} messages */
  beginBatch(messages) {
    const isRecent = clock.now() - this.#lastEnded < PAUSE_MAX_MS;
    this.#lastEnded = -Infinity;
    // In a group, a claim that gets no answer would hold up all messages behind it.
    return isRecent && messages.every((it) => !it.item && it.group === undefined && it.state.canRun && receivesOf(it) === 1);
  }

  /** @param {Message[]} messages */
  endBatch(messages) {
    const wereNew = messages.every(({ state }) => state.isDone && hasTriedToCommit(state.attempt) && !state.error);
    if (messages.length && wereNew) this.#lastEnded = clock.now();
  }
}

module.exports = { Streak };
