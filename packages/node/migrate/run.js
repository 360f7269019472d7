'use strict';

// Runs the migrations on a connection.

const { migrationScript, schemaName } = require('./script');

/** @import { Connection } from '../core/connection/open.js' */

/** The pauses before each retry, if another transaction was in the way. Consumers go on meanwhile. */
const PAUSES_MS = [200, 400, 800, 1600];

/** @type {Record<string, string>} */
const FIXES = {
  42501: "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on the database if the schema does not exist yet",
  '55P03': '; another transaction has held a lock for too long: let it finish, or terminate its session, then run this again',
};

/** @type {(run: Connection['run']) => Promise<{ before: number, after: number }>} */
async function runMigrations(run) {
  const lines = migrationScript().trimEnd().split('\n');
  const [versions, commit] = lines.splice(-2);
  for (let attempt = 0; ; attempt += 1) {
    try {
      await run(lines.join('\n'));
      const [before, after] = Object.values((await run(versions))[0]).map(Number);
      await run(commit);
      return { before, after };
    } catch (/** @type {any} */ error) {
      if (!['55P03', '40P01'].includes(error.code) || attempt === PAUSES_MS.length) {
        throw new Error(`schema ${schemaName()} could not be migrated: ${error.message}${FIXES[error.code] ?? ''}`, { cause: error });
      }
      await run('ROLLBACK');
      await new Promise((resolve) => setTimeout(resolve, PAUSES_MS[attempt]));
    }
  }
}

module.exports = { runMigrations };
