'use strict';

// Postgres's settings in a joined handler. SET LOCAL outlives a savepoint, so we put the earlier values back at the guest's COMMIT.

const { first, literal } = require('../../ground/sql');

/** @import { Statement } from '../statement.js' */

/** @type {Record<string, string>} */
const SPELLINGS = { time: 'timezone', schema: 'search_path', session: 'session_authorization', names: 'client_encoding' };

/** Whether it changes a setting until the connection's end. @param {Statement} statement */
const setsForSession = ({ words }) => /^set\s+(?!\s|(local|transaction|constraints)\b)|\bset_config\b.*,\s*false\s*\)/is.test(words);

/** @type {(statement: Statement, values?: unknown[]) => string[]} */
function localNames(statement, values) {
  const name = /^set\s+local\s+([\w.]+)/i.exec(statement.words)?.[1].toLowerCase();
  if (name) return [SPELLINGS[name] ?? name];
  if (!/\bset_config\b/i.test(statement.words) || setsForSession(statement)) return [];
  const calls = statement.sql.matchAll(/\bset_config\s*\(\s*(?:'([\w.]+)'|\$(\d+))/gi);
  return [...calls].map(([, quoted, number]) => (quoted ?? String(values?.[Number(number) - 1])).toLowerCase());
}

/** The settings that one transaction has changed. */
class LocalSettings {
  /** @type {Map<string, string>} */
  #earlier = new Map();

  /** @type {(statements: Statement[], args: any[], run: (sql: string) => Promise<unknown>) => Promise<void>} */
  async remember(statements, [query, values = query.values], run) {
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
