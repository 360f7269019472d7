'use strict';

// Checks the user's deferred constraints at the COMMIT of a joined transaction. We name each constraint, because SET CONSTRAINTS ALL
// would also fire the inbox's own triggers, which must wait for the real COMMIT.

// The trigger of `inbox-stack send --fail-commit` waits too, or a stack test would miss the writes after the first joined commit.
const IS_USERS =
  "tgdeferrable AND proname NOT IN ('refuse_other_commits', 'flush_published', 'place_published', 'commit_in_two_phases') " +
  "AND NOT starts_with(proname, 'fail_commit_')";

/** Returns a row if the database has a deferrable constraint other than the inbox's own. */
const FIND_DEFERRABLE_SQL = `SELECT FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid WHERE ${IS_USERS} LIMIT 1`;

/**
 * Checks only the tables that the message has written, so the cost does not grow with the number of schemas. SET CONSTRAINTS affects all
 * constraints of one name in a schema, so a name with two different modes is left to the message's COMMIT.
 */
const CHECK_DEFERRED_SQL = `DO $inbox$ DECLARE checked text; deferred text; BEGIN
  SELECT string_agg(name, ', '), string_agg(name, ', ') FILTER (WHERE is_deferred) INTO checked, deferred FROM (
    SELECT format('%s.%I', connamespace::regnamespace, conname) AS name, bool_and(condeferred) AS is_deferred FROM pg_constraint
    WHERE (conname, connamespace) IN (
      SELECT conname, connamespace FROM pg_locks JOIN pg_trigger ON tgrelid = relation JOIN pg_proc ON pg_proc.oid = tgfoid
      JOIN pg_constraint ON pg_constraint.oid = tgconstraint
      WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock' AND ${IS_USERS} AND has_schema_privilege(connamespace, 'USAGE'))
    GROUP BY connamespace, conname HAVING bool_and(condeferred) OR NOT bool_or(condeferred)) AS constraints;
  IF checked IS NOT NULL THEN EXECUTE format('SET CONSTRAINTS %s IMMEDIATE', checked); END IF;
  IF deferred IS NOT NULL THEN EXECUTE format('SET CONSTRAINTS %s DEFERRED', deferred); END IF;
END $inbox$;`;

module.exports = { CHECK_DEFERRED_SQL, FIND_DEFERRABLE_SQL };
