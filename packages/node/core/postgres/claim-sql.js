'use strict';

// The query that claims a message.

const { isStorable } = require('../key/key');
const { fromHex, literal, schema } = require('../ground/sql');

/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * Answers with the transaction's id, or with "duplicate".
 * @type {(consumer: string, message: Message, how: { leftMs: number, waitMs: number, callerCommits: boolean }) => string}
 */
function claimMessageSql(consumer, message, { leftMs, waitMs, callerCommits }) {
  if (message.claimSql) return `SELECT coalesce(${message.claimSql(leftMs, waitMs)}, 'duplicate')`;
  const [key, delivery] = claimValues(consumer, message, leftMs);
  const rest = `'${waitMs} ms', '${message.isIgnored ? 'ignored' : 'processed'}', ${callerCommits}`;
  // publish() makes lasting ids only after a claim with a fingerprint. No language compares one of version 0.
  const fingerprint = message.needsNoHash ? '00'.repeat(33) : message.fingerprint;
  return `SELECT coalesce(${schema()}.claim_message(${key}, ${fromHex(fingerprint)}, ${delivery}, ${rest}), 'duplicate')`;
}

/** @type {(consumer: string, message: Message, leftMs: number) => string[]} */
function claimValues(consumer, { key, record }, leftMs) {
  const { id, source, sentAt = '' } = /** @type {Key} */ (key);
  const time = /^\d{1,14}$/.test(sentAt) ? `to_timestamp('${sentAt}e-3')` : 'NULL';
  const delivery = isStorable(record.messageId) ? literal(record.messageId) : 'NULL';
  return [[consumer, id, source].map(literal).join(', '), `${time}, ${delivery}, '${Math.round(leftMs)} ms'`];
}

module.exports = { claimMessageSql };
