'use strict';

// Recognises an event whose bodies a middleware has decoded, such as Middy's event-normalizer. The text that was sent is lost then.
// If we need it, we refuse the whole event, because the fault is the function's and no record should be parked for it.

const { createHash } = require('./builtin').crypto;
const { decode, utf8 } = require('./item');

/** @import { SqsRecord } from './index.js' */
/** @import { Item } from './item.js' */
/** @import { Reading } from './reading.js' */

/** @type {() => never} */
function refuseDecoded() {
  throw new TypeError(
    'a middleware has decoded the records of this event, and the inbox needs them as Lambda sends them; remove that middleware from ' +
      "this function, such as Middy's event-normalizer or Powertools' parser",
  );
}

/**
 * For a record of SQS. A body that was a JSON string is still a string, and only SQS's checksum shows that it has lost its quotes.
 * @type {(record: SqsRecord & { md5OfBody?: string }) => boolean}
 */
function hasDecodedBody({ body, md5OfBody }) {
  if (typeof body !== 'string') return body != null;
  return Boolean(md5OfBody) && !/^[[{"]/.test(body) && createHash('md5').update(JSON.stringify(body)).digest('hex') === md5OfBody;
}

/** @type {(records: SqsRecord[], reading: Reading) => void} */
function checkRecords(records, { needsText }) {
  if (needsText && records.some(hasDecodedBody)) refuseDecoded();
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
  if (broken.length && (/[^A-Za-z0-9+/=]/.test(broken.join('')) || !bodies.some((data) => utf8(decode(data))))) refuseDecoded();
}

/**
 * For JSON.stringify of a DynamoDB record. It would write a Set as {}, and cannot write a BigInt.
 * @type {(name: string, value: unknown) => unknown}
 */
function unmarshalled(_, value) {
  if (typeof value === 'bigint') refuseDecoded();
  return value instanceof Set ? [...value] : value;
}

module.exports = { checkItems, checkRecords, hasDecodedBody, refuseDecoded, unmarshalled };
