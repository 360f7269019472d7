'use strict';

// Keeps the queries of a node-postgres client within their message's transaction.

const { hasEnded, isCancelledWait } = require('./driver');

/** @typedef {{ isIdle: boolean, hasCommitted: boolean, lacksStandby: boolean }} Session */

/** @type {WeakMap<object, Session>} */
const sessions = new WeakMap();

/**
 * What the server has said on this connection, and the driver does not keep.
 * @type {(client: any) => Session}
 */
function sessionOf(client) {
  const session = sessions.get(client) ?? { isIdle: false, hasCommitted: false, lacksStandby: false };
  if (sessions.has(client)) return session;
  sessions.set(client, session);
  /** @type {import('node:events').EventEmitter | undefined} */
  const server = client.connection;
  server?.on('readyForQuery', ({ status }) => (session.isIdle = status === 'I'));
  server?.on('commandComplete', ({ text }) => (session.hasCommitted ||= text === 'COMMIT'));
  server?.on('notice', (notice) => (session.lacksStandby ||= isCancelledWait(notice)));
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
  #hasFailed = false;
  #running = 0;
  #send;
  #session;

  /** @param {any} client A transaction is open on it. */
  constructor(client) {
    this.#send = client.query.bind(client);
    this.#session = sessionOf(client);
    // An emitter writes to `this`, which must be the client itself.
    const events = { on: client.on.bind(client), removeListener: client.removeListener.bind(client) };
    /** The client, as a handler or an ORM gets it. */
    this.view = Object.assign(Object.create(client), events, { query: this.#query.bind(this) });
  }

  /** Whether the server has said that the transaction is over. */
  get hasEnded() {
    return this.#session.isIdle;
  }

  /** @param {any[]} args */
  #query(...args) {
    if (args[0]?.submit) return this.#submit(args);
    const callback = typeof args.at(-1) === 'function' && args.pop();
    const answer = this.intercept?.(String(args[0]?.text ?? args[0])) ?? this.#inTurn(args);
    return callback ? void answer.then((result) => callback(null, result), callback) : answer;
  }

  /** For a cursor or a stream, which the driver returns at once. @param {any[]} args */
  #submit(args) {
    if (this.isClosed || this.hasEnded) throw hasEnded();
    this.#inTurn(args).catch((error) => args[0].handleError(error, this.view.connection));
    return args[0];
  }

  /** @param {any[]} args */
  async #inTurn(args) {
    if (this.isClosed) throw hasEnded();
    const earlier = this.drained;
    let end = () => {};
    this.drained = new Promise((resolve) => (end = resolve));
    try {
      // Otherwise it is sent at once, before its caller can change the values.
      if (this.#running++) await earlier;
      // The driver reports an error before it knows whether that has ended the transaction, as a refused COMMIT does.
      if (this.#hasFailed) await this.#send('');
      this.#hasFailed = false;
      if (this.hasEnded) throw hasEnded();
      return await this.#send(...args);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    } finally {
      this.#running -= 1;
      end();
    }
  }
}

module.exports = { Fence, sessionOf };
