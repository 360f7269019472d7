'use strict';

// node-postgres, by itself and below Drizzle and TypeORM.

const { hasEnded, isOurs } = require('./driver');

/** @import { Driver } from './driver.js' */

/** @type {(pool: any) => Driver} */
function nodePostgres(pool) {
  prepare(pool);
  return {
    size: pool.options?.max ?? Infinity,
    query: (sql, tx = pool) => tx.query(sql),
    async connect() {
      const client = await pool.connect();
      return {
        run: async (sql) => [await client.query(sql)].flat().flatMap(({ rows }) => rows),
        lend() {
          const { tx, close } = fence(client);
          return { tx: Object.assign(tx, { release: isOurs('release'), end: isOurs('end') }), close };
        },
        release: () => client.release(),
        discard: () => client.release(true),
      };
    },
  };
}

/**
 * Refuses a single client. Listens for errors, because otherwise a connection that dies ends the process.
 * @type {(pool: any) => void}
 */
function prepare(pool) {
  if (typeof pool.totalCount !== 'number') {
    throw new TypeError(
      'createInbox needs a pool, because it must close the connection of a handler that hangs: write new Pool({ connectionString }) ' +
        'in place of new Client(...)',
    );
  }
  if (!pool.listeners('acquire').includes(listen)) pool.on('acquire', listen);
  listen(pool);
}

/** The next query reports the error. */
const ignore = () => {};

/** @param {import('node:events').EventEmitter} emitter */
function listen(emitter) {
  if (!emitter.listeners('error').includes(ignore)) emitter.on('error', ignore);
}

/**
 * A view of a client that refuses queries outside of the transaction. If one part of a Promise.all fails, the others go on after
 * our ROLLBACK, and their writes would commit without the key.
 * @param {any} client
 * @param {boolean} [endsItself] Whether an ORM sends the COMMIT or ROLLBACK through it, after `close`.
 */
function fence(client, endsItself = false) {
  let [isClosed, hasFailed] = [false, false];
  /** @param {any[]} args */
  const query = (...args) => {
    if (isClosed && endsItself && /^(commit|rollback)$/i.test(args[0]?.text ?? args[0])) {
      endsItself = false;
      return client.query(...args);
    }
    if (isClosed || client.getTransactionStatus?.() === 'I') return Promise.reject(hasEnded());
    if (hasFailed && !args[0]?.submit) {
      // The driver reports an error before it knows whether that has ended the transaction, as a refused COMMIT does.
      hasFailed = false;
      return client.query('').then(() => query(...args));
    }
    const result = client.query(...args);
    result?.catch?.(() => (hasFailed = true));
    return result;
  };
  const close = () => {
    isClosed = true;
  };
  return { tx: Object.assign(Object.create(client), { query }), close };
}

module.exports = { fence, nodePostgres, prepare };
