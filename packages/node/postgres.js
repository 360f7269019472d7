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
  if (!asked.length) return;
  const rows = asked.map(({ key }, position) => `(${position}, ${hasCommitted(consumer, /** @type {Key} */ (key))})`);
  const sql =
    "SELECT string_agg(CAST(CAST(done AS int) AS text), '' ORDER BY position) " +
    `FROM (VALUES ${rows.join(', ')}) AS message (position, done)`;
  const digits = String(await insist(consumer, query, sql));
  if (digits.length !== asked.length) throw new TypeError("the function `query` must return the query's result");
  asked.forEach((message, position) => {
    message.done = digits[position] === '1';
    if (message.done) message.isParked = false;
  });
}

/**
 * A message that an earlier release has committed under another key is a duplicate.
 * @type {(consumer: string, messages: Message[], attribute: string | undefined, query: Run) => Promise<void>}
 */
async function findFormerKeys(consumer, messages, attribute, query) {
  /** @type {Run} */
  const tolerant = async (sql) => {
    try {
      return await query(sql);
    } catch (error) {
      // If the database's encoding lacks a character of the key, nobody has stored it.
      if (isUnstorable(error)) return '0';
      throw error;
    }
  };
  for (const message of messages.filter(isOpen)) {
    for (const former of formerKeys(message, attribute)) {
      const answer = await insist(consumer, tolerant, `SELECT CAST(CAST(${hasCommitted(consumer, former)} AS int) AS text)`);
      if (String(answer) === '1') Object.assign(message, { done: true, outcome: 'not_started', error: undefined });
    }
  }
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

module.exports = { findFormerKeys, insist, settle };
