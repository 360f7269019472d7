'use strict';

// An idle client of node-postgres serializes the values of a query before `query` returns, so code may reuse its buffers at once. A
// joined query is sent later, and needs a copy.

/** @type {(value: unknown) => boolean} */
const isPlainObject = (value) => Boolean(value) && [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** Copies arrays, dates, buffers and plain objects. Instances of other classes are not copied. @type {(value: any) => unknown} */
function copyOf(value) {
  if (Array.isArray(value)) return value.map(copyOf);
  if (value instanceof Date) return new Date(value);
  if (ArrayBuffer.isView(value)) return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  if (!isPlainObject(value) || value.toPostgres) return value;
  try {
    // The driver also serializes a plain object as JSON.
    return JSON.stringify(value);
  } catch {
    // The driver will get the same error, and report it as the query's.
    return value;
  }
}

/** Takes and returns the arguments of `query`. @type {(args: any[]) => any[]} */
function withCopiedValues([query, ...rest]) {
  if (query?.submit) return [query, ...rest];
  const config = isPlainObject(query) ? { ...query, ...(query.values && { values: copyOf(query.values) }) } : query;
  return [config, ...rest.map((values) => (Array.isArray(values) ? copyOf(values) : values))];
}

module.exports = { withCopiedValues };
