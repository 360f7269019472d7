'use strict';

// Asks the inbox which messages have committed, and whether with the same body.

const { isPlain } = require('../key/key');
const { isOpen, receivesOf } = require('../record/messages');
const { count } = require('../batch/report');
const { isReadOnly, isUnstorable, reason, withFix } = require('../ground/errors');
const { first, fromHex, jsonb, literal, schema } = require('../ground/sql');
const { mayPostpone } = require('../batch/turns');
const { noteMismatch } = require('../batch/invocation');
const { isPastClaim } = require('../record/state');

/** @import { FormerKey } from '../record/released-keys.js' */
/** @import { Run } from '../../index.js' */
/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Key } from '../key/key.js' */
/** @import { Message } from '../record/messages.js' */

/** @typedef {{ message: Message, key: FormerKey }} Question */

/**
 * Asks, outside of any transaction, about the messages that have run and are not proven to have committed.
 * @type {(invocation: PostgresInvocation, messages: Message[]) => Promise<void>}
 */
async function confirmCommits(invocation, messages) {
  for (const { state } of messages) state.acceptIfDeclined();
  // If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
  const asked = messages.filter(({ state }) => state.isUnproven).flatMap((it) => questionOf(it, isPastClaim(it.state.attempt)));
  try {
    await ask(invocation, asked);
  } catch (error) {
    for (const { message } of asked) message.state.noteDoubt();
    throw error;
  }
}

/**
 * Finds the messages that have committed before this batch, under their key or under one that an earlier release gave them.
 * @type {(invocation: PostgresInvocation, messages: Message[], areProbablyNew?: boolean) => Promise<void>}
 */
async function findDuplicates(invocation, messages, areProbablyNew = false) {
  const { form, settings } = invocation;
  /** @type {Run} */
  const tolerant = async (sql) => {
    try {
      return await form.query(sql);
    } catch (error) {
      if (!isUnstorable(error)) throw error;
      // If the database's encoding lacks a character of the key, nobody has stored it.
      await form.rollBack?.();
      return 'n';
    }
  };
  const [together, singly] = /** @type {Question[][]} */ ([[], []]);
  const needsAll = mayPostpone(messages) && !messages[0].item;
  for (const message of messages.filter(isOpen)) {
    const plain = questionOf(message, false);
    together.push(...plain);
    // Otherwise only its claim finds out about a key that the database's encoding may lack.
    if (needsAll && !plain.length && receivesOf(message) > 1) singly.push(...questionOf(message, true));
    if (message.found?.id === message.key?.id && !message.key?.isWeak) continue;
    for (const key of require('../record/released-keys').formerKeys(message, settings.reading))
      (isAscii(key) ? together : singly).push({ message, key });
  }
  // No claim finds a former key.
  if (areProbablyNew && !singly.length && together.every(({ message, key }) => key === message.key)) return;
  await ask(invocation, together);
  for (const it of singly) if (isOpen(it.message)) await ask({ ...invocation, form: { ...form, query: tolerant } }, [it]);
}

/** @type {(message: Message, wasStored: boolean) => Question[]} */
function questionOf(message, wasStored) {
  const { key } = message;
  return key && (wasStored || (isOpen(message) && isPlain(key.source + key.id))) ? [{ message, key }] : [];
}

/** @type {(key: FormerKey) => boolean} */
const isAscii = ({ source, id, deliveries = [] }) => !/[\x80-\uffff]/.test([source, id, ...deliveries].join(''));

/**
 * Asks for all keys in one query. Notes each key that is found, and each mismatch.
 * @type {(invocation: PostgresInvocation, questions: Question[]) => Promise<void>}
 */
async function ask(invocation, questions) {
  if (!questions.length) return;
  const rows = questions.map((question, position) => `(${position}, ${answerSql(invocation, question)})`);
  const sql = `SELECT string_agg(left(answer, 1), '' ORDER BY position) FROM (VALUES ${rows.join(', ')}) AS message (position, answer)`;
  await noteAnswers(invocation, questions, sql);
}

/**
 * Runs a query that returns a letter for each question, and notes the answers. In the same round trip, the SQL function
 * `refuse_duplicates` checks that no other function has committed the keys that it finds.
 * @type {(invocation: PostgresInvocation, questions: Question[], lettersSql: string) => Promise<void>}
 */
