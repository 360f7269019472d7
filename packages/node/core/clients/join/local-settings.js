'use strict';

// Releasing a savepoint does not undo SET LOCAL, so we restore the earlier values when a joined transaction commits.

const { first, literal } = require('../../ground/sql');

/** The settings that one joined transaction has changed locally. */
class LocalSettings {
  /** The earlier values. Null stands for a custom setting that did not exist. @type {Map<string, string | null>} */
  #earlier = new Map();

  /**
   * Saves the current values. Call it before the settings change.
   * @type {(names: string[], run: (sql: string) => Promise<unknown>) => Promise<void>}
   */
  async remember(names, run) {
    const unknown = [...new Set(names)].filter((name) => !this.#earlier.has(name));
    if (!unknown.length) return;
    for (const [name, value] of settingsIn(await run(readSettingsSql(unknown)), unknown)) this.#earlier.set(name, value);
  }

  /**
   * Runs a statement whose set_config gets its name from an expression. The candidate names come from the query's values and may be
   * sensitive, so they are sent as a parameter. We keep only those that exist as settings after the statement.
   * @type {<T>(names: string[], send: (args: any[]) => Promise<any>, statement: () => Promise<T>) => Promise<T>}
   */
  async rememberAround(names, send, statement) {
    if (!names.length) return statement();
    const sql = 'SELECT name, value FROM unnest(CAST($1 AS text[])) AS name, current_setting(name, true) AS value WHERE value IS NOT NULL';
    /** @type {() => Promise<Map<string, string>>} */
    const read = async () => new Map((await send([{ text: sql, values: [names], rowMode: 'array' }])).rows);
    const before = await read();
    const result = await statement();
    for (const name of (await read()).keys()) if (!this.#earlier.has(name)) this.#earlier.set(name, before.get(name) ?? null);
    return result;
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

/**
 * The returned SQL does nothing if the setting does not exist.
 * @type {(name: string, value: string | null, scope: { isLocal: boolean }) => string}
 */
function restoreSettingSql(name, value, { isLocal }) {
  const exists = `current_setting(${literal(name)}, true) IS NOT NULL`;
  return `SELECT set_config(${literal(name)}, ${literal(value ?? '')}, ${isLocal}) WHERE ${exists};`;
}

module.exports = { LocalSettings, readSettingsSql, restoreSettingSql, settingsIn };
