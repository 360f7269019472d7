'use strict';

// node-postgres, by itself and below the ORMs.

const { hasEnded, isOurs } = require('./driver');

/** @import { Driver } from './driver.js' */

/** @type {(pool: any) => Driver} */
function nodePostgres(pool) {
  prepare(pool);
  return {
    size: pool.options?.max ?? Infinity,
    query: (sql, tx) => tx.query(sql),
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

/** @type {WeakMap<object, { isIdle: boolean }>} */
const states = new WeakMap();

/**
 * Whether the server has last said that no transaction is open. Only new versions of the driver keep that themselves.
 * @type {(client: any) => { isIdle: boolean }}
 */
function stateOf(client) {
  const state = states.get(client) ?? { isIdle: false };
  if (!states.has(client)) client.connection?.on('readyForQuery', (/** @type {{ status: string }} */ { status }) => (state.isIdle = status === 'I'));
  states.set(client, state);
  return state;
}

/**
 * A view of a client that refuses queries outside of the transaction, whose writes would commit without the key. A handler may have
 * sent ROLLBACK; or one part of a Promise.all has failed, and the others go on after our ROLLBACK.
 *
 * If an ORM ends the transaction through this view, call `awaitEnd`. That lets one COMMIT or ROLLBACK through, which closes the view.
 * @param {any} client A transaction is open on it.
 */
function fence(client) {
  const [send, state] = [client.query.bind(client), stateOf(client)];
  let [isClosed, hasFailed, awaitsEnd, hasSentTheEnd] = [false, false, false, false];
  /** @param {any[]} args */
  const ask = async (args) => {
    if (awaitsEnd && /^(commit|rollback)$/i.test(args[0]?.text ?? args[0])) {
      // A ROLLBACK behind a COMMIT that has failed has nothing to do.
      if (hasSentTheEnd) return { rows: [] };
      isClosed = hasSentTheEnd = true;
      return send(...args);
    }
    // The driver reports an error before it knows whether that has ended the transaction, as a refused COMMIT does.
    if (hasFailed && !isClosed) await send('').then(() => (hasFailed = false));
    if (isClosed || state.isIdle) throw hasEnded();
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
  return { tx: Object.assign(Object.create(client), { query }), close: () => void (isClosed = true), awaitEnd: () => void (awaitsEnd = true) };
}

module.exports = { fence, nodePostgres, prepare, stateOf };
