-- The timeouts of a consumer's database role behind RDS Proxy or PgBouncer, where the inbox cannot set them in its
-- session, and warns where one is missing. Not for a direct connection: there the inbox sets what it needs, and
-- lock_timeout would end the handlers' own waits. The role gets no statement_timeout, which would hide a shorter one of
-- the database. Each transaction limits its statements itself.
--
-- For the template's name, and for functions with a timeout of 30s: write yours in its place, or long messages can never
-- end. The migrate function runs this after consumer.sql where LAMBDA_INBOX_CONSUMER_POOLED says so. Running it again
-- changes nothing.

DO $$
DECLARE
    wanted record;
    present record;
    settings text[];
    before text;
    needed int;
    given int;
BEGIN
    -- Two at once would fail on each other's rows of the catalogue.
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda-inbox roles', 0));
    -- Up to 0.1.10, this script also set default_transaction_read_only, and set statement_timeout to the idle timeout. Both hide
    -- the database's values. If the database is read-only by default now, the role may need its setting, so it stays.
    SELECT rolconfig INTO settings FROM pg_roles WHERE rolname = 'lambda_inbox_consumer';
    IF 'default_transaction_read_only=off' = ANY (settings) AND EXISTS (
        SELECT FROM pg_settings WHERE name = 'default_transaction_read_only' AND setting = 'off'
            AND source NOT IN ('user', 'database user', 'client', 'session')
    ) THEN
        BEGIN
            ALTER ROLE "lambda_inbox_consumer" RESET default_transaction_read_only;
            IF ARRAY(SELECT replace(setting, 'statement_timeout', 'idle_in_transaction_session_timeout')
                     FROM unnest(settings) AS setting WHERE starts_with(setting, 'statement_timeout=')) && settings
            THEN
                ALTER ROLE "lambda_inbox_consumer" RESET statement_timeout;
            END IF;
        EXCEPTION WHEN insufficient_privilege THEN
            RAISE WARNING 'reset statement_timeout and default_transaction_read_only of lambda_inbox_consumer with ALTER ROLE';
        END;
    END IF;
    FOR wanted IN
        SELECT * FROM (VALUES
            ('lock_timeout', '250ms', false),
            ('idle_in_transaction_session_timeout', '30s', true),
            ('client_connection_check_interval', '100ms', false),
            ('synchronous_commit', 'on', false)
        ) AS setting (name, value, is_least)
    LOOP
        -- remote_apply is stricter than on.
        CONTINUE WHEN (SELECT reset_val FROM pg_settings WHERE name = wanted.name) = 'remote_apply';
        -- What holds in this database: its own setting comes before the general one.
        SELECT split_part(setting, '=', 2) AS value,
               CASE setdatabase WHEN 0 THEN '' ELSE format('IN DATABASE %I', current_database()) END AS place
        INTO present
        FROM pg_db_role_setting CROSS JOIN unnest(setconfig) AS setting
        WHERE setrole = (SELECT oid FROM pg_roles WHERE rolname = 'lambda_inbox_consumer')
          AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
          AND split_part(setting, '=', 1) = wanted.name
        ORDER BY setdatabase DESC LIMIT 1;
        -- What somebody has set stays, unless it ends a message before the function's timeout does.
        IF FOUND THEN
            CONTINUE WHEN NOT wanted.is_least;
            -- The server reads the texts: as milliseconds, and zero is no limit.
            before := current_setting(wanted.name);
            PERFORM set_config(wanted.name, wanted.value, true);
            SELECT setting INTO needed FROM pg_settings WHERE name = wanted.name;
            PERFORM set_config(wanted.name, present.value, true);
            SELECT setting INTO given FROM pg_settings WHERE name = wanted.name;
            PERFORM set_config(wanted.name, before, true);
            CONTINUE WHEN given = 0 OR given >= needed;
        END IF;
        BEGIN
            EXECUTE format(
                'ALTER ROLE "lambda_inbox_consumer" %s SET %I = %L', coalesce(present.place, ''), wanted.name, wanted.value
            );
        -- A role that is not ours to change.
        EXCEPTION WHEN insufficient_privilege THEN
            RAISE WARNING 'behind a proxy lambda_inbox_consumer needs: ALTER ROLE "lambda_inbox_consumer" SET % = %',
                wanted.name, quote_literal(wanted.value);
        END;
    END LOOP;
END $$;
