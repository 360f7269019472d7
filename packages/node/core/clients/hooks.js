'use strict';

// After-commit hooks run once the message's connection is back in its pool. A hook may still query through `tx`, so those queries go to
// the pool, where each commits by itself.

const { nextTurn } = require('../ground/deadline');
const { inOrder } = require('../ground/in-order');
const { caller } = require('../ground/place');
const { sessionOf } = require('./fence');
const { mayWrite, sqlIn, statementsOf } = require('./statement');

/** @typedef {(queries: HookQueries) => unknown} Hook */
/** @typedef {[client: any, release: (error?: unknown) => void]} Checkout */

const ABORTED = "the hook's transaction was rolled back, because one of its queries had failed";

/** The queries that one hook sends through `tx`. */
class HookQueries {
  /** @type {Set<Promise<unknown>>} */
  #running = new Set();
  #onWrite;

  /** @param {(place?: string) => void} onWrite */
  constructor(onWrite) {
    this.#onWrite = onWrite;
  }

  /** Notes a query that has just been sent. @type {<T>(sql: string, answer: Promise<T>) => Promise<T>} */
  note(sql, answer) {
    if (statementsOf(sql).some(mayWrite)) this.#onWrite(caller());
    const running = answer.finally(() => this.#running.delete(running));
    this.#running.add(running);
    return running;
  }

  /** Waits for the queries that the hook has not awaited, and throws if one fails. An ORM takes a moment to send a query. */
  async finish() {
    const results = [];
    await nextTurn();
    while (this.#running.size) {
      results.push(...(await Promise.allSettled(this.#running)));
      await nextTurn();
    }
    const failure = results.find((result) => result.status === 'rejected');
    if (failure) throw failure.reason;
  }
}

/**
 * Replaces the node-postgres client of a transaction that has committed. It takes a connection from the pool for each query, and keeps that
 * connection only while a transaction is open on it. So a pool of one also serves the hook's queries through `db`.
 */
class HookClient {
  /** @type {Checkout | undefined} */
  #held;
  /** The savepoint that stands for the open transaction. @type {string | undefined} */
  #savepoint;
  #inOrder = inOrder();
  #connect;
  #queries;

  /**
   * @param {() => Promise<Checkout>} connect
   * @param {HookQueries} queries
   */
  constructor(connect, queries) {
    this.#connect = connect;
    this.#queries = queries;
  }

  /** @param {any[]} args */
  query(...args) {
    const answer = this.#inOrder(() => this.#send(args));
    return this.#queries.note(sqlIn(args), answer);
  }

  /** Waits for the hook's queries, and ends a transaction that it has left open. @param {boolean} hasSucceeded */
  async end(hasSucceeded) {
    await this.#queries.finish().finally(() => this.#held && this.query(hasSucceeded ? 'COMMIT' : 'ROLLBACK'));
  }

  /** @param {any[]} args */
  async #send(args) {
    const command = this.#commandFor(sqlIn(args));
    const [client, release] = (this.#held ??= await this.#connect());
    const session = sessionOf(client);
    let isLost = false;
    try {
      const result = await (command ? client.query(command) : client.query(...args));
      if (command === 'COMMIT' && result.command === 'ROLLBACK') throw new Error(ABORTED);
      return result;
    } catch (error) {
      // The driver reports an error before it knows whether a transaction is still open.
      await client.query('').catch(() => (isLost = true));
      throw error;
    } finally {
      // pg-native does not report the state of its transaction.
      if (isLost || session.isIdle || (command && command !== 'BEGIN')) {
        this.#held = undefined;
        this.#savepoint = undefined;
        release(isLost);
      }
    }
  }

  /**
   * The ORM believes that its transaction is still open, so it begins a nested one with a savepoint. That savepoint becomes a transaction.
   * @type {(sql: string) => 'BEGIN' | 'COMMIT' | 'ROLLBACK' | undefined}
   */
  #commandFor(sql) {
    const [, verb, name] = /^(savepoint|release|rollback to)(?: savepoint)? (\w+)$/.exec(sql.toLowerCase()) ?? [];
    if (verb === 'savepoint' && !this.#held) {
      this.#savepoint = name;
      return 'BEGIN';
    }
    if (sql === 'ROLLBACK' || (verb === 'rollback to' && name === this.#savepoint)) return 'ROLLBACK';
    return sql === 'COMMIT' || (verb === 'release' && name === this.#savepoint) ? 'COMMIT' : undefined;
  }
}

module.exports = { HookClient, HookQueries };
