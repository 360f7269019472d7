-- Two functions under one consumer name skip each other's messages. So each function notes which queue it reads, and is told of
-- the others. No message depends on this. See "Two functions under one name" in docs/guide/operating.md.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.
--
-- Both functions have the owner's rights, so a role that may use the schema needs no further grant.

DO $$
BEGIN
    -- Not with IF NOT EXISTS, which prints a notice in each run.
    IF to_regclass('lambda_inbox.inbox_reader') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_reader (
            consumer text COLLATE "C",
            function_name text COLLATE "C",
            queue text COLLATE "C",
            first_seen timestamptz NOT NULL DEFAULT now(),
            last_seen timestamptz NOT NULL DEFAULT now(),
            -- A person sets it. Two readers that both have it may share their name.
            is_accepted boolean NOT NULL DEFAULT false,
            PRIMARY KEY (consumer, function_name, queue)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
    END IF;
END $$;

-- The names that several functions have used in the last week, with these functions and their queues. Null asks for all names.
CREATE OR REPLACE FUNCTION lambda_inbox.shared_names(only_consumer text) RETURNS TABLE (consumer text, readers text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
    WITH reader AS (
        SELECT consumer, function_name, array_agg(queue ORDER BY queue) AS queues, max(last_seen) AS last_seen,
            bool_or(is_accepted) AS is_accepted
        FROM lambda_inbox.inbox_reader
        WHERE consumer = coalesce(only_consumer, consumer) AND last_seen > now() - interval '7 days'
        GROUP BY consumer, function_name
    )
    SELECT consumer,
        left(string_agg(function_name || ' reads ' || array_to_string(queues, ' and '), '; ' ORDER BY function_name), 2000)
    FROM reader AS one
    WHERE EXISTS (
        SELECT FROM reader AS other
        WHERE other.consumer = one.consumer AND NOT (other.is_accepted AND one.is_accepted)
            -- Functions do the same work if one reads all queues of the other: one was renamed, or is the next release.
            AND NOT (other.queues @> one.queues OR one.queues @> other.queues)
            -- If one has gone on for a day without the other, it has replaced it.
            AND other.last_seen BETWEEN one.last_seen - interval '1 day' AND one.last_seen + interval '1 day')
    GROUP BY consumer ORDER BY consumer
$$;

-- Notes that a function reads a queue under a consumer name. Returns a warning for its log, or null if all is well.
-- Call it outside of any transaction, at the first batch and then every ten minutes, and ignore its errors.
CREATE OR REPLACE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '250ms' AS $$
#variable_conflict use_column
BEGIN
    -- People read these texts in a terminal, and paste the name into SQL.
    IF $1 !~ '^[A-Za-z0-9_.:/-]{1,128}$' OR $2 || $3 ~ '[[:cntrl:]]' OR octet_length($2 || $3) > 512 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give a consumer''s name as claim() takes it, and at most 512 bytes of printable text for function and queue';
    END IF;
    -- If many environments of a function start at once, most of them only read.
    IF NOT EXISTS (
        SELECT FROM lambda_inbox.inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute'
    ) THEN
        -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
        PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_reader ' || $1, 0));
        INSERT INTO lambda_inbox.inbox_reader (consumer, function_name, queue) VALUES ($1, $2, $3)
        ON CONFLICT (consumer, function_name, queue) DO UPDATE SET last_seen = now();
        DELETE FROM lambda_inbox.inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second skips '
            'it as a duplicate, and ITS WORK NEVER HAPPENS. Give each function a name of its own. A new name has no keys, so '
            'follow "Two functions under one name" in the guide "Operating", which also says how to accept a shared name',
            consumer, readers)
        FROM lambda_inbox.shared_names($1));
END $$;

GRANT EXECUTE ON FUNCTION lambda_inbox.shared_names, lambda_inbox.note_reader TO PUBLIC;

-- If an administrator migrates, the functions must not get that role's rights, and the tables' owner must be able to migrate next.
DO $$
DECLARE
    owner regrole := (SELECT relowner FROM pg_class WHERE oid = 'lambda_inbox.inbox'::regclass);
BEGIN
    IF owner <> (SELECT relowner FROM pg_class WHERE oid = 'lambda_inbox.inbox_reader'::regclass) THEN
        EXECUTE format('ALTER TABLE lambda_inbox.inbox_reader OWNER TO %s', owner);
    END IF;
    EXECUTE format('ALTER FUNCTION lambda_inbox.shared_names OWNER TO %s', owner);
    EXECUTE format('ALTER FUNCTION lambda_inbox.note_reader OWNER TO %s', owner);
EXCEPTION WHEN insufficient_privilege THEN
    RAISE WARNING 'inbox_reader, shared_names() and note_reader() could not be given to %: migrate as % next time too', owner, current_user;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (8, 'readers') ON CONFLICT DO NOTHING;
