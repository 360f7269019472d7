'use strict';

// The inbox sets lock_timeout, and joining holds locks longer, so a lock timeout fails the message even if the code catches it. The
// exception is a timeout that the code has set itself. tests/conformance/handlers/joined_lock_timeouts.json has the cases.

const { SAVEPOINT } = require('../queries');
const { settingChanges } = require('./setting-changes');

/** @import { Statement } from '../statement.js' */
/** @import { SettingChange } from './setting-changes.js' */

const FIX =
  "with join, a lock timeout fails the message even if it is caught. To skip a step that is blocked, use NOWAIT, or SET LOCAL lock_timeout in that step's transaction";

/** Follows the changes that one message's code makes to lock_timeout. Only one joined transaction is open at a time. */
class LockTimeout {
  /** The changes that have not ended or been rolled back. @type {SettingChange[]} */
  #changes = [];
  /** The number of changes at the start of the open transaction, and at each savepoint that the code has created. */
  #start = 0;
  /** @type {Map<string, number>} */
  #savepoints = new Map();

  /** Call it before the statements are sent. @type {(statements: Statement[], values?: unknown[]) => void} */
  note(statements, values) {
    for (const statement of statements) {
      const [, verb, savepoint] = SAVEPOINT.exec(statement.words.toLowerCase()) ?? [];
      if (verb === 'savepoint') this.#savepoints.set(savepoint, this.#changes.length);
      if (verb?.startsWith('rollback')) this.#changes.splice(this.#savepoints.get(savepoint) ?? 0);
      // RESET ALL has no name.
      this.#changes.push(...settingChanges(statement, values).filter(({ name, isReset }) => (name ? name === 'lock_timeout' : isReset)));
    }
  }

  /** A transaction, or a statement in autocommit, begins. */
  begin() {
    this.#start = this.#changes.length;
  }

  /** @param {boolean} hasCommitted */
  end(hasCommitted) {
    this.#changes.push(...this.#changes.splice(this.#start).filter(({ isLocal }) => hasCommitted && !isLocal));
  }

  /**
   * Returns the message's failure if the error is a lock timeout that the code has not asked for.
   * @param {any} error
   * @param {boolean} isOtherConnection Whether the query ran beside the open transaction, whose settings do not apply to it.
   */
  failureOf(error, isOtherConnection) {
    // NOWAIT has the same SQLSTATE, but only a timeout is raised by the server's handler for interrupts.
    if (error?.code !== '55P03' || (error.routine ?? error.sourceFunction) !== 'ProcessInterrupts') return undefined;
    const last = this.#changes.slice(0, isOtherConnection ? this.#start : undefined).at(-1);
    return last && !last.isReset ? undefined : new Error(FIX, { cause: error });
  }
}

module.exports = { LockTimeout };
