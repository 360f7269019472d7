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
