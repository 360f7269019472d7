'use strict';

// Asks the inbox which messages have committed, and whether with the same body.

const { isPlain } = require('../key/key');
const { isOpen, receivesOf } = require('../record/messages');
const { count } = require('../batch/report');
const { isUnstorable, reason, withFix } = require('../ground/errors');
const { WHICH_DATABASE, first, fromHex, literal, schema } = require('../ground/sql');
const { mayHold } = require('../batch/turns');
const { mismatched } = require('../batch/verdict');
const { Late } = require('../ground/deadline');

/** @import { FormerKey } from '../record/released-keys.js' */
/** @import { Run } from '../../index.js' */
/** @import { Invocation } from '../batch/invocation.js' */
/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {{ message: Message, key: FormerKey }} Question */

/**
 * Asks, outside of any transaction, about the messages that have run and are not proven to have committed.
 * @type {(invocation: Invocation, messages: Message[]) => Promise<void>}
 */
async function settle(invocation, messages) {
  for (const message of messages) {
    message.done ||= message.outcome === 'ignored' && message.claimed === 'no' && !message.error;
  }
  // If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
  const unproven = messages.filter(({ done, outcome }) => !done && outcome !== 'mismatch' && outcome !== 'not_started');
  const asked = unproven.flatMap((message) => questionOf(message, message.claimed === 'yes'));
  try {
    await ask(invocation, asked, (message) => Object.assign(message, { done: true, isInTable: false, isStored: false }));
  } catch (error) {
    if (!invocation.runsTransactions) throw error;
    // What is proven stays done.
    invocation.log('error', 'cannot ask the database what has committed', { reason: reason(error, 0) });
    for (const { message } of asked) message.isInDoubt = true;
  }
  await findStrays(invocation, unproven);
}

/**
 * If a key is missing although nothing has failed, the handler has rolled back, or has claimed in another database.
 * @type {(invocation: Invocation, messages: Message[]) => Promise<void>}
 */
async function findStrays({ query }, messages) {
  const missing = messages.filter((it) => it.database && !it.done && it.outcome !== 'mismatch' && (it.isDuplicate || !it.error));
  if (!missing.length) return;
  try {
    const ours = first(await query(`SELECT ${WHICH_DATABASE}`));
    for (const message of missing) message.isElsewhere = message.database !== ours;
  } catch {
    // Only the text of the log depends on it.
  }
}

/**
 * Finds the messages that have committed before this batch, under their key or under one that an earlier release gave them.
 * @type {(invocation: Invocation, messages: Message[], isInStreak?: boolean) => Promise<void>}
 */
async function findDuplicates(invocation, messages, isInStreak = false) {
  /** @type {Run} */
  const tolerant = async (sql) => {
    try {
      return await invocation.query(sql);
    } catch (error) {
      if (!isUnstorable(error)) throw error;
      // If the database's encoding lacks a character of the key, nobody has stored it.
      await invocation.rollBack();
      return 'n';
    }
  };
  /** @param {Message} message */
  const skip = (message) => Object.assign(message, { done: true, outcome: 'not_started', error: undefined });
  const [together, singly] = /** @type {Question[][]} */ ([[], []]);
  const needsAll = mayHold(messages) && !messages[0].item;
  for (const message of messages.filter(isOpen)) {
    const plain = questionOf(message, false);
    together.push(...plain);
    // Otherwise only its claim finds out about a key that the database's encoding may lack.
    if (needsAll && !plain.length && receivesOf(message) > 1) singly.push(...questionOf(message, true));
    if (message.found?.id === message.key?.id && !message.key?.isWeak) continue;
    for (const key of require('../record/released-keys').formerKeys(message, invocation.settings.reading)) (isAscii(key) ? together : singly).push({ message, key });
  }
  // No claim finds a former key.
  if (isInStreak && !singly.length && together.every(({ message, key }) => key === message.key)) return;
  await ask(invocation, together, skip);
  for (const it of singly) if (isOpen(it.message)) await ask({ ...invocation, query: tolerant }, [it], skip);
}

/** @type {(message: Message, wasStored: boolean) => Question[]} */
function questionOf(message, wasStored) {
  const { key } = message;
  return key && (wasStored || (isOpen(message) && isPlain(key.source + key.id))) ? [{ message, key }] : [];
}

