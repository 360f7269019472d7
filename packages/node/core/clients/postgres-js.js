'use strict';

// postgres.js. Its own `begin` sends BEGIN and COMMIT as queries of their own, so we reserve a connection instead.

const { hasEnded, isOurs } = require('./driver');

/** @import { Driver } from './driver.js' */

/** @type {(sql: any) => Driver} */
function postgresJs(sql) {
  checkVersion(sql);
  return {
    size: sql.options.max,
    query: (text, tx) => tx.unsafe(text),
    async connect() {
      const reserved = await sql.reserve();
      return {
        run: async (text) => [await reserved.unsafe(text)].flat(2),
        lend: () => lend(reserved),
        release: reserved.release,
        // The driver closes a connection that comes back in a transaction, and refuses later queries of the reservation.
        discard: reserved.release,
      };
    },
  };
}

/** @type {(sql: any) => void} */
function checkVersion(sql) {
  if (typeof sql.batch === 'function') return;
  throw new TypeError(
    'createInbox needs version 4 of postgres.js, because version 3 can connect again in the middle of a transaction and commit the ' +
      'rest without the key: npm install postgres@4',
  );
}

/**
 * Makes the `sql` that `sql.begin` would give.
 * @param {any} reserved
 */
function lend(reserved) {
  let [isClosed, savepoints] = [false, 0];
  /** @type {(call: Function) => (...args: any[]) => any} */
  const fenced = (call) => (...args) => {
    if (isClosed) throw hasEnded();
    const query = call(...args);
    // A query is sent only when it is awaited.
    const send = query?.handler;
    if (send) query.handler = Object.assign((/** @type {any} */ it) => (isClosed ? it.reject(hasEnded()) : send(it)), send);
    return query;
  };
  /** @param {any[]} args A name or a mode, perhaps, and a function. */
  const savepoint = async (...args) => {
    const name = `inbox_${(savepoints += 1)}`;
    await tx.unsafe(`SAVEPOINT ${name}`);
    try {
      const work = args[0]?.raw ? tx(...args) : args.at(-1)(tx);
      const result = await (Array.isArray(work) ? Promise.all(work) : work);
      await tx.unsafe(`RELEASE ${name}`);
      return result;
    } catch (error) {
      if (!isClosed) await tx.unsafe(`ROLLBACK TO ${name}`);
      throw error;
    }
  };
  const { types, typed, identifier, json } = reserved;
  const queries = ['unsafe', 'batch', 'notify', 'file'].map((name) => [name, fenced(reserved[name])]);
  const ends = { rollback: isOurs('rollback'), prepare: isOurs('prepare') };
  /** @type {any} */
  const tx = Object.assign(fenced(reserved), { types, typed, identifier, json, savepoint, begin: savepoint }, Object.fromEntries(queries), ends);
  const close = () => {
    isClosed = true;
  };
  return { tx, close };
}

module.exports = { checkVersion, postgresJs };
