'use strict';

// Checks what a handler has returned. The SDK leaves out what it does not know, so the key would commit without a misspelt write or condition.

const { printable } = require('../core/ground/errors');

/** A transaction has 100 writes, and one is our key. */
const WRITES_MAX = 99;

const KINDS = ['Put', 'Update', 'Delete', 'ConditionCheck'];
const FIELDS = ['TableName', 'Key', 'Item', 'UpdateExpression', 'ConditionExpression', 'ExpressionAttributeNames', 'ExpressionAttributeValues'];

/**
 * Returns a copy, because a handler may change its objects for the next message while we repeat a request.
 * @type {(writes: unknown) => object[]}
 */
function checked(writes) {
  if (!Array.isArray(writes)) throw new TypeError('the handler must return a list of writes, or [] if there is nothing to do');
  if (writes.length > WRITES_MAX) throw new TypeError(`the handler returned ${writes.length} writes, but at most ${WRITES_MAX} are allowed; split the work into several messages`);
  for (const [place, write] of writes.entries()) {
    const kind = Object.keys(write ?? {}).filter((name) => write[name]).join();
    if (!KINDS.includes(kind)) throw new TypeError(`write ${place + 1} must be an object with one of Put, Update, Delete and ConditionCheck`);
    if (!write[kind].TableName) throw new TypeError(`write ${place + 1} has no TableName`);
    const unknown = Object.keys(write[kind]).find((name) => !FIELDS.includes(name) && !name.startsWith('Return'));
    if (unknown) throw new TypeError(`write ${place + 1} has the field ${printable(unknown)}, but DynamoDB accepts only ${FIELDS.join(', ')}`);
  }
  return copy(writes);
}

/** structuredClone would turn the SDK's NumberValue into a plain object. @type {(value: any) => any} */
function copy(value) {
  if (Array.isArray(value)) return value.map(copy);
  if (value instanceof Set) return new Set(value);
  return value?.constructor?.name === 'Object' ? Object.fromEntries(Object.entries(value).map(([name, it]) => [name, copy(it)])) : value;
}

module.exports = { checked };
