'use strict';

// Plain SETs in a joined handler. Without `join` they would last exactly as long as their connection. Code may rely on that to know
// the connection's tenant, so a SET must survive the message's ROLLBACK, and must end when the code closes its connection.

const { readSettingsSql, restoreSettingSql, settingsIn } = require('./local-settings');

/** @import { SettingChange } from './setting-changes.js' */

/** @typedef {{ changes: SettingChange[], args: any[] }} SettingQuery A statement that changes settings of the session. */

class SessionSettings {
  /** The last committed query for each setting, in the order in which they ran. @type {Map<unknown, any[]>} */
  #committed = new Map();
  #initial;

  /** @param {Map<string, string | null>} initial The connection's values before any handler changed them. It outlasts the message. */
  constructor(initial) {
    this.#initial = initial;
  }

  /**
   * Call it before the settings change. `run` gets an empty string if all initial values are known.
   * @type {(queries: SettingQuery[], run: (sql: string) => Promise<unknown>) => Promise<void>}
   */
  async remember(queries, run) {
    const names = queries.flatMap(({ changes }) => changes.flatMap(({ name }) => (name && !this.#initial.has(name) ? name : [])));
    const result = await run(names.length ? readSettingsSql(names) : '');
    if (names.length) for (const [name, value] of settingsIn(result, names)) this.#initial.set(name, value);
  }

  /** Notes queries that the code believes to be committed. @param {SettingQuery[]} queries */
  commit(queries) {
    for (const { changes, args } of queries) {
      const key = changes.every(({ name }) => name) ? changes.map(({ name }) => name).join() : args;
      this.#committed.delete(key);
      this.#committed.set(key, args);
    }
  }

  /** Gives the connection the settings of a new one. @param {(sql: string) => Promise<unknown>} run */
  async reset(run) {
    const statements = [...this.#initial].reverse().map(([name, value]) => restoreSettingSql(name, value, { isLocal: false }));
    const sql = statements.join(' ');
    await run(sql);
    this.commit([{ changes: [{ isLocal: false }], args: [sql] }]);
  }

  /** Call it after the message's ROLLBACK. A statement that also writes makes it throw. @param {(...args: any[]) => Promise<unknown>} send */
  async sendAgain(send) {
    if (!this.#committed.size) return;
    await send('BEGIN READ ONLY');
    for (const args of this.#committed.values()) await send(...args);
    await send('COMMIT');
  }
}

module.exports = { SessionSettings };
