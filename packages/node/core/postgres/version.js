'use strict';

// The oldest schema version that this release works with. Deployments migrate before they update a function, so there are no fallbacks
// for older tables. Newer tables are accepted, because a rollback needs that.

const { literal, schema } = require('../ground/sql');

const SCHEMA_VERSION_MIN = 40;

/** A function that the migration to that version creates. */
const NEWEST_FUNCTION = 'prove_without_calls';

const OUTDATED =
  `the inbox's tables are older than schema version ${SCHEMA_VERSION_MIN}, which this release needs: ` +
  'run `npx --no-install lambda-inbox migrate`, `inboxctl migrate`, or the migrate function';

/**
 * An SQL condition that is true if the schema is too old. It looks for a function instead of reading the table `migration`, because a
 * consumer's role cannot read that table, and a logical subscriber has its rows without the functions.
 */
const isOutdatedSql = () => `to_regproc(${literal(`${schema()}.${NEWEST_FUNCTION}`)}) IS NULL`;

module.exports = { OUTDATED, isOutdatedSql };
