'use strict';

// What a handler of createInbox returns. Code that was written for another wrapper reports its failures in this way.

const { placeOf } = require('../ground/place');

/** @import { Run } from '../clients/run.js' */

/** @param {any} item */
const isRejection = (item) => item?.status === 'rejected' && Object.keys(item).join() === 'status,reason';

/** @type {(result: any) => { what: string, error?: unknown } | undefined} */
function failureIn(result) {
  const status = ['number', 'string'].includes(typeof result?.statusCode) ? Number(result.statusCode) : 0;
  if (status >= 500) return { what: `statusCode ${status}` };
  const rejected = Array.isArray(result) && result.find(isRejection);
  return rejected ? { what: 'a Promise.allSettled result with a rejection', error: rejected.reason } : undefined;
}

/**
 * Returns the queries that we must wait for. Throws if we cannot know whether the work was done.
 * @type {(result: any, run: InstanceType<typeof Run>, origin: Error) => unknown[]}
 */
function checkResult(result, run, origin) {
  if (result?.batchItemFailures?.length) throw new Error('the handler returned batchItemFailures; throw an error instead');
  const failure = failureIn(result);
  if (failure) {
    const text = `the handler returned ${failure.what}`;
    if (run.rules.isStrict || run.rules.joins)
      throw failure.error ?? new Error(`${text}, which fails the message because strict or join is enabled`);
    run.warn(`${text}, but its message still commits: throw an error instead, or call createInbox with the option strict`, placeOf(origin));
  }
  // postgres.js lets a transaction return a list of queries. Those of the ORMs are no promises, and all but Prisma's run again at each `await`.
  const listed = Array.isArray(result) ? result.filter((it) => typeof it?.then === 'function') : [];
  if (listed.every((it) => it instanceof Promise || it[Symbol.toStringTag] === 'PrismaPromise')) return listed;
  throw new Error('the handler returned a list of queries; await them, and return nothing');
}

module.exports = { checkResult, failureIn };
