'use strict';

// Reads JSON as it is written. JSON.parse alone would round long numbers, and hide a field that stands twice.

const [QUOTE, BACKSLASH, COMMA, COLON, SPACE] = [0x22, 0x5c, 0x2c, 0x3a, 0x20];

/** @type {(code: number) => boolean} */
const opens = (code) => code === 0x5b || code === 0x7b;

/** @type {(code: number) => boolean} */
const closes = (code) => code === 0x5d || code === 0x7d;

/** @type {(code: number) => boolean} */
const isGap = (code) => code <= SPACE || code === COMMA || code === COLON;

/** Walks through a text that is valid JSON. It stands at a name, a value or a closing bracket. */
class Cursor {
  /** @param {string} json */
  constructor(json) {
    this.json = json;
    this.at = 0;
    this.#advance(0);
  }

  /**
   * Skips the bracket, if it comes next.
   * @param {string} bracket
   */
  skips(bracket) {
    if (this.json[this.at] !== bracket) return false;
    this.#advance(this.at + 1);
    return true;
  }

  /** The next name or value, as it is written. It uses no recursion, so any depth will do. */
  take() {
    const { json, at: start } = this;
    let [at, depth] = [start, 0];
    do {
      const code = json.charCodeAt(at++);
      if (code === QUOTE) while (json.charCodeAt(at++) !== QUOTE) at += Number(json.charCodeAt(at - 1) === BACKSLASH);
      else if (opens(code)) depth += 1;
      else if (closes(code)) depth -= 1;
      else if (!depth) while (at < json.length && !isGap(json.charCodeAt(at)) && !closes(json.charCodeAt(at))) at += 1;
    } while (depth);
    this.#advance(at);
    return json.slice(start, at);
  }

  /** @param {number} at */
  #advance(at) {
    for (this.at = at; this.at < this.json.length && isGap(this.json.charCodeAt(this.at)); ) this.at += 1;
  }
}

/**
 * Windows programs put a byte order mark before a text. A reader of JSON may ignore it (RFC 8259, section 8.1).
 * @type {(text: string) => string}
 */
const withoutBom = (text) => text.replace(/^\ufeff+/, '');

/** @type {(text: string) => boolean} */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * The text of a JSON string. Undefined for any other value, and if it has half of a surrogate pair.
 * @type {(json?: string) => string | undefined}
 */
function stringOf(json) {
  if (json?.[0] !== '"') return undefined;
  if (!json.includes('\\')) return json.slice(1, -1);
  const text = JSON.parse(json);
  return /[\ud800-\udfff]/u.test(text) ? undefined : text;
}

/**
 * The name and the JSON of each field of valid JSON. Undefined if it is no object, or if a name has half of a surrogate pair.
 * @type {(json: string) => [string, string][] | undefined}
 */
function fieldsOf(json) {
  const cursor = new Cursor(json);
  if (!cursor.skips('{')) return undefined;
  /** @type {[string, string][]} */
  const fields = [];
  while (!cursor.skips('}')) {
    const name = stringOf(cursor.take());
    if (name === undefined) return undefined;
    fields.push([name, cursor.take()]);
  }
  return fields;
}

/**
 * The names in a JSON pointer (RFC 6901). Undefined if it is no pointer.
 * @type {(pointer: unknown) => string[] | undefined}
 */
function namesOf(pointer) {
  if (typeof pointer !== 'string' || /^[^/]|~(?![01])|[\ud800-\udfff]/u.test(pointer)) return undefined;
  return pointer.split('/').slice(1).map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'));
}

/**
 * The JSON at a pointer, as it is written. It has no entry if there is none, and several if a field on the way stands twice.
 * Undefined if the text cannot be read.
 * @type {(text: string, names: string[]) => string[] | undefined}
 */
function valuesAt(text, names) {
  if (!isJson(withoutBom(text))) return undefined;
  /** @type {string[] | undefined} */
  let values = [withoutBom(text).trim()];
  for (const name of names) {
    if (values?.length !== 1) break;
    const json = /** @type {string} */ (values[0]);
    values = json[0] === '{' ? fieldsOf(json)?.filter(([it]) => it === name).map(([, value]) => value) : elementAt(json, name);
  }
  return values;
}

/** @type {(json: string, index: string) => string[]} */
function elementAt(json, index) {
  const cursor = new Cursor(json);
  if (!cursor.skips('[') || !/^(0|[1-9]\d*)$/.test(index)) return [];
  for (let position = 0; !cursor.skips(']'); position++) {
    const value = cursor.take();
    if (position === Number(index)) return [value];
  }
  return [];
}

module.exports = { Cursor, fieldsOf, isJson, namesOf, stringOf, valuesAt, withoutBom };
