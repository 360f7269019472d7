-- The database role of a consumer, with what its statements need of the inbox's tables and no more: it reads and
-- adds keys, and adds to the failure log. What it may do to your own tables you grant it.
--
-- For the default schema and the template's name. The migrate function runs this where
-- LAMBDA_INBOX_CONSUMER_ROLES asks for it; without that function run it as the tables' owner, who needs
-- CREATEROLE, after the migration and after every upgrade that brings tables. Running it again changes nothing.

DO $$
DECLARE
    is_new boolean;
BEGIN
    -- Two at once would fail on each other's rows of the catalogue.
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda-inbox roles', 0));
    is_new := NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'lambda_inbox_consumer');
    IF is_new THEN
        CREATE ROLE "lambda_inbox_consumer" LOGIN;
        -- On RDS a new role logs in by an IAM token. Elsewhere give it a password. A role that was there keeps
        -- its way: with rds_iam, passwords are refused.
        IF EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_iam') THEN
            GRANT rds_iam TO "lambda_inbox_consumer";
        END IF;
    END IF;
    IF NOT has_database_privilege('lambda_inbox_consumer', current_database(), 'CONNECT') THEN
        EXECUTE format('GRANT CONNECT ON DATABASE %I TO "lambda_inbox_consumer"', current_database());
    END IF;

    -- A GRANT is DDL even if it changes nothing, so we look first. This list must have each right that is granted below.
    IF NOT ARRAY[
        'USAGE schema', 'USAGE outbox_position', 'SELECT inbox', 'SELECT outbox', 'SELECT inbox_parked', 'INSERT inbox',
        'INSERT inbox_failure', 'INSERT outbox', 'INSERT inbox_parked', 'UPDATE outbox.status', 'UPDATE outbox.due_at',
        'UPDATE outbox.refusals', 'UPDATE outbox.error', 'UPDATE outbox.done_at', 'UPDATE inbox_parked', 'DELETE inbox_parked',
        'EXECUTE is_first_row_of_a_claim', 'EXECUTE flush', 'EXECUTE claim', 'EXECUTE has_committed', 'EXECUTE stored_id',
        'EXECUTE claim_message', 'EXECUTE prove', 'EXECUTE look_up', 'EXECUTE log_failed_attempt', 'EXECUTE readable',
        'EXECUTE watch_locks', 'EXECUTE limit_statement_time', 'EXECUTE next_outbox_position', 'EXECUTE lock_unsent', 'EXECUTE note_sent',
        'EXECUTE check_consumer', 'EXECUTE note_reader', 'EXECUTE former_name', 'EXECUTE other_readers', 'EXECUTE refuse_duplicates',
        'EXECUTE may_have_calls', 'EXECUTE has_earlier_calls', 'EXECUTE find_earlier_calls', 'EXECUTE prove_without_calls'
    ] || (CASE WHEN to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
        ARRAY['SELECT inbox_by_time', 'INSERT inbox_by_time']
    END) <@ ARRAY(
        SELECT privilege_type || ' ' || name FROM (
            SELECT oid, 'schema'::text, nspacl FROM pg_namespace
            UNION ALL SELECT pronamespace, proname, proacl FROM pg_proc
            UNION ALL SELECT relnamespace, relname, relacl FROM pg_class
            UNION ALL SELECT relnamespace, relname || '.' || attname, attacl FROM pg_class JOIN pg_attribute ON attrelid = oid
        ) AS objects (schema, name, acl), aclexplode(acl)
        WHERE schema = (SELECT relnamespace FROM pg_class WHERE oid = to_regclass('lambda_inbox.inbox'))
            AND pg_get_userbyid(grantee) = 'lambda_inbox_consumer'
    ) THEN
        GRANT USAGE ON SCHEMA lambda_inbox TO "lambda_inbox_consumer";
        GRANT SELECT, INSERT ON lambda_inbox.inbox TO "lambda_inbox_consumer";
        -- The trigger's condition. Everybody may run it, unless that has been revoked.
        GRANT EXECUTE ON FUNCTION lambda_inbox.is_first_row_of_a_claim() TO "lambda_inbox_consumer";
        -- For duplicates. The same holds for it.
        GRANT EXECUTE ON FUNCTION lambda_inbox.flush() TO "lambda_inbox_consumer";
        GRANT EXECUTE ON FUNCTION lambda_inbox.limit_statement_time, lambda_inbox.watch_locks, lambda_inbox.readable
            TO "lambda_inbox_consumer";
        -- For the checks of the consumer name.
        GRANT EXECUTE ON FUNCTION lambda_inbox.check_consumer, lambda_inbox.note_reader, lambda_inbox.former_name,
            lambda_inbox.other_readers, lambda_inbox.refuse_duplicates TO "lambda_inbox_consumer";
        -- For the check that a message has not skipped a call.
        GRANT EXECUTE ON FUNCTION lambda_inbox.may_have_calls, lambda_inbox.has_earlier_calls, lambda_inbox.find_earlier_calls,
            lambda_inbox.prove_without_calls TO "lambda_inbox_consumer";
        -- For functions in other languages.
        GRANT EXECUTE ON FUNCTION lambda_inbox.claim, lambda_inbox.has_committed, lambda_inbox.stored_id
            TO "lambda_inbox_consumer";
        GRANT EXECUTE ON FUNCTION
            lambda_inbox.claim_message(text, text, text, bytea, timestamptz, text, interval, interval, text, boolean),
            lambda_inbox.prove(text, boolean), lambda_inbox.look_up(text, text, text, bytea),
            lambda_inbox.log_failed_attempt(text, bytea, bytea, bytea, text, text, bytea, integer, bytea)
        TO "lambda_inbox_consumer";
        GRANT INSERT ON lambda_inbox.inbox_failure TO "lambda_inbox_consumer";
        -- It adds messages, sends them, and notes that.
        GRANT SELECT, INSERT, UPDATE (status, due_at, refusals, error, done_at) ON lambda_inbox.outbox
            TO "lambda_inbox_consumer";
        GRANT EXECUTE ON FUNCTION lambda_inbox.next_outbox_position, lambda_inbox.lock_unsent, lambda_inbox.note_sent
            TO "lambda_inbox_consumer";
        GRANT USAGE ON SEQUENCE lambda_inbox.outbox_position TO "lambda_inbox_consumer";
        -- For sources other than SQS.
        GRANT SELECT, INSERT, UPDATE, DELETE ON lambda_inbox.inbox_parked TO "lambda_inbox_consumer";
        IF to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
            GRANT SELECT, INSERT ON lambda_inbox.inbox_by_time TO "lambda_inbox_consumer";
        END IF;
    END IF;

    -- PostgreSQL 14 lets everybody create tables in the schema public. We end that, as PostgreSQL 15 does, but only in a
    -- new installation: if there are other roles, one of them may need it, and we only say it.
    IF EXISTS (
        SELECT FROM pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner)))
        WHERE nspname = 'public' AND grantee = 0 AND privilege_type = 'CREATE'
    ) THEN
        IF is_new AND NOT EXISTS (
            SELECT FROM pg_roles
            WHERE NOT rolsuper AND NOT starts_with(rolname, 'pg_')
                AND rolname NOT IN ('lambda_inbox_consumer', current_user)
        ) AND EXISTS (
            SELECT FROM pg_namespace WHERE nspname = 'public' AND pg_has_role(nspowner, 'USAGE')
        ) THEN
            REVOKE CREATE ON SCHEMA public FROM PUBLIC;
        ELSE
            RAISE WARNING 'everybody may create tables in schema public; if no program needs that: REVOKE CREATE ON SCHEMA public FROM PUBLIC';
        END IF;
    END IF;
END $$;
