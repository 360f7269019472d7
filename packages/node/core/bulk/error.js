'use strict';

// How a bulk handler names the messages that have failed.

/** See types/inbox.d.ts. */
class BulkError extends Error {
  name = 'BulkError';

  /** @param {Iterable<readonly [import('../../index.js').InboxMessage<unknown>, unknown]>} failed */
  constructor(failed) {
    super("the handler's BulkError lists none of the messages that the handler received");
    const pairs = failed?.[Symbol.iterator] && [...failed];
    if (!pairs?.every((pair) => pair?.[0]?.key && pair[1])) {
      throw new TypeError("BulkError takes pairs of a message and its error: new BulkError([[message, new Error('no such item')]])");
    }
    this.failed = pairs;
    // A logger that prints the error's fields must not print the bodies.
    Object.defineProperty(this, 'failed', { enumerable: false });
  }
}

module.exports = { BulkError };
