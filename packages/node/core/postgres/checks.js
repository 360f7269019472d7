'use strict';

// Asks now and then whether the deployment is sound. The rules and warnings are in the SQL function check_consumer, for all languages.

const { count, writeMetrics } = require('../batch/report');
const { isDisconnect } = require('../ground/errors');
const { first, literal, schema } = require('../ground/sql');

/** How often a process asks, for each consumer and queue. */
const EVERY_MS = 600_000;

/** The consumer names of all inboxes in this process. @type {Set<string>} */
const ownNames = new Set();

/** @type {Map<string, number>} */
const due = new Map();

const NOW = 'CAST(extract(epoch FROM now()) AS text)';

/** A query for the time, and for whether the role may call `check_consumer`. It has no row if the role may not call `note_reader` either. */
function accessSql() {
  /** @param {string} sqlFunction */
  const mayCall = (sqlFunction) => `has_function_privilege(to_regproc(${literal(`${schema()}.${sqlFunction}`)}), 'EXECUTE')`;
  return `SELECT concat(${NOW}, ' ', ${mayCall('check_consumer')}) WHERE ${mayCall('note_reader')}`;
}

/**
 * Logs and counts the database's warnings, such as that another function uses this consumer's name.
 * @param {import('../batch/invocation.js').PostgresInvocation} invocation
 * @param {import('../record/messages.js').Message[]} messages
 * @param {string} [access] The result of `accessSql`, if an earlier query of this invocation has included it.
 */
async function checkDeployment({ consumer, form, log }, messages, access) {
  const name = process.env.AWS_LAMBDA_FUNCTION_NAME;
  const { record, item } = messages[0] ?? {};
  // A self-managed Kafka has no ARN.
  const queue = record?.eventSourceARN || item?.source;
  if (!name || !queue) return;
  // On a stream, a duplicate may be the work of another function.
  const hasSkipped = item && messages.some(({ state }) => state.isDone);
  if (!isDue(`${consumer} ${queue}`) && !(hasSkipped && isDue(`${consumer} ${queue} skipped`))) return;

  /** @param {string} sql */
  const ask = async (sql) => String(first(await form.query(sql)) ?? '');
  // Without a look-up, this may be the first query after a pause, and its connection may have died.
  const askAccess = () => ask(accessSql()).catch((error) => (isDisconnect(error) ? ask(accessSql()) : Promise.reject(error)));
  const reader = [consumer, name, queue].map(literal);
  try {
    // If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
    const tables = access ?? (await askAccess());
    if (!tables) return;
    const [began, areMigrated] = tables.split(' ');
    const check =
      areMigrated === 't'
        ? `${schema()}.check_consumer(${reader}, ARRAY[${[...ownNames].map(literal)}])`
        : `'{"warnings": {"shared_names": ' || CAST(to_json(${schema()}.note_reader(${reader})) AS text) || '}}'`;
    const { warnings = {}, prune } = JSON.parse((await ask(`SELECT ${check} WHERE ${NOW} <> ${literal(began)}`)) || '{}');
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

/** Whether it is time to ask. If so, the next wait begins. @param {string} occasion */
function isDue(occasion) {
  if (Date.now() < (due.get(occasion) ?? 0)) return false;
  due.set(occasion, Date.now() + EVERY_MS);
  return true;
}

module.exports = { accessSql, checkDeployment, ownNames };
