'use strict';

// Recognises an event whose bodies a middleware has decoded, such as Middy's event-normalizer. The text that was sent is lost then.
// If we need it, we refuse the whole event, because the fault is the function's and no record should be parked for it.

const { decode, utf8 } = require('./item');

/** @import { Item } from './item.js' */
/** @import { Reading } from './reading.js' */

/** @type {() => never} */
function refuseDecoded() {
  throw new TypeError(
    'a middleware has decoded the records of this event, and the inbox needs them as Lambda sends them; remove that middleware from ' +
      "this function, such as Middy's event-normalizer or Powertools' parser",
  );
}

/** @type {(items: Item[], reading: Reading) => void} */
function checkItems(items, { needsText }) {
  if (items[0]?.source.startsWith('dynamodb:')) {
    // DynamoDB writes each part of a key with its type, as in {"id":{"S":"7"}}.
    const isTyped = ({ group }) => Object.values(JSON.parse(group)).every((part) => part?.S ?? part?.N ?? part?.B);
    if (needsText && !items.every(isTyped)) refuseDecoded();
    return;
  }
  // AWS always sends base64. A decoded text can be base64 by chance, but then it hardly stands for a text itself.
  const bodies = items.flatMap(({ data }) => data || []);
  const broken = bodies.filter((data) => !decode(data));
  if (broken.length && (broken.some((data) => /^[[{]/.test(data)) || !bodies.some((data) => utf8(decode(data))))) refuseDecoded();
}

/**
 * For JSON.stringify of a DynamoDB record. It would write a Set as {}, and cannot write a BigInt.
 * @type {(name: string, value: unknown) => unknown}
 */
function unmarshalled(_, value) {
  if (typeof value === 'bigint') refuseDecoded();
  return value instanceof Set ? [...value] : value;
}

module.exports = { checkItems, refuseDecoded, unmarshalled };
