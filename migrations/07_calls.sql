-- Records the calls that `once` makes to services without idempotency keys. The caller commits an attempt on a second connection,
-- makes the call, and commits its result. A row without a result therefore means that the service may or may not have acted.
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
            -- When the result was last stored, resolved or returned. Its retention counts from this time.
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

-- The first step of begin_call() and end_call(). It validates the caller and the arguments, locks the call, and makes the COMMIT wait
-- for the disk and the synchronous standbys. It returns the ID as it is stored.
--
-- If `id` is null, the call belongs to its message, and the ID is `key:SOURCE#MESSAGE_ID`. A # in the source is escaped, so that
-- different keys never give the same ID. This format must never change, because stored calls are found by it.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call(consumer text, name text, id text, message_source text, message_id text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    caller name := coalesce(nullif(current_setting('role'), 'none')::name, session_user);
    call_id text := lambda_inbox.stored_id(coalesce(id, message_id));
BEGIN
    IF NOT has_table_privilege(caller, 'lambda_inbox.inbox', 'INSERT')
        AND has_table_privilege(caller, to_regclass('lambda_inbox.inbox_by_time'), 'INSERT') IS NOT TRUE
    THEN
        RAISE insufficient_privilege USING MESSAGE = 'recording a call requires the INSERT privilege on the table inbox';
    -- A transaction that holds a claim has written its key.
    ELSIF pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RAISE active_sql_transaction USING MESSAGE = 'a call cannot be recorded in a transaction that has already written, such as '
            'the message''s, because a rollback would erase the record: once needs a second connection, such as a spare one in a pool';
    ELSIF (consumer <> '' AND btrim(name) <> '' AND octet_length(name) <= 128 AND btrim(call_id) <> '' AND octet_length(call_id) <= 512
        AND (id IS NOT NULL OR octet_length(message_source) <= 512)) IS NOT TRUE
    THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'a call needs a name of 1 to 128 bytes and an ID of 1 to 512 bytes, such as ''charge'' and the order''s ID';
    -- Such an ID could reach another tenant's call. An operator passes it without a message, to record that call.
    ELSIF id LIKE 'key:%#%' AND message_id IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'an ID of the form key:SCOPE#ID is reserved for calls without an ID: give it a prefix';
    -- The same test as in claim().
    ELSIF call_id LIKE '%000000000000%' AND call_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'the call''s ID is an all-zero UUID, which does not tell calls apart: let the producer set a real ID';
    END IF;
    IF id IS NULL THEN
        call_id := format('key:%s#%s', replace(replace(message_source, '%', '%25'), '#', '%23'), call_id);
    END IF;
    -- A row lock is not enough. If a caller gives up on begin_call(), its end_call() must wait for an INSERT that it cannot see yet.
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', consumer, name, call_id), 0));
    PERFORM lambda_inbox.flush();
    RETURN call_id;
END $$;

-- Decides whether the caller may make a call, and if so, records `attempt`. `replaces` is an earlier attempt for which `check` has
-- reported that the service did not act. A caller that has no time for a call passes a null `attempt`, and one that shares the call
-- with other scopes passes a null `scope`. The last three arguments fill the columns with the same names.
--
-- Returns JSON with a `state`:
--
--   call         The attempt is recorded. Make the call once this query has committed.
--   done         The call has a `result` of the given `kind`. An operator needs its `attempt` to replace that result.
--   retry        The call must not be made now, for the given `reason`.
--   unknown      The outcome of an earlier `attempt` is unknown. Ask `check`, or fail permanently with the `reason`.
--   other_scope  The record belongs to another scope. Fail permanently with the `reason`.
--   refused      The request has changed, or the call has written. Fail permanently with the `reason`, and don't ask `check`.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_call(
    consumer text, name text, id text, attempt uuid, check_after_seconds float8, replaces uuid, scope text DEFAULT NULL,
    request_hash bytea DEFAULT NULL, message_source text DEFAULT NULL, message_id text DEFAULT NULL
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3, $9, $10);
    label text := format('the call %s for %s', to_json($2), to_json(lambda_inbox.stored_id(coalesce($3, $10))));
    stored record;
    seconds_left float8;
