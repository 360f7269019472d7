'use strict';

// The handler that creates and upgrades the tables, as a CloudFormation custom resource or for a plain invocation.

const { crypto } = require('../core/ground/builtin');
const { jsonLog } = require('../core/ground/log');
const { runMigrations } = require('../migrate/run');
const { variable } = require('../core/settings');
const { schemaName } = require('../core/ground/sql');
const { connected, workUntil } = require('./connection');
const { answer, isCustomResource } = require('./custom-resource');
const { checkOwnScript, runOwnScript } = require('./own-script');
const { grantConsumer, rolesOf } = require('./roles');
const { checkRoutes } = require('./route');
const { checkOptions, destinationsOf, warnOfOthers } = require('./settings');

/** @import { MigrateOptions } from './index.js' */

/**
 * If a secret alternates users, the clone goes on as the first user, so that both can use what it creates.
 * If it could not hand its objects over, it stays itself.
 */
const ACT_AS_FIRST_USER = `SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_shdepend JOIN pg_database AS d ON d.oid = dbid
        WHERE datname = current_database() AND refobjid = member AND deptype = 'o' AND classid <> 'pg_default_acl'::regclass)
      THEN left(set_config('role', rolname, false), 0)
      ELSE format('the next rotation may stop the consumer: run REASSIGN OWNED BY %I TO %I', current_user, rolname) END AS warning
    FROM pg_auth_members JOIN pg_roles ON pg_roles.oid = roleid
    WHERE pg_get_userbyid(member) = current_user AND rolname || '_clone' = current_user AND rolcanlogin`;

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
 * @type {(options: MigrateOptions, request: any, until: number) => Promise<object>}
 */
async function serve(options, { RequestType, ResourceProperties }, until) {
  // The data outlives the stack. To delete it, drop the schema.
  if (RequestType === 'Delete') return {};
  if (RequestType !== 'Create' && RequestType !== 'Update') throw new Error('RequestType is none of Create, Update and Delete');
  const { schema, before, after } = await migrate(options, ResourceProperties?.Sql, until);
  return { Schema: schema, VersionBefore: String(before), VersionAfter: String(after) };
}

/** @type {(options: MigrateOptions, sqlOfEvent: unknown, until: number) => Promise<import('./index.js').MigrateAnswer>} */
async function migrate(options, sqlOfEvent, until) {
  checkOptions('migrateHandler', options, ['sql', 'sqlFromEvent']);
  const { sqlFromEvent = false } = options;
  if (typeof sqlFromEvent !== 'boolean') throw new TypeError('sqlFromEvent must be true or false');
  if (sqlOfEvent && !sqlFromEvent && !isDeployed(sqlOfEvent)) {
    throw new Error(
      'nothing was migrated, because this function runs no SQL from an event; move the script to the sql option, or set sqlFromEvent: true',
    );
  }
  const scripts = [options.sql ?? '', sqlOfEvent ?? ''];
  if (!scripts.every((script) => typeof script === 'string')) throw new TypeError('sql must be a string that contains the script');
  scripts.forEach(checkOwnScript);
  const [schema, roles] = [schemaName(), rolesOf(variable('CONSUMER_ROLES'))];
  warnOfOthers();
  await checkRoutes(destinationsOf(variable('PUBLISH_TO') ?? '', 'LAMBDA_INBOX_PUBLISH_TO'));
  return connected(until, async (run) => {
    const { before, after } = await runMigrations(run);
    for (const row of await run(ACT_AS_FIRST_USER)) if (row.warning) jsonLog()('warn', row.warning);
    for (const role of roles) await grantConsumer(run, role);
    for (const script of scripts) if (script.trim()) await runOwnScript(run, script, until);
    jsonLog()('info', 'migrated', { before, after });
    // `inboxctl migrate --function` reads the same fields as from Rust's function.
    return { schema, before, after, layout: 'keyed', partitions_created: [], roles };
  });
}

/**
 * Terraform passes its script in the event, and the script's hash in a variable, which an invoker cannot change.
 * @param {unknown} script
 */
function isDeployed(script) {
  return crypto.createHash('sha256').update(String(script)).digest('hex') === variable('SQL_SHA256');
}

module.exports = { migrateHandler };
