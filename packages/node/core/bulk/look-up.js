'use strict';

// Asks the inbox which messages of a set have committed.

const { isPlain } = require('../key/key');
const { isOpen } = require('../record/messages');
const { findDuplicates, noteAnswers } = require('../postgres/look-up');
const { lookUpSql } = require('./sql');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * Finds the messages that have committed before this batch. If all are probably new, their claim does that.
 * @type {(invocation: PostgresInvocation, messages: Message[], areProbablyNew: boolean) => Promise<void>}
 */
async function findDuplicatesInBulk(invocation, messages, areProbablyNew) {
  const open = messages.filter(isOpen);
  const keyed = open.filter(({ key }) => key);
  const areNew = areProbablyNew && keyed.length > 1;
  const mayHaveFormerKeys = open.some(({ found, key }) => found?.id !== key?.id || key?.isWeak);
  if (mayHaveFormerKeys || !(areNew || keyed.every(hasAPlainKey))) await findDuplicates(invocation, messages);
  else if (keyed.length && !areNew) await lookUp(invocation, keyed);
}

/**
 * Marks each mismatch, and each message that has committed.
 * @type {(invocation: PostgresInvocation, members: Message[]) => Promise<void>}
 */
async function lookUp(invocation, members) {
  const questions = members.map((message) => ({ message, key: /** @type {Key} */ (message.key) }));
  await noteAnswers(invocation, questions, lookUpSql(invocation.consumer, members));
}

/** If the database's encoding lacks a character of one message, it refuses the whole question. @param {Message} message */
const hasAPlainKey = ({ key, record }) => Boolean(key && isPlain(key.source + key.id + record.messageId));

module.exports = { hasAPlainKey, lookUp, findDuplicatesInBulk };
