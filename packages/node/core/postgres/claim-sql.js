'use strict';

// The query that claims a message.

const { isStorable } = require('../key/key');
const { fromHex, literal, schema } = require('../ground/sql');

/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * @typedef {object} How
 * @property {number} leftMs
 * @property {number} waitMs
 * @property {boolean} callerCommits
 * @property {boolean} callerBegan Whether other code has begun the transaction, and so may have taken locks before the snapshot.
 */

/**
 * Answers with the transaction's id, or with "duplicate". It also makes the COMMIT check for late locks: see watch_locks.
 * @type {(settings: { consumer: string, allowsLateLocks: boolean }, message: Message, how: How) => string}
 */
function claimMessageSql({ consumer, allowsLateLocks }, message, how) {
  const claim = message.claimSql?.(how.leftMs, how.waitMs) ?? claimCall(consumer, message, how);
  const watched = allowsLateLocks ? claim : `CASE WHEN ${schema()}.watch_locks(${how.callerBegan}) THEN ${claim} END`;
  return `SELECT coalesce(${watched}, 'duplicate')`;
}

/** @type {(consumer: string, message: Message, how: How) => string} */
function claimCall(consumer, message, { leftMs, waitMs, callerCommits }) {
  const [key, delivery] = claimValues(consumer, message, leftMs);
  const rest = `'${waitMs} ms', '${message.isIgnored ? 'ignored' : 'processed'}', ${callerCommits}`;
  // publish() makes lasting ids only after a claim with a fingerprint. No language compares one of version 0.
  const fingerprint = message.needsNoHash ? '00'.repeat(33) : message.fingerprint;
  return `${schema()}.claim_message(${key}, ${fromHex(fingerprint)}, ${delivery}, ${rest})`;
}

/** @type {(consumer: string, message: Message, leftMs: number) => string[]} */
function claimValues(consumer, { key, record }, leftMs) {
  const { id, source, sentAt = '' } = /** @type {Key} */ (key);
  const time = /^\d{1,14}$/.test(sentAt) ? `to_timestamp('${sentAt}e-3')` : 'NULL';
  const delivery = isStorable(record.messageId) ? literal(record.messageId) : 'NULL';
  return [[consumer, id, source].map(literal).join(', '), `${time}, ${delivery}, '${Math.round(leftMs)} ms'`];
}

module.exports = { claimMessageSql };
