'use strict';

// Asks now and then whether the deployment is sound. The rules and warnings are in the SQL function check_consumer, for all languages.

const { count, writeMetrics } = require('../batch/report');
const { isDisconnect } = require('../ground/errors');
const { first, literal, schema } = require('../ground/sql');

/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */

/** How often a process asks, for each consumer and queue. */
const EVERY_MS = 600_000;

/** The consumer names of all inboxes in this process. @type {Set<string>} */
const ownNames = new Set();

/** @type {Map<string, number>} */
const due = new Map();

const NOW = 'CAST(extract(epoch FROM now()) AS text)';

/**
 * A query for the time, and for whether the session's isolation level is READ COMMITTED.
 * It has no row if the role may not call `check_consumer`.
 */
function accessSql() {
  const mayCall = `has_function_privilege(to_regproc(${literal(`${schema()}.check_consumer`)}), 'EXECUTE')`;
  const isReadCommitted = "current_setting('transaction_isolation') = 'read committed'";
  return `SELECT concat(${NOW}, ' ', ${isReadCommitted}) WHERE ${mayCall}`;
}

/**
 * Logs and counts the database's warnings, such as that another function uses this consumer's name.
 * @param {PostgresInvocation} invocation
 * @param {Message[]} messages
 * @param {string} [access] The result of `accessSql`, if an earlier query of this invocation has included it.
 */
async function checkDeployment(invocation, messages, access) {
  const { consumer, log } = invocation;
  const queue = queueOf(messages);
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME || !queue) return;
  // On a stream, a duplicate may be the work of another function.
  const hasSkipped = messages[0].item && messages.some(({ state }) => state.isDone);
  if (!isDue(`${consumer} ${queue}`) && !(hasSkipped && isDue(`${consumer} ${queue} skipped`))) return;
  try {
    const { warnings = {}, prune } = await queryFindings(invocation, queue, access);
    for (const [metric, warning] of Object.entries(warnings)) {
      log('warn', warning);
      count(consumer, [metric]);
    }
    // If the prune has stopped, the alarms on its gauges must still work.
    for (const [group, gauges] of Object.entries(prune?.gauges ?? {})) writeMetrics(group, gauges, { function_name: prune.function_name });
  } catch {
    // No message depends on it.
  }
}

/**
 * Returns the warnings for `inboxctl verify`, even if the check is not due. Returns undefined if the database cannot say.
 * @type {(invocation: PostgresInvocation, messages: Message[]) => Promise<object | undefined>}
 */
async function warningsNow(invocation, messages) {
  const queue = queueOf(messages);
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME || !queue || !messages[0].state.isDone) return undefined;
  const findings = await queryFindings(invocation, queue).catch(() => undefined);
  return findings?.warnings;
}

/** A self-managed Kafka has no ARN. @param {Message[]} messages */
const queueOf = ([message]) => message?.record.eventSourceARN || message?.item?.source;

/**
 * Returns the result of the SQL function `check_consumer`, or an empty object if we may not call it.
 * @type {(invocation: PostgresInvocation, queue: string, access?: string) => Promise<any>}
 */
async function queryFindings({ consumer, form }, queue, access) {
  /** @param {string} sql */
  const ask = async (sql) => String(first(await form.query(sql)) ?? '');
  // Without a look-up, this may be the first query after a pause, and its connection may have died.
  const askAccess = () => ask(accessSql()).catch((error) => (isDisconnect(error) ? ask(accessSql()) : Promise.reject(error)));
  // If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
  const tables = access ?? (await askAccess());
  if (!tables) return {};
  const [began, isReadCommitted] = tables.split(' ');
  const reader = [consumer, String(process.env.AWS_LAMBDA_FUNCTION_NAME), queue].map(literal);
  const check = `${schema()}.check_consumer(${reader}, ARRAY[${[...ownNames].map(literal)}])`;
  // At a stricter level, two functions that start at once would not see each other.
  const send = isReadCommitted === 't' ? form.query : form.write;
  const findings = first(await send(`SELECT ${check} WHERE ${NOW} <> ${literal(began)}`));
  return JSON.parse(String(findings || '{}'));
}

/** Whether it is time to ask. If so, the next wait begins. @param {string} occasion */
function isDue(occasion) {
  if (Date.now() < (due.get(occasion) ?? 0)) return false;
  due.set(occasion, Date.now() + EVERY_MS);
  return true;
}

module.exports = { accessSql, checkDeployment, ownNames, warningsNow };
