-- A claim of the Rust library may commit without waiting for the disk, if its row is marked: its fingerprint has one more byte
-- behind the version and the hashes of 32 bytes. Whoever acts on such a row first calls flush().
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. If all
-- is there, that locks no table.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

-- Makes this transaction's COMMIT wait until all that has committed before is on disk, and on the synchronous standbys.
--
-- A COMMIT only waits if its transaction has written to the log. setval() always does, makes nobody wait for a row, and
-- leaves nothing to vacuum. The function has the owner's rights, so that no role needs a grant on the sequence.
CREATE OR REPLACE FUNCTION lambda_inbox.flush() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF current_setting('transaction_read_only') = 'off' THEN
        PERFORM setval('lambda_inbox.inbox_flush', 1);
    -- A standby cannot flush. It only gets what is on the primary's disk.
    ELSIF NOT pg_is_in_recovery() THEN
        -- A read-only transaction has only this way to write to the log. Readers of logical replication may see it.
        PERFORM pg_logical_emit_message(true, 'inbox flush', '');
    END IF;
END $$;

GRANT EXECUTE ON FUNCTION lambda_inbox.flush() TO PUBLIC;

-- A transaction that has published always waits for the disk. Nobody sees its messages before that, so no sender of any
-- release can send one that a crash takes back. This usually runs after the claim's trigger. If it runs before, the setting
-- tells that trigger.
CREATE OR REPLACE FUNCTION lambda_inbox.flush_published() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_catalog.current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_catalog.set_config('inbox.has_published', 'yes', true);
    RETURN NULL;
END $$;

DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_flush');
BEGIN
    IF to_regclass('lambda_inbox.inbox_flush') IS NULL THEN
        CREATE SEQUENCE lambda_inbox.inbox_flush;
    END IF;
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_flush AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION lambda_inbox.flush_published();
    END IF;
    -- Also if session_replication_role is 'replica', which switches other triggers off.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_flush;
    END IF;
END $$;

-- If an administrator migrates, flush() must not get that role's rights, and the tables' owner must be able to migrate next.
DO $$
DECLARE
    owner regrole := (SELECT relowner FROM pg_class WHERE oid = 'lambda_inbox.inbox'::regclass);
BEGIN
    IF owner <> (SELECT relowner FROM pg_class WHERE oid = 'lambda_inbox.inbox_flush'::regclass) THEN
        EXECUTE format('ALTER SEQUENCE lambda_inbox.inbox_flush OWNER TO %s', owner);
    END IF;
    EXECUTE format('ALTER FUNCTION lambda_inbox.flush OWNER TO %s', owner);
    EXECUTE format('ALTER FUNCTION lambda_inbox.flush_published OWNER TO %s', owner);
EXCEPTION WHEN insufficient_privilege THEN
    RAISE WARNING 'inbox_flush, flush() and flush_published() could not be given to %: migrate as % next time too', owner, current_user;
END $$;

-- Runs when a transaction with a claim commits: see files 3 and 6.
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
    IF (current_query() ~* '^([[:space:]]|--[^[:cntrl:]]*[[:cntrl:]]|/[*]([^*]|[*]+[^*/])*[*]+/)*(call|do|begin|start)[[:>:]]'
        OR current_query() ~* ';[[:space:]]*(commit|end)[[:space:];]*$'
    ) AND EXISTS (
        SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
        WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
            AND relkind IN ('r', 'p', 'f', 'm') AND relpersistence <> 't' AND relation <> TG_RELID
    ) THEN
        RETURN NULL;
    END IF;
    RAISE EXCEPTION USING
        ERRCODE = 'no_active_sql_transaction',
        MESSAGE = 'claim() was called outside of a transaction, so the key would be stored without the effect: call it '
            'after BEGIN, on the same connection';
END $$;

-- Whether a message has been processed: see files 5 and 6. If it has, its key is on disk once this query has committed.
CREATE OR REPLACE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs')
RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
DECLARE
    has_flushed boolean := coalesce(current_setting('inbox.has_flushed', true) = 'yes', false);
    needs_flush boolean;
BEGIN
    -- The flush for an earlier key has given the transaction an id, too.
    IF pg_current_xact_id_if_assigned() IS NOT NULL AND (NOT has_flushed OR current_setting('inbox.has_rows', true) = 'yes') THEN
        RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction',
            MESSAGE = 'has_committed() was asked in a transaction that is still open, and cannot know whether it will '
                'commit: ask outside of it. If there should be none, a COMMIT is missing';
    -- The same test as in claim(). A function for it would need a grant that roles may lack.
    ELSIF has_committed.source <> 'sqs'
        AND has_committed.message_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RETURN false;
    END IF;
    SELECT octet_length(i.fingerprint) % 32 = 2 INTO needs_flush FROM lambda_inbox.inbox AS i
    WHERE i.message_id = lambda_inbox.stored_id(has_committed.message_id)
        AND i.source = has_committed.source
        -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
        AND i.consumer = (SELECT has_committed.consumer);
    IF needs_flush AND NOT has_flushed THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (9, 'one flush') ON CONFLICT DO NOTHING;
