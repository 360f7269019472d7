'use strict';

// What we need of a client whose connections we hold: a plain driver, or an ORM on top of one. We send BEGIN and COMMIT ourselves,
// together with other statements.

/** @import { Adapter } from '../../index.js' */
/** @import { WatchLevels } from './isolation.js' */

/** @typedef {(Adapter<any> | Driver) & { watchLevels?: WatchLevels }} Client */

/**
 * @typedef {object} Driver
 * @property {() => Promise<Connection>} connect
 * @property {(sql: string, tx: any) => PromiseLike<unknown>} query Runs SQL in a transaction of the user's.
 * @property {number} size How many connections the pool can have.
 * @property {() => number} idle How many of them wait in the pool.
 * @property {() => boolean} [needsItBack] Whether the user has code that runs between two transactions, such as a checkout listener.
 * @property {string} [level] The isolation level that the user has set on the client.
 * @property {Adapter<any>} [adapter] Runs the transactions once the ORM has not taken a connection that we have lent it.
 */

/**
 * @typedef {object} Connection
 * @property {(sql: string) => Promise<unknown[]>} run Sends several statements as one query. Returns the rows of all.
 * @property {() => boolean} [hasCommitted] Whether a COMMIT in that query has succeeded, also if a later statement has failed.
 * @property {(loan: Loan) => Promise<void>} lend Makes a `tx` for the open transaction, and calls `handle` and then `commit`.
 * @property {() => void} release Gives it back to the pool. No transaction is open.
 * @property {() => void} discard Closes it.
 */

/**
 * One message's use of a connection. Before `commit` or `rollBack` is called, `tx` must refuse each query.
 * @typedef {object} Loan
 * @property {(tx: any) => Promise<void>} handle
 * @property {() => Promise<void>} commit
 * @property {() => Promise<void>} rollBack
 * @property {(() => unknown)[]} hooks They run after the COMMIT. If there is one, the connection goes back to the pool first.
 */

/** The ORM has not begun its transaction in the way that we know. No handler has run. */
class NotLent extends Error {}

/**
 * Closes a connection that is dead or leads to a reader, and the pool's idle ones. Each of them would cost another try.
 * @type {(driver: Driver, connection: Connection) => void}
 */
function renew(driver, connection) {
  const idle = Array.from({ length: driver.idle() }, () => driver.connect());
  // The next query reports a pool that cannot connect.
  for (const taken of idle) taken.then(({ discard }) => discard()).catch(() => {});
  connection.discard();
}

/** If somebody cancels a COMMIT's wait for the standby, that COMMIT succeeds with a warning. @param {{ routine?: string }} notice */
const isCancelledWait = ({ routine }) => routine === 'SyncRepWaitForLSN';

const lacksStandby = () => new Error('the wait for the synchronous standby was cancelled');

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

module.exports = { NotLent, hasEnded, isCancelledWait, isOurs, lacksStandby, renew };
