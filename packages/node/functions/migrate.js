'use strict';

// The handler that creates and upgrades the tables, as a CloudFormation custom resource or for a plain invocation.

const { jsonLog } = require('../core/ground/log');
const { runMigrations } = require('../migrate/run');
const { variable } = require('../core/settings');
const { schemaName } = require('../core/ground/sql');
const { connected, workUntil } = require('./connection');
const { answer, isCustomResource } = require('./custom-resource');
const { grantConsumer, rolesOf } = require('./roles');
const { checkOptions, warnOfOthers } = require('./settings');

/** @import { Run } from './connection.js' */

/**
 * See index.d.ts. The handler reads the variables, because a function that fails to load cannot answer CloudFormation.
 * @type {typeof import('./index.js').migrateHandler}
 */
function migrateHandler(options = {}) {
  return async (/** @type {any} */ event, context) => {
    const until = workUntil(context);
    if (!isCustomResource(event)) return migrate(options, event?.sql, until);
    // A third of the time is kept for the answer, which goes over the network.
    const result = await serve(options, event, until - (until - Date.now()) / 3).then(
      (data) => ({ data }),
      (error) => {
        jsonLog()('error', 'the migration failed', { reason: error.message });
        return { reason: String(error.message) };
      },
    );
    await answer(event, result, until);
    return undefined;
  };
}

/**
 * Returns the attributes that a stack can read with `Fn::GetAtt`.
 * @type {(options: { sql?: string }, request: any, until: number) => Promise<object>}
 */
async function serve(options, { RequestType, ResourceProperties }, until) {
  // The data outlives the stack. To delete it, drop the schema.
  if (RequestType === 'Delete') return {};
  if (RequestType !== 'Create' && RequestType !== 'Update') throw new Error('RequestType is none of Create, Update and Delete');
  const { schema, before, after } = await migrate(options, ResourceProperties?.Sql, until);
  return { Schema: schema, VersionBefore: String(before), VersionAfter: String(after) };
}

/** @type {(options: { sql?: string }, sqlOfEvent: unknown, until: number) => Promise<import('./index.js').MigrateAnswer>} */
async function migrate(options, sqlOfEvent, until) {
  checkOptions('migrateHandler', options, ['sql']);
  const scripts = [options.sql ?? '', sqlOfEvent ?? ''];
  if (!scripts.every((script) => typeof script === 'string')) throw new TypeError('sql must be the text of a script');
  const [schema, roles] = [schemaName(), rolesOf(variable('CONSUMER_ROLES'))];
  warnOfOthers();
  return connected(until, async (run) => {
    const migrated = await runMigrations(run);
    const { before, after } = migrated;
    for (const role of roles) await grantConsumer(run, role);
    for (const script of scripts) if (script.trim()) await runOwnScript(run, script, until);
    // The user's script may have done what the warning asks for.
    const { warning } = migrated.warning && scripts.some(Boolean) ? await runMigrations(run) : migrated;
    if (warning) jsonLog()('warn', warning);
    jsonLog()('info', 'migrated', { before, after });
    // `inboxctl migrate --function` reads the same fields as from Rust's function.
    return { schema, before, after, layout: 'keyed', partitions_created: [], roles, ...(warning ? { warning } : {}) };
  });
}

/**
 * The lock makes two runs wait for each other, because `CREATE TABLE IF NOT EXISTS` fails if both run it at once.
 * @type {(run: Run, script: string, until: number) => Promise<void>}
 */
async function runOwnScript(run, script, until) {
  try {
    // The server would go on with a statement after we have left, and keep its locks.
    await run(`BEGIN; SET LOCAL statement_timeout = ${Math.max(0, Math.round(until - Date.now())) + 500}`);
    await run("SELECT pg_advisory_xact_lock(hashtextextended('lambda-inbox own sql', 0))");
    // While an ALTER TABLE waits for a lock, all consumers wait behind it.
    await run("SET LOCAL lock_timeout = '10s'");
    // Editors on Windows begin a file with a byte order mark.
    await run(script.replace(/^\uFEFF/, ''));
    await run('COMMIT');
  } catch (/** @type {any} */ error) {
    // The driver's error may hold the whole script, and that may hold a password.
    // eslint-disable-next-line preserve-caught-error
    throw new Error(`the inbox's tables are ready, but your own SQL failed: ${error.message}`);
  }
}

module.exports = { migrateHandler };
