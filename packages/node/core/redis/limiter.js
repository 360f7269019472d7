'use strict';

/** Limits how many lanes run at once on Redis. Lanes that find no free place wait in a line. */
class Places {
  /** @type {Set<unknown>} */
  #holders = new Set();
  /** @type {Map<unknown, { messages: number, wake: () => void }>} */
  #line = new Map();
  /** How many messages the lanes in the line have. */
  waiting = 0;

  /** @param {number} size */
  constructor(size) {
    this.size = size;
  }

  /** @param {unknown} lane */
  has(lane) {
    return this.#holders.has(lane);
  }

  /** Returns whether the lane has a place now. @param {unknown} lane */
  take(lane) {
    if (this.#holders.size < this.size) this.#holders.add(lane);
    return this.has(lane);
  }

  /**
   * Resolves when the lane has a place, or when the line is dismissed.
   * @type {(lane: unknown, messages: number) => Promise<void>}
   */
  async wait(lane, messages) {
    if (this.take(lane)) return;
    this.waiting += messages;
    await new Promise((resolve) => this.#line.set(lane, { messages, wake: () => resolve(undefined) }));
  }

  /** Gives the lane's place, if it has one, to the first in the line. @param {unknown} lane */
  leave(lane) {
    const [next] = this.#line.keys();
    if (this.#holders.delete(lane) && next && this.take(next)) this.#wake(next);
  }

  dismiss() {
    for (const lane of this.#line.keys()) this.#wake(lane);
  }

  /** @param {unknown} lane */
  #wake(lane) {
    const waiter = this.#line.get(lane);
    this.#line.delete(lane);
    this.waiting -= waiter?.messages ?? 0;
    waiter?.wake();
  }
}

module.exports = { Places };
