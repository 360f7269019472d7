-- Gives the tables one shape, whichever release or tool has made them, and replaces three functions of files 3 and 5.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier.
--
-- Each run of the migrator runs it again, after files 3 and 5. It locks a table of keys only if it has to change it.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

-- Tables that version 2 made have CHECK constraints. One of them refuses the row that claim() writes for a duplicate.
DO $$
DECLARE
    old record;
BEGIN
    FOR old IN
        SELECT conrelid::regclass AS inbox, conname FROM pg_constraint
        WHERE conrelid IN (to_regclass('lambda_inbox.inbox'), to_regclass('lambda_inbox.inbox_by_time')) AND contype = 'c'
            AND conname IN ('inbox_key_not_empty', 'inbox_status', 'inbox_by_time_key_not_empty', 'inbox_by_time_status')
    LOOP
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', old.inbox, old.conname);
    END LOOP;
END $$;

-- Version 2 could make the time-ordered table without partitions, and the prune needs them. That table becomes the first
-- partition of a new one. Postgres reads it once for this, and copies nothing.
DO $$
DECLARE
    old regclass := (SELECT oid FROM pg_class WHERE oid = to_regclass('lambda_inbox.inbox_by_time') AND relkind = 'r');
    statement text;
BEGIN
    IF old IS NULL THEN
        RETURN;
    END IF;
    ALTER TABLE lambda_inbox.inbox_by_time RENAME TO inbox_by_time_first;
    ALTER INDEX IF EXISTS lambda_inbox.inbox_by_time_pkey RENAME TO inbox_by_time_first_pkey;
    DROP TRIGGER IF EXISTS inbox_by_time_commit ON lambda_inbox.inbox_by_time_first;
    CREATE TABLE lambda_inbox.inbox_by_time (LIKE lambda_inbox.inbox_by_time_first INCLUDING ALL) PARTITION BY RANGE (sent_at);
    PERFORM lambda_inbox.let_only_the_inbox_commit(to_regclass('lambda_inbox.inbox_by_time'));
    -- It takes each message that SQS may still deliver, and those of the next week, as daily partitions would.
    EXECUTE (
        SELECT format('ALTER TABLE lambda_inbox.inbox_by_time ATTACH PARTITION %s FOR VALUES FROM (%L) TO (%L)', old,
            date_trunc('day', least(min(sent_at), now() - interval '15 days'), 'UTC'),
            date_trunc('day', greatest(max(sent_at), now() + interval '7 days'), 'UTC') + interval '24 hours')
        FROM lambda_inbox.inbox_by_time_first
    );
    EXECUTE (SELECT format('ALTER TABLE lambda_inbox.inbox_by_time OWNER TO %s', relowner::regrole) FROM pg_class WHERE oid = old);
    FOR statement IN
        SELECT format('GRANT %s %s ON lambda_inbox.inbox_by_time TO %s', privilege_type, part,
            coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
        FROM (
            SELECT '', relacl FROM pg_class WHERE oid = old
            UNION ALL SELECT format('(%I)', attname), attacl FROM pg_attribute WHERE attrelid = old AND NOT attisdropped
        ) AS rights (part, acl), aclexplode(acl)
    LOOP
        EXECUTE statement;
    END LOOP;
END $$;

-- Runs when a transaction with a claim commits: see file 3.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    -- The role or the handler may have changed it. Then a crash of the server could lose what SQS has deleted.
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()) > 0 THEN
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

-- Claims a message: see file 5. It also notes for the trigger which query has claimed.
CREATE OR REPLACE FUNCTION lambda_inbox.claim(
    -- The name of what processes the message. Two consumers of one message each have their own effect.
    consumer text,
    -- What is the same for each delivery of the message, and different for each message: the SQS MessageId, or an id that the
    -- producer sets.
    message_id text,
    -- Whose ids these are: sqs for a MessageId, else a name of yours.
    source text DEFAULT 'sqs',
    -- When the message was sent.
    sent_at timestamptz DEFAULT NULL,
    -- The SQS MessageId, if message_id is something else.
    delivery text DEFAULT NULL,
    -- When the server ends the transaction, should the program hang or be frozen in the middle of it.
    time_left interval DEFAULT '15 minutes'
) RETURNS boolean
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    id text := lambda_inbox.stored_id(claim.message_id);
    this text := concat_ws(' ', claim.consumer, claim.source, id);
    claimed text := coalesce(current_setting('inbox.claimed', true), '');
    lock_timeout text := coalesce(nullif(current_setting('lock_timeout'), '0'), '5s');
    is_new boolean;
