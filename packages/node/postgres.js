'use strict';

// Asks the inbox which messages have committed, and ends the process if it gets no answer.

const { formerKeys } = require('./former');
const { isPlain } = require('./key');
const { isOpen } = require('./parking');
const { count } = require('./report');
const { isUnstorable, reason, withFix } = require('./setup');
const { first, literal, rollBack, schema } = require('./sql');

/** @import { FormerKey } from './former.js' */
/** @import { Run } from './index.js' */
/** @import { Key } from './key.js' */
/** @import { Message } from './messages.js' */

/**
 * Asks, outside of any transaction, which messages have committed.
 * @type {(consumer: string, messages: Message[], query: Run) => Promise<void>}
 */
async function settle(consumer, messages, query) {
  for (const message of messages) {
    message.done ||= message.outcome === 'ignored' && message.claimed === 'no' && !message.error;
  }
  // If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
  const asked = messages.filter((it) => it.key && !it.done && (it.claimed === 'yes' || (isOpen(it) && isPlain(it.key.id))));
  const answers = await haveCommitted(consumer, asked.map(({ key }) => /** @type {Key} */ (key)), query);
  asked.forEach((message, position) => {
    message.done = answers[position];
    if (message.done) message.isParked = false;
  });
}

/**
 * Finds the messages that have committed before this batch, under their key or under one that an earlier release gave them.
 * @type {(consumer: string, messages: Message[], reading: import('./reading.js').Reading, query: Run) => Promise<void>}
 */
async function findDuplicates(consumer, messages, reading, query) {
  /** @type {Run} */
  const tolerant = async (sql) => {
    try {
      return await query(sql);
    } catch (error) {
      if (!isUnstorable(error)) throw error;
      // If the database's encoding lacks a character of the key, nobody has stored it.
      await rollBack(query);
      return '0';
    }
  };
  /** @type {(asked: { message: Message, key: FormerKey }[], run: Run) => Promise<void>} */
  const ask = async (asked, run) => {
    const answers = await haveCommitted(consumer, asked.map(({ key }) => key), run);
    asked.forEach(({ message }, position) => {
      if (answers[position]) Object.assign(message, { done: true, outcome: 'not_started', error: undefined });
    });
  };
  const [together, singly] = /** @type {{ message: Message, key: FormerKey }[][]} */ ([[], []]);
  for (const message of messages.filter(isOpen)) {
    if (message.key && isPlain(message.key.id)) together.push({ message, key: message.key });
    for (const key of formerKeys(message, reading)) (isAscii(key) ? together : singly).push({ message, key });
  }
  await ask(together, query);
  for (const it of singly) if (isOpen(it.message)) await ask([it], tolerant);
}

/** @type {(key: FormerKey) => boolean} */
const isAscii = ({ source, id, deliveries = [] }) => /^\p{ASCII}*$/u.test([source, id, ...deliveries].join(''));

/**
 * Asks for all keys in one query.
 * @type {(consumer: string, keys: FormerKey[], query: Run) => Promise<boolean[]>}
 */
async function haveCommitted(consumer, keys, query) {
  if (!keys.length) return [];
  const rows = keys.map((key, position) => `(${position}, ${hasCommitted(consumer, key)})`);
  const sql =
    "SELECT string_agg(CAST(CAST(done AS int) AS text), '' ORDER BY position) " +
    `FROM (VALUES ${rows.join(', ')}) AS message (position, done)`;
  const digits = String(await insist(consumer, query, sql));
  if (digits.length !== keys.length) throw new TypeError("the function `query` must return the query's result");
  return [...digits].map((digit) => digit === '1');
}

/**
 * The first value of a query. Asks twice, because the connection may have died.
 * @type {(consumer: string, query: Run, sql: string, fix?: string) => Promise<unknown>}
 */
async function insist(consumer, query, sql, fix) {
  try {
    return first(await query(sql));
  } catch {
    await rollBack(query);
    try {
      return first(await query(sql));
    } catch (error) {
      giveUp(consumer, withFix(error, fix));
    }
  }
}

/**
 * SQL for whether a key has committed, and if `deliveries` are given, by one of them.
 * @type {(consumer: string, key: FormerKey) => string}
 */
function hasCommitted(consumer, { source, id, deliveries }) {
  if (!deliveries) return `${schema()}.has_committed(${[consumer, id, source].map(literal).join(', ')})`;
  // The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
  return (
    `EXISTS (SELECT FROM ${schema()}.inbox WHERE consumer = (SELECT ${literal(consumer)}) AND source = ${literal(source)} ` +
    `AND message_id = ${schema()}.stored_id(${literal(id)}) ` +
    `AND coalesce(transport_message_id, message_id) IN (${deliveries.map(literal).join(', ')}))`
  );
}

/**
 * On Lambda the process ends, and the next one has new connections. The messages come back, and what has committed is skipped.
 * @type {(consumer: string, error: unknown) => never}
 */
function giveUp(consumer, error) {
  count(consumer, ['outages']);
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME) throw error;
  console.error(`lambda-inbox: ${consumer} cannot ask the database what has committed, and ends: ${reason(error)}`);
  process.exit(1);
}

module.exports = { findDuplicates, insist, settle };
