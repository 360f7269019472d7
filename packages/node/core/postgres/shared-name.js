'use strict';

const { count } = require('../batch/report');
const { first, literal, schema } = require('../ground/sql');

/** How often a process asks, for each consumer and queue. */
const EVERY_MS = 600_000;

/** @type {Map<string, number>} */
const due = new Map();

/**
 * Warns if another function uses this consumer's name, because each then skips the events that the other has processed.
 * @param {import('../batch/invocation.js').PostgresInvocation} invocation
 * @param {string | undefined} queue
 */
async function checkName({ consumer, form, log }, queue) {
  /** @param {string} sql */
  const ask = async (sql) => first(await form.query(sql));
  const name = process.env.AWS_LAMBDA_FUNCTION_NAME;
  if (!name || !queue || Date.now() < (due.get(`${consumer} ${queue}`) ?? 0)) return;
  due.set(`${consumer} ${queue}`, Date.now() + EVERY_MS);
  const note = `${schema()}.note_reader`;
  const now = 'CAST(extract(epoch FROM now()) AS text)';
  try {
    // If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
    const began = await ask(`SELECT ${now} WHERE has_function_privilege(to_regproc(${literal(note)}), 'EXECUTE')`);
    if (!began) return;
    const warning = await ask(`SELECT ${note}(${[consumer, name, queue].map(literal)}) WHERE ${now} <> ${literal(String(began))}`);
    if (!warning) return;
    log('warn', String(warning));
    count(consumer, ['shared_names']);
  } catch {
    // No message depends on it.
  }
}

module.exports = { checkName };