/** @type {(key: FormerKey) => boolean} */
const isAscii = ({ source, id, deliveries = [] }) => !/[\x80-\uffff]/.test([source, id, ...deliveries].join(''));

/**
 * Asks for all keys in one query. Calls `committed` for each message that has committed, and marks each mismatch.
 * @type {(invocation: Invocation, questions: Question[], committed: (message: Message) => void) => Promise<void>}
 */
async function ask(invocation, questions, committed) {
  if (!questions.length) return;
  const rows = questions.map((question, position) => `(${position}, ${answerSql(invocation, question)})`);
  const sql = `SELECT string_agg(left(answer, 1), '' ORDER BY position) FROM (VALUES ${rows.join(', ')}) AS message (position, answer)`;
  const answers = String(await insist(invocation, sql));
  if (answers.length !== questions.length || /[^ndm]/.test(answers)) throw new TypeError("the function `query` must return the query's result");
  questions.forEach(({ message }, position) => {
    // The first key that is known decides, and the message's own key is asked first.
    if (message.done || message.outcome === 'mismatch') return;
    if (answers[position] === 'd') committed(message);
    if (answers[position] === 'm') mismatched(invocation, message);
  });
}

/**
 * SQL that answers "new", "duplicate" or "mismatch". A former key can lead to the row of today's key, so it compares bodies too.
 * @type {(invocation: Invocation, question: Question) => string}
 */
function answerSql({ consumer, comparesBodies }, { message, key }) {
  const { source, id, deliveries } = key;
  const values = [consumer, id, source].map(literal).join(', ');
  if (comparesBodies && !deliveries) return `${schema()}.look_up(${values}, ${fromHex(message.fingerprint)})`;
  // The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
  const hasCommitted = deliveries
    ? `EXISTS (SELECT FROM ${schema()}.inbox WHERE consumer = (SELECT ${literal(consumer)}) AND source = ${literal(source)} ` +
      `AND message_id = ${schema()}.stored_id(${literal(id)}) ` +
      `AND coalesce(transport_message_id, message_id) IN (${deliveries.map(literal).join(', ')}))`
    : `${schema()}.has_committed(${values})`;
  return `CASE WHEN ${hasCommitted} THEN 'duplicate' ELSE 'new' END`;
}

/** @type {(invocation: Invocation) => Promise<boolean>} */
async function canCompareBodies(invocation) {
  const mayRun = (name) => `has_function_privilege(to_regproc(${literal(`${schema()}.${name}`)}), 'EXECUTE')`;
  return (await insist(invocation, `SELECT CAST(${mayRun('look_up')} AND ${mayRun('claim_message')} AS text)`)) === 'true';
}

/**
 * The first value of a query. Asks twice, because the connection may have died.
 * @type {(invocation: Invocation, sql: string, fix?: string) => Promise<unknown>}
 */
async function insist(invocation, sql, fix) {
  try {
    return first(await invocation.query(sql));
  } catch (error) {
    // With exactlyOnce, the question has had all the time that was left.
    if (error instanceof Late && !invocation.runsTransactions) giveUp(invocation, error);
    await invocation.rollBack();
    try {
      return first(await invocation.query(sql));
    } catch (error) {
      giveUp(invocation, withFix(error, fix));
    }
  }
}

/**
 * The messages come back, and what has committed is skipped. On Lambda the process ends if we cannot replace a connection: with
 * exactlyOnce, and if stopped handlers may have used up the pool.
 * @type {(invocation: Invocation, error: unknown) => never}
 */
function giveUp({ consumer, log, runsTransactions, lacksConnections }, error) {
  count(consumer, ['outages']);
  const isUsedUp = error instanceof Late && lacksConnections?.() && process.env.AWS_LAMBDA_FUNCTION_NAME;
  if (runsTransactions && !isUsedUp) throw new Error(`consumer ${consumer} cannot use its database: ${reason(error, 0)}`, { cause: error });
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME) throw error;
  log('error', 'cannot ask the database what has committed, and ends', { reason: reason(error) });
  process.exit(1);
}

module.exports = { canCompareBodies, findDuplicates, insist, settle };
