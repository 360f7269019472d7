'use strict';

// A connection that a handler's leftover work takes after the handler has succeeded, such as that of a listener which nobody awaits.
// Such work must never fail the message. So only its simple statements in autocommit join. From its first other query on, and if a
// statement fails or is slow, it waits for the message's COMMIT and continues on a real connection.

const { inOrder } = require('../../ground/in-order');
const { first, literal } = require('../../ground/sql');
const { sqlIn, statementsOf } = require('../statement');

/** @import { PendingWork } from './pending-work.js' */
/** @import { SavepointStack } from './savepoint-stack.js' */

const SIMPLE = /^\(*(select|with|insert|update|delete|merge)\b(?!.*(set_config|advisory))/is;

/**
 * @typedef {object} LatePhase
 * @property {InstanceType<typeof SavepointStack>} stack
 * @property {InstanceType<typeof PendingWork>} pendingWork
 * @property {() => number} leftMs How much longer statements may join.
 */

/** Runs a query in the message's transaction. Returns undefined if it has had no effect. @type {(phase: LatePhase, args: any[]) => Promise<any>} */
async function tryToJoin({ stack, pendingWork, leftMs }, args) {
  const statements = statementsOf(sqlIn(args));
  if (args[0]?.submit || statements.length !== 1 || !SIMPLE.test(statements[0].words)) return undefined;
  const joining = stack.exclusively(async () => {
    const timeoutMs = Math.floor(leftMs());
    if (timeoutMs < 1 || stack.isOver || stack.isAborted) return undefined;
    const earlier = first(
      await stack.begin(`SELECT current_setting('statement_timeout'), set_config('statement_timeout', '${timeoutMs}', true)`),
    );
    try {
      const result = await stack.fence.send(args);
      await stack.fence.send([`${stack.checkDeferredSql} SET LOCAL statement_timeout = ${literal(String(earlier))}`]);
      stack.releaseLater();
      return result;
    } catch {
      await stack.rollBack();
      return undefined;
    }
  });
  // If the connection is lost, the message fails, and the query gets the same answer as any other late work.
  return pendingWork.track(joining).catch(() => undefined);
}

class LateConnection {
  /** @type {any} */
  #client;
  /** The calls of `on` and similar methods, which the real client gets too. @type {[method: string, args: any[]][]} */
  #listenerCalls = [];
  #queue = inOrder();
  #phase;
  #takeFromPool;

  /**
   * @param {LatePhase} phase
   * @param {() => Promise<any>} takeFromPool Resolves after the message's transaction has ended.
   */
  constructor(phase, takeFromPool) {
    this.#phase = phase;
    this.#takeFromPool = takeFromPool;
  }

  /** @param {any[]} args */
  query(args) {
    return this.#queue(async () => {
      const result = !this.#client && (await tryToJoin(this.#phase, args));
      if (result) return result;
      if (!this.#client) {
        this.#client = await this.#takeFromPool();
        for (const call of this.#listenerCalls.splice(0)) this.changeListeners(...call);
      }
      return this.#client.query(...args);
    });
  }

  /** @type {(method: string, args: any[]) => void} */
  changeListeners(method, args) {
    if (this.#client) this.#client[method](...args);
    else this.#listenerCalls.push([method, args]);
  }

  /** @type {(closes: boolean, giveBack: (client: any) => unknown) => Promise<void>} */
  release(_, giveBack) {
    return this.#queue(async () => void (this.#client && (await giveBack(this.#client)))).catch(() => {});
  }
}

module.exports = { LateConnection, tryToJoin };
