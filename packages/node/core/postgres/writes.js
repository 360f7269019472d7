'use strict';

// Notices a handler that should have written something, and has not. The proof can tell, but must read all of the server's locks for it.

const { receivesOf } = require('../record/messages');

/** @import { Run } from '../clients/run.js' */
/** @import { Message } from '../record/messages.js' */

/** So many messages show what a handler usually does. */
const SAMPLES = 10;

const NOTHING =
  'a handler has written nothing through tx, but its message was marked as processed. If it should have written something, check that it ' +
  'awaits its queries, does not swallow errors, and uses tx, because a write through db can happen twice';
const NOTHING_JOINED =
  "a handler has written nothing in its message's transaction, but the message was marked as processed. If it should have written " +
  'something, check that it awaits its queries, does not swallow errors, and uses the client or Pool that was passed to createInbox, ' +
  'because any other write can happen twice';
const RETRY =
  "a retry has written nothing in its transaction. If Powertools' makeIdempotent or a similar check is inside the handler, " +
  'the message MAY BE LOST. If the handler writes through another client, it may be stored twice. See docs/recipes/switching.md. ' +
  'If the handler skips these messages on purpose, ignore this warning. It is logged only once, and the metric handler_warnings counts each case';

/** The consumers for which this process has logged RETRY. @type {Set<string>} */
const warnedOfRetry = new Set();

/** What one handler has written so far. */
class Writes {
  #sampled = 0;
  #wrote = 0;
  /** @type {WeakSet<Message>} */
  #begun = new WeakSet();

  /** Notes that the handler begins. Returns whether that is a retry. @param {Message} message */
  begin(message) {
    const members = message.members ?? [message];
    const isRetry = members.some((it) => receivesOf(it) > 1 || this.#begun.has(it));
    for (const member of members) this.#begun.add(member);
    return isRetry;
  }

  /** Whether the proof should look for writes. @param {boolean} isRetry */
  wantsToKnow(isRetry) {
    return isRetry ? 2 * this.#wrote >= this.#sampled : this.#sampled < SAMPLES;
  }

  /** @type {(answer: unknown, isRetry: boolean, run: InstanceType<typeof Run>) => void} */
  note(answer, isRetry, run) {
    const { consumer, log, joins } = run.rules;
    // The proof ignores the outbox.
    const hasWritten = answer === 'wrote' || run.hasPublished;
    // A write outside of `tx` has had its own warning.
    const isIdle = answer === 'nothing' && !hasWritten && !run.hasWrittenOutside;
    if (isIdle && isRetry) {
      if (!warnedOfRetry.has(consumer)) log('warn', RETRY, { message_id: run.messageId });
      warnedOfRetry.add(consumer);
      run.count();
    }
    if (answer === 'proven' || isRetry) return;
    if (isIdle && !this.#sampled) log('warn', joins ? NOTHING_JOINED : NOTHING, { message_id: run.messageId });
    this.#sampled += 1;
    this.#wrote += Number(hasWritten);
  }
}

module.exports = { Writes };
