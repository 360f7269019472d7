'use strict';

// A database of its own for a test, so that no key of an earlier run makes a message a duplicate.

const { crypto } = require('../core/ground/builtin');
const { migrate } = require('../migrate');
const { withConnection } = require('../core/connection/open');
const { unquoted } = require('../core/connection/url');
const { schemaName } = require('../migrate/script');

const PREFIX = 'lambda_inbox_test_';
const NO_SERVER =
  'tests need a Postgres: set DATABASE_URL, for example with `export DATABASE_URL=$(npx --no-install lambda-inbox sandbox)`';

/**
 * See index.d.ts.
 * @type {typeof import('./index.js').createDatabase}
 */
async function createDatabase(server = process.env.DATABASE_URL) {
  if (!server) throw new Error(NO_SERVER);
  const name = `${PREFIX}${crypto.randomBytes(8).toString('hex')}`;
  // The scheme and the parameters stay, because the user's own client may read them.
  const url = unquoted(server).replace(/^([\w+]+:\/\/[^/?]*)[^?]*/, `$1/${name}`);
  const outbox = `"${schemaName()}".outbox`;
  await withConnection(server, (run) => run(`CREATE DATABASE ${name}`));
  const restoreVariables = setVariables({ DATABASE_URL: url, LAMBDA_INBOX_SEND_OUTBOX: 'off' });

  /** @param {string} sql */
  const query = async (sql) => (await withConnection(url, (run) => run(sql))) ?? [];
  const takePublished = async () => {
    const rows = await query(`WITH taken AS (DELETE FROM ${outbox} RETURNING *, ctid) SELECT * FROM taken ORDER BY published_at, ctid`);
    return rows.map((row) => ({ destination: row.destination, body: decoded(row.body), attributes: row.attributes, group: row.group_id ?? undefined }));
  };
  const drop = async () => {
    restoreVariables();
    await withConnection(server, (run) => run(`DROP DATABASE IF EXISTS ${name} WITH (FORCE)`));
  };
  await migrate(url).catch((error) => drop().then(() => Promise.reject(error)));
  return { url, query, takePublished, drop };
}

/**
 * A function that was imported before `createDatabase` would write to the user's real database.
 * @param {() => Promise<unknown>} ask Returns the name of the function's database.
 */
async function checkDatabase(ask) {
  if (!process.env.DATABASE_URL?.includes(`/${PREFIX}`) || String(await ask()).startsWith(PREFIX)) return;
  throw new Error("the function does not use the test's database: import it after createDatabase(), by a dynamic import");
}

/**
 * Returns a function that undoes it.
 * @type {(variables: Record<string, string>) => () => void}
 */
function setVariables(variables) {
  const before = { ...process.env };
  Object.assign(process.env, variables);
  return () => {
    for (const name in variables) {
      if (name in before) process.env[name] = before[name];
      else delete process.env[name];
    }
  };
}

/** @type {(text: string) => unknown} */
function decoded(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

module.exports = { checkDatabase, createDatabase };
