'use strict';

// The queries about a set of messages. migrations/02_sets.sql has the functions.

const { isStorable } = require('../key/key');
const { jsonb, literal, schema } = require('../ground/sql');

/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * The `claimSql` of a message that stands for this set.
 * @type {(consumer: string, members: Message[], waitMaxMs: number) => Message['claimSql']}
 */
function claimOf(consumer, members, waitMaxMs) {
  return (leftMs, waitMs) => `${schema()}.claim_set(${setValues(consumer, members)}, '${Math.round(leftMs)} ms', '${Math.min(waitMs, waitMaxMs)} ms')`;
}

/** @type {(consumer: string, members: Message[]) => string} */
const lookUpSql = (consumer, members) => `SELECT ${schema()}.look_up_set(${setValues(consumer, members)})`;

/**
 * The first two arguments of each function.
 * @type {(consumer: string, members: Message[]) => string}
 */
const setValues = (consumer, members) => `${literal(consumer)}, ${jsonb(members.map(rowOf))}`;

/** @param {Message} message */
function rowOf({ key, fingerprint, record: { messageId } }) {
  const { id, source, sentAt = '' } = /** @type {Key} */ (key);
  return [id, source, fingerprint, /^\d{1,14}$/.test(sentAt) ? sentAt : null, messageId !== id && isStorable(messageId) ? messageId : null];
}

module.exports = { claimOf, lookUpSql, setValues };
