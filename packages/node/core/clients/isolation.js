'use strict';

// Isolation levels. A nested transaction is a savepoint, and the clients silently ignore the level that it asks for.

const { first } = require('../ground/sql');

/** @import { Log } from '../ground/log.js' */

/** @typedef {(level: unknown) => void} Note */
/** @typedef {(tx: any, note: Note) => any} WatchLevels Returns a `tx` that notes the level of each nested transaction. */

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

/**
 * For a client whose method takes the nested work as a function. It also watches the `tx` of that work.
 * @type {(method: string, levelIn: (args: any[]) => unknown, ownerOf?: (tx: any) => any) => WatchLevels}
 */
const watching = (method, levelIn, ownerOf = (tx) => tx) =>
  function watch(tx, note) {
    const owner = ownerOf(tx);
    const original = owner?.[method];
    /** @type {(work: Function) => (this: unknown, inner: unknown) => unknown} */
    const nested = (work) =>
      function (inner) {
        return work.call(this, inner === tx ? tx : watch(inner, note));
      };
    /** @type {(this: unknown, ...args: any[]) => unknown} */
    const noting = function (...args) {
      note(levelIn(args));
      return original.apply(
        this,
        args.map((it) => (typeof it === 'function' ? nested(it) : it)),
      );
    };
    if (original) Reflect.set(owner, method, noting);
    return tx;
  };

/** The strongest level that the handlers of one inbox have asked for. */
class AskedLevel {
  #asked = 0;
  #checked = 0;

  /** @type {Note} */
  note = (name) => void (this.#asked = Math.max(this.#asked, LEVELS.indexOf(levelOf(name) ?? '')));

  /**
   * Only the server knows the role's default. It is asked once for each level.
   * @type {(run: (sql: string) => PromiseLike<unknown>, log: Log) => Promise<void>}
   */
  async warnIfStronger(run, log) {
    const asked = this.#asked;
    if (asked <= this.#checked) return;
    const actual = String(first(await run("SELECT current_setting('transaction_isolation')")));
    this.#checked = asked;
    if (LEVELS.indexOf(actual) >= asked) return;
    const fix = `give createInbox the option isolationLevel: '${LEVELS[asked]}'`;
    log('warn', `a nested transaction asks for ${LEVELS[asked]}, but runs as ${actual}, like its message's transaction: ${fix}`);
  }
}

module.exports = { AskedLevel, checkLevel, levelOf, watching };
