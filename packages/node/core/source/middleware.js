'use strict';

// Recognises an event whose bodies a middleware has decoded, such as Middy's event-normalizer. The text that was sent is lost then.
// If we need it, we refuse the whole event, because the fault is the function's and no record should be parked for it.

const { decode, utf8 } = require('./item');

/** @import { Item } from './item.js' */
/** @import { Reading } from '../record/reading.js' */

/** @type {() => never} */
function refuseDecoded() {
  throw new TypeError(
    'a middleware has decoded the records of this event, but the inbox needs them as Lambda sends them; remove that middleware from this ' +
      "function, such as Middy's event-normalizer or Powertools' parser",
  );
}

/** @type {(items: Item[], reading: Reading) => void} */
function checkItems(items, { needsText }) {
  if (items[0]?.source.startsWith('dynamodb:')) {
    // DynamoDB writes each part of a key with its type, as in {"id":{"S":"7"}}.
    /** @param {any} item */
    const isTyped = ({ group }) => Object.values(JSON.parse(group)).every((part) => part?.S ?? part?.N ?? part?.B);
    if (needsText && !items.every(isTyped)) refuseDecoded();
    return;
  }
  const bodies = items.flatMap(({ data }) => data || []);
  const [odd, another] = bodies.filter((data) => !decode(data) && !lacksOnlyPadding(data));
  if (odd === undefined) return;
  // AWS always sends base64. A middleware decodes all records, so one odd text among encoded ones is only broken. A short word can
  // be the base64 of a text by chance.
  const isEncoded = bodies.some((data) => data.length >= 8 && utf8(decode(data)));
  if (!isEncoded || another || /^[[{]/.test(odd)) refuseDecoded();
}

/**
 * Whether it is a JSON object or list in base64, without the equals signs at its end.
 * @type {(data: string) => boolean}
 */
const lacksOnlyPadding = (data) => /^[[{].*[\]}]$/s.test(utf8(decode(data + '='.repeat(-data.length & 3))) ?? '');

/**
 * For JSON.stringify of a DynamoDB record. It would write a Set as {}, and cannot write a BigInt.
 * @type {(name: string, value: unknown) => unknown}
 */
function unmarshalled(_, value) {
  if (typeof value === 'bigint') refuseDecoded();
  return value instanceof Set ? [...value] : value;
}

module.exports = { checkItems, refuseDecoded, unmarshalled };
