-- migrations/01_claims.sql

-- Claims. Claiming a message means inserting its key (consumer, source and message ID) in the same transaction as the handler's writes,
-- which we call the message's effect. The key and the effect therefore commit together or not at all.
--
-- 1. The claim inserts the key. If the key exists, the message is a duplicate. If another delivery is inserting it, the claim waits.
-- 2. The handler does its work in the same transaction.
-- 3. The library verifies that this transaction is still open, and commits it. A trigger rejects any other COMMIT, such as the handler's.
--    With claim() or `caller_commits`, the caller commits instead, and the trigger rejects a duplicate or a claim outside a transaction.
-- 4. After a duplicate, or a COMMIT whose outcome is unknown, the message is acknowledged only if a lookup finds its committed key.
--
-- Node and Python call claim_message(), prove() and look_up(). Other languages call claim() and has_committed(). Rust runs its own
-- prepared statements on the same table, under the same trigger.

-- One row for each message whose effect has committed. The row's presence is the whole protocol, so there is no "in progress" state,
-- no attempt counter and no body.
--
-- `fingerprint` is normally a version byte followed by 32-byte hashes of the body. Its length also tells the trigger who may commit:
--
--   Length    Who commits
--   32n + 1   Only the library.
--   4         Only the library. The claim has no hash, and all four bytes are zero.
--   32n + 2   Only the library, in Rust's "one flush" mode, which waits for the disk once per batch instead of once per message.
--             The row may be visible before it is durable, so a reader must call flush() before it acknowledges the message.
--   32n + 3   The caller, after claim_message() with `caller_commits`.
--   1         The caller. The claim has no hash, as with claim(), and the byte is zero.
DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox') AND attname = 'transport_message_id') THEN
        CREATE TABLE lambda_inbox.inbox (
            -- COLLATE "C" compares bytes, so that an upgrade of the C library cannot change what the unique index considers equal.
            consumer             text        COLLATE "C" NOT NULL,
            source               text        COLLATE "C" NOT NULL,
            message_id           text        COLLATE "C" NOT NULL,
            -- SQS's SentTimestamp, or null if the record has none.
            sent_at              timestamptz,
            -- From the database's clock, which the prune uses too.
            processed_at         timestamptz NOT NULL DEFAULT now(),
            -- 'processed', or 'ignored' if no handler ran. It never describes work in progress.
            status               text        COLLATE "C" NOT NULL DEFAULT 'processed',
            -- A version byte, followed by hashes of the body.
            fingerprint          bytea       NOT NULL,
            -- The SQS MessageId of the delivery that committed, or null if it equals message_id.
            transport_message_id text        COLLATE "C",

            -- The most selective column comes first, so that the index usually compares only one string. There are no CHECK
            -- constraints, because Postgres parses each of them again for every statement.
            CONSTRAINT inbox_pkey PRIMARY KEY (message_id, source, consumer)
        ) WITH (
            -- The defaults wait until a fifth of the table has changed, so a large inbox would bloat for weeks and be frozen late.
            autovacuum_vacuum_scale_factor        = 0.02,
            autovacuum_vacuum_insert_scale_factor = 0.05,
            autovacuum_analyze_scale_factor       = 0.02
        );

        -- Serves the prune, which deletes one consumer's oldest keys at a time.
        CREATE INDEX inbox_processed_at ON lambda_inbox.inbox (consumer, processed_at);
    END IF;
END $$;

-- Returns an ID as it is stored. A UUID is trimmed and lowercased, because producers write the same UUID in several ways, and other
-- IDs are unchanged. The pattern costs more than inserting a key, so it is skipped for IDs that it cannot change.
CREATE OR REPLACE FUNCTION lambda_inbox.stored_id(id text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN octet_length(id) < 36 OR octet_length(id) = 36 AND lower(id COLLATE "C") = id THEN id ELSE coalesce(
        lower(substring(id FROM
        '^[[:space:]]*([0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12})[[:space:]]*$')), id) END
$$;

-- Claims a message from any language: see docs/reference/schema.md#other-languages. Call it first in the message's transaction:
--
--     BEGIN;
--     SELECT lambda_inbox.claim('payments', '059f36b4-87a3-44ab-83d2-661975830a7d');
--     UPDATE account SET balance = balance + 10 WHERE id = 7;
--     COMMIT;
--
-- Returns true if the message is new. If it returns false, the message was processed before, so roll back, because a COMMIT fails.
-- If another delivery is in progress, it waits up to 250 ms and then fails with lock_not_available. Outside a transaction it fails too,
-- because the key would be stored without the effect.
--
-- Its validation is repeated in claim_message(), because a shared function would need an EXECUTE grant that existing roles may lack.
CREATE OR REPLACE FUNCTION lambda_inbox.claim(
    -- The consumer name. Two consumers of the same message each have their own effect.
    consumer text,
    -- An ID that is the same for each delivery of the message: the SQS MessageId, or an ID that the producer sets.
    message_id text,
    -- The scope of the ID: 'sqs' for a MessageId, or else a name that you choose.
    source text DEFAULT 'sqs',
    -- When the message was sent.
    sent_at timestamptz DEFAULT NULL,
    -- The SQS MessageId, if message_id is something else.
    delivery text DEFAULT NULL,
    -- Caps statement_timeout and idle_in_transaction_session_timeout, so that a caller that hangs or is frozen releases the key. The limit
    -- applies to each statement and each idle period, not to the whole transaction.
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
    -- An earlier delivery of this same message may have left the transaction open, with its work in it.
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
    -- Reject an all-zero UUID. We cannot fall back to `delivery`, because the caller later passes message_id to has_committed(). The source
    -- 'sqs' is exempt, because a MessageId is all zeros only in handwritten events.
    ELSIF claim.source <> 'sqs' AND id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id is an all-zero UUID, which does not tell messages apart: let the producer set a new id for '
                'each event, and claim this message by its MessageId, as the latest packages for Node and Python do';
    END IF;

    -- Clearing inbox.has_rows makes the trigger fire for our row, whatever the transaction has written before.
    PERFORM set_config('inbox.claimed', this, true), set_config('inbox.has_rows', '', true),
        set_config('inbox.claimed_at', extract(epoch FROM statement_timestamp())::text, true),
        set_config('lock_timeout', '250ms', true);
    -- There is no hash, because the caller would have to compute it exactly as our libraries do.
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, fingerprint, transport_message_id)
    VALUES (claim.consumer, claim.source, id, claim.sent_at, decode('00', 'hex'), nullif(claim.delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    is_new := FOUND;
    IF NOT is_new THEN
        -- The trigger rejects this row at COMMIT, so the transaction of a duplicate can never commit.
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

-- Claims a message for Node and Python. Unlike claim(), it stores the body's fingerprint, which is a version byte followed by hashes,
-- or null for none. Returns the transaction's ID, or null for a duplicate, whose transaction then cannot commit. If another delivery
-- holds the key for longer than `wait`, it fails with lock_not_available.
--
-- The transaction can commit only after prove(). With `caller_commits`, any later query can commit it, as after claim().
--
-- This runs for every message, so it uses the cheaper of equivalent forms: an assignment instead of PERFORM, date_part() instead of
-- extract(), and patterns without a repetition count.
CREATE OR REPLACE FUNCTION lambda_inbox.claim_message(
    consumer text, message_id text, source text, fingerprint bytea, sent_at timestamptz, delivery text,
    time_left interval, wait interval, status text, caller_commits boolean
) RETURNS text
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    id text := lambda_inbox.stored_id($2);
    lock_timeout text := coalesce(nullif(current_setting('lock_timeout'), '0'), '5s');
    hashes bytea := CASE WHEN octet_length($4) > 1 THEN $4 END;
    -- The comment on the table explains these lengths.
    stored bytea := CASE WHEN caller_commits THEN coalesce(hashes || decode('0000', 'hex'), decode('00', 'hex'))
        ELSE coalesce(hashes, decode('00000000', 'hex')) END;
    unused text;
BEGIN
    -- An earlier delivery of this same message may have left the transaction open, with its work in it.
    IF current_setting('inbox.claimed', true) <> '' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
            MESSAGE = 'this transaction has claimed a message before: give each delivery a transaction, end it also after an '
                'error, and if several run at once, give each a connection of its own';
    ELSIF $1 ~ '[^A-Za-z0-9_.:/-]' OR octet_length($1) NOT BETWEEN 1 AND 128 OR btrim(id) = '' OR btrim($3) = ''
        OR greatest(octet_length(id), octet_length($3)) > 512 OR octet_length($4) % 32 <> 1 OR $9 NOT IN ('processed', 'ignored')
    THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give consumer, message_id and source as claim() takes them, a fingerprint of one byte and hashes of 32 '
                'bytes, and the status processed or ignored';
    -- The same test as in claim().
    ELSIF $3 <> 'sqs' AND id LIKE '%000000000000%'
        AND id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id is an all-zero UUID, which does not tell messages apart: let the producer set a new id for '
                'each event, and claim this message by its MessageId';
    END IF;

    -- Clearing inbox.has_rows makes the trigger fire for our row, whatever the transaction has written before. publish() derives
    -- its IDs from inbox.cause.
    unused := set_config('inbox.claimed', concat_ws(' ', $1, $3, id), true);
    unused := set_config('inbox.has_rows', '', true);
    unused := set_config('inbox.cause', json_build_array($1, $3, id, encode(hashes, 'hex'))::text, true);
    IF caller_commits THEN
        unused := set_config('inbox.claimed_at', extract(epoch FROM statement_timestamp())::text, true);
    END IF;
    unused := set_config('lock_timeout', greatest(1, 1000 * date_part('epoch', wait))::int::text, true);
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    VALUES ($1, $3, id, $5, $9, stored, nullif(delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    IF NOT FOUND THEN
        -- The trigger rejects this row at COMMIT, so the transaction of a duplicate can never commit.
        INSERT INTO lambda_inbox.inbox (consumer, source, message_id, status, fingerprint)
        VALUES ($1, 'duplicate', pg_current_xact_id()::text, 'duplicate', decode('00', 'hex'));
        PERFORM set_config('inbox.claimed', '', true);
        id := NULL;
    END IF;

    unused := set_config('lock_timeout', lock_timeout, true);
    -- If the session has a shorter timeout, that one is kept.
    IF current_setting('statement_timeout') = '0' AND current_setting('idle_in_transaction_session_timeout') = '0' THEN
        unused := set_config('idle_in_transaction_session_timeout',
            set_config('statement_timeout', greatest(1, 1000 * date_part('epoch', time_left))::int::text, true), true);
    ELSE
        PERFORM set_config(name, (1000 * extract(epoch FROM greatest(
                least(nullif(current_setting(name)::interval, '0'), time_left), '1 ms')))::int::text, true)
        FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    END IF;
    RETURN CASE WHEN id IS NOT NULL THEN pg_current_xact_id()::text END;
END $$;

-- Sets statement_timeout for Rust's handlers, unless the session has a shorter one, and returns true. Unlike SET, this does not make
-- RDS Proxy pin the session.
CREATE OR REPLACE FUNCTION lambda_inbox.limit_statement_time(milliseconds integer, is_local boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('statement_timeout')::interval BETWEEN '1 ms' AND milliseconds * interval '1 ms' THEN
        RETURN true;
    END IF;
    RETURN set_config('statement_timeout', milliseconds::text, is_local) IS NOT NULL;
END $$;

-- Verifies that the current transaction is the one whose ID claim_message() returned, and allows it to commit. If a single query calls
-- prove(), runs COMMIT and succeeds, the claim has committed. In any other case, call look_up() to find out.
--
-- With `looks_for_writes`, it returns 'wrote' if the transaction has written to a table other than inbox and outbox, or else 'nothing'.
CREATE OR REPLACE FUNCTION lambda_inbox.prove(transaction_id text, looks_for_writes boolean) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_current_xact_id_if_assigned()::text IS DISTINCT FROM coalesce(transaction_id, '') THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'the transaction of the claim has ended before the handler returned: remove the handler''s own COMMIT or '
                'ROLLBACK';
    END IF;
    PERFORM set_config('inbox.proven', transaction_id, true);
    IF NOT looks_for_writes THEN
        RETURN 'proven';
    ELSIF EXISTS (
        SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
        WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
            AND relkind IN ('r', 'p', 'f', 'm') AND relation <> 'lambda_inbox.inbox'::regclass
            AND relation IS DISTINCT FROM to_regclass('lambda_inbox.outbox')
    ) THEN
        RETURN 'wrote';
    END IF;
    RETURN 'nothing';
END $$;

-- Enables the commit trigger's check for late locks in this transaction, and returns true. Above READ COMMITTED, a lock that the handler
-- takes after the claim is too late to protect its reads, because the snapshot has already been taken.
--
-- The function records the locks that the session already holds, so that the trigger ignores them. Such locks can exist if the caller began
-- the transaction, or if an earlier user of the session did not release an advisory lock.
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

-- The commit trigger, a deferred trigger that runs when a transaction with a claim commits. It does three things, in this order:
--
-- 1. If requested, it rejects a transaction that took a lock too late. See watch_locks().
-- 2. It sets synchronous_commit, so that the COMMIT waits for the disk, except in one flush mode.
-- 3. It checks who is committing, because a handler's own COMMIT would store the key with only part of the effect. The library's COMMIT
--    either follows prove() or, in Rust, has "settle <transaction ID>" in its query text. If the claim lets the caller commit, the
--    trigger instead rejects a duplicate, or a claim that was made outside a transaction.
--
-- The function uses nothing in our schema, because the handler may have switched to a role without privileges on it.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
LANGUAGE plpgsql AS $$
DECLARE
    unused text;
    late_lock text;
BEGIN
    -- Above READ COMMITTED, the snapshot is taken no later than the claim. So if the handler takes a lock and then reads, it misses the
    -- changes of the lock's previous holder. Rust requests this check with a comment in its COMMIT query, and Node and Python call
    -- watch_locks().
    IF current_setting('transaction_isolation') = 'read committed' THEN
        -- Each transaction compiles every condition that it reaches, so the usual case has a short one of its own.
        NULL;
    ELSIF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') AND (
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
            -- Ignore temporary tables and tables that this transaction created, because no other session can have changed them. We
            -- recognize a new table by the xmin of its pg_attribute row for ctid, which DDL never updates. Its age is zero, or negative if
            -- a subtransaction created the table (we allow for a million). A dropped table has no catalog rows, so its lock counts as late.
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

    -- With one flush, Rust asks to skip the wait for the disk. Only the start of the query counts, because the rest of it contains
    -- the next message's key.
    IF octet_length(NEW.fingerprint) % 32 <> 2 THEN
        NULL;
    ELSIF starts_with(current_query(), '/*flush later ' || pg_current_xact_id()::text || '*/')
        AND current_setting('inbox.has_published', true) IS DISTINCT FROM 'yes'
        -- With remote_apply, the user wants each effect to be readable on the standbys immediately.
        AND current_setting('synchronous_commit') <> 'remote_apply'
    THEN
        -- An assignment takes less time than PERFORM.
        unused := set_config('synchronous_commit', 'off', true);
        RETURN NULL;
    END IF;
    -- The role or the handler may have lowered synchronous_commit, and a crash could then lose a message that SQS has deleted.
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
    -- The remaining rows are committed by the caller: those of claim(), and those of claim_message() with caller_commits.
    ELSIF NEW.status = 'duplicate' THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'this message was processed before, as claim() has answered: roll back instead of COMMIT';
    END IF;

    -- In autocommit mode, the claim commits either during the query that made it, or just afterwards, when current_query() is null. So if a
    -- later query is committing, the caller must have opened a transaction.
    IF current_query() IS NOT NULL AND extract(epoch FROM statement_timestamp()) <> coalesce(
        nullif(current_setting('inbox.claimed_at', true), '')::numeric,
        -- RESET ALL clears the setting.
        extract(epoch FROM transaction_timestamp())
    ) THEN
        RETURN NULL;
    END IF;

    -- The same query made the claim and is now committing. That is safe only if the query also did the work, so we require a write lock on
    -- another table. The query must also be a CALL or a DO block, or have its own BEGIN or COMMIT. A plain SELECT is rejected even if it
    -- wrote something, such as a log entry, because its caller does the real work afterwards.
    --
    -- Only the first and the last word count, because the text between them may contain values from the message.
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
        -- A procedure with nothing to do looks the same as one that leaves the work to its caller. If the latter could commit, a crash
        -- before the work would lose the message. A NOTIFY cannot be detected here.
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

-- The commit trigger's WHEN condition. It is true only for the first row that a claim inserts, so a plain INSERT or a restore commits as
-- usual. A claim is recognized by a marker comment in the query text (Rust), or by the setting inbox.claimed (the SQL functions). The
-- marker is written as two strings below, so that the migration's own text doesn't match it.
--
-- This is a function because Postgres parses a trigger's condition again for every statement. STABLE avoids taking a snapshot for each row.
CREATE OR REPLACE FUNCTION lambda_inbox.is_first_row_of_a_claim() RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF pg_catalog.current_setting('inbox.has_rows', true) = 'yes' THEN
        RETURN false;
    END IF;
    RETURN pg_catalog.set_config('inbox.has_rows', 'yes', true) = 'yes'
        AND (pg_catalog.strpos(pg_catalog.current_query(), '/*inbox ' || 'claim*/') > 0
            OR pg_catalog.current_setting('inbox.claimed', true) <> '');
END $$;

-- Creates and enables the commit trigger on a table of keys, if necessary. Creating a trigger waits for the table's writers, and
-- blocks claims meanwhile.
CREATE OR REPLACE FUNCTION lambda_inbox.let_only_the_inbox_commit(inbox regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    name text := (SELECT relname FROM pg_class WHERE oid = inbox) || '_commit';
    schema text := (SELECT relnamespace::regnamespace FROM pg_class WHERE oid = inbox);
    enabled text := (SELECT tgenabled FROM pg_trigger WHERE tgrelid = inbox AND tgname = name);
BEGIN
    IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = inbox AND contype = 'p') THEN
        RAISE EXCEPTION '% has no primary key, so duplicates would pass: see "The table was restored on its own" in '
            'docs/runbooks/restore.md', inbox;
    END IF;
    IF enabled IS NULL THEN
        EXECUTE format(
            'CREATE CONSTRAINT TRIGGER %I AFTER INSERT ON %s DEFERRABLE INITIALLY DEFERRED FOR EACH ROW '
            'WHEN (%s.is_first_row_of_a_claim()) EXECUTE FUNCTION %s.refuse_other_commits()',
            name, inbox, schema, schema
        );
    END IF;
    -- ALWAYS makes it fire even if session_replication_role is 'replica'.
    IF enabled IS DISTINCT FROM 'A' THEN
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', inbox, name);
    END IF;
END $$;

-- A restore of the tables alone omits their triggers. Only the time-ordered layout has inbox_by_time.
SELECT lambda_inbox.let_only_the_inbox_commit('lambda_inbox.inbox');
SELECT lambda_inbox.let_only_the_inbox_commit(to_regclass('lambda_inbox.inbox_by_time'))
WHERE to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL;

-- flush() writes to this sequence. Its value means nothing.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_flush') IS NULL THEN
        CREATE SEQUENCE lambda_inbox.inbox_flush;
    END IF;
END $$;

-- Makes this transaction's COMMIT wait until all earlier commits are on disk and on the synchronous standbys.
--
-- A committed row can be visible before it is durable: in one flush mode, or if a session ended while its COMMIT was waiting for a standby.
-- A crash or failover could then lose the row, so a function calls flush() if its caller will acknowledge a message based on such a row. A
-- claim can't flush, because a duplicate's transaction rolls back. That is why the caller looks the key up afterwards.
--
-- A COMMIT waits only if its transaction has written to the write-ahead log. setval() always does, takes no row lock, and leaves
-- nothing to vacuum. The function has the owner's privileges, so that no role needs a grant on the sequence.
CREATE OR REPLACE FUNCTION lambda_inbox.flush() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF current_setting('transaction_read_only') = 'off' THEN
        PERFORM setval('lambda_inbox.inbox_flush', 1);
    -- A standby needs no flush, because it only receives what is on the primary's disk.
    ELSIF NOT pg_is_in_recovery() THEN
        -- This is the only way for a read-only transaction to write to the log. Logical replication clients may see the message.
        PERFORM pg_logical_emit_message(true, 'inbox flush', '');
    END IF;
END $$;

-- Returns whether a message has been processed. If it has, its key is on disk and on the synchronous standbys once this query has
-- committed. Call it before you acknowledge a message, so that an ignored error or a forgotten COMMIT only causes a redelivery.
-- It fails in a transaction that has written, because a transaction sees its own keys before they are committed.
--
-- PL/pgSQL caches a plan until the next ANALYZE, and a plan that was made for a tiny table would read all of a consumer's keys. The lookups
-- therefore force the planner to use the primary key:
--
-- - They order by message_id with sorting disabled. Only the primary key has that order, whether it starts with message_id or consumer.
-- - They use BETWEEN, because with `=` the planner would drop the ORDER BY.
-- - They disable JIT, because a sort that can't be avoided would get a cost high enough to trigger it.
-- - They wrap values in sub-selects, because the planner would otherwise replan every call for its values.
CREATE OR REPLACE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs')
RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    has_flushed boolean := coalesce(current_setting('inbox.has_flushed', true) = 'yes', false);
    wanted_id text;
    needs_flush boolean;
BEGIN
    -- A transaction ID normally means that this transaction has written, but flush() for an earlier key also assigns one. After a flush, we
    -- therefore look for a claim instead. We also check inbox.claimed, because the trigger that sets inbox.has_rows may be disabled.
    IF pg_current_xact_id_if_assigned() IS NOT NULL
        AND (NOT has_flushed OR current_setting('inbox.has_rows', true) = 'yes' OR current_setting('inbox.claimed', true) <> '')
    THEN
        RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction',
            MESSAGE = 'has_committed() was asked in a transaction that is still open, and cannot know whether it will '
                'commit: ask outside of it. If there should be none, a COMMIT is missing';
    -- The same test as in claim(). A shared function would need a grant that roles may lack.
    ELSIF has_committed.source <> 'sqs'
        AND has_committed.message_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RETURN false;
    END IF;
    wanted_id := lambda_inbox.stored_id($2);
    SELECT octet_length(i.fingerprint) % 32 = 2 OR current_setting('synchronous_standby_names') <> ''
    INTO needs_flush FROM lambda_inbox.inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF needs_flush AND NOT has_flushed THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $$;

-- Like has_committed(), but also compares the bodies, and returns 'new', 'duplicate' or 'mismatch'. Two fingerprints match if they share
-- a hash. A row without a hash, or with a hash of another version, counts as a duplicate. Rust's Fingerprint has the same rule.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up(consumer text, message_id text, source text, fingerprint bytea) RETURNS text
LANGUAGE plpgsql STABLE SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    wanted_id text;
    stored bytea;
BEGIN
    IF NOT lambda_inbox.has_committed($1, $2, $3) THEN
        RETURN 'new';
    END IF;
    wanted_id := lambda_inbox.stored_id($2);
    SELECT i.fingerprint INTO stored FROM lambda_inbox.inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF octet_length($4) > 32 AND substring(stored FOR 1) = substring($4 FOR 1) AND NOT EXISTS (
        SELECT FROM generate_series(2, octet_length($4) - 31, 32) AS ours, generate_series(2, octet_length(stored) - 31, 32) AS theirs
        WHERE substring($4 FROM ours FOR 32) = substring(stored FROM theirs FOR 32)
    ) THEN
        RETURN 'mismatch';
    END IF;
    RETURN 'duplicate';
END $$;

-- migrations/02_sets.sql

-- Sets. A bulk handler in Node or Python claims several messages, called a set, in one transaction. See docs/guide/scaling.md.

-- Converts a set to rows. A set is a JSON array with an array for each message: its ID, its source, its fingerprint in hexadecimal, its
-- send time in milliseconds, and the ID of its delivery. The last two may be null.
CREATE OR REPLACE FUNCTION lambda_inbox.members_of(messages jsonb)
RETURNS TABLE (place bigint, message_id text, source text, fingerprint bytea, sent_at timestamptz, delivery text)
LANGUAGE sql STABLE AS $$
    SELECT place, lambda_inbox.stored_id(it ->> 0), it ->> 1, decode(it ->> 2, 'hex'), to_timestamp((it ->> 3)::float8 / 1000), it ->> 4
    FROM jsonb_array_elements(messages) WITH ORDINALITY AS listed (it, place)
    -- This keeps the planner from recomputing a column for each of its uses.
    OFFSET 0
$$;

-- Like claim_message(), but claims all messages of a set or none. Returns the transaction's ID, which prove() needs. Returns null if a
-- key has already committed or is in the set twice, and the caller then rolls back and calls look_up_set().
CREATE OR REPLACE FUNCTION lambda_inbox.claim_set(consumer text, messages jsonb, time_left interval, wait interval) RETURNS text
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    head record;
    transaction_id text;
    lock_timeout text;
    inserted bigint;
BEGIN
    -- Each language inserts keys in this order, so two sets that overlap wait for each other and do not deadlock.
    SELECT m.*, (
        btrim(m.message_id) <> '' AND btrim(m.source) <> ''
        AND octet_length(m.message_id) <= 512 AND octet_length(m.source) <= 512
        AND octet_length(m.fingerprint) > 1 AND octet_length(m.fingerprint) % 32 = 1
        AND (m.source = 'sqs' OR m.message_id NOT LIKE '%000000000000%'
            OR m.message_id !~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$')
    ) IS TRUE AS is_valid
    INTO head FROM lambda_inbox.members_of(messages) AS m ORDER BY is_valid, m.source COLLATE "C", m.message_id COLLATE "C" LIMIT 1;
    IF head.is_valid IS NOT TRUE THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give one or more messages, each with a message_id and a source as claim() takes them, and with a '
                'fingerprint of one byte and hashes of 32 bytes';
    END IF;

    -- The first claim sets the transaction's timeouts, and makes its COMMIT require prove().
    transaction_id := lambda_inbox.claim_message(
        $1, head.message_id, head.source, head.fingerprint, head.sent_at, head.delivery, time_left, wait, 'processed', false);
    IF transaction_id IS NULL THEN
        RETURN NULL;
    END IF;

    -- The ID of a published message must not depend on which message is first in the set.
    PERFORM set_config('inbox.cause', '', true);
    lock_timeout := current_setting('lock_timeout');
    PERFORM set_config('lock_timeout', greatest(1, 1000 * extract(epoch FROM wait))::int::text, true);
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    SELECT $1, m.source, m.message_id, m.sent_at, 'processed', m.fingerprint, nullif(m.delivery, m.message_id)
    FROM lambda_inbox.members_of(messages) AS m WHERE m.place <> head.place ORDER BY m.source COLLATE "C", m.message_id COLLATE "C"
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    GET DIAGNOSTICS inserted = ROW_COUNT;
    PERFORM set_config('lock_timeout', lock_timeout, true);
    RETURN CASE WHEN inserted + 1 = jsonb_array_length(messages) THEN transaction_id END;
END $$;

-- Returns the first letter of look_up()'s result for each message of a set. has_committed() explains the planner settings.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up_set(consumer text, messages jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    letters text;
BEGIN
    -- This fails if the transaction has written, because it could then see keys that have not committed.
    PERFORM lambda_inbox.has_committed($1, '', 'sqs');
    SELECT string_agg(coalesce((
        -- The fingerprint of a key that was committed with one flush has an extra byte, so look_up() handles that key.
        SELECT CASE WHEN i.fingerprint = m.fingerprint THEN 'd'
            ELSE left(lambda_inbox.look_up($1, m.message_id, m.source, m.fingerprint), 1) END
        FROM lambda_inbox.inbox AS i
        WHERE i.message_id BETWEEN m.message_id AND m.message_id AND i.source = m.source AND i.consumer = (SELECT $1) ORDER BY i.message_id
    ), 'n'), '' ORDER BY m.place)
    INTO letters FROM lambda_inbox.members_of(messages) AS m;
    IF current_setting('synchronous_standby_names') <> '' AND strpos(letters, 'd') > 0 THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN letters;
END $$;

-- migrations/03_older_schemas.sql

-- Upgrades the tables of older schema versions, and drops their obsolete functions. On a new database, this file changes nothing.

-- Version 2 created CHECK constraints. One of them rejects the row that a claim inserts for a duplicate.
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

-- Version 2 could create the time-ordered table without partitions, which the prune needs. That table becomes the first partition of a
-- new table. Postgres scans it once for this, and copies nothing.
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
    -- The range covers every message that SQS may still deliver and the next seven days, as daily partitions would.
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

-- Version 17 added these columns and indexes. 06_parking.sql describes them.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_parked') IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_parked') AND attname = 'last_commit') THEN
        ALTER TABLE lambda_inbox.inbox_parked
            ADD COLUMN last_commit timestamptz,
            ADD COLUMN strikes integer NOT NULL DEFAULT 0,
            ADD COLUMN queued_for interval,
            ADD COLUMN waited_until timestamptz,
            ADD COLUMN runs_alone boolean NOT NULL DEFAULT false,
            ADD COLUMN stops_retry boolean NOT NULL DEFAULT false;
        CREATE INDEX inbox_parked_lane ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE status IN ('stored', 'due');
        CREATE INDEX inbox_parked_stop ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE stops_retry AND status = 'parked';
        CREATE INDEX inbox_parked_parked ON lambda_inbox.inbox_parked (consumer, position) WHERE status = 'parked';
        CREATE INDEX inbox_parked_blamed ON lambda_inbox.inbox_parked (consumer, status, last_commit) WHERE last_commit IS NOT NULL;
        CREATE INDEX inbox_parked_waited ON lambda_inbox.inbox_parked (consumer, waited_until) WHERE waited_until IS NOT NULL;
    END IF;
END $$;

-- Version 21 added this column.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_reader') IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_reader') AND attname = 'quarters') THEN
        ALTER TABLE lambda_inbox.inbox_reader ADD quarters timestamptz[] NOT NULL DEFAULT '{}';
    END IF;
END $$;

-- Version 30 added these columns.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call') IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_call') AND attname = 'result_kind') THEN
        ALTER TABLE lambda_inbox.inbox_call
            ADD result_kind text,
            ADD scope text COLLATE "C";
    END IF;
END $$;

-- Version 34 added these columns.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call') IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_call') AND attname = 'request_hash') THEN
        ALTER TABLE lambda_inbox.inbox_call
            ADD request_hash bytea,
            ADD message_source text COLLATE "C",
            ADD message_id text COLLATE "C",
            ADD has_written boolean NOT NULL DEFAULT false;
    END IF;