BEGIN
    -- The upper limit catches most values that were meant as milliseconds.
    IF ($5 BETWEEN 0 AND 43200) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the delay before a check must be 0 to 43200 seconds, but is %s', $5);
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) FOR UPDATE;
    IF stored.scope <> $7 THEN
        RETURN json_build_object('state', 'other_scope', 'reason', format(
            '%s was recorded for the scope %s, but this message has the scope %s, so the call was not made: if the scopes are tenants, '
            'put the tenant in the call''s ID as docs/guide/calling-services.md describes, and if they share the call on purpose, enable '
            'its option `shared`', label, to_json(stored.scope), to_json($7)));
    ELSIF stored.has_written OR stored.request_hash <> $8 THEN
        RETURN json_build_object('state', 'refused', 'reason', label || CASE
            WHEN stored.has_written THEN ' or its check has written in the message''s transaction, which a retry would skip: move '
                'that write before or after once, or into inbox.outside. '
            ELSE ' was not repeated, because an earlier attempt had a different request. A retry must send the same values, so take '
                'the reference and the amount from the message, and keep values such as the time out of the request. Do not omit a '
                'value that the call depends on: see "Values from your database" in docs/guide/calling-services.md. '
        END || format(CASE
            WHEN stored.result IS NOT NULL THEN 'To store the earlier result with the handler''s current values, run '
                '`inboxctl calls accept %1$s`.'
            ELSE 'Check whether the service has acted, searching by customer and time, because that attempt may have had another '
                'reference. If not, run `inboxctl calls not-done %1$s`. If so, run `inboxctl calls done %1$s --result VALUE` '
                '(--result-json if the result is not a string) and `inboxctl calls accept %1$s`.'
        END, stored.attempt) || ' Then redrive the message');
    ELSIF stored.result IS NOT NULL THEN
        UPDATE lambda_inbox.inbox_call SET used_at = clock_timestamp() WHERE (id, name, consumer) = (call_id, $2, $1);
        RETURN json_build_object('state', 'done', 'result', stored.result, 'kind', stored.result_kind, 'attempt', stored.attempt);
    ELSIF FOUND AND stored.attempt IS DISTINCT FROM $4 THEN
        -- If a deployment has changed the delay, the longer one applies.
        seconds_left := greatest(stored.check_after_seconds, $5) - date_part('epoch', clock_timestamp() - stored.started_at);
        IF seconds_left > 0 THEN
            RETURN json_build_object('state', 'retry', 'reason', format(
                '%s was not repeated, because an earlier attempt has no result and may be running for another %s s', label, ceil(seconds_left)));
        ELSIF stored.attempt IS DISTINCT FROM $6 THEN
            RETURN json_build_object('state', 'unknown', 'attempt', stored.attempt, 'reason', format(
                'the outcome of %s is unknown, so it was not repeated: find out whether the service has acted, run '
                '`inboxctl calls done %2$s --result VALUE` (--result-json if the result is not a string) or `inboxctl calls not-done %2$s`, '
                'and redrive the message', label, stored.attempt));
        END IF;
    END IF;
    IF $4 IS NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', format(
            '%s was not started, because it might not finish before the function''s timeout', label));
    END IF;
    INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, scope, request_hash, message_source, message_id)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5, $7, $8, $9, lambda_inbox.stored_id($10))
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5, scope = $7,
        request_hash = $8, message_source = $9, message_id = excluded.message_id
    -- A plain INSERT, such as a copy of another consumer's calls, doesn't take the lock, and may have added a row since the SELECT.
    WHERE inbox_call.attempt = stored.attempt;
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = label || ' was recorded concurrently';
    END IF;
    RETURN json_build_object('state', 'call');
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
        UPDATE lambda_inbox.inbox_call SET has_written = true WHERE (id, name, consumer) = (call_id, $2, $1) AND (scope <> $7) IS NOT TRUE;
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
        request_hash, message_source, message_id, has_written)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, new_result, clock_timestamp(), new_kind, $7, $8, $9, lambda_inbox.stored_id($10), $11)
    ON CONFLICT (id, name, consumer) DO UPDATE SET result = coalesce(c.result, new_result), used_at = excluded.used_at,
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
        UPDATE lambda_inbox.inbox_call SET result = $3, result_kind = $4, used_at = clock_timestamp()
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
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET result = new_result, result_kind = kind, used_at = clock_timestamp()
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Lets retries use the result of a call whose request has changed, or that has written. Returns the call, or no row if there is none.
-- A call without a result is rejected, because its check would search for the new request, find nothing, and call again.
-- Like replace_result(), this reads the whole table.
CREATE OR REPLACE FUNCTION lambda_inbox.accept_call(only_attempt uuid, only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'accepting a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF EXISTS (SELECT FROM lambda_inbox.unknown_calls(only_consumer, only_attempt)) THEN
        RAISE no_data_found USING MESSAGE = format(
            'the attempt %1$s has no result: find out whether the service has acted, and run `inboxctl calls done %1$s --result VALUE` '
            'or `inboxctl calls not-done %1$s`', only_attempt);
    END IF;
    RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET request_hash = NULL, has_written = false, used_at = clock_timestamp()
    WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE
    RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id;
    PERFORM lambda_inbox.flush();
END $$;
