'use strict';

// The option `join`: all that a handler does through its client runs on the message's connection.

const { clock } = require('../../ground/clock');
const { inOrder } = require('../../ground/in-order');
const { caller, here } = require('../../ground/place');
const { RESERVE_MS } = require('../../record/messages');
const { withCallback } = require('../fence');
const { context, unwatched } = require('../run');
const { JoinedConnection } = require('./joined-connection');
const { LateConnection, tryToJoin } = require('./late-connection');
const { PendingWork, WAIT_MS } = require('./pending-work');
const { withCopiedValues } = require('./query-values');
const { SavepointStack } = require('./savepoint-stack');

/** @import { Invocation } from '../../batch/invocation.js' */
/** @import { Fence } from '../fence.js' */
/** @import { Run } from '../run.js' */

const UNFINISHED =
  'the handler has returned, and still has a connection or a transaction of its own: await that work, and release the connection';

const STILL_RUNNING =
  'work of a failed handler is still running after its message has ended. If it shares a limiter or queue with later messages, its ' +
  'writes can happen twice: wait for it with Promise.allSettled before you throw, or start it in inbox.outside()';

/** Our wait ends this long before the message's time limit, so that the message keeps its own error. */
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

/** One run of a handler with `join`, including the work that it leaves running. */
class JoinedHandler {
  /** @type {'running' | 'succeeded' | 'failed'} */
  #stage = 'running';
  /** After a success, the time until which late statements may join. */
  #joinsUntil = 0;
  #failsInTest;
  #stack;
  #latePhase;