END $$;

-- Version 34 added columns to this function's result, which CREATE OR REPLACE cannot do.
DO $$
BEGIN
    IF EXISTS (
        SELECT FROM pg_proc WHERE oid = to_regprocedure('lambda_inbox.unknown_calls(text, uuid, integer)') AND 'message_id' <> ALL (proargnames)
    ) THEN
        DROP FUNCTION lambda_inbox.unknown_calls(text, uuid, integer);
    END IF;
END $$;

-- Version 35 added this column.
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_failure') AND attname = 'transport_message_id')
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_failure') AND attname = 'group_id') THEN
        ALTER TABLE lambda_inbox.inbox_failure ADD group_id text COLLATE "C";
    END IF;
END $$;

-- Tables up to version 35 lack these columns.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call') IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_call') AND attname = 'reached_by') THEN
        ALTER TABLE lambda_inbox.inbox_call
            ADD reached_by xid8,
            ADD may_skip boolean,
            ADD block_reason text,
            ADD linked_id text COLLATE "C";
    END IF;
END $$;

-- DROP FUNCTION IF EXISTS would print a notice for each function that is already gone.
DO $$
DECLARE
    obsolete regprocedure;
BEGIN
    FOR obsolete IN
        SELECT to_regprocedure('lambda_inbox.' || signature) FROM unnest(ARRAY[
            -- Nothing calls these any more.
            'find_attempt(text, text, text)',
            'note_failure(text, uuid, bytea, bytea, bytea, bytea, bytea, bytea, boolean, bigint)',
            'prune_calls(text[], timestamptz, integer)',
            'prune_results(text[], timestamptz, integer)',
            'take_due(text, bigint)',
            -- These now have more arguments. A call that omits the optional ones would be ambiguous if both signatures existed.
            'begin_call(text, text, text, uuid, float8, uuid)',
            'begin_call(text, text, text, uuid, float8, uuid, text)',
            'begin_call(text, text, text, uuid, float8, uuid, text, bytea, text, text)',
            'end_call(text, text, text, uuid, bytea)',
            'end_call(text, text, text, uuid, bytea, text, text)',
            'lock_call(text, text, text)',
            'replace_result(uuid, text, boolean, text)',
            'resolve_call(uuid, boolean, text)'
        ]) AS signature
    LOOP
        IF obsolete IS NOT NULL THEN
            EXECUTE 'DROP FUNCTION ' || obsolete;
        END IF;
    END LOOP;
END $$;

-- migrations/04_failures.sql

-- The failure log records why a message failed. Each row is written after the rollback, in a transaction of its own. The log is optional,
-- and no decision depends on it. It stores neither the body nor the DETAIL of a database error, because both may have personal data.

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_failure') AND attname = 'transport_message_id') THEN
        CREATE TABLE lambda_inbox.inbox_failure (
            -- From the database's clock, which the prune uses too.
            failed_at            timestamptz NOT NULL DEFAULT clock_timestamp(),
            -- This is not a sequence, because using one makes RDS Proxy pin the session.
            id                   uuid        NOT NULL DEFAULT gen_random_uuid(),
            consumer             text        COLLATE "C" NOT NULL,
            -- The message's key. Both columns are null if the record has none.
            source               text        COLLATE "C",
            message_id           text        COLLATE "C",
            -- The SQS MessageId of the delivery that failed, or null if the record has none.
            transport_message_id text        COLLATE "C",
            -- The outcome, such as failed, poison or mismatch.
            outcome              text        COLLATE "C" NOT NULL,
            -- The error code, if a statement has failed.
            sqlstate             text        COLLATE "C",
            error                text        NOT NULL,
            -- How often SQS had delivered the message.
            receive_count        integer     NOT NULL,
            -- The message group, if the message is from a FIFO queue.
            group_id             text        COLLATE "C",

            -- The time comes first, so that the prune can use this index. Logical replication needs a primary key.
            CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id)
        ) WITH (
            autovacuum_vacuum_scale_factor        = 0.02,
            autovacuum_vacuum_insert_scale_factor = 0.05,
            autovacuum_analyze_scale_factor       = 0.02
        );
    END IF;
END $$;

DO $$
DECLARE
    -- Indexing this much takes a fraction of a second.
    small_log_bytes CONSTANT bigint := 32 * 1024 * 1024;
BEGIN
    -- For `inboxctl failures --consumer`, which would otherwise read the failures of all other consumers.
    IF to_regclass('lambda_inbox.inbox_failure_consumer') IS NULL THEN
        CREATE INDEX inbox_failure_consumer ON lambda_inbox.inbox_failure (consumer, failed_at);
    END IF;
    -- The redrive looks up each message's last failure, and is only slower without this index. So we don't build it on a large table,
    -- because consumers would wait for the migration's locks meanwhile. The doctor then prints a CREATE INDEX CONCURRENTLY, which
    -- chooses the same name. IF NOT EXISTS would lock the table first.
    IF to_regclass('lambda_inbox.inbox_failure_transport_message_id_idx') IS NULL
        AND pg_relation_size('lambda_inbox.inbox_failure') <= small_log_bytes
    THEN
        CREATE INDEX inbox_failure_transport_message_id_idx ON lambda_inbox.inbox_failure (transport_message_id);
    END IF;
END $$;

-- Converts UTF-8 bytes to text, and truncates it. If the database's encoding lacks one of the characters, or there is a NUL, the bytes are
-- escaped instead, because a failure must be logged and a record parked whatever it contains.
CREATE OR REPLACE FUNCTION lambda_inbox.readable(utf8 bytea) RETURNS text
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN left(convert_from(utf8, 'UTF8'), 2000);
EXCEPTION WHEN data_exception THEN
    RETURN encode(substring(utf8 FOR 500), 'escape');
END $$;

-- Adds a row to the failure log. Strings from a message are passed as UTF-8 bytes, for readable().
--
-- A FIFO message can fail up to 1,000 times, so after the 22 receives that a standard queue gets by default, only every tenth is recorded.
-- The lock timeout is shorter than the callers' time limits, because a backend keeps waiting for a lock after its client has given up.
CREATE OR REPLACE FUNCTION lambda_inbox.log_failed_attempt(
    consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer, group_id bytea
) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '250ms' AS $$
BEGIN
    IF receive_count <= 22 OR receive_count % 10 = 0 THEN
        INSERT INTO lambda_inbox.inbox_failure (consumer, source, message_id, transport_message_id, outcome, sqlstate, error, receive_count, group_id)
        VALUES ($1, lambda_inbox.readable($2), lambda_inbox.readable($3), lambda_inbox.readable($4), $5, $6, lambda_inbox.readable($7), $8,
            nullif(lambda_inbox.readable($9), ''));
    END IF;
END $$;

-- Nothing calls this function any more. The role script of 0.3.0 grants it by its signature, and that script runs after a rollback.
CREATE OR REPLACE FUNCTION lambda_inbox.log_failure(
    consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer
) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM lambda_inbox.log_failed_attempt($1, $2, $3, $4, $5, $6, $7, $8, NULL);
END $$;

-- migrations/05_outbox.sql

-- The outbox stores messages for other services in the transaction that publishes them. They are sent after that transaction has committed,
-- and sent again if the outcome of a send is unknown. See docs/guide/outbox.md.
--
-- A handler calls publish(). A sender calls lock_unsent(), sends the messages, and calls note_sent(), all in one transaction.
--
-- After an outage, the planner's statistics still say that no message is waiting, so every plan looks cheap. The functions that search the
-- outbox therefore disable sequential scans, and most also disable sorting. That inflates the estimated costs, so they disable JIT too.

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.outbox') AND attname = 'refusals') THEN
        CREATE SEQUENCE lambda_inbox.outbox_position;

        CREATE TABLE lambda_inbox.outbox (
            -- The ID by which the receiver recognizes the message, as a UUID of version 7.
            id            uuid        NOT NULL,
            -- The ARN of a queue or a topic.
            destination   text        COLLATE "C" NOT NULL,
            group_id      text        COLLATE "C",
            -- The position in its group for a FIFO destination, or else null. A publisher holds a lock on the group until it has
            -- committed, so a later position is never visible before an earlier one.
            position      bigint      DEFAULT nextval('lambda_inbox.outbox_position'),
            body          text        NOT NULL,
            attributes    jsonb       NOT NULL,
            delay_seconds integer     NOT NULL,
            -- X-Ray's trace header.
            trace         text,
            published_at  timestamptz NOT NULL DEFAULT now(),
            -- waiting, parked, sent or skipped. A parked message was refused repeatedly, and waits for an operator.
            status        text        COLLATE "C" NOT NULL DEFAULT 'waiting',
            -- When to try next.
            due_at        timestamptz NOT NULL DEFAULT now(),
            -- How often the destination has refused the message.
            refusals      integer     NOT NULL DEFAULT 0,
            error         text,
            -- When it was sent or skipped.
            done_at       timestamptz,

            CONSTRAINT outbox_pkey PRIMARY KEY (id)
        ) WITH (
            -- Each row is written, updated once and deleted days later.
            autovacuum_vacuum_scale_factor        = 0.02,
            autovacuum_vacuum_insert_scale_factor = 0.05,
            autovacuum_analyze_scale_factor       = 0.02
        );

        -- Finds the unsent messages, oldest due time first.
        CREATE INDEX outbox_due ON lambda_inbox.outbox (due_at) WHERE done_at IS NULL;
        -- Finds the earlier unsent messages of a group.
        CREATE INDEX outbox_group ON lambda_inbox.outbox (destination, group_id, position)
        WHERE done_at IS NULL AND position IS NOT NULL;
        -- For the prune.
        CREATE INDEX outbox_done ON lambda_inbox.outbox (done_at) WHERE done_at IS NOT NULL;
    END IF;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.outbox_salt') IS NULL THEN
        -- The only row makes this database's message IDs unique. A restore must keep it, and a clone must replace it.
        CREATE TABLE lambda_inbox.outbox_salt (
            is_the_row boolean PRIMARY KEY DEFAULT true CHECK (is_the_row),
            salt text NOT NULL
        );
    END IF;
END $$;

-- The trigger that numbers FIFO messages. Such a message is inserted with a negative position, and gets its real position during the
-- COMMIT. Positions must follow the order of the commits, so the trigger locks the groups. All transactions lock them in the same order,
-- so they never deadlock.
--
-- It has the owner's privileges, because publishers may not update positions, and may have switched to another role.
CREATE OR REPLACE FUNCTION lambda_inbox.place_published() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
DECLARE
    mine uuid;
BEGIN
    -- The trigger for a transaction's first row numbers its other rows too.
    IF coalesce((SELECT position FROM lambda_inbox.outbox WHERE id = NEW.id), 0) >= 0 THEN
        RETURN NULL;
    END IF;
    -- Negative positions are never committed, so those that we see are our own.
    PERFORM pg_advisory_xact_lock(lock) FROM (
        SELECT DISTINCT hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0) AS lock
        FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY lock
    ) AS locks;
    FOR mine IN
        SELECT id FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY position DESC
    LOOP
        UPDATE lambda_inbox.outbox SET position = nextval('lambda_inbox.outbox_position') WHERE id = mine;
    END LOOP;
    RETURN NULL;
END $$;

-- The trigger that makes a publishing transaction wait for the disk, so that no sender can send a message that a crash then undoes.
-- It usually runs after the claim's commit trigger. If it runs first, the setting tells that trigger not to skip the wait.
CREATE OR REPLACE FUNCTION lambda_inbox.flush_published() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_catalog.current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_catalog.set_config('inbox.has_published', 'yes', true);
    RETURN NULL;
END $$;

-- The trigger outbox_place, and the indexes that keep each query independent of how many messages are waiting.
DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_place');
BEGIN
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_place AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.position < 0) EXECUTE FUNCTION lambda_inbox.place_published();
    END IF;
    -- ALWAYS makes it fire even if session_replication_role is 'replica'.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_place;
    END IF;

    IF to_regclass('lambda_inbox.outbox_unplaced') IS NULL THEN
        CREATE INDEX outbox_unplaced ON lambda_inbox.outbox (position) WHERE position < 0;
    END IF;
    -- Finds the unsent messages of each destination that is not FIFO.
    IF to_regclass('lambda_inbox.outbox_unordered') IS NULL THEN
        CREATE INDEX outbox_unordered ON lambda_inbox.outbox (destination, due_at)
        WHERE done_at IS NULL AND status = 'waiting' AND position IS NULL;
    END IF;
    -- Finds the oldest message, the parked messages, and those whose send has failed.
    IF to_regclass('lambda_inbox.outbox_unsent') IS NULL THEN
        CREATE INDEX outbox_unsent ON lambda_inbox.outbox (status, (error IS NOT NULL), published_at) WHERE done_at IS NULL;
    END IF;
END $$;

-- The trigger outbox_flush.
DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_flush');
BEGIN
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_flush AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION lambda_inbox.flush_published();
    END IF;
    -- ALWAYS makes it fire even if session_replication_role is 'replica'.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_flush;
    END IF;
END $$;

-- Advances outbox_position for Rust. RDS Proxy pins a session if the text of a statement uses a sequence, but it does not look into
-- functions. Source: Amazon RDS User Guide, "Avoiding pinning an RDS Proxy".
CREATE OR REPLACE FUNCTION lambda_inbox.next_outbox_position() RETURNS bigint
LANGUAGE sql AS $$
    SELECT pg_catalog.nextval('lambda_inbox.outbox_position')
$$;

-- Returns the ID of the `number`th message that a handler publishes to a destination. The first four arguments identify the message that
-- is being handled. The result must never change, because that message may be processed again by a later release.
--
-- The ID depends on the last hash of the fingerprint, which omits the fields that a resend may change. So a key that is reused for
-- another body gets other IDs. It does not depend on the published body, so a rerun that publishes something else causes a mismatch.
--
-- The ID is formatted as a version 7 UUID, because receivers accept no other kind. It is a hash and contains no real time, so its timestamp
-- begins with ffff, which is after the year 10000. No release stores such a time, so a receiver with the time-ordered layout rejects the
-- message, and `inboxctl reopen` cannot create a partition for it. Publish to such a receiver with `fresh_id`.
--
-- It has the owner's privileges, so that a publisher needs no grant on outbox_salt. The salt is not a secret.
CREATE OR REPLACE FUNCTION lambda_inbox.outbox_id(
    consumer text, source text, message_id text, fingerprint bytea, destination text, number integer
) RETURNS uuid
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    salt text := (SELECT s.salt FROM lambda_inbox.outbox_salt AS s);
    last_hash bytea := substring(fingerprint FROM (octet_length(fingerprint) - 1) / 32 * 32 - 30 FOR 32);
    nul bytea := decode('00', 'hex');
    hash text;
BEGIN
    IF salt IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
            MESSAGE = 'the table outbox_salt is empty, so the message cannot get its id: restore the row, or migrate again';
    END IF;
    -- A text value cannot contain NUL, so different arguments never give the same bytes.
    hash := encode(sha256(
        convert_to(salt, 'UTF8') || nul || convert_to(consumer, 'UTF8') || nul || convert_to(source, 'UTF8') || nul
        || convert_to(message_id, 'UTF8') || nul || convert_to(destination, 'UTF8') || nul || int4send(number) || last_hash
    ), 'hex');
    RETURN 'ffff' || substr(hash, 1, 8) || '7' || substr(hash, 9, 3) || '8' || substr(hash, 12, 15);
END $$;

-- Returns why SQS or SNS would never accept a message, or null. Rust's Outgoing has the same rules, and facts.rs has the sources of the
-- limits. The result never quotes the body or an attribute.
CREATE OR REPLACE FUNCTION lambda_inbox.why_unsendable(
    destination text, body text, attributes jsonb, group_id text, delay_seconds integer, maximum_size integer
) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    is_queue boolean := split_part(destination, ':', 3) = 'sqs';
    is_ordered boolean := right(destination, 5) = '.fifo';
    size_max integer := least(coalesce(maximum_size, CASE WHEN is_queue THEN 1048576 ELSE 262144 END), 1048576);
    how_many integer;
    are_good boolean;
    size bigint;
BEGIN
    IF destination IS NULL OR destination !~ '^arn:[^:]+:(sqs|sns):[^:]+:[^:]+:[^:]+$' THEN
        RETURN format('%L is no destination: write the ARN of an SQS queue or of an SNS topic', left(destination, 200));
    ELSIF is_ordered AND group_id IS NULL THEN
        RETURN format('%s keeps an order, so give the message a group, such as the id of the order', destination);
    ELSIF group_id COLLATE "C" !~ '^[!-~]{1,128}$' THEN
        RETURN 'the name of a group has up to 128 letters, digits and punctuation marks of ASCII, and no blanks';
    ELSIF delay_seconds NOT BETWEEN 0 AND 900 OR delay_seconds > 0 AND (is_ordered OR NOT is_queue) THEN
        RETURN format('a delay of %s seconds is not possible: SQS takes 15 minutes at most, and none for topics and FIFO queues',
            delay_seconds);
    ELSIF jsonb_typeof(attributes) <> 'object' THEN
        RETURN 'the attributes must be a JSON object of names and values';
    END IF;

    SELECT count(*), bool_and(
        jsonb_typeof(value) IN ('string', 'number') AND value <> '""' AND key <> 'inbox-id' AND length(key) <= 256
        AND key COLLATE "C" ~ '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*$' AND key COLLATE "C" !~* '^(aws|amazon)[.]')
    INTO how_many, are_good FROM jsonb_each(attributes);
    IF how_many > 9 OR NOT are_good THEN
        RETURN 'attributes are texts that are not empty, or numbers; there may be nine besides inbox-id, which the outbox adds; a '
            'name has up to 256 letters and digits of ASCII, _, - and points, no point first, last or twice in a row, and no AWS. '
            'or Amazon. in front';
    END IF;

    -- Postgres writes a space after each colon and comma. The 104 bytes are for the types of ten attributes, and for inbox-id.
    size := octet_length(convert_to(concat(body, attributes), 'UTF8')) - greatest(2 * how_many - 1, 0) + 104;
    IF coalesce(body, '') = '' OR size > size_max THEN
        RETURN format('the body and the attributes have %s bytes; there must be a body, and at most %s bytes in all: put large '
            'content into S3 and send its address, or if the destination takes more, give its maximum message size', size, size_max);
    END IF;
    RETURN NULL;
END $$;

