'use strict';

// Opens a connection of our own, with the driver that the user has.

const { requireFromHere } = require('../ground/builtin');

/** @import { Login } from './secret.js' */

/**
 * @typedef {object} Connection
 * @property {(sql: string) => Promise<Record<string, any>[]>} run Returns the rows, if the text is one statement.
 * @property {() => Promise<void>} close Does not wait for a statement that still runs.
 */

const CONNECT_SECONDS = 10;

/**
 * A bundler includes what `load` names. Because of the `catch`, it does not mind a driver that is not installed.
 * @type {Record<string, { load(): Promise<any>, open(driver: any, login: Login): Promise<Connection> }>}
 */
const DRIVERS = {
  pg: {
    load: () => import('pg').catch(() => undefined),
    async open({ Client }, login) {
      const client = new Client({ ...login, connectionTimeoutMillis: 1000 * CONNECT_SECONDS });
      // The next query reports it.
      client.on('error', () => {});
      await client.connect();
      return { run: async (sql) => (await client.query(sql)).rows, close: () => client.end() };
    },
  },
  postgres: {
    // @ts-ignore It may not be installed.
    load: () => import('postgres').catch(() => undefined),
    async open(postgres, { connectionString, ...login }) {
      const options = { ...login, max: 1, prepare: false, connect_timeout: CONNECT_SECONDS, onnotice() {} };
      const client = connectionString ? postgres(connectionString, options) : postgres(options);
      await client.unsafe('SELECT').catch((/** @type {unknown} */ error) => client.end().then(() => Promise.reject(error)));
      return { run: async (sql) => [...(await client.unsafe(sql))], close: () => client.end({ timeout: 0 }) };
    },
  },
};

/**
 * Runs `work` on a new connection, and closes that. Without a URL it takes DATABASE_URL.
 * @type {<T>(url: string | undefined, work: (run: Connection['run']) => Promise<T>) => Promise<T>}
 */
async function withConnection(url, work) {
  const { run, close } = await connect(url);
  try {
    return await work(run);
  } finally {
    await close();
  }
}

/** @type {(given: string | undefined) => Promise<Connection>} */
async function connect(given) {
  const url = String(given ?? process.env.DATABASE_URL ?? '').trim();
  // With a bare @, / or # in the password, drivers take a part of it for the host, and quote it in their errors.
  if (!/^postgres(ql)?:\/\/([^@/?#]*@)?[^@]*$/.test(url)) {
    throw new Error(
      `${given === undefined ? 'set DATABASE_URL to' : 'pass'} a URL like postgres://owner:password@localhost/shop; ` +
        'in a password, write %40 for @, %2F for /, %3F for ? and %23 for #',
    );
  }
  return openConnection({ connectionString: url }, (error) => {
    return `no connection to the database${given === undefined ? ' of DATABASE_URL' : ''}: ${error.message || error.code}`;
  });
}

/**
 * `explain` words the error if the driver cannot connect.
 * @type {(login: Login, explain: (error: any) => string) => Promise<Connection>}
 */
async function openConnection(login, explain) {
  for (const [name, { load, open }] of Object.entries(DRIVERS)) {
    const driver = installedHere(name) ?? (await load());
    if (!driver) continue;
    return open(driver.default ?? driver, login).catch((error) => Promise.reject(new Error(explain(error))));
  }
  throw new Error(
    'no driver was found: run `npm install pg`, or `npx lambda-inbox migrate --print | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`; ' +
      'in a bundle in the ES format, keep pg external',
  );
}

/**
 * npx may run this package from a cache, far from the project's driver.
 * @type {(name: string) => any}
 */
function installedHere(name) {
  try {
    return requireFromHere()(name);
  } catch {
    return undefined;
  }
}

module.exports = { openConnection, withConnection };