async function noteAnswers(invocation, questions, lettersSql) {
  const reader = questions.some(({ message }) => mayShareKey(message)) && readerSql(invocation, questions[0].message);
  /** @param {Question} question */
  const rowOf = ({ message, key }) => (mayShareKey(message) ? [key.id, key.source, deliveryOf(message)] : []);
  const sql = reader ? `SELECT ${schema()}.refuse_duplicates(${reader}, ${jsonb(questions.map(rowOf))}, (${lettersSql}))` : lettersSql;
  const [answers, why] = String((await queryWithRetry(invocation, sql)) ?? '').split(/ (.*)/s);
  if (answers.length !== questions.length || /[^ndms]/.test(answers))
    throw new TypeError("the function `query` must return the query's result");
  questions.forEach(({ message }, position) => {
    const { state } = message;
    // The first key that is known decides, and the message's own key is asked first.
    if (state.isDone || state.isMismatch || state.isRefused) return;
    if (answers[position] === 'd') state.noteKeyFound();
    if (answers[position] === 'm') noteMismatch(invocation, message);
    if (answers[position] === 's') state.noteRefusal(why);
  });
}

/** A character that the database's encoding lacks would fail the whole query. @param {Message} message */
const deliveryOf = ({ record: { messageId } }) => (isPlain(messageId) ? messageId : null);

/**
 * Whether this is an SQS message whose key can also reach another function through another queue, which a MessageId cannot. Stream
 * records are excluded, because all functions see the same record id, so a key's row does not tell which of them wrote it.
 * @type {(message: Message) => boolean}
 */
const mayShareKey = ({ item, key, isIgnored }) => Boolean(key && key.source !== 'sqs' && !item && !isIgnored);

/**
 * The consumer, the function and the queue as SQL arguments, or undefined if one of them has no name, as in a test.
 *
 * Under `sam local`, the names of the function and the queue are made up. If they were recorded, the deployed function would take the
 * local run for another function, and refuse its own duplicates.
 * @type {(invocation: PostgresInvocation, message?: Message) => string | undefined}
 */
function readerSql({ consumer }, message) {
  if (process.env.AWS_SAM_LOCAL === 'true') return undefined;
  // A self-managed Kafka has no ARN.
  const names = [consumer, process.env.AWS_LAMBDA_FUNCTION_NAME, message?.record.eventSourceARN || message?.item?.source];
  return names.every(Boolean) ? names.map(String).map(literal).join(', ') : undefined;
}

/**
 * SQL that answers "new", "duplicate" or "mismatch". A former key can lead to the row of today's key, so it compares bodies too.
 * @type {(invocation: PostgresInvocation, question: Question) => string}
 */
function answerSql({ consumer }, { message, key }) {
  const { source, id, deliveries } = key;
  if (!deliveries) return `${schema()}.look_up(${[consumer, id, source].map(literal).join(', ')}, ${fromHex(message.fingerprint)})`;
  // The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
  const hasCommitted =
    `EXISTS (SELECT FROM ${schema()}.inbox WHERE consumer = (SELECT ${literal(consumer)}) AND source = ${literal(source)} ` +
    `AND message_id = ${schema()}.stored_id(${literal(id)}) ` +
    `AND coalesce(transport_message_id, message_id) IN (${deliveries.map(literal).join(', ')}))`;
  return `CASE WHEN ${hasCommitted} THEN 'duplicate' ELSE 'new' END`;
}

/**
 * The first value of a query. Asks twice, because the connection may have died.
 * @type {(invocation: PostgresInvocation, sql: string, fix?: string) => Promise<unknown>}
 */
async function queryWithRetry({ consumer, form }, sql, fix) {
  try {
    try {
      return first(await form.query(sql));
    } catch (error) {
      if (form.isFinal?.(error)) throw error;
      await form.rollBack?.();
      return first(await form.query(sql));
    }
  } catch (error) {
    count(consumer, ['outages']);
    return form.giveUp(withFix(error, fix));
  }
}

/**
 * For a form that cannot replace its connections: Lambda starts a new process. The messages are retried, and what has committed is
 * skipped. Outside of Lambda it does nothing.
 * @type {(invocation: PostgresInvocation, error: unknown) => void}
 */
function endProcess({ log }, error) {
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME) return;
  const what = isReadOnly(error)
    ? 'the inbox cannot replace its connections to a read-only database'
    : 'the inbox cannot ask the database which messages have committed';
  log('error', `${what}, and ends the process`, { reason: reason(error) });
  process.exit(1);
}

module.exports = { endProcess, findDuplicates, mayShareKey, noteAnswers, queryWithRetry, readerSql, confirmCommits };