-- Handles a message whose ID is already in the outbox, because its handler runs for a second time. Returns whether that row has the
-- same content, and if so, queues it again if it was sent. The attribute `traceparent` is ignored, because it differs on each run.
--
-- The function has the owner's privileges, so that a tenant's role can publish without being able to read other tenants' messages.
-- It does not check its caller, who must know the message's ID and content, and can only cause a duplicate.
CREATE OR REPLACE FUNCTION lambda_inbox.publish_again(id uuid, group_id text, body text, attributes jsonb) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (
        SELECT FROM lambda_inbox.outbox AS o
        WHERE o.id = $1 AND (o.group_id, o.body, o.attributes - 'traceparent') IS NOT DISTINCT FROM ($2, $3, $4 - 'traceparent')
    ) THEN
        RETURN false;
    END IF;
    -- A row that an operator has skipped stays skipped. A waiting row is not locked, because a sender may hold its lock.
    UPDATE lambda_inbox.outbox AS o SET status = 'waiting', due_at = now(), refusals = 0, error = NULL, done_at = NULL
    WHERE o.id = $1 AND o.status = 'sent';
    RETURN true;
END $$;

-- Stores a message in the caller's transaction, so that it is sent if and only if that transaction commits. The receiver sees `id` as the
-- attribute inbox-id, and a sender finds the row by `row_id`.
--
-- After claim_message() with a fingerprint, the ID comes from outbox_id(). Otherwise, and with `fresh_id`, it is a new UUID of version 7.
CREATE OR REPLACE FUNCTION lambda_inbox.publish(
    -- The ARN of a queue or a topic.
    destination text,
    body text,
    -- The values are strings or numbers.
    attributes jsonb DEFAULT '{}',
    -- Required for FIFO queues and topics.
    group_id text DEFAULT NULL,
    delay_seconds integer DEFAULT 0,
    -- X-Ray's trace header.
    trace text DEFAULT NULL,
    -- For a receiver with the time-ordered layout.
    fresh_id boolean DEFAULT false,
    -- The destination's MaximumMessageSize in bytes, if it is not AWS's default.
    maximum_size integer DEFAULT NULL,
    OUT id uuid,
    OUT row_id uuid
)
LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
    cause json := nullif(current_setting('inbox.cause', true), '');
    counts jsonb := coalesce(nullif(current_setting('inbox.published', true), ''), '{}');
    number integer := coalesce((counts ->> destination)::integer, 0) + 1;
    -- A UUID of version 4 has the same variant, and random bits in all the positions that we keep.
    fresh uuid := lpad(to_hex(floor(1000 * extract(epoch FROM clock_timestamp()))::bigint), 12, '0') || '7'
        || right(replace(gen_random_uuid()::text, '-', ''), 19);
    refusal text;
    place bigint;
BEGIN
    attributes := coalesce(attributes, '{}');
    group_id := nullif(group_id, '');
    delay_seconds := coalesce(delay_seconds, 0);
    refusal := lambda_inbox.why_unsendable(destination, body, attributes, group_id, delay_seconds, maximum_size);
    IF refusal IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = refusal;
    END IF;

    -- Without a fingerprint, a reused key would get an old ID, and the receiver would skip a new message.
    IF fresh_id IS NOT TRUE AND cause ->> 3 IS NOT NULL THEN
        id := lambda_inbox.outbox_id(cause ->> 0, cause ->> 1, cause ->> 2, decode(cause ->> 3, 'hex'), destination, number);
        PERFORM set_config('inbox.published', (counts || jsonb_build_object(destination, number))::text, true);
    END IF;
    id := coalesce(id, fresh);
    row_id := id;

    -- place_published() replaces a negative position during the COMMIT. A serializable transaction takes its position immediately,
    -- because what that trigger reads would put it in conflict with all other publishers.
    IF right(destination, 5) = '.fifo' THEN
        IF current_setting('transaction_isolation') <> 'serializable' AND EXISTS (
            SELECT FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A'
        ) THEN
            place := -nextval('lambda_inbox.outbox_position');
        ELSE
            PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0));
            place := nextval('lambda_inbox.outbox_position');
        END IF;
    END IF;

    INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
    VALUES (id, destination, group_id, body, attributes, delay_seconds, nullif(trace, ''), place) ON CONFLICT DO NOTHING;
    IF FOUND THEN
        RETURN;
    END IF;

    -- The handled message's key was forgotten or pruned, and the row of its first run is still there.
    IF NOT lambda_inbox.publish_again(id, group_id, body, attributes) THEN
        -- The receiver gets both under one id, so it reports a mismatch instead of processing both.
        row_id := fresh;
        INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
        VALUES (row_id, destination, group_id, body, attributes || jsonb_build_object('inbox-id', id), delay_seconds,
            nullif(trace, ''), place);
    END IF;
END $$;

-- Calls publish() on behalf of one message of a set, so that the ID is the same as after claim_message(). `cause` is a set with only that
-- message, and `earlier` is how many messages it has already published to this destination.
CREATE OR REPLACE FUNCTION lambda_inbox.publish_for(
    consumer text, cause jsonb, earlier integer,
    destination text, body text, attributes jsonb, group_id text, delay_seconds integer, trace text, fresh_id boolean, maximum_size integer,
    OUT id uuid, OUT row_id uuid
)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('inbox.cause', json_build_array(consumer, m.source, m.message_id, encode(m.fingerprint, 'hex'))::text, true),
        set_config('inbox.published', jsonb_build_object(destination, earlier)::text, true)
    FROM lambda_inbox.members_of(cause) AS m;
    SELECT p.id, p.row_id INTO id, row_id
    FROM lambda_inbox.publish(destination, body, attributes, group_id, delay_seconds, trace, fresh_id, maximum_size) AS p;
    PERFORM set_config('inbox.cause', '', true);
END $$;

