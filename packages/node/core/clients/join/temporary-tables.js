'use strict';

// A table with ON COMMIT DELETE ROWS keeps its rows until the message commits, so a later joined transaction would see them again.

const { tablesIn, writesOf } = require('../statement');

/** @import { Statement } from '../statement.js' */

const CREATE = /\bcreate\s[\w\s]*?\btable\s+(?:if\s+not\s+exists\s+)?(?:pg_temp\.)?("[^"]+"|[\w$]+)/i;
const REMOVES_ALL_ROWS = /^(drop|truncate)\b|^delete\s+from\s+\S+$/i;

class TemporaryTables {
  /** The transaction that has last used each table in this message. @type {Map<string, unknown>} */
  #lastUser = new Map();
  #identifiers;

  /** @param {Map<string, string>} identifiers The connection's tables of this kind, by lower-case name, kept across messages. */
  constructor(identifiers) {
    this.#identifiers = identifiers;
  }

  /**
   * Returns the name of a table in which the statement would find the rows of an earlier transaction.
   * @type {(statement: Statement, transaction: unknown, run: (sql: string) => Promise<any>) => Promise<string | undefined>}
   */
  async findStale(statement, transaction, run) {
    const created = /\bon\s+commit\s+delete\s+rows\b/i.test(statement.words) && CREATE.exec(statement.sql)?.[1];
    if (created) this.#identifiers.set(created.replaceAll('"', '').toLowerCase(), created);
    if (created || !this.#identifiers.size) return undefined;
    for (const name of [...tablesIn(statement), ...writesOf(statement).map(({ table }) => table.toLowerCase())]) {
      const identifier = this.#identifiers.get(name);
      const earlier = this.#lastUser.get(name) ?? transaction;
      if (!identifier) continue;
      this.#lastUser.set(name, transaction);
      if (/^drop\b/i.test(statement.words)) this.#identifiers.delete(name);
      if (earlier === transaction || REMOVES_ALL_ROWS.test(statement.words)) continue;
      if ((await run(`SELECT FROM ${identifier} LIMIT 1`)).rowCount) return name;
    }
    return undefined;
  }
}

module.exports = { TemporaryTables };
