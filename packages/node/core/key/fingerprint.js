'use strict';

// A fingerprint tells a duplicate from another message with the same key. It is a version byte and one or more SHA-256 hashes, in
// hexadecimal. Databases hold these bytes, and each language makes the same.

const { createHash } = require('../ground/builtin').crypto;
const { Cursor, isJson, stringOf, withoutBom } = require('../ground/json');

/**
 * The fields that do not count if two bodies are compared.
 * @typedef {object} MayDiffer
 * @property {string[][]} paths Each lists names from the outermost object inwards, and leads through lists.
 * @property {string} list The paths as they go into the hash.
 */

const VERSION = '01';

/** The deepest nesting that Rust reads. A deeper body is hashed as bytes. */
const DEPTH_MAX = 128;

/** @type {(bytes: string | Uint8Array) => string} */
const hash = (bytes) => createHash('sha256').update(bytes).digest('hex');

/** @type {(bytes: string | Uint8Array) => string} */
const fingerprintOfBytes = (bytes) => VERSION + hash(bytes);

/**
 * In JSON, the order of fields, white space and the spelling of characters do not count. Numbers count as they are written.
 * @type {(body: string, mayDiffer?: MayDiffer) => string}
 */
function fingerprintOf(body, mayDiffer) {
  const unmarked = withoutBom(body);
  const json = trimmed(unmarked);
  if (!isJson(json)) return fingerprintOfBytes(body);
  const whole = canonical(new Cursor(json), [], DEPTH_MAX);
  const part = mayDiffer && canonical(new Cursor(json), mayDiffer.paths, DEPTH_MAX);
  // The first hash of a body with a byte order mark is of its bytes, because earlier releases have stored that.
  const forms = [whole === undefined || unmarked !== body ? body : undefined, whole, part && mayDiffer.list + part];
  return VERSION + forms.map((form) => (form === undefined ? '' : hash(form))).join('');
}

/**
 * Two fingerprints agree if they share a hash. One of another version, or an empty one, cannot be compared and so agrees too.
 * @type {(ours: string, stored: string) => boolean}
 */
function agrees(ours, stored) {
  /** @type {(fingerprint: string) => string[]} */
  const hashes = (fingerprint) => fingerprint.slice(2).toLowerCase().match(/.{64}/g) ?? [];
  return !ours || ours.slice(0, 2) !== stored.slice(0, 2) || hashes(ours).some((it) => hashes(stored).includes(it));
}

/**
 * Rust also trims form feeds, which JSON does not allow.
 * @type {(text: string) => string}
 */
function trimmed(text) {
  let [start, end] = [0, text.length];
  while (start < end && ' \t\n\r\f'.includes(text[start])) start += 1;
  while (start < end && ' \t\n\r\f'.includes(text[end - 1])) end -= 1;
  return text.slice(start, end);
}

/**
 * The next value without white space and without the `ignored` fields, with sorted names and one spelling for each character.
 * Undefined if it is nested too deeply, or if a string has half of a surrogate pair.
 * @type {(cursor: InstanceType<typeof Cursor>, ignored: string[][], depth: number) => string | undefined}
 */
function canonical(cursor, ignored, depth) {
  if (cursor.skips('{')) return depth ? canonicalObject(cursor, ignored, depth - 1) : undefined;
  if (!cursor.skips('[')) return respelled(cursor.take());
  if (!depth) return undefined;
  let elements = '';
  while (!cursor.skips(']')) {
    const element = canonical(cursor, ignored, depth - 1);
    if (element === undefined) return undefined;
    elements += elements ? `,${element}` : element;
  }
  return `[${elements}]`;
}

/** @type {typeof canonical} */
function canonicalObject(cursor, ignored, depth) {
  const fields = [];
  while (!cursor.skips('}')) {
    const written = cursor.take();
    const name = stringOf(written);
    if (name === undefined) return undefined;
    const within = ignored.length ? ignored.filter(([first]) => first === name).map((path) => path.slice(1)) : ignored;
    if (within.some((path) => !path.length)) {
      cursor.take();
      continue;
    }
    const value = canonical(cursor, within, depth);
    if (value === undefined) return undefined;
    fields.push({ name, json: `${respelled(written)}:${value}` });
  }
  // The sort is stable, so fields of one name keep their order.
  fields.sort((a, b) => byCodePoints(a.name, b.name));
  return `{${fields.reduce((all, { json }) => (all ? `${all},${json}` : json), '')}}`;
}

/** @type {(json: string) => string | undefined} */
const respelled = (json) => (json.includes('\\') ? JSON.stringify(stringOf(json)) : json);

/**
 * The order of UTF-8. JavaScript's own is that of UTF-16, which puts an emoji before U+E000.
 * @type {(a: string, b: string) => number}
 */
function byCodePoints(a, b) {
  let at = 0;
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at += 1;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}

module.exports = { agrees, byCodePoints, fingerprintOf, fingerprintOfBytes };
