'use strict';

// The option `join`: every query that a handler sends through its client runs on the message's connection.
//
// It joins at the pool, because every ORM gets its connections there. Joining changes the meaning of a commit, so it is never the default.
// Messages run one at a time, because Prisma batches several callers' queries in the first caller's context. A query without a context does
// not join, because a timer's write would roll back with an unrelated message.

const { inOrder } = require('../../ground/in-order');
const { caller, here } = require('../../ground/place');
const { RESERVE_MS } = require('../../record/messages');
const { withCallback } = require('../fence');
const { context, unwatched } = require('../run');
const { JoinedConnection } = require('./joined-connection');
const { PendingWork } = require('./pending-work');
const { withCopiedValues } = require('./query-values');
const { SavepointStack } = require('./savepoint-stack');

/** @import { Invocation } from '../../batch/invocation.js' */
/** @import { Fence } from '../fence.js' */
/** @import { Run } from '../run.js' */

const UNFINISHED = 'the handler returned, but still has a connection or a transaction open: await that work, and release the connection';

const STILL_RUNNING =
  "a failed handler's work is still running after its transaction has ended. If it shares a limiter or queue with later messages, its " +
  'writes can happen twice: wait for it with Promise.allSettled before you throw, or start it in inbox.outside() if it may be repeated';

/** Our wait ends this long before the message's time limit, so that a timeout does not hide the handler's own error. */
const MARGIN_MS = 100;

const LISTENER_METHODS = ['on', 'once', 'off', 'addListener', 'removeListener'];

/** @type {WeakMap<Invocation, { leftMs: number }>} */
const budgets = new WeakMap();

/** The waits of an invocation take at most a quarter of its time, so that its later messages can still run. @param {Invocation} invocation */
function budgetOf(invocation) {
  const budget = budgets.get(invocation) ?? { leftMs: (invocation.time - RESERVE_MS) / 4 };
  budgets.set(invocation, budget);
  return budget;
}

/**
 * @typedef {object} JoinOptions
 * @property {Invocation} invocation
 * @property {boolean} hasImplicitTx Whether the ORM adds `tx` to the queries that the code sends without a transaction.
 */

/** One run of a handler with `join`, including the work that it leaves running. */
class JoinedHandler {
  hasFailed = false;
  #options;
  #stack;

  /**
   * @param {InstanceType<typeof Run>} run
   * @param {InstanceType<typeof Fence>} fence
   * @param {JoinOptions} options
   */
  constructor(run, fence, options) {
    this.run = run;
    this.fence = fence;
    this.pendingWork = new PendingWork(run, budgetOf(options.invocation));
    this.#options = options;
    this.#stack = new SavepointStack(run, fence);
  }

  /** Runs the handler, and waits for the leftover work that belongs in the transaction. @param {() => Promise<void>} handle */
  async handle(handle) {
    const { run, fence, pendingWork } = this;
    const { invocation, hasImplicitTx } = this.#options;
    const tx = new JoinedConnection(this.#stack, { isTx: true, hasImplicitTx });
    fence.route = (args) => tx.query(withCopiedValues(args));
    fence.afterRollback = (send) => this.#stack.sessionSettings.sendAgain(send, { isInUse: Boolean(this.#stack.holder) });
    run.committed.then((hasCommitted) => hasCommitted && (fence.afterRollback = undefined));
    pendingWork.start();
    pendingWork.add('query', () => !run.hasEnded && !fence.queries.isIdle);
    try {
      await context.run(run, handle);
      await this.#waitForConnections();
      if (invocation.context?.lambdaInbox?.failsBeforeCommit) await this.#waitBeforeRollback();
      // A timer or a request may tell another service to read what the handler has written, so the COMMIT must not wait for it.
      else pendingWork.continuesAfterTransaction = pendingWork.isRunning('timer') || pendingWork.isRunning('request');
    } catch (error) {
      await this.#waitBeforeRollback();
      throw error;
    } finally {
      run.hasEnded = true;
      fence.route = undefined;
    }
  }

  /** Waits for the handler's leftover work to release its connections, and throws if it does not do so in time. */
  async #waitForConnections() {
    const { run } = this;
    const { connections } = this.#stack;
    if (connections.size) {
      const isOver = () => this.#stack.isOver || !connections.size;
      await this.pendingWork.wait({ isLong: true, maxMs: run.leftMs() - MARGIN_MS, isOver });
      if (!connections.size) await this.fence.queries.finish();
    }
    if (this.#stack.holder || connections.size) run.fail(UNFINISHED, caller([...connections.values()][0]));
    if (run.failure) throw run.failure;
  }

  async #waitBeforeRollback() {
    const { run, pendingWork } = this;
    this.hasFailed = true;
    // From now on, the rejection of an unawaited query on `tx` does not crash the process.
    this.fence.queries.finish().catch(() => {});
    const isOver = () => run.hasEnded || pendingWork.continuesAfterTransaction;
    if (await pendingWork.wait({ isLong: true, maxMs: run.leftMs() - MARGIN_MS, isOver })) run.warn(STILL_RUNNING);
    run.hasPendingPromises = pendingWork.promises.size > 0;
  }

  /** Waits for the rest of the work. Call it after the COMMIT or ROLLBACK, and before the next message. @param {number} maxMs */
  async finish(maxMs) {
    const { pendingWork, run } = this;
    if (pendingWork.continuesAfterTransaction && !run.wasStopped) {
      const hasFailed = !(await run.committed);
      const isStillRunning = await pendingWork.wait({ isLong: hasFailed, maxMs });
      if (hasFailed && isStillRunning) run.warn(STILL_RUNNING);
    }
    pendingWork.stop();
  }

  /** Lets the message's transaction end without waiting for leftover work that cannot join. Resolves to whether it has committed. */
  endTransaction() {
    this.pendingWork.continuesAfterTransaction = true;
    return this.pendingWork.track(this.run.committed);
  }

  /** Returns an object with the interface of a node-postgres client, or undefined if the caller must take a real connection. */
  lend() {
    const stack = this.#stack;
    this.pendingWork.noteQuery();
    if (this.run.hasEnded || (this.hasFailed && (stack.isOver || stack.isAborted))) return undefined;
    const connection = new JoinedConnection(stack, { isTx: false });
    stack.connections.set(connection, here());
    const proxy = Object.create(this.fence.view);
    // Ignore listeners, because the pool's error listeners would accumulate on the message's connection.
    for (const method of LISTENER_METHODS) proxy[method] = () => proxy;
    return Object.assign(proxy, {
      query: (/** @type {any[]} */ ...args) => withCallback(args, proxy, (rest) => connection.query(withCopiedValues(rest))),
      release: (/** @type {unknown} */ error) => void connection.release(Boolean(error)),
      end: () => connection.release(true),
    });
  }
}

/**
 * @param {InstanceType<typeof Run>} run
 * @param {InstanceType<typeof Fence> | undefined} fence
 * @param {JoinOptions} options
 * @param {() => Promise<void>} handle
 */
async function runJoined(run, fence, options, handle) {
  if (!fence) throw run.fail('this version or wrapper of the client cannot join: pass its Pool to createInbox');
  const joined = new JoinedHandler(run, fence, options);
  run.joined = joined;
  // Our own promises must not count as the handler's work.
  await unwatched(() => joined.handle(handle));
}

/**
 * Joined invocations run one at a time. Otherwise a client that batches the queries of several callers, as Prisma does, would put one
 * message's writes into the transaction of another.
 */
const oneAtATime = inOrder();

module.exports = { JoinedHandler, oneAtATime, runJoined };
