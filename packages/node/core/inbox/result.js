'use strict';

// What a handler of createInbox returns.

const { throwIfFailure } = require('../outcome/returned');

/**
 * Returns the queries that we must wait for. Throws if the result reports a failure, or if we cannot know whether the work was done.
 * @type {(result: any) => unknown[]}
 */
function checkResult(result) {
  throwIfFailure(result);
  // postgres.js lets a transaction return a list of queries. Those of the ORMs are no promises, and all but Prisma's run again at each `await`.
  const listed = Array.isArray(result) ? result.filter((it) => typeof it?.then === 'function') : [];
  if (listed.every((it) => it instanceof Promise || it[Symbol.toStringTag] === 'PrismaPromise')) return listed;
  throw new Error('the handler returned a list of queries; await them, and return nothing');
}

module.exports = { checkResult };