  /**
   * @param {InstanceType<typeof Run>} run
   * @param {InstanceType<typeof Fence>} fence
   * @param {Invocation} invocation
   */
  constructor(run, fence, invocation) {
    this.run = run;
    this.fence = fence;
    this.#failsInTest = Boolean(invocation.context?.lambdaInbox?.failsBeforeCommit);
    this.pendingWork = new PendingWork(run, budgetOf(invocation));
    this.#stack = new SavepointStack(run, fence);
    const leftMs = () => (this.pendingWork.continuesAfterTransaction ? 0 : this.#joinsUntil - clock.now());
    this.#latePhase = { stack: this.#stack, pendingWork: this.pendingWork, leftMs };
  }

  /** Whether the handler has returned or thrown, so that all further queries are its leftover work. */
  get isLate() {
    return this.#stage !== 'running';
  }

  /** Runs the handler, and then waits for its leftover work. @param {() => Promise<void>} handle */
  async handle(handle) {
    const { run, fence, pendingWork } = this;
    const tx = new JoinedConnection(this.#stack, { isTx: true });
    fence.route = (args) => (this.#stage === 'succeeded' ? this.#lateQueryOnTx(args) : tx.query(withCopiedValues(args)));
    fence.afterRollback = (send) => this.#stack.sessionSettings.sendAgain(send, { isInUse: Boolean(this.#stack.holder) });
    run.committed.then((hasCommitted) => hasCommitted && (fence.afterRollback = undefined));
    pendingWork.start();
    pendingWork.add('query', () => this.#stage !== 'succeeded' && !fence.queries.isIdle);
    try {
      await context.run(run, handle);
      await this.#waitForConnections();
      await (this.#failsInTest ? this.#waitAfterFailure() : this.#waitAfterSuccess());
    } catch (error) {
      await this.#waitAfterFailure();
      throw error;
    } finally {
      fence.route = undefined;
    }
  }

  /** Throws unless the handler's leftover work releases the connections that it has taken. */
  async #waitForConnections() {
    const { run } = this;
    const { connections } = this.#stack;
    if (connections.size) {
      const isOver = () => this.#stack.isOver || !connections.size;
      await this.pendingWork.wait({ isPatient: true, maxMs: run.leftMs() - MARGIN_MS, isOver });
      if (!connections.size) await this.fence.queries.finish();
    }
    if (this.#stack.holder || connections.size) run.fail(UNFINISHED, caller([...connections.values()][0]));
    if (run.failure) throw run.failure;
  }

  async #waitAfterSuccess() {
    this.#stage = 'succeeded';
    const { pendingWork } = this;
    const maxMs = Math.min(WAIT_MS, pendingWork.budget.leftMs, this.run.leftMs() / 2);
    this.#joinsUntil = clock.now() + maxMs;
    const isOver = () => {
      // A request may tell another service to read what the handler has written.
      pendingWork.continuesAfterTransaction ||= pendingWork.isRunning('request');
      return this.#mustEndTransaction;
    };
    await pendingWork.wait({ isPatient: false, maxMs, isOver });
    this.#joinsUntil = 0;
    // A late statement may still be running.
    await this.#stack.exclusively(async () => {});
  }

  async #waitAfterFailure() {
    const { run } = this;
    this.#stage = 'failed';
    // From now on, the error of a query of `tx` that nobody awaits does not crash the process.
    this.fence.queries.finish().catch(() => {});
    const maxMs = run.leftMs() - MARGIN_MS;
    if (await this.pendingWork.wait({ isPatient: true, maxMs, isOver: () => this.#mustEndTransaction })) run.warn(STILL_RUNNING);
    run.hasPendingPromises = this.pendingWork.promises.size > 0;
  }

  get #mustEndTransaction() {
    return this.run.hasEnded || this.pendingWork.continuesAfterTransaction;
  }

  /** Call it after the COMMIT or ROLLBACK, and before the next message. @param {number} maxMs */
  async finish(maxMs) {
    const { pendingWork, run } = this;
    if (pendingWork.continuesAfterTransaction && !run.wasStopped) {
      const hasFailed = !(await run.committed);
      const isStillRunning = await pendingWork.wait({ isPatient: hasFailed, maxMs });
      if (hasFailed && isStillRunning) run.warn(STILL_RUNNING);
    }
    pendingWork.stop();
  }

  /** For leftover work that cannot join. Lets the transaction end, and returns whether it has committed. */
  endTransaction() {
    this.pendingWork.continuesAfterTransaction = true;
    return this.pendingWork.track(this.run.committed);
  }

  /**
   * Returns what the handler gets in place of a connection of the pool, or undefined if it must take a real one.
   * @param {() => Promise<any>} takeFromPool
   */
  lend(takeFromPool) {
    const stack = this.#stack;
    this.pendingWork.noteQuery();
    if (this.run.hasEnded || (this.#stage === 'failed' && (stack.isOver || stack.isAborted))) return undefined;
    if (this.#stage === 'succeeded') return this.#proxyFor(new LateConnection(this.#latePhase, takeFromPool));
    const connection = new JoinedConnection(stack, { isTx: false });
    stack.connections.set(connection, here());
    return this.#proxyFor(connection);
  }

  /** An object with the interface of a node-postgres client. @param {InstanceType<typeof JoinedConnection | typeof LateConnection>} connection */
  #proxyFor(connection) {
    const proxy = Object.create(this.fence.view);
    for (const method of LISTENER_METHODS) {
      // On the message's connection, the pool's listeners for errors would pile up.
      proxy[method] = (/** @type {any[]} */ ...args) => {
        if (connection instanceof LateConnection) connection.changeListeners(method, args);
        return proxy;
      };
    }
    Object.assign(proxy, {
      query: (/** @type {any[]} */ ...args) => withCallback(args, proxy, (rest) => connection.query(withCopiedValues(rest))),
      release: (/** @type {unknown} */ error) => void connection.release(Boolean(error), (client) => client.release(error)),
      end: () => connection.release(true, (client) => client.end()),
    });
    return { proxy, connection };
  }

  /** If the query cannot join, the fence refuses it after the COMMIT. @param {any[]} args */
  async #lateQueryOnTx(args) {
    const result = await tryToJoin(this.#latePhase, withCopiedValues(args));
    if (result) return result;
    await this.endTransaction();
    return this.fence.send(args);
  }
}

/** @type {(run: InstanceType<typeof Run>, fence: InstanceType<typeof Fence> | undefined, invocation: Invocation, handle: () => Promise<void>) => Promise<void>} */
async function runJoined(run, fence, invocation, handle) {
  if (!fence) throw run.fail('this version or wrapper of the client cannot join: give createInbox its Pool');
  const joined = new JoinedHandler(run, fence, invocation);
  run.joined = joined;
  // Our own promises must not count as the handler's work.
  await unwatched(() => joined.handle(handle));
}

/**
 * Joined invocations wait for each other. Code that collects the queries of several callers, as Prisma does, would put one message's
 * writes into the transaction of another.
 */
const oneAtATime = inOrder();

module.exports = { JoinedHandler, oneAtATime, runJoined };