-- Finds the messages that are due for a destination and that no other sender has locked. Of a FIFO group, it finds only the first message.
-- Returns JSON with these fields:
--
--   ids   Up to 100 IDs for lock_unsent().
--   next  Null if the search has reached the last group. Otherwise pass it as `after`. Once messages are sent, a new search may find more.
CREATE OR REPLACE FUNCTION lambda_inbox.find_unsent(destination text, after text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    rows_max CONSTANT integer := 100;
    head record;
    ids uuid[] := '{}';
BEGIN
    IF to_regclass('lambda_inbox.outbox') IS NULL THEN
        RETURN json_build_object('ids', ids, 'next', NULL)::text;
    END IF;
    -- Jumps through the index from one group to the next, however long they are.
    FOR step IN 1..rows_max LOOP
        SELECT o.id, o.group_id INTO head FROM lambda_inbox.outbox AS o
        WHERE o.done_at IS NULL AND o.position IS NOT NULL AND o.destination = find_unsent.destination AND o.group_id > coalesce(after, '')
        ORDER BY o.group_id, o.position LIMIT 1;
        after := head.group_id;
        EXIT WHEN NOT FOUND;
        ids := ids || ARRAY(
            SELECT o.id FROM lambda_inbox.outbox AS o
            WHERE o.id = head.id AND (o.status = 'waiting' AND o.due_at <= now()) IS TRUE FOR UPDATE SKIP LOCKED);
    END LOOP;
    -- ANY makes the planner use outbox_unordered. With `=`, it could also choose outbox_due, which covers all destinations.
    ids := ids || ARRAY(
        SELECT o.id FROM lambda_inbox.outbox AS o
        WHERE o.done_at IS NULL AND o.status = 'waiting' AND o.position IS NULL
            AND o.destination = ANY (ARRAY[find_unsent.destination]) AND o.due_at <= now()
        ORDER BY o.destination, o.due_at LIMIT rows_max - cardinality(ids) FOR UPDATE SKIP LOCKED);
    RETURN json_build_object('ids', ids, 'next', after)::text;
END $$;

-- Takes up to 100 IDs, and locks and returns the messages that are due, skipping those that another sender has locked. For a message in
-- a FIFO group, it locks the group's first message, and whoever holds that lock may also send the messages behind it. Returns JSON:
--
--   groups    Lists of messages. Send the messages of a list in order, and stop at the first failure.
--   has_more  Whether the same IDs may find more messages after note_sent().
--   open      The IDs in `transactions` that are still running. Those publishers' messages are not visible yet, but may appear later.
--
-- The server ends a statement or an idle transaction shortly after `time_left`, because a frozen function would otherwise keep its locks.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_unsent(ids uuid[], transactions xid8[], time_left interval) RETURNS text
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off
SET lock_timeout = '1s' AS $$
DECLARE
    group_rows_max CONSTANT integer := 10;
    -- The bodies must fit a small function's memory.
    bytes_max CONSTANT integer := 4 * 1024 * 1024;
    still_open text[] := ARRAY(SELECT it::text FROM unnest(transactions) AS it WHERE NOT pg_visible_in_snapshot(it, pg_current_snapshot()));
    first_id uuid;
    head record;
    taken record;
    groups json[] := '{}';
    bytes bigint := 0;
    has_more boolean := false;
BEGIN
    PERFORM set_config(name, (1000 * extract(epoch FROM time_left + '10 s'))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    FOR first_id IN
        SELECT (
            SELECT coalesce((
                SELECT e.id FROM lambda_inbox.outbox AS e WHERE e.destination = mine.destination AND e.group_id = mine.group_id
                    AND e.position <= mine.position AND e.done_at IS NULL ORDER BY e.position LIMIT 1), mine.id)
            FROM lambda_inbox.outbox AS mine WHERE mine.id = asked.id)
        FROM unnest(ids) WITH ORDINALITY AS asked (id, place) GROUP BY 1 ORDER BY min(place)
    LOOP
        IF bytes >= bytes_max THEN
            has_more := true;
            EXIT;
        END IF;
        -- A row that another sender has just sent no longer meets the conditions, which Postgres checks again after it has the lock.
        SELECT o.destination, o.group_id, o.position INTO head FROM lambda_inbox.outbox AS o
        WHERE o.id = first_id AND o.status = 'waiting' AND o.due_at <= now() FOR UPDATE SKIP LOCKED;
        CONTINUE WHEN NOT FOUND;

        SELECT count(*) AS count, sum(octet_length(n.body)) AS bytes, json_agg(json_strip_nulls(json_build_object(
            'id', n.id, 'destination', n.destination, 'body', n.body, 'group_id', n.group_id, 'trace', n.trace,
            'deduplication_id', CASE WHEN n.position IS NOT NULL THEN n.id END,
            -- Zero would override the queue's own delay.
            'delay_seconds', CASE WHEN n.position IS NULL THEN nullif(n.delay_seconds, 0) END,
            -- An upper bound of the size that SQS counts, which includes the types of ten attributes, and inbox-id.
            'size', octet_length(convert_to(n.body || n.attributes::text, 'UTF8')) + 104,
            -- A number is a string here, so that it keeps its digits.
            'attributes', (
                SELECT json_object_agg(key, json_build_object(
                    'DataType', CASE jsonb_typeof(value) WHEN 'string' THEN 'String' ELSE 'Number' END, 'StringValue', value #>> '{}'))
                FROM jsonb_each(jsonb_build_object('inbox-id', n.id) || n.attributes))
        )) ORDER BY n.position) AS list INTO taken
        FROM (
            SELECT * FROM lambda_inbox.outbox AS o WHERE o.id = first_id
            UNION ALL (
                SELECT * FROM lambda_inbox.outbox AS o WHERE o.destination = head.destination AND o.group_id = head.group_id
                    AND o.position > head.position AND o.done_at IS NULL ORDER BY o.position LIMIT group_rows_max - 1)
        ) AS n;
        groups := array_append(groups, taken.list);
        bytes := bytes + taken.bytes;
        has_more := has_more OR taken.count = group_rows_max;
    END LOOP;
    RETURN json_build_object('groups', groups, 'has_more', has_more, 'open', still_open)::text;
END $$;

-- Records the result of each send, which is 'sent', 'refused' if the message itself is at fault, or 'failed'. The errors are UTF-8.
-- Returns the comma-separated IDs of the messages that are now parked, which means that they wait for an operator.
--
-- An unsent message is due again after 30 seconds, which is less than the time between two scheduled runs of the relay. That delay is
-- multiplied by the number of refusals, and the fifth refusal parks the message.
CREATE OR REPLACE FUNCTION lambda_inbox.note_sent(ids uuid[], results text[], errors bytea[]) RETURNS text
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    answer record;
    new_status text;
    parked uuid[] := '{}';
BEGIN
    FOR answer IN
        SELECT *, (result = 'refused')::int AS refusals FROM unnest(ids, results, errors) AS answers (id, result, error)
    LOOP
        -- Unlike now(), clock_timestamp() advances during the transaction.
        UPDATE lambda_inbox.outbox AS o SET
            status = CASE
                WHEN answer.result = 'sent' THEN 'sent'
                WHEN answer.result = 'refused' AND o.refusals + 1 >= 5 THEN 'parked'
                ELSE 'waiting' END,
            refusals = o.refusals + answer.refusals,
            error = lambda_inbox.readable(answer.error),
            due_at = clock_timestamp() + interval '30 seconds' * greatest(o.refusals + answer.refusals, 1),
            done_at = CASE WHEN answer.result = 'sent' THEN clock_timestamp() END
        WHERE o.id = answer.id RETURNING o.status INTO new_status;
        IF new_status = 'parked' THEN
            parked := parked || answer.id;
        END IF;
    END LOOP;
    RETURN array_to_string(parked, ',');
END $$;

-- Returns JSON with the number of parked messages and the age of the oldest unsent message, or 0, across all destinations.
CREATE OR REPLACE FUNCTION lambda_inbox.outbox_backlog() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
BEGIN
    IF to_regclass('lambda_inbox.outbox') IS NULL THEN
        RETURN json_build_object('parked', 0, 'oldest_seconds', 0)::text;
    END IF;
    RETURN json_build_object(
        'parked', (
            SELECT count(*) FROM (
                SELECT FROM lambda_inbox.outbox WHERE done_at IS NULL AND status = 'parked' ORDER BY error IS NOT NULL, published_at) AS parked),
        'oldest_seconds', (
            SELECT coalesce(date_part('epoch', now() - min(published_at)), 0)
            FROM unnest(ARRAY['waiting', 'parked']) AS wanted, unnest(ARRAY[true, false]) AS has_failed, LATERAL (
                SELECT published_at FROM lambda_inbox.outbox WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed
                ORDER BY published_at LIMIT 1) AS first)
    )::text;
END $$;

-- migrations/06_parking.sql

-- Parking. Kinesis, DynamoDB Streams, Kafka and Amazon MQ can't redeliver a single record, and don't count its deliveries. So a record that
-- fails gets a row in inbox_parked, and judge_record() decides what happens to it, for all languages. SQS messages never get a row here.
-- See docs/guide/other-sources.md.
--
-- A row has one of these statuses:
--
--   failing  The source still delivers the record.
--   stored   The source may discard the record. It is retried from this table, and its group waits behind it.
--   parked   The source may discard the record. It waits for an operator, and its group continues.
--   due      An operator has asked for a retry. The record runs like a stored one. If it fails, it is parked again, unless it has a
--            group and `may_overtake` is false, in which case it becomes stored.
--
-- Call each function outside of a message's transaction. A sudden backlog has no statistics, so the functions' settings make Postgres
-- read an index in its order.

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_parked') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_parked (
            -- A hash of the consumer, the record's id and its body.
            id uuid PRIMARY KEY,
            consumer text COLLATE "C" NOT NULL,
            -- The order in which records run again.
            position bigint GENERATED ALWAYS AS IDENTITY,
            -- failing, stored, parked or due.
            status text COLLATE "C" NOT NULL,
            -- The source's own key, such as kafka:payments and 0:41:1766570400123.
            source text COLLATE "C" NOT NULL,
            message_id text COLLATE "C",
            -- The ID in the record's inbox key, if it has one.
            key text COLLATE "C",
            group_id text COLLATE "C",
            reason text NOT NULL,
            failures integer NOT NULL,
            first_failed_at timestamptz NOT NULL DEFAULT now(),
            last_failed_at timestamptz NOT NULL DEFAULT now(),
            -- The end of the lease. It is set while an invocation retries the record, and stays set if that invocation crashes.
            running_until timestamptz,
            -- JSON in UTF-8, with the body and the headers in base64.
            record bytea NOT NULL,
            -- The time of the consumer's latest commit when the record last failed.
            last_commit timestamptz,
            -- How many times in a row the record has failed or crashed although the consumer committed other records between attempts.
            strikes integer NOT NULL DEFAULT 0,
            -- How long the record waited behind its group before it first failed. That time does not count as failing.
            queued_for interval,
            -- When the stream stopped waiting for the record.
            waited_until timestamptz,
            -- Whether the record is leased alone, because it may crash the process or need all of the function's time.
            runs_alone boolean NOT NULL DEFAULT false,
            -- Whether the record has failed in an operator's retry. The due records behind it in its group are then parked again.
            stops_retry boolean NOT NULL DEFAULT false
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
        CREATE INDEX inbox_parked_order ON lambda_inbox.inbox_parked (consumer, position);
        CREATE INDEX inbox_parked_due ON lambda_inbox.inbox_parked (consumer, position) WHERE status = 'due';
        CREATE INDEX inbox_parked_running ON lambda_inbox.inbox_parked (running_until) WHERE running_until IS NOT NULL;
        CREATE INDEX inbox_parked_message ON lambda_inbox.inbox_parked (message_id);
        CREATE INDEX inbox_parked_key ON lambda_inbox.inbox_parked (key);
        -- The next two indexes use the expression of lane_of().
        CREATE INDEX inbox_parked_lane ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE status IN ('stored', 'due');
        CREATE INDEX inbox_parked_stop ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE stops_retry AND status = 'parked';
        CREATE INDEX inbox_parked_parked ON lambda_inbox.inbox_parked (consumer, position) WHERE status = 'parked';
        CREATE INDEX inbox_parked_blamed ON lambda_inbox.inbox_parked (consumer, status, last_commit) WHERE last_commit IS NOT NULL;
        CREATE INDEX inbox_parked_waited ON lambda_inbox.inbox_parked (consumer, waited_until) WHERE waited_until IS NOT NULL;
    END IF;
END $$;

DO $$
BEGIN
    -- IS TRUE keeps the queries for a single status from using this index.
    IF to_regclass('lambda_inbox.inbox_parked_waiting') IS NULL THEN
        CREATE INDEX inbox_parked_waiting ON lambda_inbox.inbox_parked (consumer, first_failed_at) WHERE (status <> 'parked') IS TRUE;
    END IF;
END $$;

-- Returns the name of a record's source, such as kinesis:orders or rabbitmq:orders. For Amazon MQ, only the record has the queue's name.
CREATE OR REPLACE FUNCTION lambda_inbox.source_of(source text, record bytea) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    backslash CONSTANT text := chr(92);
    -- A placeholder for a backslash in the JSON, which contains no control characters.
    mark CONSTANT text := chr(1);
    in_ascii text;
BEGIN
    IF source NOT IN ('rabbitmq', 'activemq') THEN
        RETURN left(source, 500);
    END IF;
    -- Postgres cannot parse JSON that has a NUL, or a character that the database's encoding lacks. So we write such bytes in octal,
    -- and remove the backslash from each Unicode escape.
    in_ascii := replace(encode(record, 'escape'), backslash || backslash, mark);
    in_ascii := replace(replace(in_ascii, mark || mark, backslash || '134'), mark || 'u', 'u');
    in_ascii := replace(replace(in_ascii, backslash, backslash || backslash), mark, backslash);
    BEGIN
        RETURN left(lambda_inbox.readable(decode(concat(source, ':', in_ascii::json ->> 'queue'), 'escape')), 500);
    EXCEPTION WHEN data_exception THEN
        RETURN source;
    END;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_parked_source') IS NULL THEN
        -- "+ 0" keeps the planner from using inbox_parked_lane instead, which would read the rows of all other sources.
        CREATE INDEX inbox_parked_source ON lambda_inbox.inbox_parked (
            consumer, lambda_inbox.source_of(source, record), (coalesce(hashtextextended(source || group_id, 0), 0) + 0), position)
        WHERE status IN ('stored', 'due');
    END IF;
END $$;

-- Hashes a source and an ordering group to a number, called a lane, because a group's name may be too long for an index. All records
-- without a group have lane 0.
CREATE OR REPLACE FUNCTION lambda_inbox.lane_of(source text, group_id text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(hashtextextended($1 || $2, 0), 0) $$;

-- Lists the first stored or due records in a range of lanes. Each query's order matches only one index, so no plan reads other lanes' rows.
-- If take_from() has set inbox.only_source, only that source's records are listed, which lets take_from() reuse take_records().
CREATE OR REPLACE FUNCTION lambda_inbox.waiting_in(consumer text, first_lane bigint, last_lane bigint, max_rows integer)
RETURNS TABLE (
    lane bigint, id uuid, place bigint, status text, bytes integer, has_died boolean, runs_alone boolean, failed_at timestamptz, pause integer)
LANGUAGE sql STABLE AS $$
    SELECT lambda_inbox.lane_of(p.source, p.group_id), p.id, p.position, p.status, octet_length(p.record),
        coalesce(p.running_until <= now(), false), p.runs_alone, p.last_failed_at,
        -- The retry delay in seconds, for a record that crashes the process, is slow, or fails while others commit.
        CASE WHEN p.status = 'due' OR p.running_until IS NOT NULL THEN NULL
            WHEN p.runs_alone AND p.strikes > 0 THEN 600 WHEN p.runs_alone OR p.strikes > 0 THEN 30 END
    FROM ((
        SELECT * FROM lambda_inbox.inbox_parked
        WHERE coalesce(current_setting('inbox.only_source', true), '') = ''
            AND consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.lane_of(source, group_id) BETWEEN $2 AND $3
        ORDER BY lambda_inbox.lane_of(source, group_id), position LIMIT $4
    ) UNION ALL (
        SELECT * FROM lambda_inbox.inbox_parked
        WHERE lambda_inbox.source_of(source, record) = nullif(current_setting('inbox.only_source', true), '')
            AND consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.lane_of(source, group_id) + 0 BETWEEN $2 AND $3
        ORDER BY lambda_inbox.lane_of(source, group_id) + 0, position LIMIT $4
    )) AS p
$$;

-- Runs before a batch, and returns which of its records have failed before. An extra row without an ID means that the consumer has stored
-- or due records. A stored, parked or due record is acknowledged to its source, so finding one waits for the synchronous standbys.
CREATE OR REPLACE FUNCTION lambda_inbox.failed_before(consumer text, ids uuid[])
RETURNS TABLE (id uuid, failures integer, is_parked boolean)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    IF current_setting('synchronous_standby_names') <> '' THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true)
        FROM lambda_inbox.inbox_parked AS p WHERE p.id = ANY ($2) AND p.status <> 'failing' LIMIT 1;
    END IF;
    RETURN QUERY
        SELECT p.id, p.failures, p.status <> 'failing' FROM lambda_inbox.inbox_parked AS p WHERE p.id = ANY ($2)
        UNION ALL
        SELECT NULL, 0, true FROM lambda_inbox.waiting_in($1, -9223372036854775808, 9223372036854775807, 1);
END $$;

-- Returns whether a group has stored or due records, in which case its new records must be stored behind them. The strings are UTF-8.
CREATE OR REPLACE FUNCTION lambda_inbox.is_group_waiting(consumer text, source bytea, group_id bytea) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    its_lane bigint := lambda_inbox.lane_of(lambda_inbox.readable(source), lambda_inbox.readable(group_id));
BEGIN
    RETURN its_lane <> 0 AND EXISTS (SELECT FROM lambda_inbox.waiting_in(consumer, its_lane, its_lane, 1));
END $$;

-- Returns the time of a consumer's newest key. The time-ordered table has no index for this, so only its newest rows are searched.
CREATE OR REPLACE FUNCTION lambda_inbox.last_commit(consumer text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    keyed timestamptz;
    by_time timestamptz;
BEGIN
    IF has_table_privilege('lambda_inbox.inbox', 'SELECT') THEN
        SELECT i.processed_at INTO keyed FROM lambda_inbox.inbox AS i WHERE i.consumer = $1 ORDER BY i.processed_at DESC LIMIT 1;
    END IF;
    IF has_table_privilege(to_regclass('lambda_inbox.inbox_by_time'), 'SELECT') THEN
        SELECT max(i.processed_at) INTO by_time FROM (
            SELECT t.consumer, t.processed_at FROM lambda_inbox.inbox_by_time AS t ORDER BY t.sent_at DESC LIMIT 5000
        ) AS i WHERE i.consumer = $1;
    END IF;
    RETURN greatest(keyed, by_time, '-infinity');
END $$;

-- Counts a failure of a record in inbox_parked, and returns its new status. The record is considered at fault only if other records are
-- committing, or if few records have been blamed since the last commit, so that an outage or a bad release doesn't park a whole stream.
--
-- `why` is the reason to store, and `is_hopeless` means that the record can never succeed. note_record() explains the other arguments.
CREATE OR REPLACE FUNCTION lambda_inbox.judge_record(
    row_id uuid, why text, is_hopeless boolean, error_code text, neighbours text, is_expiring boolean,
    patience_seconds bigint, may_overtake boolean
) RETURNS text LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    -- This many records may be parked between two commits without any evidence that the consumer works.
    handful CONSTANT integer := 5;
    -- A missing table, column, function or privilege, a full disk, too many connections, a lock, a standby or an I/O error.
    is_of_the_database boolean := coalesce(error_code ~ '^(42...|3F000|53[013]00|55P03|25006|58...)$', false);
    it record;
    seconds numeric;
    committed_at timestamptz;
    waited_at timestamptz;
    has_had_its_time boolean;
    is_to_blame boolean;
    is_alive boolean;
    verdict text;
BEGIN
    SELECT p.consumer, p.status, p.running_until, p.last_commit, p.strikes, p.failures + 1 AS failures, p.first_failed_at,
        lambda_inbox.lane_of(p.source, p.group_id) AS lane,
        coalesce(p.queued_for, CASE p.failures WHEN 0 THEN now() - p.first_failed_at ELSE '0' END) AS queued_for
    INTO STRICT it FROM lambda_inbox.inbox_parked AS p WHERE p.id = row_id FOR UPDATE;
    IF it.status <> 'failing' AND it.running_until IS NULL THEN
        -- Another delivery has decided.
        RETURN it.status;
    END IF;

    seconds := extract(epoch FROM now() - it.first_failed_at - it.queued_for);
    may_overtake := may_overtake OR it.lane = 0;
    committed_at := lambda_inbox.last_commit(it.consumer);
    it.strikes := CASE WHEN committed_at > it.last_commit THEN it.strikes + 1 ELSE 0 END;
    is_alive := it.strikes > 0 OR neighbours IS NOT NULL;
    is_hopeless := is_hopeless AND NOT is_of_the_database;
    has_had_its_time := is_hopeless OR it.failures >= 3 AND seconds >= patience_seconds;
    is_to_blame := has_had_its_time AND (
        -- One strike is not enough, because the previous release still commits for a moment during a deployment.
        it.strikes >= 2
        OR is_hopeless AND neighbours IS NOT DISTINCT FROM 'processed'
        OR NOT is_of_the_database AND NOT EXISTS (
            SELECT FROM unnest(CASE WHEN may_overtake THEN ARRAY['parked', 'due'] ELSE ARRAY['stored'] END) AS counted (status), LATERAL (
                SELECT FROM lambda_inbox.inbox_parked AS p
                WHERE p.consumer = it.consumer AND p.status = counted.status AND p.last_commit >= committed_at
                ORDER BY p.last_commit LIMIT handful) AS blamed
            OFFSET handful - 1));
    SELECT p.waited_until INTO waited_at FROM lambda_inbox.inbox_parked AS p
    WHERE p.consumer = it.consumer AND p.waited_until > now() - interval '1 hour' ORDER BY p.waited_until DESC LIMIT 1;

    verdict := CASE
        WHEN it.status = 'parked' OR (is_to_blame OR it.status = 'due') AND may_overtake THEN 'parked'
        WHEN is_to_blame OR it.status <> 'failing' THEN 'stored'
        -- Other records are committing, so stop blocking the stream once this record's retry period is over. If the stream has already
        -- waited for another record in the last hour, two failures are enough, so that it doesn't wait the full period for each record.
        WHEN is_alive AND has_had_its_time THEN 'stored'
        WHEN it.failures >= 2 AND waited_at IS NOT NULL AND (is_alive OR committed_at > waited_at) THEN 'stored'
        -- The source would soon discard it. The template's mappings give up after 1,000 retries.
        WHEN is_expiring AND it.failures >= 3 OR it.failures >= 500 THEN 'stored'
        -- Let the stream advance after at least an hour, because only later records can show whether the record or the consumer is at
        -- fault.
        WHEN it.failures >= 3 AND seconds >= greatest(3600, patience_seconds) THEN 'stored'
        ELSE 'failing' END;

    UPDATE lambda_inbox.inbox_parked AS p SET status = verdict, reason = why, failures = it.failures, last_failed_at = now(),
        last_commit = committed_at, strikes = it.strikes, queued_for = it.queued_for, running_until = NULL, runs_alone = false,
        stops_retry = it.status = 'due' AND it.lane <> 0 AND may_overtake,
        waited_until = CASE WHEN it.status = 'failing' AND verdict <> 'failing' AND NOT is_hopeless THEN now() ELSE p.waited_until END
    WHERE p.id = row_id;
    IF it.status = 'stored' AND verdict = 'parked' AND it.lane <> 0 THEN
        -- Count the time that the group's next record has already waited as failing time, so that the group doesn't wait the full retry
        -- period again if that record fails too.
        UPDATE lambda_inbox.inbox_parked AS p SET queued_for = '0'
        WHERE p.id = (SELECT w.id FROM lambda_inbox.waiting_in(it.consumer, it.lane, it.lane, 1) AS w);
    END IF;
    RETURN verdict;
END $$;

-- Saves a record that has not committed, and returns its status. The strings are UTF-8.
--
--   id           Null if nothing distinguishes the record from others. Its failures can't be counted then, so it never stays failing.
--   cause        failed     The handler has failed.
--                hopeless   The record can never succeed.
--                not_run    A timeout, a lock or an outage has prevented the attempt.
--                behind     The record must wait in this table behind others.
--                started    The call only counts the start of an attempt.
--                cut_short  The record ran from this table, and was stopped before it had most of the function's time.
--   error_code   The SQLSTATE, if a statement has failed.
--   neighbours   'processed' if another record of the batch has committed in this invocation, 'duplicate' if in an earlier one, or null.
--   is_expiring  Whether the source would soon discard the record.
--
-- `patience_seconds` is how long a record must keep failing before it can be parked, unless it can never succeed. `may_overtake` allows a
-- record that has a group to be parked, so that later records overtake it. Otherwise the record is stored, and its group waits.
CREATE OR REPLACE FUNCTION lambda_inbox.note_record(
    consumer text, id uuid, source bytea, message_id bytea, key bytea, group_id bytea, reason bytea, record bytea,
    cause text, error_code text, neighbours text, is_expiring boolean, patience_seconds bigint, may_overtake boolean
) RETURNS text LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    row_id uuid := coalesce(id, gen_random_uuid());
    why text := lambda_inbox.readable(reason);
    has_failed boolean := cause IN ('failed', 'hopeless', 'cut_short');
    it record;
BEGIN
    -- The source may discard the record, so its row must survive a crash of the server.
    PERFORM set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    -- Without this lock, each shard could park its own five records.
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_parked ' || consumer, 0)) WHERE has_failed;
    INSERT INTO lambda_inbox.inbox_parked AS p (consumer, id, source, message_id, key, group_id, reason, record, status, failures)
    VALUES ($1, row_id, lambda_inbox.readable($3), left(lambda_inbox.readable($4), 512), left(lambda_inbox.readable($5), 512),
        lambda_inbox.readable($6), why, $8, CASE cause WHEN 'behind' THEN 'stored' ELSE 'failing' END,
        (cause IN ('not_run', 'started'))::integer)
    ON CONFLICT ON CONSTRAINT inbox_parked_pkey DO UPDATE SET key = coalesce(excluded.key, p.key), last_failed_at = now(),
        reason = CASE p.status WHEN 'failing' THEN why ELSE p.reason END, failures = p.failures + excluded.failures
    RETURNING p.status, p.failures INTO it;
    IF cause = 'cut_short' AND it.status = 'stored' THEN
        -- The record may just be slow.
        UPDATE lambda_inbox.inbox_parked AS p SET running_until = NULL, runs_alone = true, strikes = 0, reason = why WHERE p.id = row_id;
    ELSIF has_failed THEN
        it.status := lambda_inbox.judge_record(row_id, why, cause = 'hopeless', error_code, neighbours, is_expiring, patience_seconds, may_overtake);
    END IF;
    -- Store a record whose failures can't be counted, or that must wait behind others. Also store an expiring record that could not run
    -- once it has had five attempts, which is below ActiveMQ's limit of six.
    IF it.status = 'failing' AND (id IS NULL OR cause = 'behind' OR cause = 'not_run' AND is_expiring AND it.failures >= 5) THEN
        UPDATE lambda_inbox.inbox_parked AS p SET status = 'stored' WHERE p.id = row_id;
        RETURN 'stored';
    END IF;
    RETURN it.status;
END $$;

-- If a retried record has failed again, parks the due records behind it in its group, up to 5,000. Returns their number.
CREATE OR REPLACE FUNCTION lambda_inbox.stop_retry(consumer text, lane bigint) RETURNS integer
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    failed record;
    parked integer := 0;
BEGIN
    SELECT p.id, p.position INTO failed FROM lambda_inbox.inbox_parked AS p
    WHERE p.consumer = $1 AND p.stops_retry AND p.status = 'parked' AND lambda_inbox.lane_of(p.source, p.group_id) BETWEEN $2 AND $2
    ORDER BY lambda_inbox.lane_of(p.source, p.group_id), p.position LIMIT 1;
    IF FOUND THEN
        UPDATE lambda_inbox.inbox_parked AS p SET status = 'parked', running_until = NULL,
            reason = format('its retry did not run, because %s is before it in its group and has failed again', failed.id)
        WHERE p.id = ANY (ARRAY(
            SELECT w.id FROM lambda_inbox.waiting_in($1, $2, $2, 5000) AS w WHERE w.status = 'due' AND w.place > failed.position));
        GET DIAGNOSTICS parked = ROW_COUNT;
    END IF;
    RETURN parked;
END $$;

-- Leases up to 100 stored or due records to an invocation that ends in `seconds`. Only one invocation at a time has the records of a lane,
-- which keeps their order. If that invocation crashes, the records are leased one at a time, and a second crash counts as a failure.
--
-- `is_repeat` means that the batch was redelivered although an earlier invocation had finished it. That invocation may have crashed on a
-- record from this table before it could respond. So a repeat gets no records while any lease is unreleased, even an expired one, because
-- crashing again would keep the partition from advancing.
CREATE OR REPLACE FUNCTION lambda_inbox.take_records(
    consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean
) RETURNS TABLE (id uuid, record bytea)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    -- We search at most 1,000 lanes, so we start at a random lane and wrap around.
    origin bigint := (random() - 0.5) * 1.8e19;
    first_lane bigint := origin;
    last_lane bigint := 9223372036854775807;
    running record;
    lanes bigint[] := '{}';
    stopped integer := 0;
    head record;
    ids uuid[];
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_parked ' || consumer, 0));
    SELECT count(*) AS taken, array_agg(lambda_inbox.lane_of(r.source, r.group_id)) FILTER (WHERE r.running_until > now()) AS lanes
    INTO running FROM (
        SELECT p.consumer, p.status, p.source, p.group_id, p.running_until FROM lambda_inbox.inbox_parked AS p
        WHERE p.running_until IS NOT NULL ORDER BY p.running_until DESC LIMIT 100000) AS r
    WHERE r.consumer = $1 AND (r.status <> 'parked' OR r.running_until > now());
    IF is_repeat AND running.taken > 0 THEN
        RETURN;
    END IF;
    FOR look IN 1..1000 LOOP
        SELECT * INTO head FROM lambda_inbox.waiting_in($1, first_lane, last_lane, 1);
        IF NOT FOUND THEN
            EXIT WHEN last_lane < origin;
            SELECT -9223372036854775808, origin - 1 INTO first_lane, last_lane;
            CONTINUE;
        END IF;
        first_lane := head.lane + 1;
        CONTINUE WHEN head.lane = ANY (running.lanes);
        CONTINUE WHEN head.lane <> 0 AND head.pause > 0 AND extract(epoch FROM now() - head.failed_at) < least(head.pause, patience_seconds);
        stopped := stopped + lambda_inbox.stop_retry($1, head.lane);
        -- stop_retry() examines at most 5,000 records. If it has parked more than 4,900, the lane's next 100 may include some it missed.
        EXIT WHEN stopped > 4900;
        lanes := lanes || head.lane;
        EXIT WHEN cardinality(lanes) = 100;
    END LOOP;

    -- Records without a group do not wait for each other, so we skip those whose retry delay has not passed.
    WITH next AS (
        SELECT w.* FROM unnest(lanes) AS l (lane), LATERAL (
            SELECT r.*, row_number() OVER () AS rank FROM lambda_inbox.waiting_in($1, l.lane, l.lane, 5000) AS r
            WHERE r.lane <> 0 OR r.pause IS NULL OR extract(epoch FROM now() - r.failed_at) >= least(r.pause, patience_seconds)
            LIMIT 100 / greatest(cardinality(lanes), 1)) AS w
    ), harmless AS (
        SELECT n.* FROM next AS n WHERE NOT n.runs_alone AND NOT EXISTS (
            SELECT FROM next AS k WHERE k.runs_alone AND k.lane = n.lane AND k.lane <> 0 AND k.place < n.place)
    ), suspect AS (
        SELECT n.id, n.has_died AND n.runs_alone AS was_alone FROM next AS n
        -- Pick one record to run alone. A record whose lease has expired comes first. A record with runs_alone is picked only when every
        -- ordinary record that could run next has a later last_failed_at.
        WHERE (n.rank = 1 OR n.lane = 0) AND (n.has_died OR n.runs_alone AND NOT EXISTS (
            SELECT FROM harmless AS h WHERE (h.rank = 1 OR h.lane = 0) AND h.failed_at <= n.failed_at))
        ORDER BY n.has_died DESC, CASE WHEN NOT n.has_died THEN n.failed_at END, n.place LIMIT 1
    )
    SELECT (SELECT s.id FROM suspect AS s) AS suspect, (SELECT s.was_alone FROM suspect AS s) AS was_alone, ARRAY(
        SELECT b.id FROM (SELECT n.id, sum(n.bytes) OVER (ORDER BY n.place) - n.bytes AS before FROM harmless AS n) AS b
        WHERE b.before < 3000000) AS ids
    INTO head;
    IF head.was_alone THEN
        PERFORM lambda_inbox.judge_record(head.suspect, 'it has run alone and has not ended: it may hang, or kill the process',
            false, NULL, NULL, false, patience_seconds, may_overtake);
        UPDATE lambda_inbox.inbox_parked AS p SET runs_alone = true, strikes = greatest(p.strikes, 1) WHERE p.id = head.suspect;
        RETURN QUERY SELECT * FROM lambda_inbox.take_records($1, $2, $3, $4, $5);
        RETURN;
    END IF;
    ids := CASE WHEN head.suspect IS NULL THEN head.ids ELSE ARRAY[head.suspect] END;
    RETURN QUERY WITH taken AS (
        UPDATE lambda_inbox.inbox_parked AS p SET running_until = now() + $2 * interval '1 second', runs_alone = head.suspect IS NOT NULL
        -- An operator may have just skipped the record. CASE keeps the planner from reading the index of all waiting records.
        WHERE p.id = ANY (ids) AND CASE p.status WHEN 'parked' THEN false ELSE true END RETURNING p.id, p.record, p.position
    )
    SELECT t.id, t.record FROM taken AS t ORDER BY t.position;
END $$;

-- Like take_records(), but only for one source, whose name is UTF-8. A function may have a handler for each of its streams under one
-- consumer name, so a record must run only after a batch from its own source, or if an event names that source.
CREATE OR REPLACE FUNCTION lambda_inbox.take_from(
    source bytea, consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean
) RETURNS TABLE (id uuid, record bytea) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('inbox.only_source', left(lambda_inbox.readable(source), 500), true);
    RETURN QUERY SELECT * FROM lambda_inbox.take_records(consumer, seconds, is_repeat, patience_seconds, may_overtake);
    PERFORM set_config('inbox.only_source', '', true);
END $$;

-- Lists the sources of a consumer's stored and due records, by jumping from one source to the next in the index.
CREATE OR REPLACE FUNCTION lambda_inbox.waiting_sources(consumer text) RETURNS SETOF text
LANGUAGE sql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
    WITH RECURSIVE present (name) AS (
        SELECT '' COLLATE "C"
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT lambda_inbox.source_of(source, record) FROM lambda_inbox.inbox_parked
            WHERE consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.source_of(source, record) > name
            ORDER BY 1 LIMIT 1) AS further
    )
    SELECT name FROM present OFFSET 1
$$;

-- Runs after a batch. Deletes the rows of the records that are proven to have committed, and ends the lease of those that didn't run.
-- Schema version 10 marked a leased record as parked, so such a record becomes due again.
CREATE OR REPLACE FUNCTION lambda_inbox.release_records(committed uuid[], not_run uuid[]) RETURNS void
LANGUAGE sql SET enable_seqscan = off SET jit = off AS $$
    DELETE FROM lambda_inbox.inbox_parked WHERE id = ANY ($1);
    UPDATE lambda_inbox.inbox_parked SET running_until = NULL, runs_alone = false,
        status = CASE WHEN status = 'parked' AND running_until IS NOT NULL THEN 'due' ELSE status END
    WHERE id = ANY ($2);
$$;

-- migrations/07_calls.sql

-- Records the calls that `once` makes to other services. The caller commits an attempt on a second connection, makes the call, and
-- commits its result. A row without a result therefore means that the service may or may not have acted.
--
-- A *run* is one execution of a handler, and is identified by the ID of its message's transaction. A run must *reach* every call that
-- its message has made, by passing it to begin_call(), before it starts a new call or commits. Otherwise a retry that takes another
-- path would charge a second provider, or commit without the charge. Numbering the calls and checking only at the COMMIT were rejected,
-- because both still repeat calls.
--
-- We look up a message's calls by the primary key, because building another index in a migration would block calls. Those without an ID
-- all use default_call_id(). For the others, the table has two kinds of bookkeeping rows, whose `name` is empty and which reuse columns:
--
--   A header  Each begin_call() updates its message's newest header. Its `result` caches how many calls the run in `reached_by` has yet
--             to reach, so that they aren't counted again for every call. Its `check_after_seconds` counts the row's updates.
--   A link    There is one for each call with an ID. Its `linked_id` and `scope` are that call's ID and name.
--
-- The functions run with the owner's privileges, so that existing roles need no new grants. A role that may insert keys may record
-- calls, and a role that may delete keys may list, resolve and prune them.
--
-- Most of the functions disable sequential scans, because a plan that was cached for a tiny table would otherwise read all rows after the
-- table has grown.

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_call (
            consumer text COLLATE "C" NOT NULL,
            name text COLLATE "C" NOT NULL,
            id text COLLATE "C" NOT NULL,
            -- The caller chooses this ID, so that it can repeat a query whose response was lost.
            attempt uuid NOT NULL,
            started_at timestamptz NOT NULL,
            -- Until the attempt is this old, its call may still be running.
            check_after_seconds float8 NOT NULL,
            -- The service's reference, such as a charge ID. It is null while the outcome is unknown.
            result text,
            -- When the result was last stored, resolved or returned. Its retention counts from this time. While the call blocks a
            -- message, this is 'infinity', so that the prune keeps the call and an index finds it.
            used_at timestamptz,
            -- `text`, `json`, or `missing` if the result is empty because it could not be stored. If the kind is null,
            -- an earlier release has stored the result, and only the handler knows whether it is text or JSON.
            result_kind text,
            -- The scope of the message's key, such as a tenant. It is null unless the key strategy reads it from the message.
            scope text COLLATE "C",
            -- The fingerprint of the call's request. A record without one matches any request.
            request_hash bytea,
            -- The key of the message that made the call. Both columns are null if a release before 0.3 made it.
            message_source text COLLATE "C",
            message_id text COLLATE "C",
            -- Whether the call or its check wrote in the message's transaction. A retry would skip that write, so it must fail.
            has_written boolean NOT NULL DEFAULT false,
            -- The latest run of its own message that has reached the call.
            reached_by xid8,
            -- True if the call is independent, or an operator has accepted that its message skips it. Otherwise it is null.
            may_skip boolean,
            -- Why the call has made a message fail: 'changed', 'wrote' or 'skipped'.
            block_reason text,
            -- The ID that a later release of the handler has given to this call, which was made without one. The row keeps its own
            -- `id`, so that it is still found after a rollback. It is empty if no ID may use the call. For links, see above.
            linked_id text COLLATE "C",
            PRIMARY KEY (id, name, consumer)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.02);
        CREATE INDEX inbox_call_attempt ON lambda_inbox.inbox_call (attempt) WHERE result IS NULL;
        CREATE INDEX inbox_call_unknown ON lambda_inbox.inbox_call (consumer, started_at) WHERE result IS NULL;
        CREATE INDEX inbox_call_used_at ON lambda_inbox.inbox_call (consumer, used_at) WHERE used_at IS NOT NULL;
    END IF;
END $$;

-- calls_of_message() is only slower without this index. So we don't build it on a table of more than 32 MB, where it would block calls
-- for long enough to lose their results. The statement that builds it concurrently is in docs/upgrading-older-releases.md.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call_message') IS NULL AND pg_relation_size('lambda_inbox.inbox_call') <= 32 * 1024 * 1024 THEN
        CREATE INDEX inbox_call_message ON lambda_inbox.inbox_call (message_id) WHERE message_id IS NOT NULL;
    END IF;
END $$;

-- Returns the ID of a message's calls that have none of their own: `key:SOURCE#MESSAGE_ID`. A # in the source is escaped, so that
-- different keys never give the same ID. This format must never change, because stored calls are found by it.
CREATE OR REPLACE FUNCTION lambda_inbox.default_call_id(source text, id text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT 'key:' || replace(replace(source, '%', '%25'), '#', '%23') || '#' || lambda_inbox.stored_id(id)
$$;

-- Returns the prefix of the IDs of a message's headers and links. It is a hash, because a key may be personal data, and may be the start of another key.
CREATE OR REPLACE FUNCTION lambda_inbox.call_prefix(source text, id text) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN 'key:#' || left(encode(sha256(convert_to(lambda_inbox.default_call_id(source, id), 'UTF8')), 'hex'), 32);
END $$;

-- Lists the consumers that have calls, by jumping through two indexes. It goes backwards, because the prune's dead rows come first.
CREATE OR REPLACE FUNCTION lambda_inbox.consumers_with_calls() RETURNS SETOF text
LANGUAGE sql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
    WITH RECURSIVE consumers (name) AS (
        -- This sorts after every valid name.
        SELECT '~' COLLATE "C"
        UNION ALL SELECT greatest(
            (SELECT consumer FROM lambda_inbox.inbox_call WHERE used_at IS NOT NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1),
            (SELECT consumer FROM lambda_inbox.inbox_call WHERE result IS NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1))
        FROM consumers WHERE name IS NOT NULL
    )
    SELECT name FROM consumers WHERE name < '~'
$$;

-- Sets the consumer's bit in the sequence inbox_callers, before its first call. Consumers whose bit is clear have no calls, so their
-- messages skip the search for them. A sequence is read much faster than a table, and no snapshot hides its changes. If two names have
-- the same bit, the only cost is that search. The receive count cannot replace this, because a resend or a redrive starts at one.
CREATE OR REPLACE FUNCTION lambda_inbox.note_caller(consumer text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    mask bigint := 1::bigint << (hashtext(consumer) & 63);
BEGIN
    IF pg_sequence_last_value('lambda_inbox.inbox_callers') & mask = 0 THEN
        PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_callers', 0));
        PERFORM setval('lambda_inbox.inbox_callers', pg_sequence_last_value('lambda_inbox.inbox_callers') | mask);
    END IF;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_callers') IS NULL THEN
        CREATE SEQUENCE lambda_inbox.inbox_callers MINVALUE -9223372036854775808;
        PERFORM setval('lambda_inbox.inbox_callers', 0);
    END IF;
    PERFORM lambda_inbox.note_caller(name) FROM lambda_inbox.consumers_with_calls() AS name;
END $$;

-- Lists the calls that a message has made, that it may not skip, and that `run` has not reached. With a null `run`, none is reached.
CREATE OR REPLACE FUNCTION lambda_inbox.unreached_calls(consumer text, source text, id text, run xid8)
RETURNS TABLE (call_id text, name text, attempt uuid, started_at timestamptz, is_unknown boolean)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    prefix text := lambda_inbox.call_prefix($2, $3);
    link record;
BEGIN
    -- No index serves IS TRUE, so the planner uses the primary key.
    RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM lambda_inbox.inbox_call AS c
    WHERE c.id = lambda_inbox.default_call_id($2, $3) AND (c.consumer = $1 AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    FOR link IN SELECT c.linked_id, c.scope FROM lambda_inbox.inbox_call AS c
        WHERE c.id > prefix || '/' AND c.id < prefix || '0' AND (c.consumer = $1 AND c.name = '') IS TRUE
    LOOP
        -- Another message may have made the call since, if this one's attempt was not done.
        RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM lambda_inbox.inbox_call AS c
        WHERE (c.id, c.name) = (link.linked_id, link.scope)
            AND ((c.consumer, c.message_source, c.message_id) = ($1, $2, lambda_inbox.stored_id($3))
                AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    END LOOP;
END $$;

-- Locks and returns a message's newest header, or nulls. The ID of a header is the prefix, a dot and a serial number.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call_header(
    consumer text, prefix text, OUT id text, OUT reached_by xid8, OUT result text, OUT updates float8
) LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', $1, prefix), 0));
    SELECT c.id, c.reached_by, c.result, c.check_after_seconds INTO id, reached_by, result, updates FROM lambda_inbox.inbox_call AS c
    WHERE c.id > prefix || '.' AND c.id < prefix || '/' AND (c.consumer = $1) IS TRUE
    ORDER BY c.id DESC LIMIT 1 FOR UPDATE;
END $$;

-- Returns whether a message has calls that it must reach. It runs in the message's transaction, after the claim. It doesn't check its
-- caller, because the handler may have changed the role.
CREATE OR REPLACE FUNCTION lambda_inbox.find_earlier_calls(consumer text, source text, id text) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    prefix text := lambda_inbox.call_prefix($2, $3);
    header record;
    has_calls boolean;
BEGIN
    -- A plain SELECT could miss a call of the delivery that held the key before us. So we wait for a begin_call() that is still
    -- committing. Above READ COMMITTED, the lock or the INSERT raises a serialization failure if a header is newer than our snapshot.
    IF current_setting('transaction_read_only') = 'off' THEN
        header := lambda_inbox.lock_call_header($1, prefix);
        IF header.id IS NULL AND current_setting('transaction_isolation') <> 'read committed' THEN
            INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result)
            VALUES ($1, '', prefix || '.00000000', gen_random_uuid(), now(), 0, '') ON CONFLICT DO NOTHING;
        END IF;
    END IF;
    has_calls := EXISTS (SELECT FROM lambda_inbox.unreached_calls($1, $2, $3, NULL));
    -- This undoes the INSERT and releases the locks, for which this run's own calls would wait.
    RAISE SQLSTATE 'LI000';
EXCEPTION WHEN SQLSTATE 'LI000' THEN
    RETURN has_calls;
END $$;

-- Returns whether a consumer's bit is set, or null if the caller may not read it. See note_caller().
CREATE OR REPLACE FUNCTION lambda_inbox.may_have_calls(consumer text) RETURNS boolean LANGUAGE sql AS $$
    SELECT CASE WHEN has_sequence_privilege('lambda_inbox.inbox_callers'::regclass::oid, 'SELECT')
        THEN (pg_sequence_last_value('lambda_inbox.inbox_callers') >> (hashtext(consumer) & 63))::bit = B'1' END
$$;

-- Like find_earlier_calls(), but almost free for a consumer without calls. A prepared statement saves a little more by repeating this
-- condition, but in any other statement, inlining may_have_calls() would cost far more than this function.
CREATE OR REPLACE FUNCTION lambda_inbox.has_earlier_calls(consumer text, source text, id text) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF NOT lambda_inbox.may_have_calls(consumer) THEN
        RETURN false;
    END IF;
    RETURN lambda_inbox.find_earlier_calls(consumer, source, id);
END $$;

-- Replaces prove() if a handler of Node or Python has not called `once`, and also fails with LI001 if its message has earlier calls.
-- It repeats the usual case of prove(), because a second function call would slow down every message.
CREATE OR REPLACE FUNCTION lambda_inbox.prove_without_calls(transaction_id text, looks_for_writes boolean, consumer text, source text, id text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    unused text;
BEGIN
    IF pg_current_xact_id_if_assigned()::text = transaction_id THEN
        IF NOT lambda_inbox.may_have_calls(consumer) THEN
            NULL;
        ELSIF lambda_inbox.find_earlier_calls(consumer, source, id) THEN
            RAISE SQLSTATE 'LI001' USING MESSAGE = 'this attempt has not reached an earlier call of its message: see `inboxctl calls`';
        END IF;
        IF NOT looks_for_writes THEN
            unused := set_config('inbox.proven', transaction_id, true);
            RETURN 'proven';
        END IF;
    END IF;
    RETURN lambda_inbox.prove(transaction_id, looks_for_writes);
END $$;

-- Fails unless the caller may record calls.
CREATE OR REPLACE FUNCTION lambda_inbox.check_call_privilege() RETURNS void LANGUAGE plpgsql STABLE AS $$
DECLARE
    caller name := coalesce(nullif(current_setting('role'), 'none')::name, session_user);
BEGIN
    IF NOT has_table_privilege(caller, 'lambda_inbox.inbox', 'INSERT')
        AND has_table_privilege(caller, to_regclass('lambda_inbox.inbox_by_time'), 'INSERT') IS NOT TRUE
    THEN
        RAISE insufficient_privilege USING MESSAGE = 'recording a call requires the INSERT privilege on the table inbox';
    END IF;
END $$;

-- Marks the calls that `run` has skipped, so that an operator sees them. Returns JSON with the `reason` why its message fails, which is
-- null if there are none. The libraries only call this when a run is about to fail, and never in the message's transaction.
CREATE OR REPLACE FUNCTION lambda_inbox.mark_skipped_calls(consumer text, source text, id text, run xid8) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
DECLARE
    skipped record;
    reason text;
BEGIN
    PERFORM lambda_inbox.check_call_privilege();
    FOR skipped IN SELECT * FROM lambda_inbox.unreached_calls($1, $2, $3, $4) AS c ORDER BY c.started_at LOOP
        UPDATE lambda_inbox.inbox_call AS c SET block_reason = 'skipped', used_at = CASE WHEN c.result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (c.id, c.name, c.consumer) = (skipped.call_id, skipped.name, $1);
        reason := coalesce(reason, format(
            'this attempt has not reached the earlier call %s. %sTo continue, run `inboxctl calls accept %s`, which also allows new '
            'calls, such as a second charge. Only after the message has committed without this call, book it, or undo it and run '
            '`inboxctl calls not-done --replace`. The option `independent` lets future messages skip it, but is only safe for IDs from '
            'the body, and not for a fallback',
            to_json(skipped.name), CASE WHEN skipped.is_unknown THEN 'First resolve it with `inboxctl calls`. ' END, skipped.attempt));
    END LOOP;
    RETURN json_build_object('reason', reason);
END $$;

-- The first step of begin_call() and end_call(). It validates the caller and the arguments, locks the call, and makes the COMMIT wait
-- for the disk and the synchronous standbys. It returns the ID of the call's row. If `id` is null, the call belongs to its message.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call(consumer text, name text, id text, message_source text, message_id text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    call_id text := lambda_inbox.stored_id(coalesce(id, message_id));
    default_id text := lambda_inbox.default_call_id(message_source, message_id);
BEGIN
    PERFORM lambda_inbox.check_call_privilege();
    -- A transaction that holds a claim has written its key.
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RAISE active_sql_transaction USING MESSAGE = 'a call cannot be recorded in a transaction that has already written, such as '
            'the message''s, because a rollback would erase the record: once needs a second connection, such as a spare one in a pool';
    ELSIF (consumer <> '' AND btrim(name) <> '' AND octet_length(name) <= 128 AND btrim(call_id) <> '' AND octet_length(call_id) <= 512
        AND (id IS NOT NULL OR octet_length(message_source) <= 512)) IS NOT TRUE
    THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'a call needs a name of 1 to 128 bytes and an ID of 1 to 512 bytes, such as ''charge'' and the order''s ID from the body';
    -- Such an ID could reach another tenant's call. An operator passes it without a message, to record that call.
    ELSIF id LIKE 'key:%#%' AND message_id IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'an ID of the form key:SCOPE#ID is reserved for calls without an ID: give it a prefix';
    -- The same test as in claim().
    ELSIF call_id LIKE '%000000000000%' AND call_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'the call''s ID is an all-zero UUID, which does not tell calls apart: let the producer set a real ID';
    END IF;
    IF id IS NULL THEN
        call_id := default_id;
    END IF;
    -- A row lock is not enough. If a caller gives up on begin_call(), its end_call() must wait for an INSERT that it cannot see yet.
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', consumer, name, call_id), 0));
    PERFORM lambda_inbox.flush();
    PERFORM FROM lambda_inbox.inbox_call AS c WHERE (c.id, c.name, c.consumer) = (default_id, $2, $1) AND c.linked_id = call_id;
    RETURN CASE WHEN FOUND THEN default_id ELSE call_id END;
END $$;

-- The second step of begin_call(). It notes that `run` has reached the call, and returns how many `unreached` calls remain, or a
-- `refusal`. If the call has gained an ID since its message made it, `call_id` becomes the ID of that earlier row.
CREATE OR REPLACE FUNCTION lambda_inbox.reach_call(
    consumer text, name text, has_id boolean, request_hash bytea, message_source text, message_id text, run xid8,
    INOUT call_id text, OUT unreached integer, OUT refusal text
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    prefix text := lambda_inbox.call_prefix($5, $6);
    header record;
    default_id text := lambda_inbox.default_call_id($5, $6);
    counted integer;
    is_required boolean;
BEGIN
    -- Set the bit and lock the header before checking that the message's transaction is open, so that any later delivery waits for us in
    -- find_earlier_calls().
    PERFORM lambda_inbox.note_caller($1);
    header := lambda_inbox.lock_call_header($1, prefix);
    -- asyncpg cannot read its transaction's ID without a round trip, so it passes a larger number, on which it holds a lock. A real ID
    -- can be in the future too, after a failover.
    IF (CASE WHEN run < pg_current_xact_id() THEN pg_xact_status(run) IS DISTINCT FROM 'in progress'
        ELSE pg_try_advisory_xact_lock_shared(run::text::bigint) END)
    THEN
        refusal := 'its message''s transaction has ended';
        RETURN;
    END IF;

    IF run IS NULL THEN
        NULL;
    ELSIF NOT has_id THEN
        -- The handler still makes the call without an ID, so an equal call with an ID must get a row of its own.
        UPDATE lambda_inbox.inbox_call SET linked_id = CASE WHEN reached_by = run THEN '' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND linked_id <> ''
        RETURNING CASE WHEN reached_by = run THEN 'a call with an ID and the same request has used its stored result. The next delivery treats '
            'them as two calls' END INTO refusal;
    ELSIF NOT EXISTS (SELECT FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1)) THEN
        UPDATE lambda_inbox.inbox_call SET linked_id = call_id
        WHERE (id, name, consumer) = (default_id, $2, $1) AND request_hash = $4 AND linked_id IS NULL AND reached_by IS DISTINCT FROM run;
        call_id := CASE WHEN FOUND THEN default_id ELSE call_id END;
    END IF;
    UPDATE lambda_inbox.inbox_call SET reached_by = run
    WHERE (id, name, consumer) = (call_id, $2, $1) AND run IS NOT NULL AND reached_by IS DISTINCT FROM run
        AND (id = default_id OR (message_source, message_id) = ($5, lambda_inbox.stored_id($6))) IS TRUE
    RETURNING may_skip IS NULL INTO is_required;

    -- Before the last call, we count again, because a call may have been reached that was not counted, such as one without a link.
    counted := CASE WHEN header.reached_by = run THEN header.result::integer END;
    unreached := CASE WHEN is_required IS NOT TRUE THEN counted WHEN counted > 1 THEN counted - 1 WHEN counted = 0 THEN 0 END;
    IF unreached IS NULL AND run IS NOT NULL THEN
        unreached := (SELECT count(*) FROM lambda_inbox.unreached_calls($1, $5, $6, run));
    END IF;
    UPDATE lambda_inbox.inbox_call SET reached_by = run, result = coalesce(unreached, 0), used_at = clock_timestamp(),
        check_after_seconds = check_after_seconds + 1
    WHERE (id, name, consumer) = (header.id, '', $1);
    -- The message's open transaction keeps Postgres from removing a header's old row versions, so a new header keeps the lookups fast.
    IF header.id IS NULL OR header.updates >= 16 THEN
        INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, reached_by)
        VALUES ($1, '', prefix || '.' || to_char(coalesce(right(header.id, 8)::integer + 1, 0), 'FM00000000'), gen_random_uuid(), now(), 0,
            coalesce(unreached, 0), clock_timestamp(), run)
        -- Above READ COMMITTED, this turns a concurrent INSERT into a serialization failure, which the libraries retry.
        ON CONFLICT DO NOTHING;
    END IF;
END $$;

-- Decides whether the caller may make a call, and if so, records `attempt`. `replaces` is an earlier attempt for which `check` has
-- reported that the service did not act. A caller that has no time for a call passes a null `attempt`, and one that shares the call
-- with other scopes passes a null `scope`. The next three arguments fill the columns with the same names. Release 0.3 passes no
-- `run`, so it is not held to its earlier calls, but its calls are linked for later runs.
--
-- Returns JSON with a `state`. Unless the run fails, `has_caught_up` says whether it has now reached all earlier calls.
--
--   call         The attempt is recorded. Make the call once this query has committed.
--   done         The call has a `result` of the given `kind`. An operator needs its `attempt` to replace that result.
--   retry        The call must not be made now, for the given `reason`.
--   behind       The call is new, and the run has not caught up. Wait for concurrent calls, and then try again or fail.
--   unknown      The outcome of an earlier `attempt` is unknown. Ask `check`, or fail permanently with the `reason`. If there is a
--                `reason_not_to_repeat`, retry with that reason instead of running a check that repeats the request.
--   other_scope  The record belongs to another scope. Fail permanently with the `reason`.
--   refused      The request has changed, or the call has written. Fail permanently with the `reason`, and don't ask `check`.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_call(
    consumer text, name text, id text, attempt uuid, check_after_seconds float8, replaces uuid, scope text DEFAULT NULL,
    request_hash bytea DEFAULT NULL, message_source text DEFAULT NULL, message_id text DEFAULT NULL, run xid8 DEFAULT NULL,
    is_independent boolean DEFAULT false
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3, $9, $10);
    -- A long ID would push the commands out of the 500 characters that `inboxctl causes` shows.
    shown_id text := lambda_inbox.stored_id(coalesce($3, $10));
    label text := format('the call %s for %s', to_json($2), to_json(CASE WHEN length(shown_id) > 80 THEN left(shown_id, 77) || '...' ELSE shown_id END));
    stored record;
    seconds_left float8;
    unreached integer;
    refusal text;
BEGIN
    -- The upper limit catches most values that were meant as milliseconds.
    IF ($5 BETWEEN 0 AND 43200) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the delay before a check must be 0 to 43200 seconds, but is %s', $5);
    END IF;
    IF $9 IS NOT NULL AND $10 IS NOT NULL THEN
        SELECT * INTO call_id, unreached, refusal FROM lambda_inbox.reach_call($1, $2, $3 IS NOT NULL, $8, $9, $10, run, call_id);
    END IF;
    IF refusal IS NOT NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', label || ' was not made, because ' || refusal);
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) FOR UPDATE;
    IF stored.scope <> $7 THEN
        RETURN json_build_object('state', 'other_scope', 'reason', format(
            '%s was recorded for the scope %s, but this message has the scope %s, so the call was not made: if the scopes are tenants, '
            'put the tenant in the call''s ID as docs/guide/calling-services.md describes, and if they share the call on purpose, enable '
            'its option `shared`', label, to_json(stored.scope), to_json($7)));
    ELSIF stored.has_written OR stored.request_hash <> $8 THEN
        UPDATE lambda_inbox.inbox_call SET block_reason = CASE WHEN has_written THEN 'wrote' ELSE 'changed' END,
            used_at = CASE WHEN result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (id, name, consumer) = (call_id, $2, $1);
        RETURN json_build_object('state', 'refused', 'reason', label || CASE
            WHEN stored.has_written THEN ' or its check has written in the message''s transaction, which a retry would skip. '
            ELSE ' was not repeated, because an earlier attempt had a different request. '
        END || format(CASE
            WHEN stored.result IS NOT NULL THEN 'To store the earlier result with the handler''s current values, run '
                '`inboxctl calls accept %1$s`'
            ELSE 'Search the service by customer and time, run `inboxctl calls not-done %1$s`, or `inboxctl calls done %1$s --result VALUE` '
                'and `inboxctl calls accept %1$s`'
        END, stored.attempt) || ', and redrive the message. ' || CASE
            WHEN stored.has_written THEN 'First move that write before or after once, or into inbox.outside'
            ELSE 'A retry must send the same values, so take them from the message, and do not omit any: see '
                '"Values from your database" in docs/guide/calling-services.md'
        END);
    ELSIF stored.result IS NOT NULL OR stored.block_reason IS NOT NULL THEN
        -- A skipped call keeps blocking its own message if another message uses it.
        UPDATE lambda_inbox.inbox_call SET block_reason = NULL, used_at = CASE WHEN result IS NOT NULL THEN clock_timestamp() END
        WHERE (id, name, consumer) = (call_id, $2, $1)
            AND (block_reason = 'skipped' AND (message_source, message_id) <> ($9, lambda_inbox.stored_id($10))) IS NOT TRUE;
    END IF;
    IF stored.result IS NOT NULL THEN
        RETURN json_build_object('state', 'done', 'result', stored.result, 'kind', stored.result_kind, 'attempt', stored.attempt,
            'has_caught_up', unreached = 0);
    ELSIF stored.attempt IS NOT NULL AND stored.attempt IS DISTINCT FROM $4 THEN
        -- If a deployment has changed the delay, the longer one applies.
        seconds_left := greatest(stored.check_after_seconds, $5) - date_part('epoch', clock_timestamp() - stored.started_at);
        IF seconds_left > 0 THEN
            RETURN json_build_object('state', 'retry', 'reason', format(
                '%s was not repeated, because an earlier attempt has no result and may be running for another %s s', label, ceil(seconds_left)));
        ELSIF stored.attempt IS DISTINCT FROM $6 THEN
            RETURN json_build_object('state', 'unknown', 'attempt', stored.attempt, 'has_caught_up', unreached = 0, 'reason', format(
                'the outcome of %s is unknown, so ask the service, run `inboxctl calls done %2$s --result VALUE` or '
                '`inboxctl calls not-done %2$s`, and redrive the message. Use --result-json if the result is not a string', label, stored.attempt),
                'reason_not_to_repeat', CASE
                    WHEN $3 IS NOT NULL AND (stored.message_source, stored.message_id) IS DISTINCT FROM ($9, lambda_inbox.stored_id($10))
                    THEN label || ' was not repeated, because its outcome is unknown and it was made by another message, which has its own '
                        'idempotency key. `inboxctl calls` shows that message. If it will not be retried or redriven, resolve the call there'
                END);
        END IF;
    END IF;
    IF $4 IS NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', format(
            '%s was not started, because it might not finish before the function''s timeout', label));
    ELSIF unreached > 0 AND stored.reached_by IS DISTINCT FROM run THEN
        -- Even an independent call waits if its message has skipped a call. Somebody may have enabled the option to clear that error,
        -- and the new call may then repeat the skipped one.
        IF NOT is_independent OR EXISTS (
            SELECT FROM lambda_inbox.unreached_calls($1, $9, $10, run) AS u, LATERAL (
                SELECT FROM lambda_inbox.inbox_call AS c
                WHERE (c.id, c.name) = (u.call_id, u.name) AND (c.consumer = $1 AND c.block_reason = 'skipped') IS TRUE LIMIT 1) AS c
        ) THEN
            RETURN json_build_object('state', 'behind');
        END IF;
    END IF;
    INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, scope, request_hash, message_source, message_id,
        reached_by, may_skip)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5, $7, $8, $9, lambda_inbox.stored_id($10), run, nullif(is_independent, false))
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5, scope = $7,
        request_hash = $8, message_source = $9, message_id = excluded.message_id, reached_by = run, may_skip = excluded.may_skip,
        block_reason = NULL
    -- A plain INSERT, such as a copy of another consumer's calls, doesn't take the lock, and may have added a row since the SELECT.
    WHERE inbox_call.attempt = stored.attempt;
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = label || ' was recorded concurrently';
    ELSIF call_id <> lambda_inbox.default_call_id($9, $10) AND NOT is_independent THEN
        INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, linked_id, scope)
        SELECT $1, '', lambda_inbox.call_prefix($9, $10) || '/' || left(encode(hash, 'hex'), 32), gen_random_uuid(), now(), 0, '',
            clock_timestamp(), call_id, $2
        FROM sha256(convert_to(json_build_array(call_id, $2)::text, 'UTF8')) AS hash
        ON CONFLICT (id, name, consumer) DO UPDATE SET used_at = excluded.used_at;
    END IF;
    RETURN json_build_object('state', 'call', 'has_caught_up', unreached = 0);
