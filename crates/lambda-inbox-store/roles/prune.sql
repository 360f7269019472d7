-- The database role of the prune function and of the one for people's commands, with what their statements need of the
-- inbox's tables and no more: it reads and deletes keys and entries of the failure log, and sees no table of yours.
--
-- For the default schema and the template's name. The migrate function runs this where LAMBDA_INBOX_PRUNE_ROLE
-- asks for it; without that function run it as the tables' owner, who needs CREATEROLE, after the migration and
-- after every upgrade that brings tables. Running it again changes nothing.
--
-- With daily partitions the prune creates and drops tables, which this script does not allow. Afterwards run
-- `inboxctl doctor`. It prints the statements that give inbox_by_time and each partition to a role with CREATE on the
-- schema, whose members are the prune and the tables' owner.

DO $$
BEGIN
    -- Two at once would fail on each other's rows of the catalogue.
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda-inbox roles', 0));
    IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'lambda_inbox_prune') THEN
        CREATE ROLE "lambda_inbox_prune" LOGIN;
        -- On RDS a new role logs in by an IAM token. Elsewhere give it a password. A role that was there keeps
        -- its way: with rds_iam, passwords are refused.
        IF EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_iam') THEN
            GRANT rds_iam TO "lambda_inbox_prune";
        END IF;
    END IF;
    IF NOT has_database_privilege('lambda_inbox_prune', current_database(), 'CONNECT') THEN
        EXECUTE format('GRANT CONNECT ON DATABASE %I TO "lambda_inbox_prune"', current_database());
    END IF;

    -- A GRANT is DDL even if it changes nothing, so we look first. This list must have each right that is granted below.
    IF NOT ARRAY[
        'USAGE schema', 'SELECT migration', 'SELECT inbox', 'SELECT inbox_failure', 'SELECT outbox', 'SELECT inbox_parked',
        'SELECT inbox_reader', 'SELECT outbox_position', 'SELECT inbox_parked_position_seq', 'UPDATE inbox.processed_at',
        'UPDATE inbox_failure.failed_at', 'UPDATE outbox.status', 'UPDATE outbox.due_at', 'UPDATE outbox.refusals',
        'UPDATE outbox.error', 'UPDATE outbox.done_at', 'UPDATE inbox_parked.status', 'UPDATE inbox_parked.reason',
        'UPDATE inbox_parked.running_until', 'UPDATE inbox_parked.last_commit', 'UPDATE inbox_parked.strikes',
        'UPDATE inbox_parked.runs_alone', 'UPDATE inbox_parked.stops_retry', 'DELETE inbox', 'DELETE inbox_failure',
        'DELETE outbox', 'DELETE inbox_parked', 'EXECUTE prune', 'EXECUTE prune_log', 'EXECUTE refuse_other_commits',
        'EXECUTE flush', 'EXECUTE lock_unsent', 'EXECUTE note_sent', 'EXECUTE readable'
    ] || (CASE WHEN to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
        ARRAY['SELECT inbox_by_time', 'UPDATE inbox_by_time.processed_at', 'DELETE inbox_by_time']
    END) <@ ARRAY(
        SELECT privilege_type || ' ' || name FROM (
            SELECT oid, 'schema'::text, nspacl FROM pg_namespace
            UNION ALL SELECT pronamespace, proname, proacl FROM pg_proc
            UNION ALL SELECT relnamespace, relname, relacl FROM pg_class
            UNION ALL SELECT relnamespace, relname || '.' || attname, attacl FROM pg_class JOIN pg_attribute ON attrelid = oid
        ) AS objects (schema, name, acl), aclexplode(acl)
        WHERE schema = (SELECT relnamespace FROM pg_class WHERE oid = to_regclass('lambda_inbox.inbox'))
            AND pg_get_userbyid(grantee) = 'lambda_inbox_prune'
    ) THEN
        GRANT USAGE ON SCHEMA lambda_inbox TO "lambda_inbox_prune";
        -- People ask for the version.
        GRANT SELECT ON lambda_inbox.migration TO "lambda_inbox_prune";
        -- FOR UPDATE asks for UPDATE on one column at least; nothing is ever changed.
        GRANT SELECT, UPDATE (processed_at), DELETE ON lambda_inbox.inbox TO "lambda_inbox_prune";
        GRANT SELECT, UPDATE (failed_at), DELETE ON lambda_inbox.inbox_failure TO "lambda_inbox_prune";
        -- The same role sends what consumers have left in the outbox.
        GRANT SELECT, UPDATE (status, due_at, refusals, error, done_at), DELETE ON lambda_inbox.outbox
            TO "lambda_inbox_prune";
        GRANT EXECUTE ON FUNCTION lambda_inbox.lock_unsent, lambda_inbox.note_sent, lambda_inbox.readable TO "lambda_inbox_prune";
        GRANT EXECUTE ON FUNCTION lambda_inbox.prune(text[], interval, interval, integer, text),
            lambda_inbox.prune_log(text, interval, text[], integer, text)
        TO "lambda_inbox_prune";
        -- New partitions get the trigger. Everybody may use its function, unless that has been revoked.
        GRANT EXECUTE ON FUNCTION lambda_inbox.refuse_other_commits() TO "lambda_inbox_prune";
        -- The redrive deletes a booked letter only if its key is on disk.
        GRANT EXECUTE ON FUNCTION lambda_inbox.flush() TO "lambda_inbox_prune";
        -- People list parked records, have them run again, skip them, or drop them.
        GRANT SELECT, UPDATE (status, reason, running_until, last_commit, strikes, runs_alone, stops_retry), DELETE
            ON lambda_inbox.inbox_parked TO "lambda_inbox_prune";
        -- The redrive asks who reads a queue, and the doctor compares sequences with their tables.
        GRANT SELECT ON lambda_inbox.inbox_reader, lambda_inbox.outbox_position, lambda_inbox.inbox_parked_position_seq
            TO "lambda_inbox_prune";
        IF to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
            GRANT SELECT, UPDATE (processed_at), DELETE ON lambda_inbox.inbox_by_time TO "lambda_inbox_prune";
        END IF;
    END IF;
