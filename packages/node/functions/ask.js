'use strict';

// Calls the SQL functions of a schedule. Each returns JSON.

const { first, literal, schema } = require('../core/ground/sql');
const { OUTDATED, isOutdatedSql } = require('../core/postgres/version');

/** @import { Run } from './connection.js' */

/** No such schema or table. */
const MIGRATE = '; run the migrations (`npx --no-install lambda-inbox migrate`), and check the name of the schema';

/** @type {Record<string, string>} */
const FIXES = {
  '3F000': MIGRATE,
  '42P01': MIGRATE,
  // No such function.
  42883: `; ${OUTDATED}`,
  42501: "; connect as the tables' owner, or grant the role the privileges in roles/prune.sql",
};

/**
 * The functions lock and then read, which fails with a serialization error at a stricter level. The timeout releases their locks if
 * Lambda freezes the function before its COMMIT.
 */
const BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '10s'";

/**
 * A list becomes an array of texts, and a text takes the type of its parameter. On outdated tables, it throws without calling.
 * @type {(run: Run, name: string, ...values: (string | string[] | number | null)[]) => Promise<any>}
 */
async function ask(run, name, ...values) {
  const sql = values.map((it) => (Array.isArray(it) ? `ARRAY[${it.map(literal)}]` : typeof it === 'string' ? literal(it) : String(it)));
  try {
    await run(BEGIN);
    const answer = first(await run(`SELECT CASE WHEN ${isOutdatedSql()} THEN 'outdated' ELSE ${schema()}.${name}(${sql}) END`));
    if (answer === 'outdated') throw new Error(OUTDATED);
    await run('COMMIT');
    return JSON.parse(String(answer));
  } catch (/** @type {any} */ error) {
    await run('ROLLBACK').catch(() => {});
    throw Object.assign(new Error(`${error.message}${FIXES[error.code] ?? ''}`), { code: error.code });
  }
}

module.exports = { ask };
