'use strict';

// Asks now and then whether the deployment is sound. The rules and warnings are in the SQL function check_consumer, for all languages.
//
// The check also records that this function reads this queue. That must happen before the function commits a key that another function
// could mistake for its own (see `noteAnswers` in look-up.js).

const { count, writeMetrics } = require('../batch/report');
const { isDisconnect } = require('../ground/errors');
const { first, literal, schema } = require('../ground/sql');
const { mayShareKey, queryWithRetry, readerSql } = require('./look-up');

/** @import { Run } from '../../index.js' */
/** @import { PostgresInvocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */

/** How often a process asks, for each consumer and queue. */
const EVERY_MS = 600_000;

/** The consumer names of all inboxes in this process. @type {Set<string>} */
const ownNames = new Set();

/**
 * When each check is due, and its last result. `unknown` means that it has failed. While it is `blocked`, no message may run. Each inbox,
 * identified by its settings, has its own checks, because inboxes with one name may use different databases.
 * @type {WeakMap<object, Map<string, { due: number, standing: 'unknown' | 'passed' | 'blocked' }>>}
 */
const checksByInbox = new WeakMap();

const NO_ACCESS = 'the SQL function check_consumer is missing, or the role may not execute it: run `npx --no-install lambda-inbox migrate`';
const NO_AUTOCOMMIT = "the function `query` keeps a transaction open, so the consumer's name cannot be recorded: enable autocommit for it";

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
 * Logs and counts the database's warnings, such as that another function uses this consumer's name. Throws if the check finds that no
 * message can run safely, or if it fails and the batch depends on it.
 * @param {PostgresInvocation} invocation
 * @param {Message[]} messages
 * @param {string} [access] The result of `accessSql`, if an earlier query of this invocation has included it.
 */
async function checkDeployment(invocation, messages, access) {
  const { consumer, log, settings } = invocation;
  const reader = readerSql(invocation, messages[0]);
  if (!reader) return;
  const lastChecks = checksByInbox.get(settings) ?? new Map();
  checksByInbox.set(settings, lastChecks);
  const { due = 0, standing = 'unknown' } = lastChecks.get(reader) ?? {};
  const mustPass = standing === 'blocked' || messages.some(mayShareKey);
  if (Date.now() < due && (standing === 'passed' || !mustPass)) {
    // On a stream, a duplicate may be the work of another function. That check has its own rate limit.
    const hasSkipped = messages[0].item && messages.some(({ state }) => state.isDone);
    if (!hasSkipped || Date.now() < (lastChecks.get(`${reader} skipped`)?.due ?? 0)) return;
    lastChecks.set(`${reader} skipped`, { due: Date.now() + EVERY_MS, standing });
  }
  const findings = await queryFindings(invocation, reader, mustPass, access).catch((error) =>
    mustPass ? Promise.reject(error) : undefined,
  );
  const { warnings = {}, prune, outage } = findings ?? {};
  lastChecks.set(reader, { due: Date.now() + EVERY_MS, standing: outage ? 'blocked' : findings ? 'passed' : 'unknown' });
  for (const [metric, warning] of Object.entries(warnings)) {
    log('warn', warning);
    count(consumer, [metric]);
  }
  // If the prune has stopped, the alarms on its gauges must still work.
  for (const [group, gauges] of Object.entries(prune?.gauges ?? {})) writeMetrics(group, gauges, { function_name: prune.function_name });
  if (outage) fail(consumer, outage);
}

/** @type {(consumer: string, why: string) => never} */
function fail(consumer, why) {
  count(consumer, ['outages']);
  throw new Error(`consumer ${consumer} cannot use its database: ${why}`);
}

/**
 * Returns the warnings for `inboxctl verify`, even if the check is not due. Returns undefined if the database cannot say.
 * @type {(invocation: PostgresInvocation, messages: Message[]) => Promise<object | undefined>}
 */
async function warningsNow(invocation, messages) {
  const reader = readerSql(invocation, messages[0]);
  if (!reader || !messages[0].state.isDone) return undefined;
  const findings = await queryFindings(invocation, reader, false).catch(() => undefined);
  return findings?.warnings;
}

/**
 * Returns the result of the SQL function `check_consumer`. With `mustPass`, a failure is an outage.
 * @type {(invocation: PostgresInvocation, reader: string, mustPass: boolean, access?: string) => Promise<any>}
 */
async function queryFindings(invocation, reader, mustPass, access) {
  const { consumer, form } = invocation;
  /** @type {(query: Run, sql: string) => Promise<unknown>} */
  const ask = async (query, sql) => (mustPass ? queryWithRetry({ ...invocation, form: { ...form, query } }, sql) : first(await query(sql)));
  // Without a look-up, this may be the first query after a pause, and its connection may have died.
  const askAccess = () => ask(form.query, accessSql());
  // If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
  const tables = access ?? (await askAccess().catch((error) => (!mustPass && isDisconnect(error) ? askAccess() : Promise.reject(error))));
  if (!tables) return mustPass ? fail(consumer, NO_ACCESS) : undefined;
  const [began, isReadCommitted] = String(tables).split(' ');
  const check = `${schema()}.check_consumer(${reader}, ARRAY[${[...ownNames].map(literal)}])`;
  // At a stricter level, two functions that start at once would not see each other.
  const send = isReadCommitted === 't' ? form.query : form.write;
  const findings = await ask(send, `SELECT ${check} WHERE ${NOW} <> ${literal(began)}`);
  if (!findings) return mustPass ? fail(consumer, NO_AUTOCOMMIT) : undefined;
  return JSON.parse(String(findings));
}

module.exports = { accessSql, checkDeployment, ownNames, warningsNow };
