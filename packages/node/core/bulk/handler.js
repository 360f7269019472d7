'use strict';

// What a bulk handler gets, and how it names a message: as one that has failed, or as the cause of a publication.

const { decode } = require('../source/body');
const { traceHeaderFor } = require('../outbox/outbox');
const { messageOf, origins } = require('../record/inbox-message');
const { BulkError } = require('./error');
const { setValues } = require('./sql');

/** @import { InboxMessage } from '../../index.js' */
/** @import { Invocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */

/** These members of a set have failed, and the others may still succeed. */
class SomeFailed extends Error {
  /** @param {[Message, unknown][]} failed */
  constructor(failed) {
    super('other messages in the same transaction failed');
    this.failed = failed;
    // An ORM may log the error with its fields.
    Object.defineProperty(this, 'failed', { enumerable: false });
  }
}

/** A message in one run of a bulk handler. */
class Origin {
  /** @type {Record<string, number>} */
  #published = {};

  /**
   * @param {Invocation} invocation
   * @param {Message} message
   */
  constructor(invocation, message) {
    this.invocation = invocation;
    this.message = message;
  }

  /** @returns {string | undefined} */
  get trace() {
    return traceHeaderFor(this.invocation, this.message.record);
  }

  /** Counts a publication, and returns the first arguments of publish_for. @param {string} destination */
  count(destination) {
    const earlier = this.#published[destination] ?? 0;
    this.#published[destination] = earlier + 1;
    return `${setValues(this.invocation.consumer, [this.message])}, ${earlier}`;
  }
}

/**
 * Each run decodes the bodies anew, because an earlier run may have changed them.
 * @param {Invocation} invocation
 * @param {Message} standIn
 * @param {Parameters<typeof decode>[1]} options
 * @param {(messages: InboxMessage<any>[]) => unknown} handle
 */
async function runSet(invocation, standIn, options, handle) {
  const { consumer, context } = invocation;
  const members = standIn.members ?? [standIn];
  /** @param {[Message, unknown][]} failed */
  const errorOf = (failed) => (standIn.members ? new SomeFailed(failed) : failed[0][1]);
  const messages = [];
  /** @type {[Message, unknown][]} */
  const unread = [];
  for (const member of members) {
    try {
      const given = messageOf(consumer, member, await decode(member, options), context);
      origins.set(given.key, new Origin(invocation, member));
      messages.push(given);
    } catch (error) {
      unread.push([member, error]);
    }
  }
  if (unread.length) throw errorOf(unread);
  try {
    return await handle(Object.defineProperty(messages, 'Records', { get: isNoEvent }));
  } catch (error) {
    const errors = new Map(error instanceof BulkError ? error.failed.map(([given, why]) => [origins.get(given.key)?.message, why]) : []);
    const named = members.filter((it) => errors.has(it));
    throw named.length ? errorOf(named.map((it) => [it, errors.get(it)])) : error;
  }
}

/** Otherwise a handler that reads `event.Records ?? []` would finish each message without its effect. */
function isNoEvent() {
  throw new TypeError('a bulk handler takes (messages, tx), not (event, context): it receives a list of messages');
}

module.exports = { SomeFailed, runSet };
