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
