'use strict';

// Our trigger refuses a handler's own COMMIT, and makes each COMMIT wait for the disk. Without it, a crash can lose messages.
// The query that looks for the trigger also checks the schema's version.

const { count } = require('../batch/report');
const { literal, schema } = require('../ground/sql');
const { accessSql } = require('./checks');
const { queryWithRetry } = require('./look-up');
const { OUTDATED, isOutdatedSql } = require('./version');

/** @import { PostgresInvocation } from '../batch/invocation.js' */

const MISSING =
  "the inbox_commit trigger on the inbox's table was dropped or disabled, so messages could be lost: if the table was restored, " +
  'disable the event source mapping and recover its keys; otherwise run `npx --no-install lambda-inbox migrate`';

/**
 * Makes a check that asks until it has once found the trigger on current tables. To save a round trip, it also returns the result of
 * `accessSql`.
 * @type {() => (invocation: PostgresInvocation) => Promise<string | undefined>}
 */
function triggerCheck() {
  let isUsable = false;
  return async (invocation) => {
    if (isUsable) return undefined;
    const { consumer } = invocation;
    // ENABLE TRIGGER ALL, as after a restore, leaves an O.
    const fires = "tgenabled = 'A' OR tgenabled = 'O' AND current_setting('session_replication_role') <> 'replica'";
    const ours = `tgrelid = CAST(${literal(`${schema()}.inbox`)} AS regclass) AND tgname = 'inbox_commit'`;
    const found = `coalesce((SELECT coalesce((${accessSql()}), '') FROM pg_trigger WHERE ${ours} AND (${fires})), 'missing')`;
    // The version comes first, because the oldest tables have no trigger.
    const sql = `SELECT CASE WHEN ${isOutdatedSql()} THEN 'outdated' ELSE ${found} END`;
    const answer = await queryWithRetry(invocation, sql);
    isUsable = answer !== 'missing' && answer !== 'outdated';
    if (isUsable) return String(answer ?? '');
    count(consumer, ['outages']);
    throw new Error(`consumer ${consumer} cannot use its database: ${answer === 'missing' ? MISSING : OUTDATED}`);
  };
}

module.exports = { triggerCheck };
