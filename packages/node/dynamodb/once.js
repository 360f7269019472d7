'use strict';

// Turns the SDK's retries off for our own requests, and leaves them on for the handler's reads on the same client. They know nothing of a
// message's turn, so a throttled message would use up the time of its neighbours. They would also hide a lost answer from us.

const { AsyncLocalStorage } = require('../core/ground/builtin').asyncHooks;

const isOurs = new AsyncLocalStorage();

/** The SDK sees no reason to retry this. It would look into a `cause`. */
class Final extends Error {
  /** @param {any} original */
  constructor(original) {
    super(original.name);
    this.original = Object.assign(original, { $metadata: original.$metadata ?? {} });
    // With these, the SDK still corrects a wrong clock, and signs a refused request again.
    Object.defineProperties(this, { $response: { value: original.$response }, $metadata: { value: {} } });
  }
}

/** Prepares a client for `sendOnce`. @param {any} client */
function prepare(client) {
  /** @param {(request: unknown) => Promise<unknown>} next */
  const middleware = (next) => (/** @type {unknown} */ request) =>
    isOurs.getStore() ? next(request).catch((error) => Promise.reject(new Final(error))) : next(request);
  client.middlewareStack?.add(middleware, { step: 'finalizeRequest', priority: 'low', name: 'lambdaInboxSendsOnce', override: true });
}

/** @type {<T>(send: () => Promise<T>) => Promise<T>} */
const sendOnce = (send) => isOurs.run(true, send).catch((error) => Promise.reject(error instanceof Final ? error.original : error));

module.exports = { prepare, sendOnce };
