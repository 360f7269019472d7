-- If one query claims, writes no table and commits, the error says so and names the fix. The same transactions commit as before.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. It
-- locks no table.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

-- Runs when a transaction with a claim commits: see files 3, 6 and 9.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
LANGUAGE plpgsql AS $$
DECLARE
    unused text;
BEGIN
    -- Only the beginning of the query counts, because the next message's key is further on in it.
    IF starts_with(current_query(), '/*flush later ' || pg_current_xact_id()::text || '*/')
        AND octet_length(NEW.fingerprint) % 32 = 2 AND current_setting('inbox.has_published', true) IS DISTINCT FROM 'yes'
        -- Whoever has chosen this wants each effect to be readable on the standbys at once.
        AND current_setting('synchronous_commit') <> 'remote_apply'
    THEN
        -- An assignment takes less time than PERFORM.
        unused := set_config('synchronous_commit', 'off', true);
        RETURN NULL;
    END IF;
    -- The role or the handler may have changed it. Then a crash of the server could lose what SQS has deleted.
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()::text) > 0 THEN
        RETURN NULL;
    ELSIF octet_length(NEW.fingerprint) <> 1 THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            CONSTRAINT = 'only_the_inbox_commits',
            MESSAGE = 'the inbox commits after the handler returns: remove the handler''s own COMMIT; in SET '
                'CONSTRAINTS name your constraints instead of ALL';
    -- The others are rows of the function claim(), which stores one byte instead of a hash.
    ELSIF NEW.status = 'duplicate' THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'this message was processed before, as claim() has answered: roll back instead of COMMIT';
    END IF;

    -- Without BEGIN, the query that claims also commits: while it runs, or after it, when there is no current query. So if
    -- a later query commits, the caller has had a transaction.
    IF current_query() IS NOT NULL AND extract(epoch FROM statement_timestamp()) <> coalesce(
        nullif(current_setting('inbox.claimed_at', true), '')::numeric,
        -- A claim that began before this migration.
        extract(epoch FROM transaction_timestamp())
    ) THEN
        RETURN NULL;
    END IF;

    -- One query has claimed and commits. That is right if it has also done the work: then it holds a writer's lock on another
    -- table. It must also be a procedure, a block, or have its own BEGIN or COMMIT. A SELECT tells its caller whether to begin the
    -- work, so what it has written, such as a line of a log, is not the work.
    --
    -- Only the first and the last word count. Between them may be values from the message.
    IF current_query() ~* '^([[:space:]]|--[^[:cntrl:]]*[[:cntrl:]]|/[*]([^*]|[*]+[^*/])*[*]+/)*(call|do|begin|start)[[:>:]]'
        OR current_query() ~* ';[[:space:]]*(commit|end)[[:space:];]*$'
    THEN
        IF EXISTS (
            SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
            WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
                AND relkind IN ('r', 'p', 'f', 'm') AND relpersistence <> 't' AND relation <> TG_RELID
        ) THEN
            RETURN NULL;
        END IF;
        -- A procedure with nothing to do looks the same as one that leaves the work to its caller. If the second could commit,
        -- a crash before the work would lose the message. A NOTIFY cannot be seen from here.
        RAISE EXCEPTION USING
            ERRCODE = 'no_active_sql_transaction',
            MESSAGE = 'claim() was called outside of a transaction that an earlier query began, and no table was written, so '
                'the key might be stored without the effect: call it after BEGIN, and send BEGIN and COMMIT as queries of '
                'their own; or do not claim a message if there is nothing to do';
    END IF;
    RAISE EXCEPTION USING
        ERRCODE = 'no_active_sql_transaction',
        MESSAGE = 'claim() was called outside of a transaction, so the key would be stored without the effect: call it '
            'after BEGIN, on the same connection';
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (11, 'claim without a write') ON CONFLICT DO NOTHING;