END $$;

-- Stores a call's result, which is UTF-8, and returns JSON with the stored `result` and its `kind`. The first result stays. A result
-- that cannot be stored is recorded as missing, because the service has still acted. A null result means that the service has not
-- acted, and deletes the attempt.
--
-- `has_written` records that the call or its check wrote in the message's transaction. With a null result, the outcome then stays as it is.
CREATE OR REPLACE FUNCTION lambda_inbox.end_call(
    consumer text, name text, id text, attempt uuid, result bytea, kind text DEFAULT NULL, scope text DEFAULT NULL,
    request_hash bytea DEFAULT NULL, message_source text DEFAULT NULL, message_id text DEFAULT NULL, has_written boolean DEFAULT false
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3, $9, $10);
    new_result text;
    new_kind text := $6;
    stored record;
BEGIN
    IF $6 NOT IN ('text', 'json', 'missing') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text, json or missing';
    ELSIF $5 IS NULL AND $11 THEN
        UPDATE lambda_inbox.inbox_call SET has_written = true, block_reason = 'wrote',
            used_at = CASE WHEN result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND (scope <> $7) IS NOT TRUE;
        RETURN json_build_object('result', NULL);
    ELSIF $5 IS NULL THEN
        -- No index serves IS TRUE, so the planner uses the primary key.
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) AND (attempt = $4 AND result IS NULL) IS TRUE;
        RETURN json_build_object('result', NULL);
    END IF;
    BEGIN
        new_result := CASE WHEN octet_length($5) <= 256 * 1024 THEN convert_from($5, 'UTF8') END;
    EXCEPTION WHEN data_exception THEN
        new_result := NULL;
    END;
    IF new_result IS NULL THEN
        new_result := '';
        new_kind := 'missing';
    END IF;
    -- A late result counts even if its attempt has been replaced or deleted, unless another scope has recorded the call since.
    INSERT INTO lambda_inbox.inbox_call AS c (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, result_kind, scope,
        request_hash, message_source, message_id, has_written, block_reason)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, new_result, CASE WHEN $11 THEN 'infinity' ELSE clock_timestamp() END, new_kind, $7,
        $8, $9, lambda_inbox.stored_id($10), $11, CASE WHEN $11 THEN 'wrote' END)
    ON CONFLICT (id, name, consumer) DO UPDATE SET result = coalesce(c.result, new_result),
        used_at = CASE WHEN c.block_reason IS NULL THEN excluded.used_at ELSE 'infinity' END,
        block_reason = coalesce(excluded.block_reason, c.block_reason),
        result_kind = CASE WHEN c.result IS NULL THEN new_kind ELSE c.result_kind END,
        request_hash = CASE WHEN c.result IS NULL THEN coalesce($8, c.request_hash) ELSE c.request_hash END,
        has_written = c.has_written OR $11
    WHERE (c.scope <> $7) IS NOT TRUE
    RETURNING c.result, c.result_kind INTO stored;
    IF NOT FOUND THEN
        RETURN json_build_object('result', new_result, 'kind', new_kind);
    END IF;
    RETURN json_build_object('result', stored.result, 'kind', stored.result_kind);
END $$;

