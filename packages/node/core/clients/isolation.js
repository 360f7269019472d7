'use strict';

// Isolation levels. A nested transaction is a savepoint, and the clients silently ignore the level that it asks for.

/** @typedef {(level: unknown) => void} Note */

/** From the weakest to the strongest. */
const LEVELS = ['read committed', 'repeatable read', 'serializable'];

/** @type {(name: unknown) => string} */
const lettersOf = (name) =>
  String(name)
    .toLowerCase()
    .replace(/[^a-z]/g, '');

/** Each client spells them differently. @type {(name: unknown) => string | undefined} */
const levelOf = (name) => LEVELS.find((level) => lettersOf(name).includes(lettersOf(level)));

/** @type {(option: unknown) => string | undefined} */
function checkLevel(option) {
  const level = levelOf(option);
  if (lettersOf(level) === lettersOf(option)) return level;
  throw new TypeError("isolationLevel must be 'read committed', 'repeatable read' or 'serializable'");
}

/** @type {(level: unknown, other: unknown) => boolean} */
const isStronger = (level, other) => LEVELS.indexOf(String(level)) > LEVELS.indexOf(String(other));

module.exports = { checkLevel, isStronger, levelOf };
