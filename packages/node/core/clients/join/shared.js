'use strict';

// The message's connection, shared by the guests: all connections that a joined handler believes it has. Savepoints form a stack and
// share their locks, so a guest with an open transaction keeps the turn, and the others wait.

const { hasState, reason } = require('../../ground/errors');
const { inOrder } = require('../../ground/in-order');
const { caller } = require('../../ground/place');
const { hasEnded } = require('../driver');

/** @import { Fence } from '../fence.js' */
/** @import { Run } from '../run.js' */

/** If the guest with the turn sends nothing for so long, we conclude that it waits for another guest, which would never end. */
const STALL_MS = 3000;

const STALLED =
  'waits for a transaction that the handler has open, or for a connection with a plain SET, and with join they share one connection. If it runs inside of that transaction, pass the transaction to it';

const CANCELLED =
  'a query was cancelled or has timed out. With join that fails the message, because a cancel may be meant for another query';

class Shared {
  /** The guest that has the turn. @type {unknown} */
  holder;
  letsReadsPass = false;
  /** The tables that its transaction has written, in lower case. @type {Set<string>} */
  written = new Set();
  /** Undoes its SET LOCAL. */
  restoreSql = '';
  /** The guests that are not released, with the place at which each was taken. @type {Map<unknown, Error>} */
  guests = new Map();
  /** @type {{ guest: unknown, wake: () => void }[]} */
  #waiting = [];
  #queue = inOrder();
  #busy = 0;
  #mustRelease = false;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /**
   * @param {InstanceType<typeof Run>} run
   * @param {InstanceType<typeof Fence>} fence
   */
  constructor(run, fence) {
    this.run = run;
    this.fence = fence;
    run.committed.then(() => this.#wakeAll());
  }

  get isOver() {
    return Boolean(this.run.failure) || this.run.hasEnded;
  }

  /** @type {(guest: unknown, what: string) => Promise<void>} */
  async takeTurn(guest, what) {
    if ((this.holder ??= guest) === guest || this.isOver) return;
    const wait = { cause: `${what} ${STALLED}` };
    this.run.waits.add(wait);
    await new Promise((resolve) => {
      if (this.#waiting.push({ guest, wake: () => resolve(undefined) }) === 1) this.#restartTimer();
    });
    this.run.waits.delete(wait);
    if (this.holder !== guest && !this.isOver) throw this.run.fail(wait.cause, caller(this.guests.get(guest)));
  }

  /** @param {unknown} guest */
  leave(guest) {
    if (this.holder !== guest) return;
    const next = this.#waiting.shift();
    this.holder = next?.guest;
    this.letsReadsPass = false;
    this.restoreSql = '';
    this.written.clear();
    next?.wake();
  }

  /** Nobody else sends anything while `work` runs. @type {<T>(work: () => Promise<T>) => Promise<T>} */
  exclusively(work) {
    this.#busy += 1;
    clearTimeout(this.#timer);
    return this.#queue(work).finally(() => {
      this.#busy -= 1;
      this.#restartTimer();
    });
  }

  /** Sends a query of the handler's. Alone, it would not have met these errors, or could have retried. @param {any[]} args */
  async send(args) {
    if (this.#mustRelease) await this.control('');
    try {
      return await this.#send(args);
    } catch (error) {
      if (hasState(error, /^57014$/) && !this.isOver) this.run.failure ??= new Error(CANCELLED);
      if (hasState(error, /^40(001|P01)$/)) this.run.failure ??= error;
      if (hasState(error, /^(25001|2D000|55P04)$/) && !this.isOver) {
        this.run.fail(
          `a statement cannot run in the message's transaction (${reason(error, 0)}): remove it, or put it into inbox.outside()`,
        );
      }
      throw error;
    }
  }

  /** Sends SQL of our own, and returns the last result. @param {string} sql */
  async control(sql) {
    const release = this.#mustRelease ? 'RELEASE inbox_joined; ' : '';
    this.#mustRelease = false;
    try {
      return [await this.#send([release + sql])].flat().at(-1);
    } catch (error) {
      if (!hasState(error, /^25P02$/)) this.run.failure ??= error;
      throw error;
    }
  }

  begin(isReadOnly = false) {
    return this.control(`SAVEPOINT inbox_joined${isReadOnly ? `; SET TRANSACTION READ ONLY; ${this.restoreSql}` : ''}`);
  }

  /** The RELEASE goes with our next statement, which saves a round trip. The message's COMMIT needs none. */
  keep() {
    this.#mustRelease = true;
  }

  undo() {
    return this.control('ROLLBACK TO inbox_joined; RELEASE inbox_joined');
  }

  /**
   * Lets a read pass the open transaction, unless it names a table that this one has written. The server makes sure that it only
   * reads. Returns undefined if it must wait for its turn.
   * @type {(words: string, args: any[]) => Promise<unknown>}
   */
  async pass(words, args) {
    if (words.split(/[^\p{L}\d_$-]+/u).some((word) => this.written.has(word.toLowerCase()))) return undefined;
    try {
      await this.begin(true);
      return await this.send(args).finally(() => this.undo());
    } catch (error) {
      if (!hasState(error, /^25(006|P02)$/)) throw error;
    }
  }

  /** @param {any[]} args */
  async #send(args) {
    if (this.run.failure) throw new Error(`the message has failed: ${reason(this.run.failure, 0)}`);
    if (this.run.hasEnded) throw hasEnded();
    return this.fence.send(args);
  }

  #restartTimer() {
    clearTimeout(this.#timer);
    if (this.#waiting.length && !this.#busy) this.#timer = setTimeout(() => this.#wakeAll(), STALL_MS);
  }

  #wakeAll() {
    clearTimeout(this.#timer);
    // The newest is most likely the one that the open transaction waits for.
    for (const { wake } of this.#waiting.splice(0).reverse()) wake();
  }
}

module.exports = { Shared };