-- Lists the calls that have no result, by consumer and oldest first. The first two arguments are optional filters. A call may still be
-- running before its `running_until`.
CREATE OR REPLACE FUNCTION lambda_inbox.unknown_calls(only_consumer text DEFAULT NULL, only_attempt uuid DEFAULT NULL, max_rows integer DEFAULT 1000)
RETURNS TABLE (
    consumer text, name text, id text, attempt uuid, started_at timestamptz, running_until timestamptz, message_source text, message_id text
)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.started_at + make_interval(secs => c.check_after_seconds),
        c.message_source, c.message_id
    FROM (
        (SELECT * FROM lambda_inbox.inbox_call AS c WHERE $2 IS NULL AND c.result IS NULL AND ($1 IS NULL OR c.consumer = $1)
        ORDER BY c.consumer, c.started_at LIMIT $3)
        UNION ALL
        SELECT * FROM lambda_inbox.inbox_call AS c WHERE c.attempt = $2 AND c.result IS NULL AND (c.consumer = $1) IS NOT FALSE
    ) AS c;
END $$;

-- Lists the calls that have a result and still block a message, with the `reason`: 'changed', 'wrote' or 'skipped'.
CREATE OR REPLACE FUNCTION lambda_inbox.blocking_calls(only_consumer text DEFAULT NULL, max_rows integer DEFAULT 1000)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text, reason text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, c.block_reason
    FROM lambda_inbox.consumers_with_calls() AS caller, LATERAL (
        SELECT * FROM lambda_inbox.inbox_call AS c WHERE c.consumer = caller AND c.used_at = 'infinity' LIMIT $2
    ) AS c WHERE (caller = $1) IS NOT FALSE ORDER BY c.consumer, c.started_at LIMIT $2;
END $$;

-- Lists up to `max_rows` calls that messages with this ID have made, oldest first, and without their results. The `outcome` is 'done',
-- 'running' or 'unknown'.
CREATE OR REPLACE FUNCTION lambda_inbox.calls_of_message(only_message_id text, max_rows integer)
RETURNS TABLE (consumer text, message_source text, name text, id text, attempt uuid, started_at timestamptz, outcome text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.message_source, c.name, c.id, c.attempt, c.started_at, CASE
        WHEN c.result IS NOT NULL THEN 'done'
        WHEN now() < c.started_at + make_interval(secs => c.check_after_seconds) THEN 'running'
        ELSE 'unknown' END
    FROM lambda_inbox.inbox_call AS c WHERE c.message_id = lambda_inbox.stored_id($1) ORDER BY c.started_at LIMIT $2;
END $$;

-- Records what an operator has found out about an attempt. If the service has acted, pass true, the result and its kind ('text' or
-- 'json'), and `once` returns that result from now on. If it has not, pass only false, and the next delivery makes the call.
CREATE OR REPLACE FUNCTION lambda_inbox.resolve_call(attempt uuid, is_done boolean, result text DEFAULT '', kind text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off
SET plan_cache_mode = force_custom_plan AS $$
#variable_conflict use_column
DECLARE
    stored record;
    seconds_left float8;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'resolving a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF is_done IS NULL OR $3 IS NULL OR NOT is_done AND $3 <> '' THEN
        RAISE invalid_parameter_value USING MESSAGE = 'pass true and the result if the service has acted, or false and no result if it has not';
    ELSIF is_done AND $3 = '' AND $4 IS NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'pass the result that the call returns, or if that is an empty string, also pass the kind text';
    ELSIF $4 NOT IN ('text', 'json') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text or json';
    ELSIF octet_length(convert_to($3, 'UTF8')) > 256 * 1024 THEN
        RAISE invalid_parameter_value USING MESSAGE = 'a result can have at most 256 KiB';
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE attempt = $1 AND result IS NULL FOR UPDATE;
    seconds_left := stored.check_after_seconds - date_part('epoch', clock_timestamp() - stored.started_at);
    IF NOT FOUND THEN
        RAISE no_data_found USING MESSAGE = format(
            'no call with an unknown outcome has the attempt %s: it may have been resolved or replaced, so list the calls again', $1);
    ELSIF seconds_left > 0 THEN
        RAISE object_in_use USING MESSAGE = format(
            'the attempt %s may still be running: wait %s s, and then ask the service again', $1, ceil(seconds_left));
    ELSIF is_done THEN
        UPDATE lambda_inbox.inbox_call SET result = $3, result_kind = $4,
            used_at = CASE WHEN block_reason IS NULL THEN clock_timestamp() ELSE 'infinity' END
        WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    ELSE
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    END IF;
    PERFORM lambda_inbox.flush();
END $$;

-- Replaces the empty result of a call that is done, or with `may_overwrite` any result. Returns the call, or no row if there is none.
-- This rare repair reads the whole table, because an index on every attempt would slow down each call, and block calls while it is built.
CREATE OR REPLACE FUNCTION lambda_inbox.replace_result(
    only_attempt uuid, new_result text, may_overwrite boolean DEFAULT false, only_consumer text DEFAULT NULL, kind text DEFAULT NULL
) RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    stored record;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'replacing a result requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF kind NOT IN ('text', 'json') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text or json';
    ELSIF (octet_length(convert_to(new_result, 'UTF8')) <= 256 * 1024 AND (new_result <> '' OR kind = 'text')) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the new result can have at most 256 KiB, and only text can be empty';
    END IF;
    -- No constraint makes an attempt unique, so a copied call can have several rows.
    FOR stored IN SELECT * FROM lambda_inbox.inbox_call AS c
        WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        IF stored.result <> '' AND may_overwrite IS NOT TRUE THEN
            RAISE object_not_in_prerequisite_state USING MESSAGE = format(
                'the attempt %s already has a result: to overwrite it, pass --replace to inboxctl', only_attempt);
        END IF;
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET result = new_result, result_kind = kind, used_at = greatest(c.used_at, clock_timestamp())
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Deletes a call that has a result, because the service has not acted after all. Returns the call, or no row if there is none.
-- Like replace_result(), this reads the whole table.
CREATE OR REPLACE FUNCTION lambda_inbox.undo_call(only_attempt uuid, only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'undoing a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY DELETE FROM lambda_inbox.inbox_call AS c
    WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE
    RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id;
    PERFORM lambda_inbox.flush();
END $$;

-- Lets messages continue without a call that they have skipped, or with the result of a call whose request has changed or that has
-- written. Returns the calls with the `reason` why they were blocking, and accepts nothing but that reason. It is null if a call blocks
-- nothing, for example because a retry has reached the call since an error asked to accept it.
--
-- A call without a result is left out, because its check would search for the new request, find nothing, and call again. This reads the
-- whole table once.
CREATE OR REPLACE FUNCTION lambda_inbox.accept_calls(attempts uuid[], only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET plan_cache_mode = force_custom_plan AS $$
DECLARE
    stored record;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'accepting a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    FOR stored IN SELECT c.id, c.name, c.consumer, c.block_reason, (c.block_reason <> 'skipped') IS TRUE AS is_refused
        FROM lambda_inbox.inbox_call AS c
        WHERE c.attempt = ANY (attempts) AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET block_reason = NULL, used_at = clock_timestamp(),
            may_skip = CASE WHEN stored.block_reason = 'skipped' THEN true ELSE c.may_skip END,
            has_written = c.has_written AND NOT stored.is_refused, request_hash = CASE WHEN NOT stored.is_refused THEN c.request_hash END
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, stored.block_reason;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Accepts one call, and explains why a call without a result is rejected.
CREATE OR REPLACE FUNCTION lambda_inbox.accept_call(only_attempt uuid, only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id
    FROM lambda_inbox.accept_calls(ARRAY[only_attempt], only_consumer) AS c;
    IF EXISTS (SELECT FROM lambda_inbox.unknown_calls(only_consumer, only_attempt)) THEN
        RAISE no_data_found USING MESSAGE = format(
            'the attempt %1$s has no result: find out whether the service has acted, and run `inboxctl calls done %1$s --result VALUE` '
            'or `inboxctl calls not-done %1$s`', only_attempt);
    END IF;
END $$;

-- migrations/08_prune.sql

-- These functions delete expired keys, results, failures and sent messages, and read the figures for the prune's metrics. pg_cron calls
-- them directly, and the prune functions of all languages through 08_prune_run.sql. See docs/guide/pruning.md.
--
-- Statistics are missing after a restore, and don't reflect a new consumer or a sudden backlog. So the functions' settings make Postgres
-- read an index in its order. That inflates the estimated costs, so they also disable JIT.

-- Each prune records whose keys it deletes, and after how long. A prune of all consumers can then keep another deployment's keys for that
-- long, and a prune with a wrong consumer name can detect that nobody prunes the real consumer.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_retention') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_retention (
            -- '*' stands for a prune of all consumers.
            consumer text COLLATE "C" PRIMARY KEY,
            -- The retention, without the 12 hours that each prune adds. Both columns are null if no prune has listed the consumer.
            seconds float8,
            declared_at timestamptz,
            -- The last Lambda function that has listed the consumer, and when that function last finished a run.
            function_name text COLLATE "C",
            reported_at timestamptz,
            -- The time of the newest deleted key. The redrive checks this, because a longer retention does not restore deleted keys.
            pruned_until timestamptz
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
    END IF;
END $$;

-- Returns whether the caller has DELETE on the table inbox. The functions that prune, list or resolve with the owner's privileges require
-- this, so that a prune's role needs no grant on their tables.
CREATE OR REPLACE FUNCTION lambda_inbox.may_delete_keys() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT has_table_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user), 'lambda_inbox.inbox', 'DELETE')
$$;

-- Validates a batch's arguments, and takes the advisory lock that serializes prunes. Returns false if the caller's lock_timeout expires
-- first. The lock lasts as long as the transaction, so a prune that crashes releases it.
CREATE OR REPLACE FUNCTION lambda_inbox.may_prune_now(consumers text[], max_rows integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF cardinality(consumers) = 0 OR EXISTS (SELECT FROM unnest(consumers) AS name WHERE coalesce(name, '') = '') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'name each consumer whose rows are to be deleted, such as ''{payments}''';
    END IF;
    IF (max_rows BETWEEN 0 AND 100000) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('max_rows is %L; take 1 to 100000, or 0 to count only', max_rows);
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda' || '_inbox/prune/' || (parse_ident('lambda_inbox.inbox'))[1], 0));
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false;
END $$;

-- Converts an interval to seconds, and rejects negative values, months and years. The prune counts in seconds, because a day can have 23
-- or 25 hours in the session's time zone.
CREATE OR REPLACE FUNCTION lambda_inbox.seconds_of(argument text, length interval) RETURNS float8
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF (length >= interval '0' AND extract(year FROM length) = 0 AND extract(month FROM length) = 0) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            '%s is %L; give days or hours, such as ''28 days'', and no months or years, whose length varies', argument, length);
    END IF;
    RETURN extract(epoch FROM length);
END $$;

-- Lists the consumers that remain to be pruned, each with the time at which to resume. `after` is a JSON array of a consumer and a time,
-- because JSON writes times in ISO 8601, whatever the session's date style.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_turns(consumers text[], after text) RETURNS TABLE (consumer text, since timestamptz)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT DISTINCT name COLLATE "C", CASE WHEN name = after::json ->> 0 THEN (after::json ->> 1)::timestamptz ELSE '-infinity' END
    FROM unnest(consumers) AS name WHERE name COLLATE "C" >= coalesce(after::json ->> 0, '') ORDER BY 1
$$;

-- Records a consumer's retention and the prune's progress in inbox_retention. A null argument keeps the stored value. The call is ignored
-- if the caller may not delete keys.
CREATE OR REPLACE FUNCTION lambda_inbox.note_prune(consumer text, seconds float8, pruned_until timestamptz) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO lambda_inbox.inbox_retention AS r (consumer, seconds, declared_at, pruned_until)
    SELECT $1, $2, CASE WHEN $2 IS NOT NULL THEN now() END, $3 WHERE lambda_inbox.may_delete_keys()
    ON CONFLICT (consumer) DO UPDATE SET seconds = coalesce(excluded.seconds, r.seconds),
        declared_at = coalesce(excluded.declared_at, r.declared_at), pruned_until = greatest(excluded.pruned_until, r.pruned_until)
$$;

-- Deletes up to `max_rows` results of calls that were last used by `cut_off`, starting at the cursor `after`. A null for `consumers` selects
-- all. With `waits_for_keys`, a result also stays if it is newer than its consumer's newest pruned key.
--
-- Returns JSON with the number of `rows`, and the cursor that it has `reached`. `next` is that cursor if results may remain, or else null.
-- Without the cursor, each batch would reread the deleted rows that an old snapshot, such as pg_dump's, keeps in the index.
CREATE OR REPLACE FUNCTION lambda_inbox.delete_results(
    consumers text[], cut_off timestamptz, waits_for_keys boolean, max_rows integer, after text
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    names text[] := ARRAY(SELECT consumer FROM lambda_inbox.prune_turns(consumers, after));
    first_name text := after::json ->> 0;
    current_name text COLLATE "C" := '';
    turn integer := 0;
    since timestamptz;
    until timestamptz;
    newest timestamptz;
    deleted bigint;
    total bigint := 0;
    reached text := after;
BEGIN
    WHILE total < max_rows AND cut_off IS NOT NULL AND lambda_inbox.may_delete_keys() LOOP
        turn := turn + 1;
        -- Without names, this jumps to the next consumer in the index. It never looks ahead, because that would read deleted rows.
        current_name := CASE WHEN consumers IS NOT NULL THEN names[turn] WHEN turn = 1 AND first_name IS NOT NULL THEN first_name ELSE (
            SELECT consumer FROM lambda_inbox.inbox_call WHERE used_at IS NOT NULL AND consumer > current_name ORDER BY consumer LIMIT 1
        ) END;
        EXIT WHEN current_name IS NULL;
        since := CASE WHEN current_name = first_name THEN after::json ->> 1 ELSE '-infinity' END;
        -- `cut_off` applies too, because the retention may have been increased since that key was pruned.
        until := CASE WHEN waits_for_keys IS FALSE THEN cut_off ELSE (
            SELECT least(pruned_until, cut_off) FROM lambda_inbox.inbox_retention WHERE consumer = current_name AND pruned_until IS NOT NULL
        ) END;
        CONTINUE WHEN until IS NULL;
        -- A record in inbox_parked, whatever its status, may still need its results. So the cutoff moves back by the age of the consumer's
        -- first record in that table.
        until := until - coalesce((
            SELECT greatest(now() - first_failed_at, '0') FROM lambda_inbox.inbox_parked WHERE consumer = current_name ORDER BY position LIMIT 1
        ), '0');

        WITH due AS MATERIALIZED (
            SELECT ctid FROM lambda_inbox.inbox_call AS c WHERE consumer = current_name AND used_at BETWEEN since AND until
                -- A link stays as long as its call does. 07_calls.sql explains links.
                AND CASE WHEN name = '' AND linked_id IS NOT NULL THEN (
                    SELECT coalesce(used_at > until, true) FROM lambda_inbox.inbox_call
                    WHERE (id, name) = (c.linked_id, c.scope) AND (consumer = current_name) IS TRUE
                ) END IS NOT TRUE
            ORDER BY used_at LIMIT max_rows - total FOR UPDATE SKIP LOCKED
        ), gone AS (
            DELETE FROM lambda_inbox.inbox_call WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) RETURNING used_at
        )
        SELECT count(*), max(used_at) INTO deleted, newest FROM gone;
        total := total + deleted;
        reached := json_build_array(current_name, CASE WHEN total = max_rows THEN newest ELSE until END);
    END LOOP;
    RETURN json_build_object('rows', total, 'next', CASE WHEN total = max_rows THEN reached END, 'reached', reached)::text;
END $$;

-- Deletes up to `max_rows` of these consumers' oldest keys from the table inbox, and then their expired results. A key is kept for the
-- retention plus 12 hours, because a function may work on a message for as long as SQS's longest visibility timeout.
--
-- `source_lifetime` is how long a message can be redelivered: its time in the queue or stream, plus its time in the DLQ. SQL cannot ask
-- the source, so the caller must state it. A shorter retention is rejected.
--
-- A key is also kept while a row of inbox_parked refers to it, because that record may be retried at any time. The row doesn't store the
-- key's source, so keys with the same ID from other sources are kept too. OFFSET 0 and IS TRUE force one index lookup for each key. Kept
-- keys don't count towards `max_rows`, because a caller that never passes `after` would otherwise never get past them.
--
-- Returns JSON with these fields:
--
--   rows     The number of deleted keys. If `max_rows` is 0, nothing is deleted, and this counts up to a million keys for each consumer.
--   next     Null if no more keys or results have expired. Otherwise pass it as `after`, so that the next call skips the dead rows.
--   stopped  'another_runner' if another prune in this schema has held the lock for two seconds. This call has then done nothing.
CREATE OR REPLACE FUNCTION lambda_inbox.prune(
    consumers text[], retention interval, source_lifetime interval, max_rows integer DEFAULT 5000, after text DEFAULT NULL
) RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    grace CONSTANT float8 := 12 * 60 * 60;
    kept float8 := lambda_inbox.seconds_of('retention', retention);
    needed float8 := lambda_inbox.seconds_of('source_lifetime', source_lifetime);
    -- A century goes further back than any key, and stays within Postgres's times.
    cut_off timestamptz := now() - make_interval(secs => least(kept, 3.2e9) + grace);
    turn record;
    reached timestamptz;
    deleted bigint;
    total bigint := 0;
    next_key json;
    results json;
    -- The batch size for results is this multiple of max_rows, so that a job that ignores `next` keeps up with four calls per message.
    results_per_key CONSTANT integer := 4;
BEGIN
    -- No source keeps messages for less than a minute, and Postgres reads '18' as 18 seconds.
    IF needed < 60 THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'source_lifetime is %s seconds; say how long a message can come again, with a unit, such as ''18 days''', needed);
    END IF;
    IF kept < needed THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'the retention is %s, but messages can come again for %s, and would then have their effect a second time; '
            'keep keys for %2$s or more', justify_hours(retention), justify_hours(source_lifetime));
    END IF;
    IF NOT lambda_inbox.may_prune_now(coalesce(consumers, '{}'), max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;
    -- A run of the prune sets inbox.has_declared and records the retention itself. When it prunes all consumers, it passes every name here,
    -- and this statement would overwrite the retentions that other deployments have recorded.
    IF max_rows > 0 AND after IS NULL AND current_setting('inbox.has_declared', true) IS DISTINCT FROM 'yes' THEN
        PERFORM lambda_inbox.note_prune(name, least(kept, 3.2e9), NULL) FROM unnest(consumers) AS name ORDER BY name COLLATE "C";
    END IF;

    FOR turn IN SELECT * FROM lambda_inbox.prune_turns(consumers, after) LOOP
        IF max_rows = 0 THEN
            SELECT count(*) INTO deleted FROM (
                SELECT FROM lambda_inbox.inbox AS i WHERE consumer = turn.consumer AND processed_at < cut_off
                    AND NOT EXISTS (
                        SELECT FROM lambda_inbox.inbox_parked AS p WHERE p.key = i.message_id AND (p.consumer = i.consumer) IS TRUE OFFSET 0)
                ORDER BY processed_at LIMIT 1000000) AS due;
        ELSE
            -- A DELETE has no LIMIT, so we find and lock the rows first. No index serves IS TRUE, so the DELETE goes straight to them.
            WITH due AS MATERIALIZED (
                SELECT ctid FROM lambda_inbox.inbox AS i
                WHERE consumer = turn.consumer AND processed_at >= turn.since AND processed_at < cut_off
                    AND NOT EXISTS (
                        SELECT FROM lambda_inbox.inbox_parked AS p WHERE p.key = i.message_id AND (p.consumer = i.consumer) IS TRUE OFFSET 0)
                ORDER BY processed_at LIMIT max_rows - total FOR UPDATE SKIP LOCKED
            ), gone AS (
                DELETE FROM lambda_inbox.inbox WHERE ctid = ANY (ARRAY(SELECT ctid FROM due))
                    AND (consumer = turn.consumer AND processed_at < cut_off) IS TRUE RETURNING processed_at
            )
            SELECT count(*), max(processed_at) INTO deleted, reached FROM gone;
            PERFORM lambda_inbox.note_prune(turn.consumer, NULL, reached) WHERE deleted > 0;
        END IF;
        total := total + deleted;
        IF max_rows > 0 AND total = max_rows THEN
            next_key := json_build_array(turn.consumer, reached);
            EXIT;
        END IF;
    END LOOP;

    -- The cursor of the results never passes a consumer that still has expired keys, because deleting those expires more results.
    IF max_rows > 0 THEN
        results := lambda_inbox.delete_results(
            ARRAY(SELECT name FROM unnest(consumers) AS name WHERE next_key IS NULL OR name COLLATE "C" <= next_key ->> 0),
            cut_off, true, results_per_key * max_rows, after::json ->> 2);
        -- If only results remain, the cursor skips all keys.
        IF next_key IS NULL AND results ->> 'next' IS NOT NULL THEN
            next_key := json_build_array((SELECT max(name COLLATE "C") FROM unnest(consumers) AS name), cut_off);
        END IF;
    END IF;
    RETURN json_build_object('rows', total, 'next',
        CASE WHEN next_key IS NOT NULL THEN json_build_array(next_key -> 0, next_key -> 1, results -> 'reached')::text END,
        'stopped', NULL)::text;
END $$;

-- Like prune(), but without the extra 12 hours, for the table 'inbox_failure' or 'outbox'. In the outbox, only sent and skipped messages
-- expire. A null for `consumers` selects all, and is required for the outbox. The tables may be missing, because both are optional.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_log(
    log text, retention interval, consumers text[] DEFAULT NULL, max_rows integer DEFAULT 5000, after text DEFAULT NULL
) RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    cut_off timestamptz := now() - make_interval(secs => least(lambda_inbox.seconds_of('retention', retention), 3.2e9));
    time_column text := CASE WHEN log = 'inbox_failure' THEN 'failed_at' WHEN log = 'outbox' AND consumers IS NULL THEN 'done_at' END;
    -- With a plain `=` for the consumer, the primary key would have the right order too.
    is_due text := time_column || ' < $2' || CASE WHEN consumers IS NULL THEN '' ELSE ' AND consumer = ANY (ARRAY[$1])' END;
    index_order text := CASE WHEN consumers IS NULL THEN '' ELSE 'consumer, ' END || time_column;
    turn record;
    reached timestamptz;
    deleted bigint;
    total bigint := 0;
BEGIN
    IF time_column IS NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'log must be ''inbox_failure'', or ''outbox'' without consumers';
    END IF;
    IF NOT lambda_inbox.may_prune_now(consumers, max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;

    FOR turn IN
        SELECT * FROM lambda_inbox.prune_turns(coalesce(consumers, '{""}'), after) WHERE to_regclass('lambda_inbox.' || log) IS NOT NULL
    LOOP
        EXECUTE format(CASE max_rows
            WHEN 0 THEN 'SELECT count(*), NULL FROM (SELECT FROM lambda_inbox.%1$I WHERE %2$s ORDER BY %4$s LIMIT 1000000) AS due'
            ELSE 'WITH due AS MATERIALIZED (
                SELECT ctid FROM lambda_inbox.%1$I WHERE %2$s AND %3$I >= $3 ORDER BY %4$s LIMIT $4 FOR UPDATE SKIP LOCKED
            ), gone AS (
                DELETE FROM lambda_inbox.%1$I WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) AND (%2$s) IS TRUE RETURNING %3$I
            ) SELECT count(*), max(%3$I) FROM gone' END, log, is_due, time_column, index_order)
        INTO deleted, reached USING turn.consumer, cut_off, turn.since, max_rows - total;
        total := total + deleted;
        IF max_rows > 0 AND total = max_rows THEN
            RETURN json_build_object('rows', total, 'next', json_build_array(turn.consumer, reached)::text, 'stopped', NULL)::text;
        END IF;
    END LOOP;
    RETURN json_build_object('rows', total, 'next', NULL, 'stopped', NULL)::text;
END $$;

-- Lists each consumer that has keys in the table inbox, with the age of its oldest key.
CREATE OR REPLACE FUNCTION lambda_inbox.oldest_keys() RETURNS TABLE (consumer text, seconds float8)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present AS (
        (SELECT consumer, processed_at FROM lambda_inbox.inbox ORDER BY consumer, processed_at LIMIT 1)
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT i.consumer, i.processed_at FROM lambda_inbox.inbox AS i WHERE i.consumer > present.consumer
            ORDER BY i.consumer, i.processed_at LIMIT 1) AS further
    )
    SELECT consumer, date_part('epoch', now() - processed_at) FROM present
$$;

-- Returns JSON with what is left after a prune of these consumers, or of all if that is null. Ages are in seconds, and null without a row.
--
--   oldest_seconds              The age of their oldest key in the table inbox.
--   consumers                   Every consumer that has keys there, named or not, starting with the one that has the oldest key.
--   rows_left                   The server's estimate of the number of keys.
--   oldest_transaction_seconds  The age of the oldest transaction that prevents vacuuming, among those that the caller may see.
--   failures, outbox            The age of the oldest row that prune_log() will eventually delete. Null if the table is missing.
--   time_ordered                The same for inbox_by_time, which prune() does not touch.
--   records                     The result of parked_backlog(), or null if the caller may not read inbox_parked.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_figures(consumers text[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    by_time regclass := to_regclass('lambda_inbox.inbox_by_time');
    keys record;
    oldest timestamptz;
    failures json;
    outbox json;
    time_ordered json;
BEGIN
    SELECT max(seconds) FILTER (WHERE consumers IS NULL OR consumer = ANY (consumers)) AS age,
        coalesce(json_agg(json_build_object('consumer', consumer, 'oldest_seconds', seconds) ORDER BY seconds DESC), '[]') AS list
    INTO keys FROM lambda_inbox.oldest_keys();

    IF to_regclass('lambda_inbox.inbox_failure') IS NOT NULL THEN
        IF consumers IS NULL THEN
            oldest := (SELECT failed_at FROM lambda_inbox.inbox_failure ORDER BY failed_at LIMIT 1);
        ELSE
            SELECT min(failed_at) INTO oldest FROM unnest(consumers) AS name, LATERAL (
                SELECT failed_at FROM lambda_inbox.inbox_failure WHERE consumer = ANY (ARRAY[name])
                ORDER BY consumer, failed_at LIMIT 1) AS first;
        END IF;
        failures := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF to_regclass('lambda_inbox.outbox') IS NOT NULL THEN
        oldest := (SELECT done_at FROM lambda_inbox.outbox WHERE done_at IS NOT NULL ORDER BY done_at LIMIT 1);
        outbox := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF by_time IS NOT NULL THEN
        -- This table has no index by consumer, so we look at its oldest keys only.
        SELECT min(sent_at) INTO oldest FROM (SELECT sent_at, consumer FROM lambda_inbox.inbox_by_time ORDER BY sent_at LIMIT 100) AS first
        WHERE consumers IS NULL OR consumer = ANY (consumers);
        time_ordered := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;

    RETURN json_build_object(
        'oldest_seconds', keys.age, 'consumers', keys.list, 'failures', failures, 'outbox', outbox, 'time_ordered', time_ordered,
        'records', CASE WHEN has_column_privilege(to_regclass('lambda_inbox.inbox_parked'), 'first_failed_at', 'SELECT')
            THEN lambda_inbox.parked_backlog(consumers)::json END,
        'rows_left', (
            SELECT coalesce(sum(greatest(reltuples, 0)::int8), 0) FROM pg_class WHERE relkind = 'r' AND oid = ANY (
                ARRAY['lambda_inbox.inbox'::regclass, by_time]::oid[] || ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = by_time))),
        -- The server's own workers, such as autovacuum, have no user.
        'oldest_transaction_seconds', date_part('epoch', clock_timestamp() - least(
            (SELECT min(xact_start) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
                AND usename IS NOT NULL AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)),
            (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database())))
    )::text;
END $$;

-- Returns JSON with what these consumers have in inbox_parked, or all consumers if that is null.
--
--   parked          The number of records that wait for an operator, counting up to 1,000 for each consumer.
--   oldest_seconds  The time since the first failure of the oldest record that is still being retried, or 0.
CREATE OR REPLACE FUNCTION lambda_inbox.parked_backlog(consumers text[]) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
    -- Jumps from one consumer to the next in an index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM lambda_inbox.inbox_parked ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM lambda_inbox.inbox_parked WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    )
    SELECT json_build_object(
        'parked', coalesce(sum((
            SELECT count(*) FROM (
                SELECT FROM lambda_inbox.inbox_parked WHERE consumer = name AND status = 'parked' LIMIT 1000) AS parked)), 0),
        'oldest_seconds', coalesce(date_part('epoch', now() - min((
            SELECT first_failed_at FROM lambda_inbox.inbox_parked WHERE consumer = name AND (status <> 'parked') IS TRUE
            ORDER BY first_failed_at LIMIT 1))), 0)
    )::text FROM present WHERE consumers IS NULL OR name = ANY (consumers)
