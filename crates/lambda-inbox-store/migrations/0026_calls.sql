-- Records the calls that `once` makes to services without idempotency keys. The caller commits an attempt on a second connection,
-- makes the call, and commits its result. A row without a result therefore means that the service may or may not have acted.
--
-- The functions run with the owner's privileges, so that existing roles need no new grants. A role that may insert keys may record
-- calls, and a role that may delete keys may list, resolve and prune them.
--
-- The functions disable sequential scans and sorting, because a plan that was made for a tiny table would otherwise read all rows
-- after the table has grown.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

DO $$
BEGIN
    -- IF NOT EXISTS would print a notice in each run.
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
            -- When the result was last stored, resolved or returned. Its retention counts from this time.
            used_at timestamptz,
            PRIMARY KEY (id, name, consumer)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.02);
        CREATE INDEX inbox_call_attempt ON lambda_inbox.inbox_call (attempt) WHERE result IS NULL;
        CREATE INDEX inbox_call_unknown ON lambda_inbox.inbox_call (consumer, started_at) WHERE result IS NULL;
        CREATE INDEX inbox_call_used_at ON lambda_inbox.inbox_call (consumer, used_at) WHERE used_at IS NOT NULL;
    END IF;
END $$;

-- The first step of begin_call() and end_call(). It validates the caller and the arguments, locks the call, and makes the COMMIT wait
-- for the disk and the synchronous standbys. It returns the ID as it is stored.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call(consumer text, name text, id text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    caller name := coalesce(nullif(current_setting('role'), 'none')::name, session_user);
    call_id text := lambda_inbox.stored_id(id);
BEGIN
    IF NOT has_table_privilege(caller, 'lambda_inbox.inbox', 'INSERT')
        AND has_table_privilege(caller, to_regclass('lambda_inbox.inbox_by_time'), 'INSERT') IS NOT TRUE
    THEN
        RAISE insufficient_privilege USING MESSAGE = 'recording a call requires the INSERT privilege on the table inbox';
    -- A transaction that holds a claim has written its key.
    ELSIF pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RAISE active_sql_transaction USING MESSAGE = 'a call cannot be recorded in a transaction that has already written, such as '
            'the message''s, because a rollback would erase the record: once needs a second connection, such as a spare one in a pool';
    ELSIF (consumer <> '' AND btrim(name) <> '' AND octet_length(name) <= 128 AND btrim(call_id) <> '' AND octet_length(call_id) <= 512)
        IS NOT TRUE
    THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'a call needs a name of 1 to 128 bytes and an ID of 1 to 512 bytes, such as ''charge'' and the order''s ID';
    -- The same test as in claim().
    ELSIF call_id LIKE '%000000000000%' AND call_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'the call''s ID is an all-zero UUID, which does not tell calls apart: let the producer set a real ID';
    END IF;
    -- A row lock is not enough. If a caller gives up on begin_call(), its end_call() must wait for an INSERT that it cannot see yet.
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', consumer, name, call_id), 0));
    PERFORM lambda_inbox.flush();
    RETURN call_id;
END $$;

-- Decides whether the caller may make a call, and if so, records `attempt`. `replaces` is an earlier attempt for which `check` has
-- reported that the service did not act. A caller that has no time for a call passes a null `attempt`. Returns JSON with a `state`:
--
--   call     The attempt is recorded. Make the call once this query has committed.
--   done     The call has a `result`.
--   retry    The call must not be made now, for the given `reason`.
--   unknown  The outcome of an earlier `attempt` is unknown. Ask `check`, or fail permanently with the `reason`.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_call(
    consumer text, name text, id text, attempt uuid, check_after_seconds float8, replaces uuid
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3);
    label text := format('the call %s for %s', to_json($2), to_json(call_id));
    stored record;
    seconds_left float8;
BEGIN
    -- The upper limit catches most values that were meant as milliseconds.
    IF ($5 BETWEEN 0 AND 43200) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the delay before a check must be 0 to 43200 seconds, but is %s', $5);
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) FOR UPDATE;
    IF stored.result IS NOT NULL THEN
        UPDATE lambda_inbox.inbox_call SET used_at = clock_timestamp() WHERE (id, name, consumer) = (call_id, $2, $1);
        RETURN json_build_object('state', 'done', 'result', stored.result);
    ELSIF FOUND AND stored.attempt IS DISTINCT FROM $4 THEN
        -- If a deployment has changed the delay, the longer one applies.
        seconds_left := greatest(stored.check_after_seconds, $5) - date_part('epoch', clock_timestamp() - stored.started_at);
        IF seconds_left > 0 THEN
            RETURN json_build_object('state', 'retry', 'reason', format(
                '%s was not repeated, because an earlier attempt has no result and may be running for another %s s', label, ceil(seconds_left)));
        ELSIF stored.attempt IS DISTINCT FROM $6 THEN
            RETURN json_build_object('state', 'unknown', 'attempt', stored.attempt, 'reason', format(
                'the outcome of %s is unknown, so it was not repeated: find out whether the service has acted, run '
                '`inboxctl calls done %2$s --result VALUE` or `inboxctl calls not-done %2$s`, and redrive the message', label, stored.attempt));
        END IF;
    END IF;
    IF $4 IS NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', format(
            '%s was not started, because it might not finish before the function''s timeout', label));
    END IF;
    INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5)
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5
    -- A plain INSERT, such as a copy of another consumer's calls, doesn't take the lock, and may have added a row since the SELECT.
    WHERE inbox_call.attempt = stored.attempt;
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = label || ' was recorded concurrently';
    END IF;
    RETURN json_build_object('state', 'call');
