'use strict';

// What we need of a plain driver. We send its BEGIN and COMMIT ourselves, together with other statements.

/**
 * @typedef {object} Driver
 * @property {() => Promise<Connection>} connect
 * @property {(sql: string, tx: any) => PromiseLike<unknown>} query Runs SQL in a transaction of the user's.
 * @property {number} size How many connections the pool can have.
 */

/**
 * @typedef {object} Connection
 * @property {(sql: string) => Promise<unknown[]>} run Sends several statements as one query. Returns the rows of all.
 * @property {() => { tx: any, close: () => void }} lend Makes a `tx` for one handler. After `close` it refuses each query.
 * @property {() => void} release Gives it back to the pool. No transaction is open.
 * @property {() => void} discard Closes it.
 */

/** The connection of a transaction that has ended may already work for the next message. */
function hasEnded() {
  const text = "this message's transaction has ended: await each query in the handler, and send no COMMIT or ROLLBACK of your own";
  // The server has this code for a refused COMMIT.
  return Object.assign(new Error(text), { code: '2D000' });
}

/** @type {(name: string) => () => never} */
const isOurs = (name) => () => {
  throw new TypeError(`a handler must not call tx.${name}(): the inbox ends the transaction when the handler returns or throws`);
};

module.exports = { hasEnded, isOurs };
