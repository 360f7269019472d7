'use strict';

// The command `migrate`.

const tables = require('../migrate');
const { schemaName } = require('../migrate/script');

/** Returns what to tell the user. */
async function migrate() {
  const { before, after } = await tables.migrate();
  const result = before === after ? `were up to date: version ${after}` : `went from version ${before} to ${after}`;
  return `The tables in ${schemaName()} ${result}.`;
}

module.exports = { migrate, script: tables.migrationScript };