$$;

-- migrations/08_prune_run.sql

-- One run of the prune. The prune functions of all languages make these calls, each in its own READ COMMITTED transaction:
--
--   state = begin_prune(settings)
--   while state.tasks is not empty, and there is time left: state = prune_batch(state, seconds_left)
--   report = end_prune(state)
--
-- A *task* is one table, or one consumer's keys, that may have expired rows. A *batch* is one transaction's work on the first tasks. An
-- unfinished task moves to the end of the list, so that a large backlog doesn't starve the others. A batch consists of *slices*, each of
-- which is one call of a function in 08_prune.sql. Those functions contain the DELETE statements.

-- Raises an error if a retention in `settings` is shorter than its `source_retention`. A null for `names` stands for all consumers.
CREATE OR REPLACE FUNCTION lambda_inbox.check_source_retention(settings jsonb, names text[]) RETURNS void
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    needed float8 := settings ->> 'source_retention';
    days integer := ceil(needed / 86400);
    setting text;
BEGIN
    -- No source keeps messages for less than a minute.
    IF needed < 60 THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'the source retention is %s seconds; set LAMBDA_INBOX_SOURCE_RETENTION to how long a message can be redelivered, such as 18d', needed);
    END IF;
    SELECT CASE WHEN own IS NULL THEN 'LAMBDA_INBOX_RETENTION' ELSE format('the value for %s in LAMBDA_INBOX_RETENTION_PER_CONSUMER', name) END
    INTO setting
    FROM unnest(coalesce(names, '{*}' || ARRAY(SELECT jsonb_object_keys(settings -> 'retention_per_consumer')))) AS name,
        CAST(settings -> 'retention_per_consumer' ->> name AS float8) AS own
    WHERE coalesce(own, (settings ->> 'retention')::float8) < needed;
    IF FOUND THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'the retention is shorter than the source retention, so a redelivered message could be processed twice; '
            'increase %s to keep keys for %s %s or more', setting, days, CASE days WHEN 1 THEN 'day' ELSE 'days' END);
    END IF;
END $$;

-- Checks the retentions, records them in inbox_retention, and lists the tasks. `settings` has these fields, with times in seconds:
--
--   consumers               The consumers whose keys and failures are pruned, or ["*"] for all.
--   retention               How long keys are kept by default.
--   retention_per_consumer  Overrides by consumer, such as {"edi": 3024000}.
--   failure_retention       How long the failure log's rows are kept.
--   outbox_retention        How long sent messages are kept.
--   batch_rows              The maximum number of rows that a batch deletes, not counting the stored results of `once`.
--   dry_run                 Whether to only count the expired rows.
--   source_retention        Optional. A shorter key retention is an error. The Rust function omits this, and checks before it connects.
--   function_name           Optional. The Lambda function's name, for check_prune().
--   prunes_partitions       Optional. Whether the caller drops the expired partitions of inbox_by_time, as Rust does.
--
-- Returns the state as JSON. Besides `tasks`, it has `kept_seconds`, which is each consumer's retention plus the 12 hours that prune() adds.
-- Its entry '*' applies to all other consumers, and is missing if those are not pruned.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_prune(settings jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    grace CONSTANT float8 := 12 * 60 * 60;
    default_retention float8 NOT NULL := settings ->> 'retention';
    -- Null stands for all consumers.
    names text[] := nullif(ARRAY(SELECT jsonb_array_elements_text(settings -> 'consumers')), '{*}');
    state jsonb := jsonb_build_object('settings', settings) || '{"tasks": [], "deleted": {"inbox": {}}, "rows": 0, "batches": 0}';
    kept_seconds jsonb := '{}';
    tasks jsonb;
    stopped text;
BEGIN
    PERFORM lambda_inbox.check_source_retention(settings, names);
    -- Each consumer has its override, or else the default. A prune of all consumers uses the retention in inbox_retention if that is longer,
    -- because another deployment's prune has recorded it.
    SELECT coalesce(jsonb_object_agg(name, grace + greatest(
        coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention),
        (SELECT seconds FROM lambda_inbox.inbox_retention WHERE consumer = name AND name <> '*' AND names IS NULL))), '{}')
    INTO kept_seconds
    FROM (
        SELECT unnest(coalesce(names, '{*}'))
        UNION SELECT consumer FROM lambda_inbox.inbox_retention WHERE names IS NULL
        UNION SELECT jsonb_object_keys(settings -> 'retention_per_consumer') WHERE names IS NULL
    ) AS known (name);
    IF NOT lambda_inbox.may_prune_now(NULL, (settings ->> 'batch_rows')::integer) THEN
        RETURN state || jsonb_build_object('kept_seconds', kept_seconds, 'stopped', 'another_runner');
    END IF;

    -- The two logs go first, because the consumers can be so many that a run doesn't reach the end of the list.
    tasks := jsonb_build_array(jsonb_build_object('table', 'outbox', 'seconds', settings -> 'outbox_retention'));
    IF names IS DISTINCT FROM '{}' THEN
        tasks := tasks || jsonb_build_object('table', 'inbox_failure', 'consumers', names, 'seconds', settings -> 'failure_retention');
        BEGIN
            -- The consumer with the oldest key is next. One without keys gets a task too, because its results of `once` can outlast them.
            SELECT tasks || coalesce(jsonb_agg(jsonb_build_object(
                'table', 'inbox', 'consumers', ARRAY[name], 'seconds', coalesce(kept_seconds -> name, kept_seconds -> '*')::float8 - grace
            ) ORDER BY age DESC NULLS LAST, name), '[]')
            INTO tasks
            FROM jsonb_object_keys(kept_seconds - '*') AS known (name) FULL JOIN lambda_inbox.oldest_keys() AS oldest (name, age) USING (name)
            WHERE names IS NULL OR name = ANY (names);
        EXCEPTION WHEN lock_not_available THEN
            stopped := 'locked';
        END;
        -- prune() deletes a stored result only when inbox_retention.pruned_until has passed it. Dropping a partition doesn't advance that
        -- time, so this task deletes results by their age.
        IF settings @> '{"prunes_partitions": true, "dry_run": false}' AND to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
            tasks := tasks || jsonb_build_object(
                'table', 'inbox_call', 'consumers', names, 'seconds', (SELECT max(value::float8) FROM jsonb_each_text(kept_seconds)));
        END IF;
    END IF;

    -- Concurrent prunes must lock their rows in the same order, or they could deadlock.
    PERFORM lambda_inbox.note_prune(name, coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention), NULL)
    FROM unnest(coalesce(names, '{*}')) AS name WHERE settings @> '{"dry_run": false}' ORDER BY name COLLATE "C";
    RETURN state || jsonb_build_object('tasks', tasks, 'kept_seconds', kept_seconds, 'stopped', stopped);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN state || jsonb_build_object('kept_seconds', kept_seconds, 'stopped', 'locked');
END $$;

-- Deletes up to `max_rows` of a task's expired rows, and stops between slices once `deadline` has passed. If `max_rows` is 0, as in a dry
-- run, it counts up to a million rows instead. The result is like that of prune(), but `stopped` can also be 'locked'.
--
-- The slices are small and have delays between them, because a large DELETE writes a burst of WAL, and concurrent claims cannot commit
-- until that is flushed. Smaller batches would help too, but each batch costs a transaction ID and a round trip.
CREATE OR REPLACE FUNCTION lambda_inbox.delete_in_slices(task jsonb, max_rows integer, deadline timestamptz) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    names text[] := CASE WHEN jsonb_typeof(task -> 'consumers') = 'array' THEN ARRAY(SELECT jsonb_array_elements_text(task -> 'consumers')) END;
    retention interval NOT NULL := make_interval(secs => (task ->> 'seconds')::float8);
    after text := task ->> 'after';
    slice_rows integer;
    slice jsonb;
    total bigint := 0;
BEGIN
    -- Stops prune() from overwriting the retentions that begin_prune() and other deployments have recorded.
    PERFORM set_config('inbox.has_declared', 'yes', true);
    LOOP
        slice_rows := least(max_rows, 250);
        slice := CASE task ->> 'table'
            -- The retention has already been checked against the source's. Passing the minimum source_lifetime of one minute disables
            -- prune()'s own check.
            WHEN 'inbox' THEN lambda_inbox.prune(names, greatest(retention, '1 minute'), '1 minute', slice_rows, after)
            WHEN 'inbox_call' THEN lambda_inbox.delete_results(names, now() - retention, false, slice_rows, after)
            ELSE lambda_inbox.prune_log(task ->> 'table', retention, names, slice_rows, after)
        END;
        total := total + (slice ->> 'rows')::bigint;
        max_rows := max_rows - slice_rows;
        after := slice ->> 'next';
        PERFORM pg_sleep(0.002) WHERE total > 0 OR after IS NOT NULL;
        EXIT WHEN after IS NULL OR slice ->> 'stopped' IS NOT NULL OR max_rows = 0 OR clock_timestamp() >= deadline;
    END LOOP;
    -- The report doesn't count the stored results.
    RETURN slice || jsonb_build_object('rows', CASE task ->> 'table' WHEN 'inbox_call' THEN 0 ELSE total END);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN '{"rows": 0, "stopped": "locked"}';
END $$;

-- Deletes one batch, and returns the run's next state. The batch ends early if it takes longer than `seconds_left`.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_batch(state jsonb, seconds_left float8) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + make_interval(secs => seconds_left);
    is_dry_run boolean NOT NULL := state #>> '{settings,dry_run}';
    batch_rows integer := state #>> '{settings,batch_rows}';
    tasks jsonb := state -> 'tasks';
    deleted jsonb := state -> 'deleted';
    task jsonb;
    outcome jsonb;
    -- The path in `deleted` of the number of rows that the task has deleted in this run.
    counter text[];
    total bigint := 0;
