'use strict';

// Turns what a user publishes into text that Postgres, SQS and the receiver all take.

const { crypto } = require('../ground/builtin');

/**
 * A text is sent as it is, and anything else as JSON. A NUL comes from customers' data, and must not stop the handler's effect.
 * @type {(body: unknown) => string}
 */
function bodyText(body) {
  return typeof body === 'string' ? body.replaceAll('\0', '\ufffd') : json(body, 'the body', /\\\\|\\ud[89a-f]../g);
}

/**
 * Postgres's jsonb takes no NUL, not even as an escape.
 * @type {(attributes: unknown) => string}
 */
function attributesText(attributes) {
  return json(attributes, 'the attributes', /\\\\|\\ud[89a-f]..|\\u0000/g);
}

/**
 * The escapes that `unwanted` finds become U+FFFD. JSON.stringify escapes a half of a surrogate pair, and Rust would refuse that.
 * @type {(value: unknown, name: string, unwanted: RegExp) => string}
 */
function json(value, name, unwanted) {
  // Node 18 cannot write a BigInt as a number. So we write it as a marked text, and remove the quotes afterwards.
  const mark = crypto.randomUUID();
  let text;
  try {
    text = JSON.stringify(value, function (key, it) {
      // A Buffer has turned itself into an object by now.
      if (ArrayBuffer.isView(this[key])) throw new TypeError('it contains bytes; encode them, for example as base64');
      return typeof it === 'bigint' ? `${mark}${it}` : plain(it);
    });
  } catch (error) {
    // eslint-disable-next-line preserve-caught-error -- The cause's other lines quote the value's keys.
    throw new TypeError(`${name} cannot be written as JSON: ${String(/** @type {any} */ (error)?.message).split('\n')[0]}`);
  }
  if (text === undefined) throw new TypeError(`${name} cannot be written as JSON: its type is ${typeof value}`);
  return text.replace(new RegExp(`"${mark}(-?[0-9]+)"`, 'g'), '$1').replace(unwanted, (it) => (it === '\\\\' ? it : '\ufffd'));
}

/**
 * JSON.stringify would write these values as `{}` or `null`, without a word.
 * @type {(value: any) => unknown}
 */
function plain(value) {
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  if (typeof value?.then === 'function') throw new TypeError('it contains a promise; await the promise first');
  if (typeof value === 'number' && !Number.isFinite(value)) throw new TypeError('it contains NaN or an infinite number');
  return value;
}

module.exports = { attributesText, bodyText };
