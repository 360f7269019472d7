'use strict';

// postgres.js. Its own `begin` sends BEGIN and COMMIT as queries of their own, so we reserve a connection instead.

const { hasEnded, isCancelledWait, isOurs, lacksStandby, mayBeStaleStatement } = require('./driver');
const { both, watching } = require('./nested');
const { listenToPostgresJsNotices, patchPostgresJsQueries } = require('./patches');
const { Queries } = require('./queries');
const { guarded } = require('./run');

/** @import { Client, Connection, Driver } from './driver.js' */

/** @typedef {(sql: any, work: (tx: any) => Promise<void>) => Promise<void>} Wrap Makes an ORM's `tx` of the driver's. */

/** @type {Wrap} */
const asItIs = (sql, work) => work(sql);

/** @type {(sql: any, wrap?: Wrap) => Driver & Client} */
function postgresJs(sql, wrap = asItIs) {
  checkVersion(sql);
  listenToPostgresJsNotices(sql.options, countCancelledWait);
  return {
    size: sql.options.max,
    idle: () => sql.stats?.idle ?? 0,
    query: (/** @type {string} */ text, /** @type {any} */ tx) => tx.unsafe(text),
    watchNested: both(
      watching('begin', ([mode]) => typeof mode === 'string' && mode),
      watching('savepoint', () => undefined),
    ),
    watch() {
      patchPostgresJsQueries(sql, watchQuery);
      return [sql.options];
    },
    connect: async () => hold(await sql.reserve(), wrap),
  };
}

/** The queries that were made by a handler's `tx`. */
const ours = new WeakSet();

/** @type {import('./patches.js').Wrapper} */
function watchQuery(send, _, query) {
  if (ours.has(query)) return send();
  guarded(query.handler?.options, () => sqlOf(query), send, 'use tx')?.catch((/** @type {unknown} */ error) => query.reject(error));
}

/** @param {any} query */
function sqlOf(query) {
  try {
    return (query.parts ?? [query]).map((/** @type {any} */ it) => it.text).join('\n;');
  } catch {
    // The driver reports that itself.
    return '';
  }
}

/** The driver does not say which connection a notice is from. So each query that runs meanwhile is in doubt. */
let cancelledWaits = 0;

/** @param {any} notice */
function countCancelledWait(notice) {
  if (isCancelledWait(notice)) cancelledWaits += 1;
}

/** @type {(reserved: any, wrap: Wrap) => Connection} */
function hold(reserved, wrap) {
  /** Only a query that was sent shows us the connection. @type {any} */
  let last;
  let closeLoan = () => {};
  let isStale = false;
  /** @type {Connection['run']} */
  const run = async (text) => {
    const before = cancelledWaits;
    const results = await (last = reserved.unsafe(text));
    if (cancelledWaits !== before) throw lacksStandby();
    return [results].flat(2);
  };
  const discard = () => {
    closeLoan();
    if (!last) run('').catch(() => {});
    // By itself, the driver closes only a connection that is in a transaction, and waits for its queries.
    setImmediate(() => {
      last.connection?.destroy?.();
      reserved.release();
    });
  };
  return {
    run,
    async lend(loan) {
      const { tx, queries, close } = lend(reserved, last.connection, (error) => (isStale ||= mayBeStaleStatement(error)));
      closeLoan = close;
      await wrap(tx, (given) => loan.handle(given, queries)).finally(close);
      await loan.commit();
    },
    isStale: () => isStale,
    release: () => (isStale ? discard() : reserved.release()),
    discard,
  };
}

/** @type {(sql: any) => void} */
function checkVersion(sql) {
  if (typeof sql.batch === 'function') return;
  throw new TypeError(
    'createInbox needs version 4 of postgres.js, because version 3 can reconnect in the middle of a transaction and commit the rest ' +
      'without the key: npm install postgres@4',
  );
}

/**
 * Makes the `sql` that `sql.begin` would give.
 * @param {any} reserved
 * @param {{ status: string } | undefined} connection
 * @param {(error: unknown) => void} onError Receives the error of each failed query.
 */
function lend(reserved, connection, onError) {
  let [isClosed, savepoints] = [false, 0];
  // The handler may have sent COMMIT or ROLLBACK.
  const isOver = () => isClosed || connection?.status === 'I';
  const queries = new Queries();
  const refusal = () => {
    queries.onLate();
    return hasEnded();
  };
  /** @type {(send: Function) => (query: any) => void} */
  const inTime = (send) => (query) => {
    if (isOver()) return query.reject(refusal());
    // The promise of a cursor may never end.
    if (!query.cursorFn) queries.note(sqlOf(query), Promise.prototype.then.call(query)).catch(onError);
    send(query);
  };
  /** @type {(call: Function) => (...args: any[]) => any} */
  const fenced =
    (call) =>
    (...args) => {
      if (isClosed) throw refusal();
      const query = call(...args);
      // A query is sent only when it is awaited.
      const send = query?.handler;
      if (send) ours.add(Object.assign(query, { handler: Object.assign(inTime(send), send) }));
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
  const methods = ['unsafe', 'batch', 'notify', 'file'].map((name) => [name, fenced(reserved[name])]);
  const ends = { rollback: isOurs('rollback'), prepare: isOurs('prepare') };
  /** @type {any} */
  const tx = Object.assign(
    fenced(reserved),
    { types, typed, identifier, json, savepoint, begin: savepoint },
    Object.fromEntries(methods),
    ends,
  );
  const close = () => {
    isClosed = true;
  };
  return { tx, queries, close };
}

module.exports = { checkVersion, postgresJs };