END $$;

-- Stores a call's result, which is UTF-8, and returns JSON with the stored `result`. The first result stays, and one that cannot be stored
-- becomes empty, because the service has still acted. A null result means that the service has not acted, and deletes the attempt.
CREATE OR REPLACE FUNCTION lambda_inbox.end_call(consumer text, name text, id text, attempt uuid, result bytea) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3);
    stored text;
BEGIN
    IF $5 IS NULL THEN
        -- No index serves IS TRUE, so the planner uses the primary key.
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) AND (attempt = $4 AND result IS NULL) IS TRUE;
        RETURN json_build_object('result', NULL);
    END IF;
    BEGIN
        stored := CASE WHEN octet_length($5) <= 512 THEN convert_from($5, 'UTF8') ELSE '' END;
    EXCEPTION WHEN data_exception THEN
        stored := '';
    END;
    -- A late result counts even if its attempt has been replaced or deleted.
    INSERT INTO lambda_inbox.inbox_call AS c (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, stored, clock_timestamp())
    ON CONFLICT (id, name, consumer) DO UPDATE SET result = coalesce(c.result, excluded.result), used_at = excluded.used_at
    RETURNING c.result INTO stored;
    RETURN json_build_object('result', stored);
END $$;

-- Lists the calls that have no result, by consumer and oldest first. The first two arguments are optional filters.
CREATE OR REPLACE FUNCTION lambda_inbox.unknown_calls(only_consumer text DEFAULT NULL, only_attempt uuid DEFAULT NULL, max_rows integer DEFAULT 1000)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, running_until timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.started_at + make_interval(secs => c.check_after_seconds)
    FROM (
        (SELECT * FROM lambda_inbox.inbox_call AS c WHERE $2 IS NULL AND c.result IS NULL AND ($1 IS NULL OR c.consumer = $1)
        ORDER BY c.consumer, c.started_at LIMIT $3)
        UNION ALL
        SELECT * FROM lambda_inbox.inbox_call AS c WHERE c.attempt = $2 AND c.result IS NULL AND (c.consumer = $1) IS NOT FALSE
    ) AS c;
END $$;