BEGIN
    -- Small tasks share a batch, so that a consumer with few expired keys doesn't cost a round trip. Each task is a subtransaction, and more
    -- than 64 of those would slow down the other sessions.
    FOR shared IN 1..50 LOOP
        task := tasks -> 0;
        tasks := tasks - 0;
        outcome := lambda_inbox.delete_in_slices(task, CASE WHEN is_dry_run THEN 0 ELSE batch_rows - total END::integer, deadline);
        total := total + (outcome ->> 'rows')::bigint;
        counter := ARRAY[task ->> 'table'] || CASE task ->> 'table' WHEN 'inbox' THEN ARRAY[task #>> '{consumers,0}'] END;
        deleted := jsonb_set(deleted, counter, to_jsonb(coalesce((deleted #>> counter)::bigint, 0) + (outcome ->> 'rows')::bigint));
        -- A task that needs several batches doesn't share them with the tasks after it.
        EXIT WHEN task ->> 'after' IS NOT NULL OR outcome ->> 'next' IS NOT NULL;
        EXIT WHEN outcome ->> 'stopped' IS NOT NULL OR tasks = '[]' OR clock_timestamp() >= deadline;
    END LOOP;

    IF outcome ->> 'stopped' = 'another_runner' THEN
        tasks := '[]';
    ELSIF outcome ->> 'stopped' = 'locked' THEN
        -- The locked table is left for the next run, and the other tables continue.
        tasks := (SELECT coalesce(jsonb_agg(other), '[]') FROM jsonb_array_elements(tasks) AS other WHERE other -> 'table' <> task -> 'table');
    ELSIF outcome ->> 'next' IS NOT NULL THEN
        tasks := tasks || (task || jsonb_build_object('after', outcome -> 'next'));
    END IF;
    RETURN state || jsonb_build_object(
        'tasks', tasks,
        'deleted', deleted,
        'rows', (state ->> 'rows')::bigint + total,
        -- A batch counts if it has deleted rows, or continues a task that has.
        'batches', (state ->> 'batches')::bigint + (NOT is_dry_run AND total + (deleted #>> counter)::bigint > 0)::integer,
        'stopped', coalesce(state ->> 'stopped', outcome ->> 'stopped'));
END $$;

-- Returns the run's report as JSON. PruneReport, in the store's prune/report.rs, describes the fields. A run that still has tasks has
-- stopped at its deadline.
CREATE OR REPLACE FUNCTION lambda_inbox.end_prune(state jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' AS $$
DECLARE
    settings jsonb := state -> 'settings';
    names text[] := nullif(ARRAY(SELECT jsonb_array_elements_text(settings -> 'consumers')), '{*}');
    stopped text := coalesce(state ->> 'stopped', CASE WHEN state -> 'tasks' <> '[]' THEN 'deadline' END);
    ages jsonb;
    stats jsonb;
    name_check jsonb;
    consumers jsonb;
    oldest_seconds float8;
    unlisted text[];
    time_ordered_seconds float8;
    unpruned_seconds float8;
    warnings text[];
BEGIN
    BEGIN
        ages := (SELECT jsonb_object_agg(consumer, seconds) FROM lambda_inbox.oldest_keys());
        stats := lambda_inbox.prune_figures(names);
        IF settings @> '{"dry_run": false}' THEN
            name_check := lambda_inbox.check_prune(coalesce(names, '{*}'), settings ->> 'function_name');
        END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected OR query_canceled THEN
        -- If a table is locked or the statement times out, report the statistics that were read so far.
    END;

    -- Lists the pruned consumers that have keys, or had some before this run.
    SELECT max(age), coalesce(jsonb_agg(jsonb_build_object(
        'consumer', name, 'rows', deleted, 'oldest_seconds', age, 'kept_seconds', kept) ORDER BY age DESC NULLS LAST, name), '[]')
    INTO oldest_seconds, consumers
    FROM (SELECT jsonb_object_keys(ages) UNION SELECT jsonb_object_keys(state #> '{deleted,inbox}')) AS known (name),
        CAST(ages ->> name AS float8) AS age,
        coalesce((state #>> ARRAY['deleted', 'inbox', name])::bigint, 0) AS deleted,
        coalesce(state -> 'kept_seconds' -> name, state -> 'kept_seconds' -> '*') AS kept
    WHERE kept IS NOT NULL AND (age IS NOT NULL OR deleted > 0);
    unlisted := ARRAY(SELECT key FROM jsonb_each_text(ages) WHERE key <> ALL (names) ORDER BY value::float8 DESC);

    time_ordered_seconds := stats #>> '{time_ordered,oldest_seconds}';
    warnings := array_remove(ARRAY[name_check ->> 'warning'], NULL);
    -- This is only a warning, because a consumer may not have processed a message yet.
    IF warnings = '{}' AND consumers = '[]' AND names <> '{}' AND stopped IS NULL AND unlisted <> '{}' AND time_ordered_seconds IS NULL THEN
        warnings := warnings || format(
            'there are no keys of %s, but there are keys of %s; check that the prune and the handler use the same consumer name',
            array_to_string(names, ', '), array_to_string(unlisted[:10], ', '));
    END IF;
    IF stats ->> 'time_ordered' IS NOT NULL AND NOT settings @> '{"prunes_partitions": true}' THEN
        warnings := warnings || 'the table inbox_by_time is not pruned here; use the Rust prune function or `inboxctl prune`'::text;
        unpruned_seconds := time_ordered_seconds;
    END IF;

    RETURN jsonb_build_object(
        'finished', stopped IS NULL AND unpruned_seconds IS NULL,
        'stopped', stopped,
        'dry_run', settings -> 'dry_run',
        'rows', state -> 'rows',
        'batches', state -> 'batches',
        'oldest_seconds', greatest(oldest_seconds, unpruned_seconds),
        'rows_left', coalesce(stats -> 'rows_left', '0'),
        'consumers', consumers,
        'other_consumers', unlisted,
        'wrong_name', name_check -> 'warning',
        'warnings', warnings,
        'time_ordered', stats -> 'time_ordered',
        'failures', jsonb_build_object(
            'rows', coalesce(state #> '{deleted,inbox_failure}', '0'), 'oldest_seconds', stats #> '{failures,oldest_seconds}'),
        'outbox', jsonb_build_object('rows', coalesce(state #> '{deleted,outbox}', '0'), 'oldest_seconds', stats #> '{outbox,oldest_seconds}'),
        'records', coalesce(name_check -> 'records', stats -> 'records'),
        'oldest_transaction_seconds', stats -> 'oldest_transaction_seconds');
END $$;

-- migrations/09_checks.sql

-- Configuration checks. A consumer calls check_consumer() before its first batch and then every ten minutes, to find out whether its name
-- is shared or has changed, whether Citus is set up, and whether its prune has stopped. It calls refuse_duplicates() before it
-- acknowledges a duplicate. A prune calls check_prune() after each run.
--
-- Planning the long queries takes milliseconds in a new session, and they usually find nothing. So each one runs only if a short query
-- shows that it could find something. The functions that use inbox_reader have the owner's privileges, so that a role needs no grant on it.

-- The Lambda functions that use each consumer name, and the queues or streams that they read. Two functions with the same name share
-- their keys: see "Two functions under one name" in docs/guide/operating.md.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_reader') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_reader (
            consumer text COLLATE "C",
            function_name text COLLATE "C",
            queue text COLLATE "C",
            first_seen timestamptz NOT NULL DEFAULT now(),
            last_seen timestamptz NOT NULL DEFAULT now(),
            -- An operator sets this. Two functions that both have it may share their name.
            is_accepted boolean NOT NULL DEFAULT false,
            -- The last 96 quarters of an hour in which the function has had a batch, the latest first.
            quarters timestamptz[] NOT NULL DEFAULT '{}',
            PRIMARY KEY (consumer, function_name, queue)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
    END IF;
END $$;

-- Lists the consumer names that several functions appear to have shared by mistake in the last week, with those functions and their queues.
-- A null selects all names. Two functions on one SQS queue are harmless, because SQS delivers a message to only one of them, but a stream
-- delivers it to both.
CREATE OR REPLACE FUNCTION lambda_inbox.shared_names(only_consumer text) RETURNS TABLE (consumer text, readers text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
    WITH seen AS (
        -- With enhanced fan-out, each function has its own ARN for a stream.
        SELECT *, regexp_replace(queue, '/consumer/[^/]+$', '') AS source FROM lambda_inbox.inbox_reader
        WHERE consumer = coalesce(only_consumer, consumer) AND last_seen > now() - interval '7 days'
    ), reader AS (
        SELECT consumer, function_name, array_agg(source ORDER BY source) AS queues, max(last_seen) AS last_seen,
            bool_or(is_accepted) AS is_accepted
        FROM seen GROUP BY consumer, function_name
    ), side_by_side AS (
        SELECT consumer, one.function_name, other.function_name FROM seen AS one JOIN seen AS other USING (consumer, source)
        WHERE one.function_name <> other.function_name AND source ~ '^(arn:[^:]*:)?(kinesis|dynamodb|kafka|mq):' AND (
            -- When one function replaces another, both receive batches for a few minutes. So we require four shared 15-minute intervals,
            -- which span more than half an hour.
            least(cardinality(one.quarters), cardinality(other.quarters)) >= 4
                AND (one.quarters[:4] <@ other.quarters OR other.quarters[:4] <@ one.quarters)
            -- If they have begun together, neither replaces the other.
            OR other.first_seen BETWEEN one.first_seen - interval '1 minute' AND one.first_seen + interval '1 minute'
                AND least(one.last_seen, other.last_seen) > greatest(one.first_seen, other.first_seen))
    )
    SELECT consumer,
        left(string_agg(function_name || ' reads ' || array_to_string(queues, ' and '), '; ' ORDER BY function_name), 2000)
    FROM reader AS one
    WHERE EXISTS (
        SELECT FROM reader AS other
        WHERE other.consumer = one.consumer AND NOT (other.is_accepted AND one.is_accepted)
            -- Functions do the same work if one reads all queues of the other: one was renamed, or is the next release.
            AND (NOT (other.queues @> one.queues OR one.queues @> other.queues)
                OR (one.consumer, one.function_name, other.function_name) IN (TABLE side_by_side))
            -- If one function has continued for a day without the other, it has replaced the other.
            AND other.last_seen BETWEEN one.last_seen - interval '1 day' AND one.last_seen + interval '1 day')
    GROUP BY consumer ORDER BY consumer
$$;

-- Records that a function reads a queue under a consumer name. Returns a warning if the name is shared, or else null.
CREATE OR REPLACE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '250ms' AS $$
#variable_conflict use_column
DECLARE
    this_quarter timestamptz := date_bin('15 minutes', now(), 'epoch');
BEGIN
    -- Operators read these strings in a terminal, and paste the name into SQL. The name's length is tested separately, because a
    -- pattern with {1,128} is slow to compile.
    IF $1 !~ '^[A-Za-z0-9_.:/-]+$' OR octet_length($1) > 128 OR $2 || $3 ~ '[[:cntrl:]]' OR octet_length($2 || $3) > 512 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give a consumer''s name as claim() takes it, and at most 512 bytes of printable text for function and queue';
    END IF;
    -- If many execution environments start at once, most of them only read. shared_names() needs a second call to be recorded too.
    IF NOT EXISTS (
        SELECT FROM lambda_inbox.inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute' AND quarters[1] = this_quarter
            AND last_seen >= ALL (SELECT first_seen FROM lambda_inbox.inbox_reader WHERE consumer = $1) AND last_seen > first_seen
    ) THEN
        BEGIN
            -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
            PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_reader ' || $1, 0));
            INSERT INTO lambda_inbox.inbox_reader AS r (consumer, function_name, queue, quarters) VALUES ($1, $2, $3, ARRAY[this_quarter])
            ON CONFLICT (consumer, function_name, queue)
            DO UPDATE SET last_seen = now(), quarters = (this_quarter || array_remove(r.quarters, this_quarter))[:96];
            DELETE FROM lambda_inbox.inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
        EXCEPTION WHEN lock_not_available THEN
            -- An error can fail the caller's batch, which is unnecessary if another execution environment has just recorded it.
            IF NOT EXISTS (
                SELECT FROM lambda_inbox.inbox_reader
                WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '30 minutes'
            ) THEN
                RAISE;
            END IF;
        END;
    END IF;
    -- shared_names() reports a name only if two different functions have used it, and at most one of them is the caller.
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN NULL;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second cannot '
            'process it: an SQS message fails, and a stream record IS SKIPPED. Give each function a name of its own. '
            'A new name has no keys, so follow "Two functions under one name" in docs/guide/operating.md, which also says how to '
            'accept a shared name',
            consumer, readers)
        FROM lambda_inbox.shared_names($1));
END $$;

-- Returns the other functions that use the caller's consumer name for other queues, and when they may have committed keys. As in
-- shared_names(), a function does the same work as the caller if it reads all of the caller's queues, or if both are accepted.
CREATE OR REPLACE FUNCTION lambda_inbox.other_readers(consumer text, function_name text, queue text)
RETURNS TABLE (name text, active tstzrange)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
#variable_conflict use_column
BEGIN
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN;
    END IF;
    RETURN QUERY
    WITH caller AS (
        SELECT array_agg(queue) || $3 AS queues, bool_or(is_accepted) AS is_accepted
        FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name = $2
    ), other AS (
        SELECT *, array_agg(queue) OVER its_rows AS queues, bool_or(is_accepted) OVER its_rows AS is_any_accepted
        FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2 WINDOW its_rows AS (PARTITION BY function_name)
    )
    -- A function commits keys for some time after its check: until the next check is due, and its invocation has ended.
    SELECT other.function_name, tstzrange(least(first_seen, last_seen) - interval '1 hour', last_seen + interval '1 hour')
    FROM caller, other
    WHERE other.queue <> ALL (caller.queues) AND NOT other.queues @> caller.queues AND (caller.is_accepted AND is_any_accepted) IS NOT TRUE;
END $$;

-- Decides which SQS messages must not be acknowledged although their keys exist. That is the case if a key was committed for another
-- MessageId while one of the other_readers() was active, because this function may never have done the work.
--
-- `messages` has [id, source, MessageId] for each message, or [] if its key cannot be shared. In the time-ordered layout, a fourth element
-- has the send time in milliseconds. `answers` has the first letter of look_up()'s result for each message. Returns `answers` with an
-- 's' for each refused message. If there is any, a space and the reason follow.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_duplicates(consumer text, function_name text, queue text, messages jsonb, answers text)
RETURNS text LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
DECLARE
    letters text;
    other text;
BEGIN
    IF answers !~ '[dm]' OR NOT EXISTS (SELECT FROM lambda_inbox.other_readers($1, $2, $3)) THEN
        RETURN answers;
    END IF;
    -- If the row is missing, for example because the prune has just deleted it, any of the other functions may have written it.
    EXECUTE format($query$
        WITH other AS MATERIALIZED (SELECT * FROM lambda_inbox.other_readers($1, $2, $3))
        SELECT string_agg(CASE WHEN writer IS NULL THEN answer ELSE 's' END, '' ORDER BY place), min(writer)
        FROM ROWS FROM (jsonb_array_elements($4), string_to_table($5, NULL)) WITH ORDINALITY AS listed (message, answer, place)
        LEFT JOIN LATERAL (
            SELECT processed_at, coalesce(transport_message_id, message_id) AS delivery FROM %s
                AND message_id = message ->> 0 AND source = message ->> 1 LIMIT 1) AS stored ON true,
        LATERAL (
            SELECT min(name) AS writer FROM other
            WHERE answer <> 'n' AND message <> '[]' AND (delivery = message ->> 2) IS NOT TRUE AND (active @> processed_at) IS NOT FALSE
        ) AS found$query$,
        CASE WHEN messages -> 0 ->> 3 IS NULL
            -- No index serves IS TRUE, so the planner uses the primary key.
            THEN 'lambda_inbox.inbox WHERE (consumer = $1) IS TRUE'
            ELSE 'lambda_inbox.inbox_by_time WHERE consumer = $1 AND sent_at = to_timestamp((message ->> 3)::float8 / 1000)' END)
    INTO letters, other USING $1, $2, $3, $4, $5;
    RETURN CASE WHEN other IS NULL THEN letters ELSE format(
        '%s the key exists, but the function %s may have committed it, because it reads another queue under the same consumer name. If '
        'the functions do different work, give each its own name: see "Separate two functions" in docs/guide/repairs.md. If they do '
        'the same work or one has replaced the other, run: UPDATE lambda_inbox.inbox_reader SET is_accepted = true WHERE consumer = %L',
        letters, other, $1) END;
END $$;

-- Returns the name under which a function has read this queue before, if it has changed in the last hour and the keys were not copied.
-- `own_names` are those of all inboxes in the process, because a function may give each message to several.
CREATE OR REPLACE FUNCTION lambda_inbox.former_name(consumer text, function_name text, queue text, own_names text[]) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
BEGIN
    -- The result is a row of `other` below, which has this same condition.
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)) THEN
        RETURN NULL;
    END IF;
    RETURN (
        WITH other AS (
            SELECT * FROM lambda_inbox.inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)
        )
        SELECT former.consumer FROM lambda_inbox.inbox_reader AS present, (SELECT * FROM other ORDER BY last_seen DESC LIMIT 1) AS former
        WHERE (present.consumer, present.function_name, present.queue) = ($1, $2, $3)
            AND present.first_seen > greatest(former.last_seen, now() - interval '1 hour')
            AND lambda_inbox.last_commit(former.consumer) > '-infinity'
            -- If the function has used two names at once, it creates inboxes on demand, such as one per tenant, so this is not a rename.
            AND NOT EXISTS (SELECT FROM other WHERE consumer <> former.consumer AND last_seen > former.first_seen)
            AND NOT EXISTS (
                SELECT FROM (SELECT * FROM lambda_inbox.inbox WHERE consumer = $1 ORDER BY processed_at LIMIT 1000) AS oldest
                WHERE oldest.processed_at < present.first_seen - interval '1 hour' OR oldest.processed_at = (
                    SELECT processed_at FROM lambda_inbox.inbox
                    -- No index serves IS TRUE, so the planner takes the primary key.
                    WHERE message_id = oldest.message_id AND source = oldest.source AND (consumer = former.consumer) IS TRUE)));
END $$;

-- Records that a prune function has finished a run. Returns JSON's null, unless a name in `consumers` seems to be wrong. In that case it
-- returns a `warning`, and in `records` the parked_backlog() that includes the consumers that were probably meant.
--
-- An unknown name may just belong to a consumer that has not received a message yet. So a name is reported as wrong only if there is also
-- an active consumer whose keys nobody prunes.
CREATE OR REPLACE FUNCTION lambda_inbox.check_prune(consumers text[], function_name text) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' SET enable_seqscan = off
SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    is_any_unknown boolean := EXISTS (
        SELECT FROM unnest(consumers) AS name
        WHERE name <> '*' AND lambda_inbox.last_commit(name) = '-infinity'
            AND NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = name));
    is_any_of_another boolean := EXISTS (SELECT FROM lambda_inbox.inbox_retention WHERE consumer = ANY (consumers) AND function_name <> $2);
    unpruned text[];
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RETURN 'null';
    END IF;
    UPDATE lambda_inbox.inbox_retention SET function_name = $2, reported_at = now() WHERE consumer = ANY (consumers) AND $2 IS NOT NULL;
    IF consumers = '{*}' THEN
        RETURN 'null';
    END IF;
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM lambda_inbox.inbox ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM lambda_inbox.inbox WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    ), active AS (
        SELECT name FROM present WHERE lambda_inbox.last_commit(name) > now() - interval '7 days'
        UNION SELECT consumer FROM lambda_inbox.inbox_reader WHERE last_seen > now() - interval '7 days'
    )
    SELECT array_agg(name ORDER BY name) INTO unpruned FROM active
    WHERE name <> ALL (consumers)
        -- A prune runs at least daily. What this function has declared under an earlier configuration does not count.
        AND NOT EXISTS (
            SELECT FROM lambda_inbox.inbox_retention
            WHERE consumer IN (name, '*') AND declared_at > now() - interval '2 days' AND (function_name = $2) IS NOT TRUE)
        AND (is_any_unknown OR is_any_of_another OR EXISTS (
            -- A function used one of our names, and has since continued under this name.
            SELECT FROM lambda_inbox.inbox_reader AS ours JOIN lambda_inbox.inbox_reader AS later USING (function_name, queue)
            WHERE ours.consumer = ANY (consumers) AND later.consumer = name AND later.last_seen > ours.last_seen + interval '1 hour'));
    RETURN CASE WHEN unpruned IS NULL THEN 'null' ELSE json_build_object(
        'warning', format('this prune names %s, but nobody prunes the keys of %s. Give the prune the name that the handler gives to '
            'its inbox: see "The prune does not finish" in docs/guide/operating.md',
            array_to_string(consumers, ', '), array_to_string(unpruned[:10], ', ')),
        'records', lambda_inbox.parked_backlog(consumers || unpruned)::json)::text END;
END $$;

-- Three alarms watch gauges that the prune publishes every hour. If the prune has missed a run, the consumer publishes them under the
-- prune's name, so that these alarms still work. Returns that name and the gauges, or null if the prune is running.
CREATE OR REPLACE FUNCTION lambda_inbox.gauges_of_stopped_prune(consumer text) RETURNS json
LANGUAGE plpgsql AS $$
DECLARE
    prune record;
    records json;
    outbox json;
BEGIN
    -- The last run of the consumer's prune, which may have had other consumers before.
    SELECT r.function_name, r.reported_at, array_agg(r.consumer) AS consumers INTO prune FROM lambda_inbox.inbox_retention AS r
    WHERE r.function_name = (
        SELECT own.function_name FROM lambda_inbox.inbox_retention AS own
        WHERE own.consumer IN ($1, '*') AND own.function_name IS NOT NULL ORDER BY own.consumer = '*' LIMIT 1)
    GROUP BY 1, 2 ORDER BY 2 DESC LIMIT 1;
    IF NOT FOUND OR prune.reported_at > now() - interval '75 minutes' THEN
        RETURN NULL;
    END IF;
    IF has_table_privilege('lambda_inbox.inbox_parked', 'SELECT') THEN
        -- All of the prune's consumers count, or one consumer's 0 would clear the alarm for another.
        records := lambda_inbox.parked_backlog(nullif(prune.consumers, '{*}'));
        records := json_build_object('parked_records', records -> 'parked', 'oldest_waiting_record', records -> 'oldest_seconds');
    END IF;
    IF has_table_privilege(to_regclass('lambda_inbox.outbox'), 'SELECT') THEN
        -- Report the age only if it exceeds the alarm's threshold. If the relay has stopped too, its alarm is already firing, and a lower
        -- value would clear it.
        SELECT json_build_object('oldest', seconds) INTO outbox
        FROM CAST(lambda_inbox.outbox_backlog()::json ->> 'oldest_seconds' AS float8) AS seconds WHERE seconds > 600;
    END IF;
    RETURN json_build_object('function_name', prune.function_name, 'gauges', json_build_object('prune', records, 'outbox', outbox));
END $$;

-- Runs a consumer's checks. Returns JSON, in which `warnings` has a message for each metric that the consumer must increment. If it has
-- an `outage`, no message may run. Call it outside of any transaction, and before committing a key that another function may receive too.
CREATE OR REPLACE FUNCTION lambda_inbox.check_consumer(consumer text, function_name text, queue text, own_names text[])
RETURNS text LANGUAGE plpgsql SET lock_timeout = '250ms' AS $$
DECLARE
    shared text := lambda_inbox.note_reader(consumer, function_name, queue);
    former text := lambda_inbox.former_name(consumer, function_name, queue, own_names);
    lacks_script boolean;
    prune json;
BEGIN
    IF to_regclass('pg_dist_partition') IS NOT NULL THEN
        lacks_script := NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('lambda_inbox.inbox_two_phase'))
            OR EXISTS (
                SELECT FROM pg_class AS c WHERE oid IN (to_regclass('lambda_inbox.inbox'), to_regclass('lambda_inbox.inbox_by_time'))
                    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'two_phase' AND tgenabled = 'A'));
    END IF;
    -- gauges_of_stopped_prune() returns null unless it finds a prune function's row without a report in the last 75 minutes.
    IF EXISTS (
        SELECT FROM lambda_inbox.inbox_retention AS r
        WHERE r.function_name IS NOT NULL AND (r.reported_at > now() - interval '75 minutes') IS NOT TRUE
    ) THEN
        BEGIN
            prune := lambda_inbox.gauges_of_stopped_prune(consumer);
        EXCEPTION WHEN lock_not_available OR insufficient_privilege THEN
            -- The gauges are not worth failing a batch.
        END;
    END IF;
    RETURN json_strip_nulls(json_build_object(
        'warnings', json_build_object(
            'shared_names', CASE WHEN shared IS NOT NULL OR former IS NULL THEN shared ELSE format(
                'this function has changed its consumer name from %s to %s. The new name has no keys of earlier messages, so one '
                'that is delivered again IS PROCESSED TWICE. See "A function has a new consumer name" in '
                'docs/guide/operating.md', former, consumer) END),
        'outage', CASE WHEN lacks_script THEN
            'this database has Citus, but the objects of citus_two_phase.sql are missing or disabled, so a crash could process a message '
            'twice: run the migration on the coordinator, with `inboxctl migrate`, the package''s `migrate` or the migrate function' END,
        'prune', prune))::text;
END $$;

-- migrations/10_privileges.sql

-- The privileges that every migration restores. The scripts in crates/lambda-inbox-store/roles grant the privileges on the tables. The
-- loops below give existing roles what a newer schema version needs, so that they keep working without those scripts.

-- ALTER DEFAULT PRIVILEGES may have revoked EXECUTE from PUBLIC, so we grant it explicitly. That is safe because each of these functions
-- runs with its caller's privileges, checks its caller, or is listed in docs/SECURITY.md. The role scripts grant EXECUTE on claim(),
-- claim_message() and the other functions that consumers call.
GRANT EXECUTE ON FUNCTION
    lambda_inbox.accept_call(uuid, text),
    lambda_inbox.accept_calls(uuid[], text),
    lambda_inbox.begin_call(text, text, text, uuid, double precision, uuid, text, bytea, text, text, xid8, boolean),
    lambda_inbox.begin_prune(jsonb),
    lambda_inbox.blocking_calls(text, integer),
    lambda_inbox.calls_of_message(text, integer),
    lambda_inbox.check_consumer(text, text, text, text[]),
    lambda_inbox.check_prune(text[], text),
    lambda_inbox.check_source_retention(jsonb, text[]),
    lambda_inbox.claim_set(text, jsonb, interval, interval),
    lambda_inbox.delete_in_slices(jsonb, integer, timestamp with time zone),
    lambda_inbox.delete_results(text[], timestamp with time zone, boolean, integer, text),
    lambda_inbox.end_call(text, text, text, uuid, bytea, text, text, bytea, text, text, boolean),
    lambda_inbox.end_prune(jsonb),
    lambda_inbox.failed_before(text, uuid[]),
    lambda_inbox.find_earlier_calls(text, text, text),
    lambda_inbox.find_unsent(text, text),
    lambda_inbox.flush(),
    lambda_inbox.former_name(text, text, text, text[]),
    lambda_inbox.gauges_of_stopped_prune(text),
    lambda_inbox.has_earlier_calls(text, text, text),
    lambda_inbox.is_first_row_of_a_claim(),
    lambda_inbox.is_group_waiting(text, bytea, bytea),
    lambda_inbox.judge_record(uuid, text, boolean, text, text, boolean, bigint, boolean),
    lambda_inbox.lane_of(text, text),
    lambda_inbox.last_commit(text),
    lambda_inbox.limit_statement_time(integer, boolean),
    lambda_inbox.lock_unsent(uuid[], xid8[], interval),
    lambda_inbox.log_failed_attempt(text, bytea, bytea, bytea, text, text, bytea, integer, bytea),
    lambda_inbox.look_up_set(text, jsonb),
    lambda_inbox.mark_skipped_calls(text, text, text, xid8),
    lambda_inbox.may_have_calls(text),
    lambda_inbox.may_prune_now(text[], integer),
    lambda_inbox.members_of(jsonb),
    lambda_inbox.next_outbox_position(),
    lambda_inbox.note_prune(text, double precision, timestamp with time zone),
    lambda_inbox.note_reader(text, text, text),
    lambda_inbox.note_record(text, uuid, bytea, bytea, bytea, bytea, bytea, bytea, text, text, text, boolean, bigint, boolean),
    lambda_inbox.note_sent(uuid[], text[], bytea[]),
    lambda_inbox.oldest_keys(),
    lambda_inbox.other_readers(text, text, text),
    lambda_inbox.outbox_backlog(),
    lambda_inbox.outbox_id(text, text, text, bytea, text, integer),
    lambda_inbox.parked_backlog(text[]),
    lambda_inbox.prove_without_calls(text, boolean, text, text, text),
    lambda_inbox.prune_batch(jsonb, double precision),
    lambda_inbox.prune_figures(text[]),
    lambda_inbox.prune_turns(text[], text),
    lambda_inbox.publish(text, text, jsonb, text, integer, text, boolean, integer),
    lambda_inbox.publish_again(uuid, text, text, jsonb),
    lambda_inbox.publish_for(text, jsonb, integer, text, text, jsonb, text, integer, text, boolean, integer),
    lambda_inbox.readable(bytea),
    lambda_inbox.refuse_duplicates(text, text, text, jsonb, text),
    lambda_inbox.refuse_other_commits(),
    lambda_inbox.release_records(uuid[], uuid[]),
    lambda_inbox.replace_result(uuid, text, boolean, text, text),
    lambda_inbox.resolve_call(uuid, boolean, text, text),
    lambda_inbox.seconds_of(text, interval),
    lambda_inbox.shared_names(text),
    lambda_inbox.source_of(text, bytea),
    lambda_inbox.stop_retry(text, bigint),
    lambda_inbox.take_from(bytea, text, bigint, boolean, bigint, boolean),
    lambda_inbox.take_records(text, bigint, boolean, bigint, boolean),
    lambda_inbox.undo_call(uuid, text),
    lambda_inbox.unknown_calls(text, uuid, integer),
    lambda_inbox.waiting_in(text, bigint, bigint, integer),
    lambda_inbox.waiting_sources(text),
    lambda_inbox.watch_locks(boolean),
    lambda_inbox.why_unsendable(text, text, jsonb, text, integer, integer)
TO PUBLIC;

-- Only the outbox's trigger may renumber messages.
REVOKE ALL ON FUNCTION lambda_inbox.place_published() FROM PUBLIC;

-- A prune of all consumers would have to stop if it could not read the others' retentions.
GRANT SELECT ON lambda_inbox.inbox_retention TO PUBLIC;

-- Without this, each message would search for calls even if its consumer has none.
GRANT SELECT ON lambda_inbox.inbox_callers TO PUBLIC;

-- Only the roles that may delete keys may prune.
DO $$
DECLARE
    functions CONSTANT text :=
        'lambda_inbox.prune(text[], interval, interval, integer, text), lambda_inbox.prune_log(text, interval, text[], integer, text)';
    deleter text;
BEGIN
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', functions);
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
        UNION SELECT 'pg_write_all_data'
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', functions, deleter);
    END LOOP;
END $$;

-- Those roles must see which keys a parked record still needs. These columns contain neither a body nor an error message.
DO $$
DECLARE
    deleter text;
BEGIN
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
            AND NOT has_table_privilege(grantee, 'lambda_inbox.inbox_parked', 'SELECT')
    LOOP
        EXECUTE format('GRANT SELECT (consumer, key, status, first_failed_at) ON lambda_inbox.inbox_parked TO %s', deleter);
    END LOOP;
END $$;

-- A role that may retry parked records needs all of these columns.
DO $$
DECLARE
    retrier text;
BEGIN
    FOR retrier IN
        SELECT grantee::regrole::text FROM pg_attribute, aclexplode(attacl)
        WHERE attrelid = 'lambda_inbox.inbox_parked'::regclass AND attname = 'status' AND privilege_type = 'UPDATE' AND grantee <> 0
    LOOP
        EXECUTE format(
            'GRANT UPDATE (reason, running_until, last_commit, strikes, runs_alone, stops_retry) ON lambda_inbox.inbox_parked TO %s', retrier);
    END LOOP;
END $$;

-- Operators' commands run with the prune's role. The redrive looks up who reads a queue, and the doctor compares sequences
-- with their tables.
DO $$
DECLARE
    deleter text;
BEGIN
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
    LOOP
        EXECUTE format('GRANT SELECT ON %s TO %s', concat_ws(', ', 'lambda_inbox.inbox_reader',
            to_regclass('lambda_inbox.outbox_position'), pg_get_serial_sequence('lambda_inbox.inbox_parked', 'position')), deleter);
    END LOOP;
END $$;

-- Every prune calls note_prune(), so a role with its own grant on that function also needs the prune's newer functions.
DO $$
DECLARE
    grantee regrole;
BEGIN
    FOR grantee IN
        SELECT DISTINCT acl.grantee FROM pg_catalog.pg_proc AS p, pg_catalog.aclexplode(p.proacl) AS acl
        WHERE p.oid = 'lambda_inbox.note_prune(text, float8, timestamptz)'::regprocedure AND acl.grantee NOT IN (0, p.proowner)
    LOOP
        EXECUTE 'GRANT EXECUTE ON FUNCTION lambda_inbox.begin_prune, lambda_inbox.check_source_retention, lambda_inbox.delete_in_slices, '
            'lambda_inbox.delete_results, lambda_inbox.end_prune, lambda_inbox.oldest_keys, lambda_inbox.prune_batch TO ' || grantee::text;
    END LOOP;
END $$;

-- migrations/11_version.sql

-- The schema versions that this database has been migrated to. The highest is the current one.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.migration') IS NULL THEN
        CREATE TABLE lambda_inbox.migration (
            version      bigint      PRIMARY KEY,
            description  text        NOT NULL,
            installed_on timestamptz NOT NULL DEFAULT now()
        );
    ELSIF EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.migration') AND attname = 'checksum') THEN
        -- Version 2 created these columns as NOT NULL.
        ALTER TABLE lambda_inbox.migration DROP success, DROP checksum, DROP execution_time;
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (40, 'lambda-inbox') ON CONFLICT DO NOTHING;

-- The salt is derived from the time of the first migration instead of being random, so that a backup without a salt gets the same one when
-- it is migrated again. The schema's name distinguishes two schemas that one transaction has created.
INSERT INTO lambda_inbox.outbox_salt (salt)
SELECT to_char(min(installed_on) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US ') || (
    SELECT nspname FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = 'lambda_inbox.outbox_salt'::regclass)
FROM lambda_inbox.migration
HAVING NOT EXISTS (SELECT FROM lambda_inbox.outbox_salt);

