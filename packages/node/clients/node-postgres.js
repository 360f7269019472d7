'use strict';

// node-postgres, by itself and below the ORMs.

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
 * A view of a client that refuses queries outside of the transaction, whose writes would commit without the key. A handler may have
 * sent ROLLBACK; or one part of a Promise.all has failed, and the others go on after our ROLLBACK.
 * @param {any} client
 * @param {boolean} [ormEnds] Whether an ORM sends the COMMIT or ROLLBACK through it, after `close`.
 */
function fence(client, ormEnds = false) {
  const send = client.query.bind(client);
  let [isClosed, hasFailed, hasSentTheEnd] = [false, false, false];
  /** @param {any[]} args */
  const ask = async (args) => {
    if (isClosed && ormEnds && /^(commit|rollback)$/i.test(args[0]?.text ?? args[0])) {
      // A ROLLBACK behind a COMMIT that has failed has nothing to do.
      if (hasSentTheEnd) return { rows: [] };
      hasSentTheEnd = true;
      return send(...args);
    }
    // The driver reports an error before it knows whether that has ended the transaction, as a refused COMMIT does.
    if (hasFailed && !isClosed) await send('').then(() => (hasFailed = false));
    if (isClosed || client.getTransactionStatus?.() === 'I') throw hasEnded();
    return Promise.resolve(send(...args)).catch((error) => {
      hasFailed = true;
      throw error;
    });
  };
  /** @param {any[]} args */
  const query = (...args) => {
    // A cursor or a stream.
    if (args[0]?.submit && !isClosed) return send(...args);
    if (typeof args.at(-1) !== 'function') return ask(args);
    const callback = args.pop();
    return void ask(args).then((result) => callback(null, result), callback);
  };
  const close = () => {
    isClosed = true;
  };
  return { tx: Object.assign(Object.create(client), { query }), close };
}

module.exports = { fence, nodePostgres, prepare };
