'use strict';

// Recognises a deduplication id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
// is a good key. So we compute the hash again.

const { createHash } = require('../ground/builtin').crypto;
const { envelopeAround, unwrap } = require('../source/envelope');

/** @import { SqsRecord } from '../../index.js' */

/** @typedef {{ algorithm: string, isHex: boolean, bytes: Buffer }} Hash */

/** @type {Record<number, string>} */
const BY_BYTES = { 16: 'md5', 20: 'sha1', 32: 'sha256', 48: 'sha384', 64: 'sha512' };
const LABEL = /^(md5|sha-?(1|256|384|512))[:=-]/i;

/**
 * The hash that an id looks like, in hexadecimal digits or in base64 with either alphabet.
 * @type {(id: string) => Hash | undefined}
 */
function hashLike(id) {
  const text = id.replace(LABEL, '');
  // Hexadecimal digits come first, because 64 of them are also the base64 of 48 bytes.
  const isHex = text.length / 2 in BY_BYTES && /^[\da-f]+$/i.test(text);
  const bytes = Buffer.from(text, isHex ? 'hex' : 'base64');
  const algorithm = BY_BYTES[bytes.length];
  if (!algorithm) return undefined;
  // Buffer skips what is not base64, so we encode the bytes again.
  const isExact = isHex || bytes.toString('base64url') === text.replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');
  return isExact ? { algorithm, isHex, bytes } : undefined;
}

/** @type {(hash: Hash, text: string) => boolean} */
const isHashOf = ({ algorithm, bytes }, text) => createHash(algorithm).update(text).digest().equals(bytes);

/**
 * Whether it is the hash of the body, with or without its envelopes.
 * @type {(hash: Hash, record: SqsRecord, inner?: string) => boolean}
 */
function isHashOfMessage(hash, record, inner = '') {
  const body = record.body ?? '';
  // The SNS envelope may be undeclared, or have another one in it.
  const published = { text: body };
  if (envelopeAround(body) === 'sns') unwrap(published, ['sns']);
  const texts = new Set([body, inner, published.text, hash.algorithm === 'sha1' ? symfony(body, record) : body]);
  return [...texts].some((text) => isHashOf(hash, text));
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
  /** @param {string} unit */
  const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(text).replaceAll('/', '\\/').replace(/[\u0080-\uffff]/g, escaped);
}

module.exports = { hashLike, isHashOf, isHashOfMessage };
