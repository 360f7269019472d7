'use strict';

// Code that was written for another wrapper may return its failure instead of throwing it. Such a result fails the message.

const { Permanent } = require('../source/item');

/** In a test runner's sandbox, Node's own errors are no instances of `Error`. @param {unknown} value */
const isError = (value) => value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';

/** @type {(value: any) => { what: string, cause?: unknown } | undefined} */
function failureOfItem(value) {
  if (isError(value)) return { what: 'an error', cause: value };
  if (value?.itemIdentifier !== undefined) return { what: 'an itemIdentifier' };
  const isRejection = value?.status === 'rejected' && Object.keys(value).join() === 'status,reason';
  return isRejection ? { what: 'a Promise.allSettled result with a rejection', cause: value.reason } : undefined;
}

/** @type {(result: any) => ReturnType<typeof failureOfItem>} */
function failureIn(result) {
  if (result?.batchItemFailures?.length) return { what: 'batchItemFailures' };
  const status = ['number', 'string'].includes(typeof result?.statusCode) ? Number(result.statusCode) : 0;
  if (status >= 500) return { what: `statusCode ${status}` };
  return failureOfItem(Array.isArray(result) ? result.find(failureOfItem) : result);
}

/** @param {unknown} result */
function throwIfFailure(result) {
  const failure = failureIn(result);
  if (!failure) return;
  const { what, cause } = failure;
  if (cause instanceof Permanent) throw cause;
  throw new Error(`the handler returned ${what}; throw an error to fail the message, or return nothing to complete it`, { cause });
}

module.exports = { failureIn, throwIfFailure };
