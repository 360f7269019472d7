'use strict';

// `lambda-inbox/migrate`: creates or upgrades the tables.

const { withConnection } = require('./connect');
const { migrationScript, migrationStatement, schemaName } = require('./script');

/** The pauses before each retry, if another transaction was in the way. Consumers go on meanwhile. */
const PAUSES_MS = [200, 400, 800, 1600];

/** @type {Record<string, string>} */
const FIXES = {
  42501: "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on the database if the schema does not exist yet",
  '55P03': '; another transaction holds a lock for too long: let it finish, or end its session, then run this again',
};

/**
 * See index.d.ts.
 * @type {typeof import('./index.js').migrate}
 */
async function migrate(url) {
  const lines = migrationScript().trimEnd().split('\n');
  const [versions, commit] = lines.splice(-2);
  return withConnection(url, async (run) => {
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
  });
}

module.exports = { migrate, migrationScript, migrationStatement };