-- Records what an operator has found out about an attempt. If the service has acted, `once` returns `result` from now on. If it has not,
-- the next delivery makes the call.
CREATE OR REPLACE FUNCTION lambda_inbox.resolve_call(attempt uuid, is_done boolean, result text DEFAULT '') RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    stored record;
    seconds_left float8;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'resolving a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF is_done IS NULL OR $3 IS NULL OR NOT is_done AND $3 <> '' THEN
        RAISE invalid_parameter_value USING MESSAGE = 'pass true and the result if the service has acted, or false and no result if it has not';
    ELSIF octet_length(convert_to($3, 'UTF8')) > 512 THEN
        RAISE invalid_parameter_value USING MESSAGE = 'a result can have at most 512 bytes';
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
        UPDATE lambda_inbox.inbox_call SET result = $3, used_at = clock_timestamp() WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    ELSE
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    END IF;
    PERFORM lambda_inbox.flush();
END $$;

-- Deletes up to `max_rows` results that were last used before `cut_off`, and returns their number. Null `consumers` selects all of them.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_calls(consumers text[], cut_off timestamptz, max_rows integer) RETURNS bigint
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present (consumer) AS (
        (SELECT consumer FROM lambda_inbox.inbox_call WHERE used_at IS NOT NULL ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT c.consumer FROM lambda_inbox.inbox_call AS c WHERE c.used_at IS NOT NULL AND c.consumer > present.consumer
            ORDER BY c.consumer LIMIT 1) AS further
    ), due AS MATERIALIZED (
        SELECT expired.ctid FROM present, LATERAL (
            SELECT c.ctid FROM lambda_inbox.inbox_call AS c
            -- A parked or stored record needs its results for as long as it waits, so the consumer's results don't age during that time.
            WHERE c.consumer = present.consumer AND c.used_at <= cut_off - coalesce((
                SELECT greatest(now() - p.first_failed_at, '0') FROM lambda_inbox.inbox_parked AS p WHERE p.consumer = present.consumer
                ORDER BY p.position LIMIT 1), '0')
            ORDER BY c.used_at LIMIT max_rows FOR UPDATE SKIP LOCKED) AS expired
        WHERE lambda_inbox.may_delete_keys() AND (consumers IS NULL OR present.consumer = ANY (consumers)) LIMIT max_rows
    ), gone AS (
        DELETE FROM lambda_inbox.inbox_call WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) RETURNING 1
    )
    SELECT count(*) FROM gone
$$;

-- As in file 20, but results expire together with the keys of the same age. Every prune of the table inbox calls this function after
-- each DELETE, including the prunes of earlier releases. The limit allows four results for each key of a default batch.
CREATE OR REPLACE FUNCTION lambda_inbox.note_prune(consumer text, seconds float8, pruned_until timestamptz) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT lambda_inbox.prune_calls(ARRAY[$1], $3, 20000) WHERE $3 IS NOT NULL;
    INSERT INTO lambda_inbox.inbox_retention AS r (consumer, seconds, declared_at, pruned_until)
    SELECT $1, $2, CASE WHEN $2 IS NOT NULL THEN now() END, $3 WHERE lambda_inbox.may_delete_keys()
    ON CONFLICT (consumer) DO UPDATE SET seconds = coalesce(excluded.seconds, r.seconds),
        declared_at = coalesce(excluded.declared_at, r.declared_at), pruned_until = greatest(excluded.pruned_until, r.pruned_until)
$$;

-- Default privileges may have revoked this. Each function checks its caller.
GRANT EXECUTE ON FUNCTION lambda_inbox.begin_call(text, text, text, uuid, float8, uuid), lambda_inbox.end_call(text, text, text, uuid, bytea),
    lambda_inbox.unknown_calls(text, uuid, integer), lambda_inbox.resolve_call(uuid, boolean, text),
    lambda_inbox.prune_calls(text[], timestamptz, integer) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (26, 'calls') ON CONFLICT DO NOTHING;