BEGIN
    -- Perhaps it is this very message, in a transaction that an earlier delivery has left open: with its work.
    IF claimed <> '' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
            MESSAGE = 'this transaction has claimed a message before: give each delivery a transaction, end it also after an '
                'error, and if several run at once, give each a connection of its own';
    ELSIF claim.consumer !~ '^[A-Za-z0-9_.:/-]{1,128}$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'the consumer''s name must be 1 to 128 letters, digits and - _ . : /';
    ELSIF least(length(btrim(id)), length(btrim(claim.source))) = 0
        OR greatest(octet_length(id), octet_length(claim.source)) > 512
    THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id and source must each have 1 to 512 bytes, and not only spaces';
    -- We cannot take `delivery` instead, because the caller asks has_committed() for this id. A MessageId is all zeros only in
    -- events that were written by hand.
    ELSIF claim.source <> 'sqs' AND id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id is an all-zero UUID, which does not tell messages apart: let the producer set a new id for '
                'each event, and claim this message by its MessageId, as the latest packages for Node and Python do';
    END IF;

    -- The second makes the trigger look at our row, whatever the transaction has written before.
    PERFORM set_config('inbox.claimed', this, true), set_config('inbox.has_rows', '', true),
        set_config('inbox.claimed_at', extract(epoch FROM statement_timestamp())::text, true),
        set_config('lock_timeout', '250ms', true);
    -- Without a hash of the body, which the caller would have to compute as the Rust library does.
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, fingerprint, transport_message_id)
    VALUES (claim.consumer, claim.source, id, claim.sent_at, decode('00', 'hex'), nullif(claim.delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    is_new := FOUND;
    IF NOT is_new THEN
        -- The trigger refuses to commit this row, and so whatever else the transaction does.
        INSERT INTO lambda_inbox.inbox (consumer, source, message_id, status, fingerprint)
        VALUES (claim.consumer, 'duplicate', pg_current_xact_id()::text, 'duplicate', decode('00', 'hex'));
    END IF;

    PERFORM set_config('lock_timeout', lock_timeout, true),
        set_config('inbox.claimed', CASE WHEN is_new THEN this ELSE '' END, true);
    PERFORM set_config(name, (1000 * extract(epoch FROM greatest(
            least(nullif(current_setting(name)::interval, '0'), claim.time_left), '1 ms')))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    RETURN is_new;
END $$;

-- Whether a message has been processed: see file 5. A stored all-zero UUID proves nothing, because it may be another message's.
CREATE OR REPLACE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs')
RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
BEGIN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction',
            MESSAGE = 'has_committed() was asked in a transaction that is still open, and cannot know whether it will '
                'commit: ask outside of it. If there should be none, a COMMIT is missing';
    -- The same test as in claim(). A function for it would need a grant that roles may lack.
    ELSIF has_committed.source <> 'sqs'
        AND has_committed.message_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RETURN false;
    END IF;
    RETURN EXISTS (
        SELECT FROM lambda_inbox.inbox AS i
        WHERE i.message_id = lambda_inbox.stored_id(has_committed.message_id)
            AND i.source = has_committed.source
            -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
            AND i.consumer = (SELECT has_committed.consumer)
    );
END $$;

-- From here on each file notes its own version, so that the tables have one whichever tool runs the files.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.migration') IS NULL THEN
        CREATE TABLE lambda_inbox.migration (
            version      bigint      PRIMARY KEY,
            description  text        NOT NULL,
            installed_on timestamptz NOT NULL DEFAULT now()
        );
    ELSIF EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.migration') AND attname = 'checksum') THEN
        -- Version 2 made these, and they require values.
        ALTER TABLE lambda_inbox.migration DROP success, DROP checksum, DROP execution_time;
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description)
VALUES (1, 'inbox'), (2, 'inbox failure'), (3, 'only the inbox commits'), (4, 'outbox'), (5, 'claim'), (6, 'one shape')
ON CONFLICT DO NOTHING;
