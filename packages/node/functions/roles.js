'use strict';

// Creates the database role of a consumer, and grants it what it needs.

const { schema, schemaName } = require('../core/ground/sql');

/** @import { Run } from './connection.js' */

/**
 * A copy of roles/consumer.sql of the crate lambda-inbox-store.
 * @type {string}
 */
const SCRIPT = require('./consumer-role.json');

/** Roles belong to the whole server, so a run in another database can create or change the same role at the same moment. */
const RACES = ['23505', '42710', 'XX000'];
const ATTEMPTS_MAX = 3;

/** @type {(names?: string) => string[]} */
function rolesOf(names = '') {
  const roles = names.split(',').map((name) => name.trim()).filter(Boolean);
  const wrong = roles.find((name) => !/^(?!pg_)[a-z_][\w$]{0,62}$/i.test(name));
  if (wrong === undefined) return roles;
  throw new Error(
    `LAMBDA_INBOX_CONSUMER_ROLES: ${JSON.stringify(wrong)} is not usable: use a letter or underscore, then letters, digits, ` +
      'underscores or dollar signs, at most 63 bytes, not beginning with pg_',
  );
}

/** @type {(run: Run, role: string) => Promise<void>} */
async function grantConsumer(run, role) {
  const script = SCRIPT.replace(/lambda_inbox(_consumer)?/g, (_, isRole) => (isRole ? role : schema()));
  for (let attempt = 1; ; attempt += 1) {
    try {
      // A migration replaces functions on which the script grants rights, so we take its lock.
      await run(`SELECT pg_advisory_xact_lock(hashtextextended('lambda_inbox/ddl/${schemaName()}', 0));\n${script}`);
      return;
    } catch (/** @type {any} */ error) {
      if (attempt < ATTEMPTS_MAX && RACES.includes(error.code)) continue;
      throw new Error(
        `role ${role} cannot be created or granted its privileges: ${error.message}; ` +
          "connect as the tables' owner, who needs CREATEROLE for a role that does not exist",
        { cause: error },
      );
    }
  }
}

module.exports = { grantConsumer, rolesOf };
