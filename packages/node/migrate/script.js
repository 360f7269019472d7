'use strict';

// The migrations as SQL: a script for psql, and one statement for migration tools.

const { schemaName } = require('../core/ground/sql');

/** @type {string} */
const SCRIPT = require('./migrations.json');

/** These are longer than any schema's name, which may contain dollar signs. */
const [OUTER_QUOTE, INNER_QUOTE] = ['statement', 'migrations'].map((name) => `$${name.padEnd(63, '_')}$`);

/** The schema's name stands in double quotes, and in the name of the lock. */
function migrationScript() {
  return SCRIPT.replace(/(?<="|\/ddl\/)lambda_inbox/g, schemaName);
}

/** Takes the script's settings, its lock and its DO block, and leaves out its transaction. */
function migrationStatement() {
  const [, title, settings, block] = /^(.*?)\n.*?^BEGIN .*?\n(.*?)\n\n(DO .*)\n\nSELECT /ms.exec(migrationScript()) ?? [];
  const names = new Set(settings.match(/(?<=^SET LOCAL )\w+/gm));
  const escaped = block.replaceAll('%', '{percent}').replaceAll('?', '{question}').replace(/(?<!:):(?=[\w$])/g, '{colon}');
  return `${title}
-- This is one statement, for the transaction of a migration tool. Generated from the migrations, so do not edit it.
DO ${OUTER_QUOTE}
DECLARE
    settings_before jsonb := jsonb_build_object(${[...names].map((name) => `\n        '${name}', current_setting('${name}')`).join(',')});
BEGIN
${settings.replace(/^SELECT /m, 'PERFORM ')}
-- Tools take three characters for placeholders, so the text has their names in braces.
EXECUTE replace(replace(replace(${INNER_QUOTE}
${escaped}
${INNER_QUOTE}, '{percent}', chr(37)), '{question}', chr(63)), '{colon}', chr(58));
PERFORM set_config(key, value, true) FROM jsonb_each_text(settings_before);
END ${OUTER_QUOTE};
`;
}

module.exports = { migrationScript, migrationStatement, schemaName };
