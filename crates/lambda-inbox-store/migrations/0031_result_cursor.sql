-- The prune resumes its search for expired results at a cursor. While an old snapshot is open, as during pg_dump, deleted rows stay in
-- the index, and each batch used to read them all again. prune_results() and prune_calls() remain for the Rust prune of release 0.1.10.
-- The failure log gets an index.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

-- Deletes up to `max_rows` results that were last used by `cut_off`, starting at the cursor `after`. A null for `consumers` selects all.
-- With `waits_for_keys`, a result also stays if it is newer than its consumer's newest pruned key.
--
-- Returns JSON with the number of `rows`, and the cursor that it has `reached`. `next` is that cursor if results may remain, or else null.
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
        -- A parked or stored record needs its results for as long as it waits, so the consumer's results don't age during that time.
        until := until - coalesce((
            SELECT greatest(now() - first_failed_at, '0') FROM lambda_inbox.inbox_parked WHERE consumer = current_name ORDER BY position LIMIT 1
        ), '0');

        WITH due AS MATERIALIZED (
            SELECT ctid FROM lambda_inbox.inbox_call WHERE consumer = current_name AND used_at BETWEEN since AND until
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

-- As in file 28, but the third element of its cursor is the cursor of the results.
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
    -- A job that ignores `next` still keeps up if each message makes this many calls.
    results_per_key CONSTANT integer := 4;
BEGIN
    -- No source keeps messages for less, and Postgres reads '18' as 18 seconds.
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
    -- Rust's prune declares by itself. If it prunes all consumers, it names each here, although they are not its own.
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

-- Default privileges may have revoked this.
GRANT EXECUTE ON FUNCTION lambda_inbox.delete_results(text[], timestamptz, boolean, integer, text) TO PUBLIC;

DO $$
DECLARE
    grantee regrole;
    -- Indexing this much takes a fraction of a second.
    small_log_bytes CONSTANT bigint := 32 * 1024 * 1024;
BEGIN
    -- Grants delete_results to the roles that can execute note_prune, in case the user revokes it from PUBLIC.
    FOR grantee IN
        SELECT DISTINCT acl.grantee FROM pg_catalog.pg_proc AS p, pg_catalog.aclexplode(p.proacl) AS acl
        WHERE p.oid = 'lambda_inbox.note_prune(text, float8, timestamptz)'::regprocedure AND acl.grantee NOT IN (0, p.proowner)
    LOOP
        EXECUTE 'GRANT EXECUTE ON FUNCTION lambda_inbox.delete_results(text[], timestamptz, boolean, integer, text) TO ' || grantee::text;
    END LOOP;

    -- The redrive looks up each message's last failure, and is only slower without this index. So we don't build it on a large table,
    -- because consumers would wait for the migration's locks meanwhile. The doctor then prints a CREATE INDEX CONCURRENTLY, which
    -- chooses the same name. IF NOT EXISTS would lock the table first.
    IF to_regclass('lambda_inbox.inbox_failure_transport_message_id_idx') IS NULL
        AND pg_relation_size('lambda_inbox.inbox_failure') <= small_log_bytes
    THEN
        CREATE INDEX inbox_failure_transport_message_id_idx ON lambda_inbox.inbox_failure (transport_message_id);
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (31, 'result cursor') ON CONFLICT DO NOTHING;
