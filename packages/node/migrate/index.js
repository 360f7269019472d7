'use strict';

// `lambda-inbox/migrate`: creates or upgrades the tables.

const { withConnection } = require('../core/connection/open');
const { runMigrations } = require('./run');
const { migrationScript, migrationStatement, schemaName } = require('./script');

/**
 * See index.d.ts.
 * @type {typeof import('./index.js').migrate}
 */
async function migrate(url) {
  // This refuses a wrong name before we connect.
  schemaName();
  return withConnection(url, runMigrations);
}

module.exports = { migrate, migrationScript, migrationStatement };
