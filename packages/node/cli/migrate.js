'use strict';

// Creates or upgrades the tables with the driver that the user has.

const { readFileSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');

/** @typedef {(sql: string) => Promise<Record<string, unknown>[]>} Run */

const CONNECT_SECONDS = 10;

/** The pauses before each retry, if another transaction was in the way. Consumers go on meanwhile. */
const PAUSES_MS = [200, 400, 800, 1600];

/** @type {Record<string, string>} */
const FIXES = {
  42501: "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on the database if the schema does not exist yet",
  '55P03': '; another transaction holds a lock for too long: let it finish, or end its session, then run this again',
};

/** @type {Record<string, (driver: any, url: string) => Promise<Run>>} */
const DRIVERS = {
  async pg({ Client }, url) {
    const client = new Client({ connectionString: url, connectionTimeoutMillis: 1000 * CONNECT_SECONDS });
    // The next query reports it.
    client.on('error', () => {});
    await client.connect();
    return async (sql) => (await client.query(sql)).rows;
  },
  async postgres(driver, url) {
    const client = (driver.default ?? driver)(url, { max: 1, prepare: false, connect_timeout: CONNECT_SECONDS, onnotice() {} });
    await client.unsafe('SELECT');
    return (sql) => client.unsafe(sql);
  },
};

function schema() {
  const name = process.env.LAMBDA_INBOX_SCHEMA || 'lambda_inbox';
  if (/^(?!pg_)[a-z_][\w$]{0,62}$/i.test(name)) return name;
  throw new Error(
    `LAMBDA_INBOX_SCHEMA: ${JSON.stringify(name)} is not usable: take a letter or underscore, then letters, digits, underscores or ` +
      'dollar signs, at most 63 bytes, not beginning with pg_',
  );
}

/** The schema's name stands in double quotes, and in the name of the lock. */
function script() {
  return readFileSync(`${__dirname}/migrate.sql`, 'utf8').replace(/(?<="|\/ddl\/)lambda_inbox/g, schema);
}

/** Returns what to tell the user. */
async function migrate() {
  const lines = script().trimEnd().split('\n');
  const [versions, commit] = lines.splice(-2);
  const run = await connect();
  for (let attempt = 0; ; attempt += 1) {
    try {
      await run(lines.join('\n'));
      const [before, after] = Object.values((await run(versions))[0]);
      await run(commit);
      const result = before === after ? `were up to date: version ${after}` : `went from version ${before} to ${after}`;
      return `The tables in ${schema()} ${result}.`;
    } catch (/** @type {any} */ error) {
      if (!['55P03', '40P01'].includes(error.code) || attempt === PAUSES_MS.length) {
        throw new Error(`schema ${schema()} could not be migrated: ${error.message}${FIXES[error.code] ?? ''}`, { cause: error });
      }
      await run('ROLLBACK');
      await sleep(PAUSES_MS[attempt]);
    }
  }
}

/** @returns {Promise<Run>} */
async function connect() {
  const url = process.env.DATABASE_URL?.trim() ?? '';
  // With a bare @, / or # in the password, drivers take a part of it for the host, and quote it in their errors.
  if (!/^postgres(ql)?:\/\/([^@/?#]*@)?[^@]*$/.test(url)) {
    throw new Error(
      'set DATABASE_URL to a URL like postgres://owner:password@localhost/shop; in a password, write %40 for @, %2F for /, %3F for ? and %23 for #',
    );
  }
  for (const [name, open] of Object.entries(DRIVERS)) {
    const path = find(name);
    if (!path) continue;
    return open(require(path), url).catch((error) => {
      throw new Error(`no connection to the database of DATABASE_URL: ${error.message || error.code}`);
    });
  }
  throw new Error(
    'no driver was found: run `npm install pg`, or `npx lambda-inbox migrate --print | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`',
  );
}

/** @type {(name: string) => string | undefined} */
function find(name) {
  try {
    return require.resolve(name, { paths: [process.cwd(), __dirname] });
  } catch {
    return undefined;
  }
}

module.exports = { migrate, script };
