'use strict';

// Recognises a deduplication id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
// is a good key. So we compute the hash again.

const { createHash } = require('./builtin').crypto;
const { envelopeAround, unwrap } = require('./envelope');

/** @import { SqsRecord } from './index.js' */

const BY_DIGITS = { 32: 'md5', 40: 'sha1', 64: 'sha256', 128: 'sha512' };

/**
 * The name of the hash that an id looks like.
 * @type {(id: string) => string | undefined}
 */
const hashLike = (id) => (/^[\da-f]+$/i.test(id) ? BY_DIGITS[id.length] : undefined);

/** @type {(id: string, text: string) => boolean} */
const isHashOf = (id, text) => createHash(BY_DIGITS[id.length]).update(text).digest('hex') === id.toLowerCase();

/**
 * Whether it is the hash of the body, with or without its envelopes.
 * @type {(id: string, record: SqsRecord, inner?: string) => boolean}
 */
function isHashOfMessage(id, record, inner = '') {
  const body = record.body ?? '';
  // The SNS envelope may be undeclared, or have another one in it.
  const published = { text: body };
  if (envelopeAround(body) === 'sns') unwrap(published, ['sns']);
  const texts = new Set([body, inner, published.text, hashLike(id) === 'sha1' ? symfony(body, record) : body]);
  return [...texts].some((text) => isHashOf(id, text));
}

/**
 * The text that Symfony Messenger hashes: body and headers as JSON. See `Connection::send` of symfony/amazon-sqs-messenger.
 * @type {(body: string, record: SqsRecord) => string}
 */
function symfony(body, { messageAttributes }) {
  /** @param {string} name */
  const header = (name) => {
    const value = messageAttributes?.[name]?.stringValue;
    return value == null ? undefined : `"${name}":${phpJson(value)}`;
  };
  const stamps = /^\{(.*)\}$/s.exec(messageAttributes?.['X-Symfony-Messenger']?.stringValue ?? '')?.[1];
  const headers = [header('type'), stamps, header('Content-Type')].filter((it) => it !== undefined);
  return `{"body":${phpJson(body)},"headers":${headers.length ? `{${headers}}` : '[]'}}`;
}

/**
 * PHP also escapes slashes, and everything beyond ASCII.
 * @type {(text: string) => string}
 */
function phpJson(text) {
  const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(text).replaceAll('/', '\\/').replace(/[\u0080-\uffff]/g, escaped);
}

module.exports = { hashLike, isHashOf, isHashOfMessage };
