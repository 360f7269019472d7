'use strict';

// SET LOCAL outlasts a savepoint, so we restore the earlier values when a joined transaction commits.

const { first, literal } = require('../../ground/sql');

/** @import { Statement } from '../statement.js' */

/** Limits the size of our queries if the values of a statement are large. */
const CANDIDATES_MAX = 200;

/** The settings that one joined transaction has changed locally. */
class LocalSettings {
  /** The earlier values. Null stands for a custom setting that did not exist. @type {Map<string, string | null>} */
  #earlier = new Map();

  /** Call it before the settings change. @type {(names: string[], run: (sql: string) => Promise<unknown>) => Promise<void>} */
  async remember(names, run) {
    const unknown = [...new Set(names)].filter((name) => !this.#earlier.has(name));
    if (!unknown.length) return;
    for (const [name, value] of settingsIn(await run(readSettingsSql(unknown)), unknown)) this.#earlier.set(name, value);
  }

  /** Empty if there is nothing to restore. */
  get restoreSql() {
    // Restoring an earlier setting may need the earlier role.
    return [...this.#earlier]
      .reverse()
      .map(([name, value]) => restoreSettingSql(name, value, { isLocal: true }))
      .join(' ');
  }
}

/** @type {(names: string[]) => string} */
const readSettingsSql = (names) => `SELECT CAST(to_json(ARRAY[${names.map((name) => `current_setting(${literal(name)}, true)`)}]) AS text)`;

/** Reads the result of `readSettingsSql`. @type {(result: unknown, names: string[]) => [name: string, value: string | null][]} */
function settingsIn(result, names) {
  const values = JSON.parse(String(first(result)));
  return names.map((name, index) => [name, values[index]]);
}

/** It does nothing if the setting still does not exist. @type {(name: string, value: string | null, scope: { isLocal: boolean }) => string} */
function restoreSettingSql(name, value, { isLocal }) {
  const exists = `current_setting(${literal(name)}, true) IS NOT NULL`;
  return `SELECT set_config(${literal(name)}, ${literal(value ?? '')}, ${isLocal}) WHERE ${exists};`;
}

/**
 * For a set_config whose name the server computes, as from the keys of a JSON object or from `'app.' || $1`. Returns each word of the
 * statement and its values that looks like the name of a setting. Restoring a setting that has not changed does no harm.
 * @type {(statement: Statement, values?: unknown[]) => string[]}
 */
function possibleNames({ sql }, values = []) {
  const words = `${sql} ${values.flat()}`.toLowerCase().match(/\b[a-z_][\w.]*/g) ?? [];
  const prefixes = words.filter((word) => word.endsWith('.'));
  const candidates = ['', ...new Set(prefixes)].slice(0, CANDIDATES_MAX).flatMap((prefix) => words.map((word) => prefix + word));
  const names = candidates.filter((word) => /^(\w+(\.[a-z_]\w*)+|role|search_path|timezone|(lock|statement)_timeout)$/.test(word));
  return [...new Set(names)].slice(0, CANDIDATES_MAX);
}

module.exports = { LocalSettings, possibleNames, readSettingsSql, restoreSettingSql, settingsIn };