END $$;

DO $$
DECLARE
    wanted record;
BEGIN
    FOR wanted IN SELECT * FROM (VALUES
        -- A transaction that stays open stops vacuum, but a role sees only its own. This shows since when others are open, and
        -- not the texts of their statements, which may have personal data in them.
        ('lambda_inbox.open_transactions()', 'pid integer, usename name, application_name text, state text, xact_start timestamptz',
            'SELECT pid, usename, application_name, state, xact_start FROM pg_stat_activity '
            'WHERE datname = current_database() AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)'),
        -- The same for what sessions wait for. By this the doctor sees whether the server is near its limit.
        ('lambda_inbox.session_waits()',
            'pid integer, usename name, state text, backend_xid xid, wait_event_type text, wait_event text, query_start timestamptz',
            'SELECT pid, usename, state, backend_xid, wait_event_type, wait_event, query_start FROM pg_stat_activity '
            'WHERE datname = current_database()')
    ) AS functions (name, columns, body) WHERE NOT EXISTS (
        SELECT FROM pg_proc WHERE oid = to_regprocedure(name) AND prosrc = body AND prosecdef AND provolatile = 's'
            AND proconfig = ARRAY['search_path=pg_catalog, pg_temp'] AND NOT has_function_privilege('public', oid, 'EXECUTE')
            AND has_function_privilege('lambda_inbox_prune', oid, 'EXECUTE')
    ) LOOP
        EXECUTE format('CREATE OR REPLACE FUNCTION %s RETURNS TABLE (%s) LANGUAGE sql STABLE SECURITY DEFINER '
            'SET search_path = pg_catalog, pg_temp AS %L', wanted.name, wanted.columns, wanted.body);
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', wanted.name);
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO "lambda_inbox_prune"', wanted.name);
    END LOOP;
END $$;
