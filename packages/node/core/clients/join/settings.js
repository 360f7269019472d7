'use strict';

// Postgres's settings in a joined handler. SET LOCAL outlives a savepoint, so we put the earlier values back at the guest's COMMIT.

const { first, literal } = require('../../ground/sql');

/** @import { Statement } from '../statement.js' */

/** @type {Record<string, string>} */
const SPELLINGS = { time: 'timezone', schema: 'search_path', session: 'session_authorization', names: 'client_encoding' };

/** Whether it changes a setting that rows may depend on, until the connection's end. @type {(statement: Statement, values?: unknown[]) => boolean} */
function setsForSession({ words }, values) {
  if (!/\bset_config\b/i.test(words)) return /^set\s+(?!\s|(local|transaction|constraints|\w+_timeout|application_name)\b)/i.test(words);
  return [...words.matchAll(/,\s*(?:false|\$(\d+))\s*\)/gi)].some(([, number]) => !number || values?.[Number(number) - 1] === false);
}

/** @type {(statement: Statement, values?: unknown[]) => string[]} */
function localNames(statement, values) {
  const name = /^set\b/i.test(statement.words) && /\bset\s+local\s+([\w."]+)/i.exec(statement.sql)?.[1].replaceAll('"', '').toLowerCase();
  if (name) return [SPELLINGS[name] ?? name];
  if (!/\bset_config\b/i.test(statement.words) || setsForSession(statement, values)) return [];
  const calls = statement.sql.matchAll(/\bset_config\s*\(\s*(?:'([\w.]+)'|\$(\d+))/gi);
  return [...calls].map(([, quoted, number]) => (quoted ?? String(values?.[Number(number) - 1])).toLowerCase());
}

/** The settings that one transaction has changed. */
class LocalSettings {
  /** @type {Map<string, string>} */
  #earlier = new Map();

  /** @type {(statements: Statement[], values: unknown[] | undefined, run: (sql: string) => Promise<unknown>) => Promise<void>} */
  async remember(statements, values, run) {
    for (const name of statements.flatMap((it) => localNames(it, values))) {
      if (this.#earlier.has(name)) continue;
      this.#earlier.set(name, String(first(await run(`SELECT current_setting(${literal(name)}, true)`)) ?? ''));
    }
  }

  /** Empty if there is nothing to put back. */
  get restoreSql() {
    const calls = [...this.#earlier].map(([name, value]) => `SELECT set_config(${literal(name)}, ${literal(value)}, true);`);
    // An earlier setting may need the earlier role.
    return calls.reverse().join(' ');
  }
}

module.exports = { LocalSettings, setsForSession };
