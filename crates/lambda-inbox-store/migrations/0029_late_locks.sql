-- A message fails if its handler's lock came too late to protect its reads, and a shorter statement_timeout of the user is kept.
-- No table changes. Functions of earlier releases do not ask for the check, so they behave as before.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

-- Enables the late-lock check for this transaction, and returns true. It records the locks that the session already holds, so that
-- the check ignores them. There can be such locks if the caller has begun the transaction, or if an earlier user of the session has
-- left an advisory lock behind.
CREATE OR REPLACE FUNCTION lambda_inbox.watch_locks(is_callers_transaction boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    level text := current_setting('transaction_isolation');
BEGIN
    IF level IN ('repeatable read', 'serializable') THEN
        PERFORM set_config('inbox.earlier_locks', ARRAY(
            SELECT concat_ws('/', relation, classid, objid, objsubid, mode) FROM pg_locks
            WHERE (is_callers_transaction OR level = 'repeatable read') AND pid = pg_backend_pid() AND locktype IN ('relation', 'advisory')
        )::text, true);
    END IF;
    RETURN true;
END $$;

-- Sets statement_timeout, unless the session has a shorter one. Returns true. Unlike SET, this does not make RDS Proxy pin the session.
CREATE OR REPLACE FUNCTION lambda_inbox.limit_statement_time(milliseconds integer, is_local boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('statement_timeout')::interval BETWEEN '1 ms' AND milliseconds * interval '1 ms' THEN
        RETURN true;
    END IF;
    RETURN set_config('statement_timeout', milliseconds::text, is_local) IS NOT NULL;
END $$;

-- Runs when a transaction with a claim commits. The check of locks is new, and the rest is from file 12. The function uses nothing
-- in our schema, because the handler may have switched to a role without privileges on it.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
LANGUAGE plpgsql AS $$
DECLARE
    unused text;
    late_lock text;
BEGIN
    -- Above READ COMMITTED, the claim has taken the snapshot, so a read after a lock misses what the lock's previous holder
    -- changed. Rust asks for this check with a comment in its COMMIT, and the packages with watch_locks().
    IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') AND (
        strpos(current_query(), '/*check locks ' || pg_current_xact_id()::text || '*/') > 0
        OR current_setting('inbox.earlier_locks', true) <> '')
    THEN
        WITH held AS MATERIALIZED (
            SELECT locktype, relation, classid, objid, objsubid, mode FROM pg_locks WHERE pid = pg_backend_pid()
        )
        SELECT CASE WHEN locktype = 'advisory' THEN 'an advisory lock' ELSE coalesce(
            (SELECT 'a lock on the table ' || oid::regclass::text FROM pg_class WHERE oid = relation), 'a lock on a table that it has dropped or rewritten')
        END
        INTO late_lock FROM held
        WHERE mode IN ('ShareUpdateExclusiveLock', 'ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
            AND CASE locktype
            -- No other session can have changed a temporary table, or one that this transaction has created. DDL never updates
            -- the row of the system column ctid, so its age is zero for a new table, or negative if one of up to a million
            -- subtransactions has created it. A dropped table has no rows in the catalog, so it counts.
            WHEN 'relation' THEN (
                SELECT relkind IN ('r', 'p') AND relpersistence <> 't' AND age(a.xmin) NOT BETWEEN -1000000 AND 0
                FROM pg_class AS c LEFT JOIN pg_attribute AS a ON attrelid = c.oid AND attname = 'ctid' WHERE c.oid = relation
            ) IS NOT FALSE
            -- Among SERIALIZABLE transactions, the server itself detects the outdated read. If the outbox has lost its trigger,
            -- publishing takes an advisory lock, which we cannot tell from the handler's.
            WHEN 'advisory' THEN current_setting('transaction_isolation') = 'repeatable read' AND NOT EXISTS (
                SELECT FROM held AS written JOIN pg_class AS c ON c.oid = written.relation
                WHERE written.mode = 'RowExclusiveLock' AND relname = 'outbox'
                    AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = TG_RELID)
                    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'outbox_place' AND tgenabled = 'A'))
            END
            AND concat_ws('/', relation, classid, objid, objsubid, mode)
                <> ALL (coalesce(nullif(current_setting('inbox.earlier_locks', true), ''), '{}')::text[])
        LIMIT 1;
        IF FOUND THEN
            RAISE EXCEPTION USING
                ERRCODE = 'invalid_transaction_state',
                CONSTRAINT = 'no_late_locks',
                MESSAGE = format('the handler took %s after its %s transaction had taken its snapshot, so it may have read '
                    'outdated rows, and nothing was stored: if no read relies on the lock, as with TRUNCATE, enable the option '
                    'allow_late_locks. If locks or FOR UPDATE cover every row that the handler reads and then updates, choose READ COMMITTED '
                    'instead, with the option isolation_level or in your own BEGIN. In Node, these are allowLateLocks and isolationLevel',
                    late_lock, upper(current_setting('transaction_isolation')));
        END IF;
    END IF;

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
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()::text) > 0
        OR current_setting('inbox.proven', true) = pg_current_xact_id()::text AND NEW.status <> 'duplicate'
    THEN
        RETURN NULL;
    ELSIF octet_length(NEW.fingerprint) <> 1 AND octet_length(NEW.fingerprint) % 32 <> 3 THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            CONSTRAINT = 'only_the_inbox_commits',
            MESSAGE = 'the inbox commits after the handler returns: remove the handler''s own COMMIT; in SET '
                'CONSTRAINTS name your constraints instead of ALL';
    -- The others are rows that the caller commits: those of claim(), and those of claim_message() with caller_commits.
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

-- note_record and take_records replaced these in file 17.
DROP FUNCTION IF EXISTS lambda_inbox.take_due(text, bigint),
    lambda_inbox.note_failure(text, uuid, bytea, bytea, bytea, bytea, bytea, bytea, boolean, bigint);

-- Default privileges may have revoked this.
GRANT EXECUTE ON FUNCTION lambda_inbox.watch_locks(boolean), lambda_inbox.limit_statement_time(integer, boolean) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (29, 'late locks') ON CONFLICT DO NOTHING;
