'use strict';

// Reads a template by its indentation, because the package has no YAML parser. This also works for indented JSON.

/** @type {(text: string) => string} */
function withoutComments(text) {
  return text.replace(/(^|[ \t])#.*/gm, '');
}

/**
 * Returns the text below each key of the mapping at `path`.
 * @type {(text: string, ...path: string[]) => Map<string, string>}
 */
function entries(text, ...path) {
  const found = new Map();
  let key, indent;
  for (const line of text.split('\n')) {
    const match = /^(\s*)["']?(\w+)["']?:(.*)/.exec(line);
    if (match && match[1] === (indent ??= match[1])) found.set((key = match[2]), `${match[3]}\n`);
    else if (key) found.set(key, `${found.get(key)}${line}\n`);
  }
  return path.length ? entries(found.get(path[0]) ?? '', ...path.slice(1)) : found;
}

/**
 * Returns the first word after `key`, or an empty string. For `!GetAtt Jobs.Arn`, that is `Jobs.Arn`.
 * @type {(text: string, key: string) => string}
 */
function value(text, key) {
  return new RegExp(String.raw`\b${key}["']?:\W*(?:(?:Fn::)?(?:GetAtt|Ref|Sub)\b\W*)?([\w.-]+)`).exec(text)?.[1] ?? '';
}

/**
 * Returns the logical ID that `key` refers to.
 * @type {(text: string, key: string) => string}
 */
function reference(text, key) {
  return value(text, key).split('.')[0];
}

/** @type {(text: string, kind: string) => boolean} */
function hasType(text, kind) {
  return new RegExp(String.raw`\bType\W+${kind}\b`).test(text);
}

module.exports = { entries, hasType, reference, value, withoutComments };
