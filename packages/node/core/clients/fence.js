'use strict';

// Keeps the queries of a node-postgres client within their message's transaction.

const { hasEnded, isCancelledWait, mayBeStaleStatement } = require('./driver');
const { listenToServer } = require('./patches');
const { Queries } = require('./queries');
const { sqlIn } = require('./statement');

/**
 * @typedef {{ isIdle: boolean, isUsable: boolean, hasCommitted: boolean, lacksStandby: boolean, uses: number, isStale?: boolean }} Session
 */

/** @type {WeakMap<object, Session>} */
const sessions = new WeakMap();

/**
 * What the server has said on this connection, and the driver does not keep.
 * @type {(client: any) => Session}
 */
function sessionOf(client) {
  const session = sessions.get(client) ?? { isIdle: false, isUsable: false, hasCommitted: false, lacksStandby: false, uses: 0 };
  if (sessions.has(client)) return session;
  sessions.set(client, session);
  listenToServer(client, {
    readyForQuery({ status }) {
      session.isIdle = status === 'I';
      session.isUsable = status === 'T';
    },
    commandComplete: ({ text }) => (session.hasCommitted ||= text === 'COMMIT'),
    notice: (notice) => (session.lacksStandby ||= isCancelledWait(notice)),
  });
  return session;
}

/**
 * Refuses queries outside of the transaction, whose writes would commit without the key. A handler may have sent ROLLBACK; or one part
 * of a Promise.all has failed, and the others go on after our ROLLBACK.
 */
class Fence {
  isClosed = false;
  /** Resolves once all queries so far have ended. They wait here and not in the driver, because each may end the transaction. */
  drained = Promise.resolve();
  /**
   * May answer a statement in place of the server.
   * @type {((sql: string) => Promise<unknown> | undefined) | undefined}
   */
  intercept;
  /**
   * With `join`, the queries of `tx` take turns with the handler's others.
   * @type {((args: any[]) => Promise<unknown>) | undefined}
   */
  route;
  /**
   * With `join`, restores the settings of the session that the message's ROLLBACK has undone.
   * @type {((send: (...args: any[]) => Promise<unknown>) => Promise<void>) | undefined}
   */
  afterRollback;
  queries = new Queries();
  #hasFailed = false;
  /** False while the status of the session may be outdated, which is after an error and after the start of a cursor. */
  #knowsStatus = true;
  #running = 0;
  #send;

  /**
   * @param {any} client A transaction is open on it.
   * @param {boolean} [isAtSavepoint] Whether `FIRST_SAVEPOINT` is the last statement that was sent.
   */
  constructor(client, isAtSavepoint = false) {
    this.isAtSavepoint = isAtSavepoint;
    this.#send = client.query.bind(client);
    this.session = sessionOf(client);
    // An emitter writes to `this`, which must be the client itself.
    const events = { on: client.on.bind(client), removeListener: client.removeListener.bind(client) };
    /** The client, as a handler or an ORM gets it. */
    this.view = Object.assign(Object.create(client), events, { query: this.#query.bind(this) });
  }

  /** Whether the server has said that the transaction is over. */
  get hasEnded() {
    return this.session.isIdle;
  }

  /** Whether we know that the transaction is open, and that no error has aborted it. */
  get isUsable() {
    return this.#knowsStatus && !this.#running && !this.isClosed && this.session.isUsable;
  }

  /** @param {any[]} args */
  #query(...args) {
    if (args[0]?.submit && (this.isClosed || this.hasEnded)) throw hasEnded();
    const sql = sqlIn(args);
    return withCallback(args, this.view, (rest) => this.intercept?.(sql) ?? this.queries.note(sql, this.route?.(rest) ?? this.send(rest)));
  }

  /** @param {any[]} args */
  async send(args) {
    if (this.isClosed) this.queries.onLate();
    if (this.isClosed) throw hasEnded();
    this.isAtSavepoint = false;
    const earlier = this.drained;
    let end = () => {};
    this.drained = new Promise((resolve) => (end = resolve));
    const isReused = Boolean(this.view.connection?.parsedStatements?.[args[0]?.name]);
    try {
      // Otherwise it is sent at once, before its caller can change the values.
      if (this.#running++) await earlier;
      // The driver reports an error before it knows whether that has ended the transaction, as a refused COMMIT does.
      if (this.#hasFailed) await this.#send('');
      this.#hasFailed = false;
      if (this.hasEnded) throw hasEnded();
      this.#knowsStatus = !args[0]?.submit;
      return await this.#send(...args);
    } catch (error) {
      this.#knowsStatus = false;
      this.#hasFailed = true;
      if (args[0]?.name && mayBeStaleStatement(error, isReused)) this.session.isStale = true;
      throw error;
    } finally {
      this.#running -= 1;
      end();
    }
  }
}

/**
 * Answers in the way that the caller of node-postgres's `query` has chosen. It returns a cursor or a stream at once.
 * @type {(args: any[], client: any, send: (args: any[]) => Promise<unknown>) => unknown}
 */
function withCallback(args, client, send) {
  const [query, callback] = [args[0], args.at(-1)];
  if (query?.submit) {
    send(args).catch((error) => query.handleError(error, client.connection));
    return query;
  }
  return typeof callback === 'function' ? void send(args.slice(0, -1)).then((result) => callback(null, result), callback) : send(args);
}

/** What the driver returns for a statement without rows. @param {string} command */
const resultOf = async (command) => ({ command, rowCount: null, rows: [], fields: [] });

module.exports = { Fence, resultOf, sessionOf, withCallback };
