'use strict';

// Saves the round trip that looks a batch's keys up. Each claim finds a duplicate anyway, as it does after a race.

const { clock } = require('../ground/clock');
const { receivesOf } = require('../record/messages');
const { hasTriedToCommit } = require('../record/state');

/** @import { Message } from '../record/messages.js' */

/** After a longer pause, a connection may have died. The look-up or the first claim must find that out before a message's turn begins. */
const PAUSE_MAX_MS = 5000;

/** A run of batches whose messages were all new, and have committed. It is only for handlers that start after their claim. */
class LookUpPolicy {
  #lastEnded = -Infinity;
  #isUnbroken = true;

  /**
   * Returns whether the batch can skip the look-up. The streak is broken until `endBatch`.
   * @param {Message[]} messages
   * @param {boolean} canClaimAhead Whether the first claim can find a dead connection.
   */
  beginBatch(messages, canClaimAhead) {
    const maySkip = this.#isUnbroken && (canClaimAhead || clock.now() - this.#lastEnded < PAUSE_MAX_MS);
    this.#isUnbroken = false;
    // In a group, a claim that gets no answer would hold up all messages behind it.
    return maySkip && messages.every((it) => !it.item && it.group === undefined && it.state.canRun && receivesOf(it) === 1);
  }

  /** @param {Message[]} messages */
  endBatch(messages) {
    const wereNew = messages.every(({ state }) => state.isDone && hasTriedToCommit(state.attempt) && !state.error);
    this.#isUnbroken = messages.length > 0 && wereNew;
    this.#lastEnded = clock.now();
  }
}

module.exports = { LookUpPolicy };
