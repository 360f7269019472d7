'use strict';

// Asks the inbox which messages have committed, and ends the process if it gets no answer.

const { isPlain } = require('./key');
const { isOpen } = require('./parking');
const { count } = require('./report');
const { reason, withFix } = require('./setup');
const { first, literal, rollBack, schema } = require('./sql');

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
 * SQL for whether a message has committed. An earlier release may have stored it under its all-zero id.
 * @type {(consumer: string, key: Key) => string}
 */
function hasCommitted(consumer, { source, id, nil }) {
  const sql = `${schema()}.has_committed(${[consumer, id, source].map(literal).join(', ')})`;
  if (!nil?.deliveries.length) return sql;
  // The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
  return (
    `${sql} OR EXISTS (SELECT FROM ${schema()}.inbox WHERE consumer = (SELECT ${literal(consumer)}) AND source = ${literal(nil.source)} ` +
    `AND message_id = ${schema()}.stored_id(${literal(nil.id)}) AND transport_message_id IN (${nil.deliveries.map(literal).join(', ')}))`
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

module.exports = { insist, settle };
