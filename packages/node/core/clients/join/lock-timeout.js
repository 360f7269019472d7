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
  /** The changes in effect. Until its connection is released, a change counts only there. @type {(SettingChange & { owner?: object })[]} */
  #changes = [];
  /** The number of changes at the start of the open transaction. */
  #start = 0;
  /** The number of changes at each savepoint that the code has created. @type {Map<string, number>} */
  #savepoints = new Map();
  /** Whether the code has chosen the timeout of the running query. */
  #isSetByApplication = false;

  /** Call it before a query is sent. @type {(owner: object | undefined, statements: Statement[], values?: unknown[]) => void} */
  note(owner, statements, values) {
    for (const statement of statements) {
      const [, verb, savepoint] = SAVEPOINT.exec(statement.words.toLowerCase()) ?? [];
      if (verb === 'savepoint') this.#savepoints.set(savepoint, this.#changes.length);
      if (verb?.startsWith('rollback')) this.#changes.splice(this.#savepoints.get(savepoint) ?? 0);
      // RESET ALL has no name.
      const changes = settingChanges(statement, values).filter(({ name, isReset }) => (name ? name === 'lock_timeout' : isReset));
      this.#changes.push(...changes.map((change) => ({ ...change, owner })));
      const last = this.#changes.filter((change) => !change.owner || change.owner === owner).at(-1);
      // A RESET at the end of a query comes after the statement that has waited.
      if (!changes.at(-1)?.isReset || statements.length === 1) this.#isSetByApplication = Boolean(last && !last.isReset);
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

  /** The pool's next connection inherits a plain SET, unless this one was closed. @type {(owner: object, closes: boolean) => void} */
  release(owner, closes) {
    for (const change of this.#changes)
      if (change.owner === owner) Object.assign(change, { owner: undefined }, closes && { isReset: true });
  }

  /** Returns the message's failure if the error is a lock timeout that the code has not asked for. @param {any} error */
  failureOf(error) {
    // NOWAIT has the same SQLSTATE, but only a timeout is raised by the server's handler for interrupts.
    const isTimeout = error?.code === '55P03' && (error.routine ?? error.sourceFunction) === 'ProcessInterrupts';
    return isTimeout && !this.#isSetByApplication ? new Error(FIX, { cause: error }) : undefined;
  }
}

module.exports = { LockTimeout };
