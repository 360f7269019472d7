'use strict';

// What we need of a client whose connections we hold: a plain driver, or an ORM on top of one. We send BEGIN and COMMIT ourselves,
// together with other statements.

const { within } = require('../ground/deadline');
const { RESERVE_MS } = require('../record/messages');

/** @import { Adapter } from '../../index.js' */
/** @import { Hook } from './hooks.js' */
/** @import { WatchNested } from './nested.js' */

/** @typedef {(OrmAdapter | Driver) & Watchable} Client */

/**
 * A client that sends BEGIN and COMMIT itself. Its `transaction` may add the ORM's after-commit hooks to `hooks`, which we then run.
 * @typedef {Omit<Adapter<any>, 'transaction'> & { transaction: OrmTransaction }} OrmAdapter
 * @typedef {(work: (tx: any) => Promise<void>, options: { timeoutMs: number }, hooks?: Hook[]) => PromiseLike<unknown>} OrmTransaction
 */

/**
 * @typedef {object} Watchable
 * @property {string} [name] The name of this version or setup of the client in errors and warnings, if it lacks `checkouts`.
 * @property {WatchNested} [watchNested]
 * @property {() => boolean} [hasImplicitTx] Whether the ORM adds the caller's transaction to each query, as Sequelize does with CLS.
 * @property {<T>(work: () => T) => T} [withoutImplicitTx] Runs `work` outside of that transaction.
 * @property {() => Checkout[]} [checkouts] Where it takes connections of node-postgres. Only such a client can join.
 * @property {() => unknown[]} [watch] For other clients: starts to check the queries outside of `tx`, and returns `Rules.watched`.
 */

/**
 * How a library takes connections, and gives them back.
 * @typedef {object} Checkout
 * @property {any} owner
 * @property {string} take The name of a method.
 * @property {boolean} [isPending] Whether it returns an object that has the `promise`, as Knex's pool does.
 * @property {string[]} [giveBack] The methods that release and that destroy a connection. Without them, the connection has `release`.
 * @property {(proxy: any) => void} [announce] Runs the user's listeners for a connection that we lend.
 */

/**
 * Runs the handler. The client passes the queries of `tx` if it can see them, and on node-postgres also the fence.
 * @typedef {(tx: any, queries?: InstanceType<typeof import('./queries.js').Queries>, fence?: any) => Promise<void>} Handle
 */

/**
 * @typedef {object} Driver
 * @property {() => Promise<Connection>} connect Throws `NotLent` if we cannot reach the ORM's pool.
 * @property {(sql: string, tx: any) => PromiseLike<unknown>} query Runs SQL in a transaction of the user's.
 * @property {number} size How many connections the pool can have.
 * @property {() => number} idle How many of them wait in the pool.
 * @property {() => boolean} [needsItBack] Whether the user has code that runs between two transactions, such as a checkout listener.
 * @property {string} [level] The isolation level that the user has set on the client.
 * @property {OrmAdapter} [adapter] Runs the transactions once the ORM has not taken a connection that we have lent it.
 */

/**
 * @typedef {object} Connection
 * @property {(sql: string) => Promise<unknown[]>} run Sends several statements as one query. Returns the rows of all.
 * @property {() => boolean} [hasCommitted] Whether a COMMIT in that query has succeeded, also if a later statement has failed.
 * @property {() => Promise<void>} [afterRollback] Call it between a ROLLBACK and the release.
 * @property {(loan: Loan) => Promise<void>} lend Makes a `tx` for the open transaction, and calls `handle` and then `commit`.
 * @property {() => boolean} [isStale] Whether it has reached `maxUses`, or may have outdated prepared statements. `release` then closes it.
 * @property {() => void} release Gives it back to the pool. No transaction is open.
 * @property {() => void} discard Closes it.
 */

/**
 * One message's use of a connection. Before `commit` or `rollBack` is called, `tx` must refuse each query.
 * @typedef {object} Loan
 * @property {Handle} handle
 * @property {() => Promise<void>} commit
 * @property {() => Promise<void>} rollBack
 * @property {number} timeoutMs For an ORM that limits the duration of its transactions.
 * @property {boolean} hasSavepoint Whether `FIRST_SAVEPOINT` was sent with the claim.
 * @property {Hook[]} hooks They run after the COMMIT. If there is one, the connection goes back to the pool first.
 */

/** With `join`, this savepoint follows the claim if the last handler began with one, so that the next need not wait for it. */
const FIRST_SAVEPOINT = 'inbox_joined_first';

/**
 * Releases a handler's session locks. It follows the COMMIT or ROLLBACK without a pause between transactions, in which a pooler could
 * switch sessions. Other handlers don't get it, because the application may hold a lock of its own there. Prisma cannot read `void`.
 */
const UNLOCK = 'SELECT CAST(pg_advisory_unlock_all() AS text)';

/** The ORM has not taken its connection, or begun its transaction, in the way that we know. No handler has run. */
class NotLent extends Error {}

/**
 * Rolls back and releases the connection, or closes it if that takes too long.
 * @type {(connection?: Connection, hasSessionLock?: boolean) => Promise<void>}
 */
async function rollBack(connection, hasSessionLock) {
  if (!connection) return;
  const rolledBack = connection.run(hasSessionLock ? `ROLLBACK; ${UNLOCK}` : 'ROLLBACK').then(() => connection.afterRollback?.());
  await within(RESERVE_MS / 4, rolledBack).then(connection.release, connection.discard);
}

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
  const text = "this message's transaction has ended: await each query in the handler, and do not send COMMIT or ROLLBACK yourself";
  // The server has this code for a refused COMMIT.
  return Object.assign(new Error(text), { code: '2D000' });
}

/** @type {(name: string) => () => never} */
const isOurs = (name) => () => {
  throw new TypeError(`a handler must not call tx.${name}(): the inbox ends the transaction when the handler returns or throws`);
};

/**
 * Whether a prepared statement may have failed because it still has the types from before a migration, which only a new connection
 * fixes. Rust has this rule in `is_caused_by_session` and `may_be_caused_by_stale_type`.
 * @param {any} error
 * @param {boolean} [isReused] False if this query has prepared the statement, which then has the current parameter types.
 */
function mayBeStaleStatement(error, isReused = true) {
  // Unsupported features have the same SQLSTATE.
  if (error?.code === '0A000') return error.routine === 'RevalidateCachedQuery';
  // Unlike sqlx, Node's drivers let the server infer a parameter's type, so it stays `integer` after its column has become `numeric`.
  // The server then rejects a valid value as malformed or out of range.
  if (['22003', '22007', '22008', '22P02'].includes(error?.code)) return isReused;
  return ['26000', '42P05', 'XX000', '42704', '42804', '42846', '42883'].includes(error?.code);
}

module.exports = {
  FIRST_SAVEPOINT,
  NotLent,
  UNLOCK,
  hasEnded,
  isCancelledWait,
  isOurs,
  lacksStandby,
  mayBeStaleStatement,
  renew,
  rollBack,
};
