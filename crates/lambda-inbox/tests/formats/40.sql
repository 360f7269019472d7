SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA lambda_inbox;
CREATE FUNCTION lambda_inbox.accept_call(only_attempt uuid, only_consumer text DEFAULT NULL::text) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone, message_source text, message_id text)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
BEGIN
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id
    FROM "lambda_inbox".accept_calls(ARRAY[only_attempt], only_consumer) AS c;
    IF EXISTS (SELECT FROM "lambda_inbox".unknown_calls(only_consumer, only_attempt)) THEN
        RAISE no_data_found USING MESSAGE = format(
            'the attempt %1$s has no result: find out whether the service has acted, and run `inboxctl calls done %1$s --result VALUE` '
            'or `inboxctl calls not-done %1$s`', only_attempt);
    END IF;
END $_$;
CREATE FUNCTION lambda_inbox.accept_calls(attempts uuid[], only_consumer text DEFAULT NULL::text) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone, message_source text, message_id text, reason text)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET plan_cache_mode TO 'force_custom_plan'
    AS $$
DECLARE
    stored record;
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'accepting a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    FOR stored IN SELECT c.id, c.name, c.consumer, c.block_reason, (c.block_reason <> 'skipped') IS TRUE AS is_refused
        FROM "lambda_inbox".inbox_call AS c
        WHERE c.attempt = ANY (attempts) AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        RETURN QUERY UPDATE "lambda_inbox".inbox_call AS c SET block_reason = NULL, used_at = clock_timestamp(),
            may_skip = CASE WHEN stored.block_reason = 'skipped' THEN true ELSE c.may_skip END,
            has_written = c.has_written AND NOT stored.is_refused, request_hash = CASE WHEN NOT stored.is_refused THEN c.request_hash END
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, stored.block_reason;
    END LOOP;
    PERFORM "lambda_inbox".flush();
END $$;
CREATE FUNCTION lambda_inbox.begin_call(consumer text, name text, id text, attempt uuid, check_after_seconds double precision, replaces uuid, scope text DEFAULT NULL::text, request_hash bytea DEFAULT NULL::bytea, message_source text DEFAULT NULL::text, message_id text DEFAULT NULL::text, run xid8 DEFAULT NULL::xid8, is_independent boolean DEFAULT false) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    AS $_$
#variable_conflict use_column
DECLARE
    call_id text := "lambda_inbox".lock_call($1, $2, $3, $9, $10);
    -- A long ID would push the commands out of the 500 characters that `inboxctl causes` shows.
    shown_id text := "lambda_inbox".stored_id(coalesce($3, $10));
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
        SELECT * INTO call_id, unreached, refusal FROM "lambda_inbox".reach_call($1, $2, $3 IS NOT NULL, $8, $9, $10, run, call_id);
    END IF;
    IF refusal IS NOT NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', label || ' was not made, because ' || refusal);
    END IF;
    SELECT * INTO stored FROM "lambda_inbox".inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) FOR UPDATE;
    IF stored.scope <> $7 THEN
        RETURN json_build_object('state', 'other_scope', 'reason', format(
            '%s was recorded for the scope %s, but this message has the scope %s, so the call was not made: if the scopes are tenants, '
            'put the tenant in the call''s ID as docs/guide/calling-services.md describes, and if they share the call on purpose, enable '
            'its option `shared`', label, to_json(stored.scope), to_json($7)));
    ELSIF stored.has_written OR stored.request_hash <> $8 THEN
        UPDATE "lambda_inbox".inbox_call SET block_reason = CASE WHEN has_written THEN 'wrote' ELSE 'changed' END,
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
        UPDATE "lambda_inbox".inbox_call SET block_reason = NULL, used_at = CASE WHEN result IS NOT NULL THEN clock_timestamp() END
        WHERE (id, name, consumer) = (call_id, $2, $1)
            AND (block_reason = 'skipped' AND (message_source, message_id) <> ($9, "lambda_inbox".stored_id($10))) IS NOT TRUE;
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
                    WHEN $3 IS NOT NULL AND (stored.message_source, stored.message_id) IS DISTINCT FROM ($9, "lambda_inbox".stored_id($10))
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
            SELECT FROM "lambda_inbox".unreached_calls($1, $9, $10, run) AS u, LATERAL (
                SELECT FROM "lambda_inbox".inbox_call AS c
                WHERE (c.id, c.name) = (u.call_id, u.name) AND (c.consumer = $1 AND c.block_reason = 'skipped') IS TRUE LIMIT 1) AS c
        ) THEN
            RETURN json_build_object('state', 'behind');
        END IF;
    END IF;
    INSERT INTO "lambda_inbox".inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, scope, request_hash, message_source, message_id,
        reached_by, may_skip)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5, $7, $8, $9, "lambda_inbox".stored_id($10), run, nullif(is_independent, false))
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5, scope = $7,
        request_hash = $8, message_source = $9, message_id = excluded.message_id, reached_by = run, may_skip = excluded.may_skip,
        block_reason = NULL
    -- A plain INSERT, such as a copy of another consumer's calls, doesn't take the lock, and may have added a row since the SELECT.
    WHERE inbox_call.attempt = stored.attempt;
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = label || ' was recorded concurrently';
    ELSIF call_id <> "lambda_inbox".default_call_id($9, $10) AND NOT is_independent THEN
        INSERT INTO "lambda_inbox".inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, linked_id, scope)
        SELECT $1, '', "lambda_inbox".call_prefix($9, $10) || '/' || left(encode(hash, 'hex'), 32), gen_random_uuid(), now(), 0, '',
            clock_timestamp(), call_id, $2
        FROM sha256(convert_to(json_build_array(call_id, $2)::text, 'UTF8')) AS hash
        ON CONFLICT (id, name, consumer) DO UPDATE SET used_at = excluded.used_at;
    END IF;
    RETURN json_build_object('state', 'call', 'has_caught_up', unreached = 0);
END $_$;
CREATE FUNCTION lambda_inbox.begin_prune(settings jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    AS $$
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
    PERFORM "lambda_inbox".check_source_retention(settings, names);
    -- Each consumer has its override, or else the default. A prune of all consumers uses the retention in inbox_retention if that is longer,
    -- because another deployment's prune has recorded it.
    SELECT coalesce(jsonb_object_agg(name, grace + greatest(
        coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention),
        (SELECT seconds FROM "lambda_inbox".inbox_retention WHERE consumer = name AND name <> '*' AND names IS NULL))), '{}')
    INTO kept_seconds
    FROM (
        SELECT unnest(coalesce(names, '{*}'))
        UNION SELECT consumer FROM "lambda_inbox".inbox_retention WHERE names IS NULL
        UNION SELECT jsonb_object_keys(settings -> 'retention_per_consumer') WHERE names IS NULL
    ) AS known (name);
    IF NOT "lambda_inbox".may_prune_now(NULL, (settings ->> 'batch_rows')::integer) THEN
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
            FROM jsonb_object_keys(kept_seconds - '*') AS known (name) FULL JOIN "lambda_inbox".oldest_keys() AS oldest (name, age) USING (name)
            WHERE names IS NULL OR name = ANY (names);
        EXCEPTION WHEN lock_not_available THEN
            stopped := 'locked';
        END;
        -- prune() deletes a stored result only when inbox_retention.pruned_until has passed it. Dropping a partition doesn't advance that
        -- time, so this task deletes results by their age.
        IF settings @> '{"prunes_partitions": true, "dry_run": false}' AND to_regclass('"lambda_inbox".inbox_by_time') IS NOT NULL THEN
            tasks := tasks || jsonb_build_object(
                'table', 'inbox_call', 'consumers', names, 'seconds', (SELECT max(value::float8) FROM jsonb_each_text(kept_seconds)));
        END IF;
    END IF;
    -- Concurrent prunes must lock their rows in the same order, or they could deadlock.
    PERFORM "lambda_inbox".note_prune(name, coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention), NULL)
    FROM unnest(coalesce(names, '{*}')) AS name WHERE settings @> '{"dry_run": false}' ORDER BY name COLLATE "C";
    RETURN state || jsonb_build_object('tasks', tasks, 'kept_seconds', kept_seconds, 'stopped', stopped);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN state || jsonb_build_object('kept_seconds', kept_seconds, 'stopped', 'locked');
END $$;
CREATE FUNCTION lambda_inbox.blocking_calls(only_consumer text DEFAULT NULL::text, max_rows integer DEFAULT 1000) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone, message_source text, message_id text, reason text)
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, c.block_reason
    FROM "lambda_inbox".consumers_with_calls() AS caller, LATERAL (
        SELECT * FROM "lambda_inbox".inbox_call AS c WHERE c.consumer = caller AND c.used_at = 'infinity' LIMIT $2
    ) AS c WHERE (caller = $1) IS NOT FALSE ORDER BY c.consumer, c.started_at LIMIT $2;
END $_$;
CREATE FUNCTION lambda_inbox.call_prefix(source text, id text) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    RETURN 'key:#' || left(encode(sha256(convert_to("lambda_inbox".default_call_id(source, id), 'UTF8')), 'hex'), 32);
END $$;
CREATE FUNCTION lambda_inbox.calls_of_message(only_message_id text, max_rows integer) RETURNS TABLE(consumer text, message_source text, name text, id text, attempt uuid, started_at timestamp with time zone, outcome text)
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.message_source, c.name, c.id, c.attempt, c.started_at, CASE
        WHEN c.result IS NOT NULL THEN 'done'
        WHEN now() < c.started_at + make_interval(secs => c.check_after_seconds) THEN 'running'
        ELSE 'unknown' END
    FROM "lambda_inbox".inbox_call AS c WHERE c.message_id = "lambda_inbox".stored_id($1) ORDER BY c.started_at LIMIT $2;
END $_$;
CREATE FUNCTION lambda_inbox.check_call_privilege() RETURNS void
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
    caller name := coalesce(nullif(current_setting('role'), 'none')::name, session_user);
BEGIN
    IF NOT has_table_privilege(caller, '"lambda_inbox".inbox', 'INSERT')
        AND has_table_privilege(caller, to_regclass('"lambda_inbox".inbox_by_time'), 'INSERT') IS NOT TRUE
    THEN
        RAISE insufficient_privilege USING MESSAGE = 'recording a call requires the INSERT privilege on the table inbox';
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.check_consumer(consumer text, function_name text, queue text, own_names text[]) RETURNS text
    LANGUAGE plpgsql
    SET lock_timeout TO '250ms'
    AS $$
DECLARE
    shared text := "lambda_inbox".note_reader(consumer, function_name, queue);
    former text := "lambda_inbox".former_name(consumer, function_name, queue, own_names);
    lacks_script boolean;
    prune json;
BEGIN
    IF to_regclass('pg_dist_partition') IS NOT NULL THEN
        lacks_script := NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('"lambda_inbox".inbox_two_phase'))
            OR EXISTS (
                SELECT FROM pg_class AS c WHERE oid IN (to_regclass('"lambda_inbox".inbox'), to_regclass('"lambda_inbox".inbox_by_time'))
                    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'two_phase' AND tgenabled = 'A'));
    END IF;
    -- gauges_of_stopped_prune() returns null unless it finds a prune function's row without a report in the last 75 minutes.
    IF EXISTS (
        SELECT FROM "lambda_inbox".inbox_retention AS r
        WHERE r.function_name IS NOT NULL AND (r.reported_at > now() - interval '75 minutes') IS NOT TRUE
    ) THEN
        BEGIN
            prune := "lambda_inbox".gauges_of_stopped_prune(consumer);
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
CREATE FUNCTION lambda_inbox.check_prune(consumers text[], function_name text) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
DECLARE
    is_any_unknown boolean := EXISTS (
        SELECT FROM unnest(consumers) AS name
        WHERE name <> '*' AND "lambda_inbox".last_commit(name) = '-infinity'
            AND NOT EXISTS (SELECT FROM "lambda_inbox".inbox_reader WHERE consumer = name));
    is_any_of_another boolean := EXISTS (SELECT FROM "lambda_inbox".inbox_retention WHERE consumer = ANY (consumers) AND function_name <> $2);
    unpruned text[];
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RETURN 'null';
    END IF;
    UPDATE "lambda_inbox".inbox_retention SET function_name = $2, reported_at = now() WHERE consumer = ANY (consumers) AND $2 IS NOT NULL;
    IF consumers = '{*}' THEN
        RETURN 'null';
    END IF;
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM "lambda_inbox".inbox ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM "lambda_inbox".inbox WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    ), active AS (
        SELECT name FROM present WHERE "lambda_inbox".last_commit(name) > now() - interval '7 days'
        UNION SELECT consumer FROM "lambda_inbox".inbox_reader WHERE last_seen > now() - interval '7 days'
    )
    SELECT array_agg(name ORDER BY name) INTO unpruned FROM active
    WHERE name <> ALL (consumers)
        -- A prune runs at least daily. What this function has declared under an earlier configuration does not count.
        AND NOT EXISTS (
            SELECT FROM "lambda_inbox".inbox_retention
            WHERE consumer IN (name, '*') AND declared_at > now() - interval '2 days' AND (function_name = $2) IS NOT TRUE)
        AND (is_any_unknown OR is_any_of_another OR EXISTS (
            -- A function used one of our names, and has since continued under this name.
            SELECT FROM "lambda_inbox".inbox_reader AS ours JOIN "lambda_inbox".inbox_reader AS later USING (function_name, queue)
            WHERE ours.consumer = ANY (consumers) AND later.consumer = name AND later.last_seen > ours.last_seen + interval '1 hour'));
    RETURN CASE WHEN unpruned IS NULL THEN 'null' ELSE json_build_object(
        'warning', format('this prune names %s, but nobody prunes the keys of %s. Give the prune the name that the handler gives to '
            'its inbox: see "The prune does not finish" in docs/guide/operating.md',
            array_to_string(consumers, ', '), array_to_string(unpruned[:10], ', ')),
        'records', "lambda_inbox".parked_backlog(consumers || unpruned)::json)::text END;
END $_$;
CREATE FUNCTION lambda_inbox.check_source_retention(settings jsonb, names text[]) RETURNS void
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
CREATE FUNCTION lambda_inbox.claim(consumer text, message_id text, source text DEFAULT 'sqs'::text, sent_at timestamp with time zone DEFAULT NULL::timestamp with time zone, delivery text DEFAULT NULL::text, time_left interval DEFAULT '00:15:00'::interval) RETURNS boolean
    LANGUAGE plpgsql
    AS $_$
#variable_conflict use_column
DECLARE
    id text := "lambda_inbox".stored_id(claim.message_id);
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
    INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, sent_at, fingerprint, transport_message_id)
    VALUES (claim.consumer, claim.source, id, claim.sent_at, decode('00', 'hex'), nullif(claim.delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    is_new := FOUND;
    IF NOT is_new THEN
        -- The trigger rejects this row at COMMIT, so the transaction of a duplicate can never commit.
        INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, status, fingerprint)
        VALUES (claim.consumer, 'duplicate', pg_current_xact_id()::text, 'duplicate', decode('00', 'hex'));
    END IF;
    PERFORM set_config('lock_timeout', lock_timeout, true),
        set_config('inbox.claimed', CASE WHEN is_new THEN this ELSE '' END, true);
    PERFORM set_config(name, (1000 * extract(epoch FROM greatest(
            least(nullif(current_setting(name)::interval, '0'), claim.time_left), '1 ms')))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    RETURN is_new;
END $_$;
CREATE FUNCTION lambda_inbox.claim_message(consumer text, message_id text, source text, fingerprint bytea, sent_at timestamp with time zone, delivery text, time_left interval, wait interval, status text, caller_commits boolean) RETURNS text
    LANGUAGE plpgsql
    AS $_$
#variable_conflict use_column
DECLARE
    id text := "lambda_inbox".stored_id($2);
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
    INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    VALUES ($1, $3, id, $5, $9, stored, nullif(delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    IF NOT FOUND THEN
        -- The trigger rejects this row at COMMIT, so the transaction of a duplicate can never commit.
        INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, status, fingerprint)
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
END $_$;
CREATE FUNCTION lambda_inbox.claim_set(consumer text, messages jsonb, time_left interval, wait interval) RETURNS text
    LANGUAGE plpgsql
    AS $_$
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
    INTO head FROM "lambda_inbox".members_of(messages) AS m ORDER BY is_valid, m.source COLLATE "C", m.message_id COLLATE "C" LIMIT 1;
    IF head.is_valid IS NOT TRUE THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give one or more messages, each with a message_id and a source as claim() takes them, and with a '
                'fingerprint of one byte and hashes of 32 bytes';
    END IF;
    -- The first claim sets the transaction's timeouts, and makes its COMMIT require prove().
    transaction_id := "lambda_inbox".claim_message(
        $1, head.message_id, head.source, head.fingerprint, head.sent_at, head.delivery, time_left, wait, 'processed', false);
    IF transaction_id IS NULL THEN
        RETURN NULL;
    END IF;
    -- The ID of a published message must not depend on which message is first in the set.
    PERFORM set_config('inbox.cause', '', true);
    lock_timeout := current_setting('lock_timeout');
    PERFORM set_config('lock_timeout', greatest(1, 1000 * extract(epoch FROM wait))::int::text, true);
    INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    SELECT $1, m.source, m.message_id, m.sent_at, 'processed', m.fingerprint, nullif(m.delivery, m.message_id)
    FROM "lambda_inbox".members_of(messages) AS m WHERE m.place <> head.place ORDER BY m.source COLLATE "C", m.message_id COLLATE "C"
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    GET DIAGNOSTICS inserted = ROW_COUNT;
    PERFORM set_config('lock_timeout', lock_timeout, true);
    RETURN CASE WHEN inserted + 1 = jsonb_array_length(messages) THEN transaction_id END;
END $_$;
CREATE FUNCTION lambda_inbox.consumers_with_calls() RETURNS SETOF text
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
    WITH RECURSIVE consumers (name) AS (
        -- This sorts after every valid name.
        SELECT '~' COLLATE "C"
        UNION ALL SELECT greatest(
            (SELECT consumer FROM "lambda_inbox".inbox_call WHERE used_at IS NOT NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1),
            (SELECT consumer FROM "lambda_inbox".inbox_call WHERE result IS NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1))
        FROM consumers WHERE name IS NOT NULL
    )
    SELECT name FROM consumers WHERE name < '~'
$$;
CREATE FUNCTION lambda_inbox.default_call_id(source text, id text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT 'key:' || replace(replace(source, '%', '%25'), '#', '%23') || '#' || "lambda_inbox".stored_id(id)
$$;
CREATE FUNCTION lambda_inbox.delete_in_slices(task jsonb, max_rows integer, deadline timestamp with time zone) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    AS $$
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
            WHEN 'inbox' THEN "lambda_inbox".prune(names, greatest(retention, '1 minute'), '1 minute', slice_rows, after)
            WHEN 'inbox_call' THEN "lambda_inbox".delete_results(names, now() - retention, false, slice_rows, after)
            ELSE "lambda_inbox".prune_log(task ->> 'table', retention, names, slice_rows, after)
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
CREATE FUNCTION lambda_inbox.delete_results(consumers text[], cut_off timestamp with time zone, waits_for_keys boolean, max_rows integer, after text) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    names text[] := ARRAY(SELECT consumer FROM "lambda_inbox".prune_turns(consumers, after));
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
    WHILE total < max_rows AND cut_off IS NOT NULL AND "lambda_inbox".may_delete_keys() LOOP
        turn := turn + 1;
        -- Without names, this jumps to the next consumer in the index. It never looks ahead, because that would read deleted rows.
        current_name := CASE WHEN consumers IS NOT NULL THEN names[turn] WHEN turn = 1 AND first_name IS NOT NULL THEN first_name ELSE (
            SELECT consumer FROM "lambda_inbox".inbox_call WHERE used_at IS NOT NULL AND consumer > current_name ORDER BY consumer LIMIT 1
        ) END;
        EXIT WHEN current_name IS NULL;
        since := CASE WHEN current_name = first_name THEN after::json ->> 1 ELSE '-infinity' END;
        -- `cut_off` applies too, because the retention may have been increased since that key was pruned.
        until := CASE WHEN waits_for_keys IS FALSE THEN cut_off ELSE (
            SELECT least(pruned_until, cut_off) FROM "lambda_inbox".inbox_retention WHERE consumer = current_name AND pruned_until IS NOT NULL
        ) END;
        CONTINUE WHEN until IS NULL;
        -- A record in inbox_parked, whatever its status, may still need its results. So the cutoff moves back by the age of the consumer's
        -- first record in that table.
        until := until - coalesce((
            SELECT greatest(now() - first_failed_at, '0') FROM "lambda_inbox".inbox_parked WHERE consumer = current_name ORDER BY position LIMIT 1
        ), '0');
        WITH due AS MATERIALIZED (
            SELECT ctid FROM "lambda_inbox".inbox_call AS c WHERE consumer = current_name AND used_at BETWEEN since AND until
                -- A link stays as long as its call does. 07_calls.sql explains links.
                AND CASE WHEN name = '' AND linked_id IS NOT NULL THEN (
                    SELECT coalesce(used_at > until, true) FROM "lambda_inbox".inbox_call
                    WHERE (id, name) = (c.linked_id, c.scope) AND (consumer = current_name) IS TRUE
                ) END IS NOT TRUE
            ORDER BY used_at LIMIT max_rows - total FOR UPDATE SKIP LOCKED
        ), gone AS (
            DELETE FROM "lambda_inbox".inbox_call WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) RETURNING used_at
        )
        SELECT count(*), max(used_at) INTO deleted, newest FROM gone;
        total := total + deleted;
        reached := json_build_array(current_name, CASE WHEN total = max_rows THEN newest ELSE until END);
    END LOOP;
    RETURN json_build_object('rows', total, 'next', CASE WHEN total = max_rows THEN reached END, 'reached', reached)::text;
END $$;
CREATE FUNCTION lambda_inbox.end_call(consumer text, name text, id text, attempt uuid, result bytea, kind text DEFAULT NULL::text, scope text DEFAULT NULL::text, request_hash bytea DEFAULT NULL::bytea, message_source text DEFAULT NULL::text, message_id text DEFAULT NULL::text, has_written boolean DEFAULT false) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    AS $_$
#variable_conflict use_column
DECLARE
    call_id text := "lambda_inbox".lock_call($1, $2, $3, $9, $10);
    new_result text;
    new_kind text := $6;
    stored record;
BEGIN
    IF $6 NOT IN ('text', 'json', 'missing') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text, json or missing';
    ELSIF $5 IS NULL AND $11 THEN
        UPDATE "lambda_inbox".inbox_call SET has_written = true, block_reason = 'wrote',
            used_at = CASE WHEN result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND (scope <> $7) IS NOT TRUE;
        RETURN json_build_object('result', NULL);
    ELSIF $5 IS NULL THEN
        -- No index serves IS TRUE, so the planner uses the primary key.
        DELETE FROM "lambda_inbox".inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) AND (attempt = $4 AND result IS NULL) IS TRUE;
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
    INSERT INTO "lambda_inbox".inbox_call AS c (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, result_kind, scope,
        request_hash, message_source, message_id, has_written, block_reason)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, new_result, CASE WHEN $11 THEN 'infinity' ELSE clock_timestamp() END, new_kind, $7,
        $8, $9, "lambda_inbox".stored_id($10), $11, CASE WHEN $11 THEN 'wrote' END)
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
END $_$;
CREATE FUNCTION lambda_inbox.end_prune(state jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    AS $$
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
        ages := (SELECT jsonb_object_agg(consumer, seconds) FROM "lambda_inbox".oldest_keys());
        stats := "lambda_inbox".prune_figures(names);
        IF settings @> '{"dry_run": false}' THEN
            name_check := "lambda_inbox".check_prune(coalesce(names, '{*}'), settings ->> 'function_name');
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
CREATE FUNCTION lambda_inbox.failed_before(consumer text, ids uuid[]) RETURNS TABLE(id uuid, failures integer, is_parked boolean)
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
BEGIN
    IF current_setting('synchronous_standby_names') <> '' THEN
        PERFORM "lambda_inbox".flush(), set_config('inbox.has_flushed', 'yes', true)
        FROM "lambda_inbox".inbox_parked AS p WHERE p.id = ANY ($2) AND p.status <> 'failing' LIMIT 1;
    END IF;
    RETURN QUERY
        SELECT p.id, p.failures, p.status <> 'failing' FROM "lambda_inbox".inbox_parked AS p WHERE p.id = ANY ($2)
        UNION ALL
        SELECT NULL, 0, true FROM "lambda_inbox".waiting_in($1, -9223372036854775808, 9223372036854775807, 1);
END $_$;
CREATE FUNCTION lambda_inbox.find_earlier_calls(consumer text, source text, id text) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
    prefix text := "lambda_inbox".call_prefix($2, $3);
    header record;
    has_calls boolean;
BEGIN
    -- A plain SELECT could miss a call of the delivery that held the key before us. So we wait for a begin_call() that is still
    -- committing. Above READ COMMITTED, the lock or the INSERT raises a serialization failure if a header is newer than our snapshot.
    IF current_setting('transaction_read_only') = 'off' THEN
        header := "lambda_inbox".lock_call_header($1, prefix);
        IF header.id IS NULL AND current_setting('transaction_isolation') <> 'read committed' THEN
            INSERT INTO "lambda_inbox".inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result)
            VALUES ($1, '', prefix || '.00000000', gen_random_uuid(), now(), 0, '') ON CONFLICT DO NOTHING;
        END IF;
    END IF;
    has_calls := EXISTS (SELECT FROM "lambda_inbox".unreached_calls($1, $2, $3, NULL));
    -- This undoes the INSERT and releases the locks, for which this run's own calls would wait.
    RAISE SQLSTATE 'LI000';
EXCEPTION WHEN SQLSTATE 'LI000' THEN
    RETURN has_calls;
END $_$;
CREATE FUNCTION lambda_inbox.find_unsent(destination text, after text DEFAULT NULL::text) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    rows_max CONSTANT integer := 100;
    head record;
    ids uuid[] := '{}';
BEGIN
    IF to_regclass('"lambda_inbox".outbox') IS NULL THEN
        RETURN json_build_object('ids', ids, 'next', NULL)::text;
    END IF;
    -- Jumps through the index from one group to the next, however long they are.
    FOR step IN 1..rows_max LOOP
        SELECT o.id, o.group_id INTO head FROM "lambda_inbox".outbox AS o
        WHERE o.done_at IS NULL AND o.position IS NOT NULL AND o.destination = find_unsent.destination AND o.group_id > coalesce(after, '')
        ORDER BY o.group_id, o.position LIMIT 1;
        after := head.group_id;
        EXIT WHEN NOT FOUND;
        ids := ids || ARRAY(
            SELECT o.id FROM "lambda_inbox".outbox AS o
            WHERE o.id = head.id AND (o.status = 'waiting' AND o.due_at <= now()) IS TRUE FOR UPDATE SKIP LOCKED);
    END LOOP;
    -- ANY makes the planner use outbox_unordered. With `=`, it could also choose outbox_due, which covers all destinations.
    ids := ids || ARRAY(
        SELECT o.id FROM "lambda_inbox".outbox AS o
        WHERE o.done_at IS NULL AND o.status = 'waiting' AND o.position IS NULL
            AND o.destination = ANY (ARRAY[find_unsent.destination]) AND o.due_at <= now()
        ORDER BY o.destination, o.due_at LIMIT rows_max - cardinality(ids) FOR UPDATE SKIP LOCKED);
    RETURN json_build_object('ids', ids, 'next', after)::text;
END $$;
CREATE FUNCTION lambda_inbox.flush() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF current_setting('transaction_read_only') = 'off' THEN
        PERFORM setval('"lambda_inbox".inbox_flush', 1);
    -- A standby needs no flush, because it only receives what is on the primary's disk.
    ELSIF NOT pg_is_in_recovery() THEN
        -- This is the only way for a read-only transaction to write to the log. Logical replication clients may see the message.
        PERFORM pg_logical_emit_message(true, 'inbox flush', '');
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.flush_published() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF pg_catalog.current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_catalog.set_config('inbox.has_published', 'yes', true);
    RETURN NULL;
END $$;
CREATE FUNCTION lambda_inbox.former_name(consumer text, function_name text, queue text, own_names text[]) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
BEGIN
    -- The result is a row of `other` below, which has this same condition.
    IF NOT EXISTS (SELECT FROM "lambda_inbox".inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)) THEN
        RETURN NULL;
    END IF;
    RETURN (
        WITH other AS (
            SELECT * FROM "lambda_inbox".inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)
        )
        SELECT former.consumer FROM "lambda_inbox".inbox_reader AS present, (SELECT * FROM other ORDER BY last_seen DESC LIMIT 1) AS former
        WHERE (present.consumer, present.function_name, present.queue) = ($1, $2, $3)
            AND present.first_seen > greatest(former.last_seen, now() - interval '1 hour')
            AND "lambda_inbox".last_commit(former.consumer) > '-infinity'
            -- If the function has used two names at once, it creates inboxes on demand, such as one per tenant, so this is not a rename.
            AND NOT EXISTS (SELECT FROM other WHERE consumer <> former.consumer AND last_seen > former.first_seen)
            AND NOT EXISTS (
                SELECT FROM (SELECT * FROM "lambda_inbox".inbox WHERE consumer = $1 ORDER BY processed_at LIMIT 1000) AS oldest
                WHERE oldest.processed_at < present.first_seen - interval '1 hour' OR oldest.processed_at = (
                    SELECT processed_at FROM "lambda_inbox".inbox
                    -- No index serves IS TRUE, so the planner takes the primary key.
                    WHERE message_id = oldest.message_id AND source = oldest.source AND (consumer = former.consumer) IS TRUE)));
END $_$;
CREATE FUNCTION lambda_inbox.gauges_of_stopped_prune(consumer text) RETURNS json
    LANGUAGE plpgsql
    AS $_$
DECLARE
    prune record;
    records json;
    outbox json;
BEGIN
    -- The last run of the consumer's prune, which may have had other consumers before.
    SELECT r.function_name, r.reported_at, array_agg(r.consumer) AS consumers INTO prune FROM "lambda_inbox".inbox_retention AS r
    WHERE r.function_name = (
        SELECT own.function_name FROM "lambda_inbox".inbox_retention AS own
        WHERE own.consumer IN ($1, '*') AND own.function_name IS NOT NULL ORDER BY own.consumer = '*' LIMIT 1)
    GROUP BY 1, 2 ORDER BY 2 DESC LIMIT 1;
    IF NOT FOUND OR prune.reported_at > now() - interval '75 minutes' THEN
        RETURN NULL;
    END IF;
    IF has_table_privilege('"lambda_inbox".inbox_parked', 'SELECT') THEN
        -- All of the prune's consumers count, or one consumer's 0 would clear the alarm for another.
        records := "lambda_inbox".parked_backlog(nullif(prune.consumers, '{*}'));
        records := json_build_object('parked_records', records -> 'parked', 'oldest_waiting_record', records -> 'oldest_seconds');
    END IF;
    IF has_table_privilege(to_regclass('"lambda_inbox".outbox'), 'SELECT') THEN
        -- Report the age only if it exceeds the alarm's threshold. If the relay has stopped too, its alarm is already firing, and a lower
        -- value would clear it.
        SELECT json_build_object('oldest', seconds) INTO outbox
        FROM CAST("lambda_inbox".outbox_backlog()::json ->> 'oldest_seconds' AS float8) AS seconds WHERE seconds > 600;
    END IF;
    RETURN json_build_object('function_name', prune.function_name, 'gauges', json_build_object('prune', records, 'outbox', outbox));
END $_$;
CREATE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs'::text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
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
    wanted_id := "lambda_inbox".stored_id($2);
    SELECT octet_length(i.fingerprint) % 32 = 2 OR current_setting('synchronous_standby_names') <> ''
    INTO needs_flush FROM "lambda_inbox".inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF needs_flush AND NOT has_flushed THEN
        PERFORM "lambda_inbox".flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $_$;
CREATE FUNCTION lambda_inbox.has_earlier_calls(consumer text, source text, id text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NOT "lambda_inbox".may_have_calls(consumer) THEN
        RETURN false;
    END IF;
    RETURN "lambda_inbox".find_earlier_calls(consumer, source, id);
END $$;
CREATE FUNCTION lambda_inbox.is_first_row_of_a_claim() RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF pg_catalog.current_setting('inbox.has_rows', true) = 'yes' THEN
        RETURN false;
    END IF;
    RETURN pg_catalog.set_config('inbox.has_rows', 'yes', true) = 'yes'
        AND (pg_catalog.strpos(pg_catalog.current_query(), '/*inbox ' || 'claim*/') > 0
            OR pg_catalog.current_setting('inbox.claimed', true) <> '');
END $$;
CREATE FUNCTION lambda_inbox.is_group_waiting(consumer text, source bytea, group_id bytea) RETURNS boolean
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    its_lane bigint := "lambda_inbox".lane_of("lambda_inbox".readable(source), "lambda_inbox".readable(group_id));
BEGIN
    RETURN its_lane <> 0 AND EXISTS (SELECT FROM "lambda_inbox".waiting_in(consumer, its_lane, its_lane, 1));
END $$;
CREATE FUNCTION lambda_inbox.judge_record(row_id uuid, why text, is_hopeless boolean, error_code text, neighbours text, is_expiring boolean, patience_seconds bigint, may_overtake boolean) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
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
        "lambda_inbox".lane_of(p.source, p.group_id) AS lane,
        coalesce(p.queued_for, CASE p.failures WHEN 0 THEN now() - p.first_failed_at ELSE '0' END) AS queued_for
    INTO STRICT it FROM "lambda_inbox".inbox_parked AS p WHERE p.id = row_id FOR UPDATE;
    IF it.status <> 'failing' AND it.running_until IS NULL THEN
        -- Another delivery has decided.
        RETURN it.status;
    END IF;
    seconds := extract(epoch FROM now() - it.first_failed_at - it.queued_for);
    may_overtake := may_overtake OR it.lane = 0;
    committed_at := "lambda_inbox".last_commit(it.consumer);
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
                SELECT FROM "lambda_inbox".inbox_parked AS p
                WHERE p.consumer = it.consumer AND p.status = counted.status AND p.last_commit >= committed_at
                ORDER BY p.last_commit LIMIT handful) AS blamed
            OFFSET handful - 1));
    SELECT p.waited_until INTO waited_at FROM "lambda_inbox".inbox_parked AS p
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
    UPDATE "lambda_inbox".inbox_parked AS p SET status = verdict, reason = why, failures = it.failures, last_failed_at = now(),
        last_commit = committed_at, strikes = it.strikes, queued_for = it.queued_for, running_until = NULL, runs_alone = false,
        stops_retry = it.status = 'due' AND it.lane <> 0 AND may_overtake,
        waited_until = CASE WHEN it.status = 'failing' AND verdict <> 'failing' AND NOT is_hopeless THEN now() ELSE p.waited_until END
    WHERE p.id = row_id;
    IF it.status = 'stored' AND verdict = 'parked' AND it.lane <> 0 THEN
        -- Count the time that the group's next record has already waited as failing time, so that the group doesn't wait the full retry
        -- period again if that record fails too.
        UPDATE "lambda_inbox".inbox_parked AS p SET queued_for = '0'
        WHERE p.id = (SELECT w.id FROM "lambda_inbox".waiting_in(it.consumer, it.lane, it.lane, 1) AS w);
    END IF;
    RETURN verdict;
END $_$;
CREATE FUNCTION lambda_inbox.lane_of(source text, group_id text) RETURNS bigint
    LANGUAGE sql IMMUTABLE
    AS $_$ SELECT coalesce(hashtextextended($1 || $2, 0), 0) $_$;
CREATE FUNCTION lambda_inbox.last_commit(consumer text) RETURNS timestamp with time zone
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    keyed timestamptz;
    by_time timestamptz;
BEGIN
    IF has_table_privilege('"lambda_inbox".inbox', 'SELECT') THEN
        SELECT i.processed_at INTO keyed FROM "lambda_inbox".inbox AS i WHERE i.consumer = $1 ORDER BY i.processed_at DESC LIMIT 1;
    END IF;
    IF has_table_privilege(to_regclass('"lambda_inbox".inbox_by_time'), 'SELECT') THEN
        SELECT max(i.processed_at) INTO by_time FROM (
            SELECT t.consumer, t.processed_at FROM "lambda_inbox".inbox_by_time AS t ORDER BY t.sent_at DESC LIMIT 5000
        ) AS i WHERE i.consumer = $1;
    END IF;
    RETURN greatest(keyed, by_time, '-infinity');
END $_$;
CREATE FUNCTION lambda_inbox.let_only_the_inbox_commit(inbox regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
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
COMMENT ON FUNCTION lambda_inbox.let_only_the_inbox_commit(inbox regclass) IS 'catalogue 40 f4c9f9766acb82d4d061d67e9937039a2cf59ecb7af708d9a1db9b5a1754da46';
CREATE FUNCTION lambda_inbox.limit_statement_time(milliseconds integer, is_local boolean) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('statement_timeout')::interval BETWEEN '1 ms' AND milliseconds * interval '1 ms' THEN
        RETURN true;
    END IF;
    RETURN set_config('statement_timeout', milliseconds::text, is_local) IS NOT NULL;
END $$;
CREATE FUNCTION lambda_inbox.lock_call(consumer text, name text, id text, message_source text, message_id text) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
    call_id text := "lambda_inbox".stored_id(coalesce(id, message_id));
    default_id text := "lambda_inbox".default_call_id(message_source, message_id);
BEGIN
    PERFORM "lambda_inbox".check_call_privilege();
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
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', '"lambda_inbox".inbox_call', consumer, name, call_id), 0));
    PERFORM "lambda_inbox".flush();
    PERFORM FROM "lambda_inbox".inbox_call AS c WHERE (c.id, c.name, c.consumer) = (default_id, $2, $1) AND c.linked_id = call_id;
    RETURN CASE WHEN FOUND THEN default_id ELSE call_id END;
END $_$;
CREATE FUNCTION lambda_inbox.lock_call_header(consumer text, prefix text, OUT id text, OUT reached_by xid8, OUT result text, OUT updates double precision) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', '"lambda_inbox".inbox_call', $1, prefix), 0));
    SELECT c.id, c.reached_by, c.result, c.check_after_seconds INTO id, reached_by, result, updates FROM "lambda_inbox".inbox_call AS c
    WHERE c.id > prefix || '.' AND c.id < prefix || '/' AND (c.consumer = $1) IS TRUE
    ORDER BY c.id DESC LIMIT 1 FOR UPDATE;
END $_$;
CREATE FUNCTION lambda_inbox.lock_unsent(ids uuid[], transactions xid8[], time_left interval) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    SET lock_timeout TO '1s'
    AS $$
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
                SELECT e.id FROM "lambda_inbox".outbox AS e WHERE e.destination = mine.destination AND e.group_id = mine.group_id
                    AND e.position <= mine.position AND e.done_at IS NULL ORDER BY e.position LIMIT 1), mine.id)
            FROM "lambda_inbox".outbox AS mine WHERE mine.id = asked.id)
        FROM unnest(ids) WITH ORDINALITY AS asked (id, place) GROUP BY 1 ORDER BY min(place)
    LOOP
        IF bytes >= bytes_max THEN
            has_more := true;
            EXIT;
        END IF;
        -- A row that another sender has just sent no longer meets the conditions, which Postgres checks again after it has the lock.
        SELECT o.destination, o.group_id, o.position INTO head FROM "lambda_inbox".outbox AS o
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
            SELECT * FROM "lambda_inbox".outbox AS o WHERE o.id = first_id
            UNION ALL (
                SELECT * FROM "lambda_inbox".outbox AS o WHERE o.destination = head.destination AND o.group_id = head.group_id
                    AND o.position > head.position AND o.done_at IS NULL ORDER BY o.position LIMIT group_rows_max - 1)
        ) AS n;
        groups := array_append(groups, taken.list);
        bytes := bytes + taken.bytes;
        has_more := has_more OR taken.count = group_rows_max;
    END LOOP;
    RETURN json_build_object('groups', groups, 'has_more', has_more, 'open', still_open)::text;
END $$;
CREATE FUNCTION lambda_inbox.log_failed_attempt(consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer, group_id bytea) RETURNS void
    LANGUAGE plpgsql
    SET lock_timeout TO '250ms'
    AS $_$
BEGIN
    IF receive_count <= 22 OR receive_count % 10 = 0 THEN
        INSERT INTO "lambda_inbox".inbox_failure (consumer, source, message_id, transport_message_id, outcome, sqlstate, error, receive_count, group_id)
        VALUES ($1, "lambda_inbox".readable($2), "lambda_inbox".readable($3), "lambda_inbox".readable($4), $5, $6, "lambda_inbox".readable($7), $8,
            nullif("lambda_inbox".readable($9), ''));
    END IF;
END $_$;
CREATE FUNCTION lambda_inbox.log_failure(consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer) RETURNS void
    LANGUAGE plpgsql
    AS $_$
BEGIN
    PERFORM "lambda_inbox".log_failed_attempt($1, $2, $3, $4, $5, $6, $7, $8, NULL);
END $_$;
CREATE FUNCTION lambda_inbox.look_up(consumer text, message_id text, source text, fingerprint bytea) RETURNS text
    LANGUAGE plpgsql STABLE
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
DECLARE
    wanted_id text;
    stored bytea;
BEGIN
    IF NOT "lambda_inbox".has_committed($1, $2, $3) THEN
        RETURN 'new';
    END IF;
    wanted_id := "lambda_inbox".stored_id($2);
    SELECT i.fingerprint INTO stored FROM "lambda_inbox".inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF octet_length($4) > 32 AND substring(stored FOR 1) = substring($4 FOR 1) AND NOT EXISTS (
        SELECT FROM generate_series(2, octet_length($4) - 31, 32) AS ours, generate_series(2, octet_length(stored) - 31, 32) AS theirs
        WHERE substring($4 FROM ours FOR 32) = substring(stored FROM theirs FOR 32)
    ) THEN
        RETURN 'mismatch';
    END IF;
    RETURN 'duplicate';
END $_$;
CREATE FUNCTION lambda_inbox.look_up_set(consumer text, messages jsonb) RETURNS text
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
DECLARE
    letters text;
BEGIN
    -- This fails if the transaction has written, because it could then see keys that have not committed.
    PERFORM "lambda_inbox".has_committed($1, '', 'sqs');
    SELECT string_agg(coalesce((
        -- The fingerprint of a key that was committed with one flush has an extra byte, so look_up() handles that key.
        SELECT CASE WHEN i.fingerprint = m.fingerprint THEN 'd'
            ELSE left("lambda_inbox".look_up($1, m.message_id, m.source, m.fingerprint), 1) END
        FROM "lambda_inbox".inbox AS i
        WHERE i.message_id BETWEEN m.message_id AND m.message_id AND i.source = m.source AND i.consumer = (SELECT $1) ORDER BY i.message_id
    ), 'n'), '' ORDER BY m.place)
    INTO letters FROM "lambda_inbox".members_of(messages) AS m;
    IF current_setting('synchronous_standby_names') <> '' AND strpos(letters, 'd') > 0 THEN
        PERFORM "lambda_inbox".flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN letters;
END $_$;
CREATE FUNCTION lambda_inbox.mark_skipped_calls(consumer text, source text, id text, run xid8) RETURNS text
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    AS $_$
DECLARE
    skipped record;
    reason text;
BEGIN
    PERFORM "lambda_inbox".check_call_privilege();
    FOR skipped IN SELECT * FROM "lambda_inbox".unreached_calls($1, $2, $3, $4) AS c ORDER BY c.started_at LOOP
        UPDATE "lambda_inbox".inbox_call AS c SET block_reason = 'skipped', used_at = CASE WHEN c.result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (c.id, c.name, c.consumer) = (skipped.call_id, skipped.name, $1);
        reason := coalesce(reason, format(
            'this attempt has not reached the earlier call %s. %sTo continue, run `inboxctl calls accept %s`, which also allows new '
            'calls, such as a second charge. Only after the message has committed without this call, book it, or undo it and run '
            '`inboxctl calls not-done --replace`. The option `independent` lets future messages skip it, but is only safe for IDs from '
            'the body, and not for a fallback',
            to_json(skipped.name), CASE WHEN skipped.is_unknown THEN 'First resolve it with `inboxctl calls`. ' END, skipped.attempt));
    END LOOP;
    RETURN json_build_object('reason', reason);
END $_$;
CREATE FUNCTION lambda_inbox.may_delete_keys() RETURNS boolean
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT has_table_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user), '"lambda_inbox".inbox', 'DELETE')
$$;
CREATE FUNCTION lambda_inbox.may_have_calls(consumer text) RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT CASE WHEN has_sequence_privilege('"lambda_inbox".inbox_callers'::regclass::oid, 'SELECT')
        THEN (pg_sequence_last_value('"lambda_inbox".inbox_callers') >> (hashtext(consumer) & 63))::bit = B'1' END
$$;
CREATE FUNCTION lambda_inbox.may_prune_now(consumers text[], max_rows integer) RETURNS boolean
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    IF cardinality(consumers) = 0 OR EXISTS (SELECT FROM unnest(consumers) AS name WHERE coalesce(name, '') = '') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'name each consumer whose rows are to be deleted, such as ''{payments}''';
    END IF;
    IF (max_rows BETWEEN 0 AND 100000) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('max_rows is %L; take 1 to 100000, or 0 to count only', max_rows);
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda' || '_inbox/prune/' || (parse_ident('"lambda_inbox".inbox'))[1], 0));
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false;
END $$;
CREATE FUNCTION lambda_inbox.members_of(messages jsonb) RETURNS TABLE(place bigint, message_id text, source text, fingerprint bytea, sent_at timestamp with time zone, delivery text)
    LANGUAGE sql STABLE
    AS $$
    SELECT place, "lambda_inbox".stored_id(it ->> 0), it ->> 1, decode(it ->> 2, 'hex'), to_timestamp((it ->> 3)::float8 / 1000), it ->> 4
    FROM jsonb_array_elements(messages) WITH ORDINALITY AS listed (it, place)
    -- This keeps the planner from recomputing a column for each of its uses.
    OFFSET 0
$$;
CREATE FUNCTION lambda_inbox.next_outbox_position() RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT pg_catalog.nextval('"lambda_inbox".outbox_position')
$$;
CREATE FUNCTION lambda_inbox.note_caller(consumer text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    mask bigint := 1::bigint << (hashtext(consumer) & 63);
BEGIN
    IF pg_sequence_last_value('"lambda_inbox".inbox_callers') & mask = 0 THEN
        PERFORM pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_callers', 0));
        PERFORM setval('"lambda_inbox".inbox_callers', pg_sequence_last_value('"lambda_inbox".inbox_callers') | mask);
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.note_prune(consumer text, seconds double precision, pruned_until timestamp with time zone) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
    INSERT INTO "lambda_inbox".inbox_retention AS r (consumer, seconds, declared_at, pruned_until)
    SELECT $1, $2, CASE WHEN $2 IS NOT NULL THEN now() END, $3 WHERE "lambda_inbox".may_delete_keys()
    ON CONFLICT (consumer) DO UPDATE SET seconds = coalesce(excluded.seconds, r.seconds),
        declared_at = coalesce(excluded.declared_at, r.declared_at), pruned_until = greatest(excluded.pruned_until, r.pruned_until)
$_$;
CREATE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
    LANGUAGE plpgsql STRICT SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '250ms'
    AS $_$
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
        SELECT FROM "lambda_inbox".inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute' AND quarters[1] = this_quarter
            AND last_seen >= ALL (SELECT first_seen FROM "lambda_inbox".inbox_reader WHERE consumer = $1) AND last_seen > first_seen
    ) THEN
        BEGIN
            -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
            PERFORM pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_reader ' || $1, 0));
            INSERT INTO "lambda_inbox".inbox_reader AS r (consumer, function_name, queue, quarters) VALUES ($1, $2, $3, ARRAY[this_quarter])
            ON CONFLICT (consumer, function_name, queue)
            DO UPDATE SET last_seen = now(), quarters = (this_quarter || array_remove(r.quarters, this_quarter))[:96];
            DELETE FROM "lambda_inbox".inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
        EXCEPTION WHEN lock_not_available THEN
            -- An error can fail the caller's batch, which is unnecessary if another execution environment has just recorded it.
            IF NOT EXISTS (
                SELECT FROM "lambda_inbox".inbox_reader
                WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '30 minutes'
            ) THEN
                RAISE;
            END IF;
        END;
    END IF;
    -- shared_names() reports a name only if two different functions have used it, and at most one of them is the caller.
    IF NOT EXISTS (SELECT FROM "lambda_inbox".inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN NULL;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second cannot '
            'process it: an SQS message fails, and a stream record IS SKIPPED. Give each function a name of its own. '
            'A new name has no keys, so follow "Two functions under one name" in docs/guide/operating.md, which also says how to '
            'accept a shared name',
            consumer, readers)
        FROM "lambda_inbox".shared_names($1));
END $_$;
CREATE FUNCTION lambda_inbox.note_record(consumer text, id uuid, source bytea, message_id bytea, key bytea, group_id bytea, reason bytea, record bytea, cause text, error_code text, neighbours text, is_expiring boolean, patience_seconds bigint, may_overtake boolean) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    row_id uuid := coalesce(id, gen_random_uuid());
    why text := "lambda_inbox".readable(reason);
    has_failed boolean := cause IN ('failed', 'hopeless', 'cut_short');
    it record;
BEGIN
    -- The source may discard the record, so its row must survive a crash of the server.
    PERFORM set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    -- Without this lock, each shard could park its own five records.
    PERFORM pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_parked ' || consumer, 0)) WHERE has_failed;
    INSERT INTO "lambda_inbox".inbox_parked AS p (consumer, id, source, message_id, key, group_id, reason, record, status, failures)
    VALUES ($1, row_id, "lambda_inbox".readable($3), left("lambda_inbox".readable($4), 512), left("lambda_inbox".readable($5), 512),
        "lambda_inbox".readable($6), why, $8, CASE cause WHEN 'behind' THEN 'stored' ELSE 'failing' END,
        (cause IN ('not_run', 'started'))::integer)
    ON CONFLICT ON CONSTRAINT inbox_parked_pkey DO UPDATE SET key = coalesce(excluded.key, p.key), last_failed_at = now(),
        reason = CASE p.status WHEN 'failing' THEN why ELSE p.reason END, failures = p.failures + excluded.failures
    RETURNING p.status, p.failures INTO it;
    IF cause = 'cut_short' AND it.status = 'stored' THEN
        -- The record may just be slow.
        UPDATE "lambda_inbox".inbox_parked AS p SET running_until = NULL, runs_alone = true, strikes = 0, reason = why WHERE p.id = row_id;
    ELSIF has_failed THEN
        it.status := "lambda_inbox".judge_record(row_id, why, cause = 'hopeless', error_code, neighbours, is_expiring, patience_seconds, may_overtake);
    END IF;
    -- Store a record whose failures can't be counted, or that must wait behind others. Also store an expiring record that could not run
    -- once it has had five attempts, which is below ActiveMQ's limit of six.
    IF it.status = 'failing' AND (id IS NULL OR cause = 'behind' OR cause = 'not_run' AND is_expiring AND it.failures >= 5) THEN
        UPDATE "lambda_inbox".inbox_parked AS p SET status = 'stored' WHERE p.id = row_id;
        RETURN 'stored';
    END IF;
    RETURN it.status;
END $_$;
CREATE FUNCTION lambda_inbox.note_sent(ids uuid[], results text[], errors bytea[]) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    answer record;
    new_status text;
    parked uuid[] := '{}';
BEGIN
    FOR answer IN
        SELECT *, (result = 'refused')::int AS refusals FROM unnest(ids, results, errors) AS answers (id, result, error)
    LOOP
        -- Unlike now(), clock_timestamp() advances during the transaction.
        UPDATE "lambda_inbox".outbox AS o SET
            status = CASE
                WHEN answer.result = 'sent' THEN 'sent'
                WHEN answer.result = 'refused' AND o.refusals + 1 >= 5 THEN 'parked'
                ELSE 'waiting' END,
            refusals = o.refusals + answer.refusals,
            error = "lambda_inbox".readable(answer.error),
            due_at = clock_timestamp() + interval '30 seconds' * greatest(o.refusals + answer.refusals, 1),
            done_at = CASE WHEN answer.result = 'sent' THEN clock_timestamp() END
        WHERE o.id = answer.id RETURNING o.status INTO new_status;
        IF new_status = 'parked' THEN
            parked := parked || answer.id;
        END IF;
    END LOOP;
    RETURN array_to_string(parked, ',');
END $$;
CREATE FUNCTION lambda_inbox.oldest_keys() RETURNS TABLE(consumer text, seconds double precision)
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present AS (
        (SELECT consumer, processed_at FROM "lambda_inbox".inbox ORDER BY consumer, processed_at LIMIT 1)
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT i.consumer, i.processed_at FROM "lambda_inbox".inbox AS i WHERE i.consumer > present.consumer
            ORDER BY i.consumer, i.processed_at LIMIT 1) AS further
    )
    SELECT consumer, date_part('epoch', now() - processed_at) FROM present
$$;
CREATE FUNCTION lambda_inbox.other_readers(consumer text, function_name text, queue text) RETURNS TABLE(name text, active tstzrange)
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $_$
#variable_conflict use_column
BEGIN
    IF NOT EXISTS (SELECT FROM "lambda_inbox".inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN;
    END IF;
    RETURN QUERY
    WITH caller AS (
        SELECT array_agg(queue) || $3 AS queues, bool_or(is_accepted) AS is_accepted
        FROM "lambda_inbox".inbox_reader WHERE consumer = $1 AND function_name = $2
    ), other AS (
        SELECT *, array_agg(queue) OVER its_rows AS queues, bool_or(is_accepted) OVER its_rows AS is_any_accepted
        FROM "lambda_inbox".inbox_reader WHERE consumer = $1 AND function_name <> $2 WINDOW its_rows AS (PARTITION BY function_name)
    )
    -- A function commits keys for some time after its check: until the next check is due, and its invocation has ended.
    SELECT other.function_name, tstzrange(least(first_seen, last_seen) - interval '1 hour', last_seen + interval '1 hour')
    FROM caller, other
    WHERE other.queue <> ALL (caller.queues) AND NOT other.queues @> caller.queues AND (caller.is_accepted AND is_any_accepted) IS NOT TRUE;
END $_$;
CREATE FUNCTION lambda_inbox.outbox_backlog() RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
BEGIN
    IF to_regclass('"lambda_inbox".outbox') IS NULL THEN
        RETURN json_build_object('parked', 0, 'oldest_seconds', 0)::text;
    END IF;
    RETURN json_build_object(
        'parked', (
            SELECT count(*) FROM (
                SELECT FROM "lambda_inbox".outbox WHERE done_at IS NULL AND status = 'parked' ORDER BY error IS NOT NULL, published_at) AS parked),
        'oldest_seconds', (
            SELECT coalesce(date_part('epoch', now() - min(published_at)), 0)
            FROM unnest(ARRAY['waiting', 'parked']) AS wanted, unnest(ARRAY[true, false]) AS has_failed, LATERAL (
                SELECT published_at FROM "lambda_inbox".outbox WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed
                ORDER BY published_at LIMIT 1) AS first)
    )::text;
END $$;
CREATE FUNCTION lambda_inbox.outbox_id(consumer text, source text, message_id text, fingerprint bytea, destination text, number integer) RETURNS uuid
    LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    salt text := (SELECT s.salt FROM "lambda_inbox".outbox_salt AS s);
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
CREATE FUNCTION lambda_inbox.parked_backlog(consumers text[]) RETURNS text
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
    -- Jumps from one consumer to the next in an index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM "lambda_inbox".inbox_parked ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM "lambda_inbox".inbox_parked WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    )
    SELECT json_build_object(
        'parked', coalesce(sum((
            SELECT count(*) FROM (
                SELECT FROM "lambda_inbox".inbox_parked WHERE consumer = name AND status = 'parked' LIMIT 1000) AS parked)), 0),
        'oldest_seconds', coalesce(date_part('epoch', now() - min((
            SELECT first_failed_at FROM "lambda_inbox".inbox_parked WHERE consumer = name AND (status <> 'parked') IS TRUE
            ORDER BY first_failed_at LIMIT 1))), 0)
    )::text FROM present WHERE consumers IS NULL OR name = ANY (consumers)
$$;
CREATE FUNCTION lambda_inbox.place_published() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    mine uuid;
BEGIN
    -- The trigger for a transaction's first row numbers its other rows too.
    IF coalesce((SELECT position FROM "lambda_inbox".outbox WHERE id = NEW.id), 0) >= 0 THEN
        RETURN NULL;
    END IF;
    -- Negative positions are never committed, so those that we see are our own.
    PERFORM pg_advisory_xact_lock(lock) FROM (
        SELECT DISTINCT hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0) AS lock
        FROM "lambda_inbox".outbox WHERE position < 0 AND position <= NEW.position ORDER BY lock
    ) AS locks;
    FOR mine IN
        SELECT id FROM "lambda_inbox".outbox WHERE position < 0 AND position <= NEW.position ORDER BY position DESC
    LOOP
        UPDATE "lambda_inbox".outbox SET position = nextval('"lambda_inbox".outbox_position') WHERE id = mine;
    END LOOP;
    RETURN NULL;
END $$;
CREATE FUNCTION lambda_inbox.prove(transaction_id text, looks_for_writes boolean) RETURNS text
    LANGUAGE plpgsql
    AS $$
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
            AND relkind IN ('r', 'p', 'f', 'm') AND relation <> '"lambda_inbox".inbox'::regclass
            AND relation IS DISTINCT FROM to_regclass('"lambda_inbox".outbox')
    ) THEN
        RETURN 'wrote';
    END IF;
    RETURN 'nothing';
END $$;
CREATE FUNCTION lambda_inbox.prove_without_calls(transaction_id text, looks_for_writes boolean, consumer text, source text, id text) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    unused text;
BEGIN
    IF pg_current_xact_id_if_assigned()::text = transaction_id THEN
        IF NOT "lambda_inbox".may_have_calls(consumer) THEN
            NULL;
        ELSIF "lambda_inbox".find_earlier_calls(consumer, source, id) THEN
            RAISE SQLSTATE 'LI001' USING MESSAGE = 'this attempt has not reached an earlier call of its message: see `inboxctl calls`';
        END IF;
        IF NOT looks_for_writes THEN
            unused := set_config('inbox.proven', transaction_id, true);
            RETURN 'proven';
        END IF;
    END IF;
    RETURN "lambda_inbox".prove(transaction_id, looks_for_writes);
END $$;
CREATE FUNCTION lambda_inbox.prune(consumers text[], retention interval, source_lifetime interval, max_rows integer DEFAULT 5000, after text DEFAULT NULL::text) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    grace CONSTANT float8 := 12 * 60 * 60;
    kept float8 := "lambda_inbox".seconds_of('retention', retention);
    needed float8 := "lambda_inbox".seconds_of('source_lifetime', source_lifetime);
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
    IF NOT "lambda_inbox".may_prune_now(coalesce(consumers, '{}'), max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;
    -- A run of the prune sets inbox.has_declared and records the retention itself. When it prunes all consumers, it passes every name here,
    -- and this statement would overwrite the retentions that other deployments have recorded.
    IF max_rows > 0 AND after IS NULL AND current_setting('inbox.has_declared', true) IS DISTINCT FROM 'yes' THEN
        PERFORM "lambda_inbox".note_prune(name, least(kept, 3.2e9), NULL) FROM unnest(consumers) AS name ORDER BY name COLLATE "C";
    END IF;
    FOR turn IN SELECT * FROM "lambda_inbox".prune_turns(consumers, after) LOOP
        IF max_rows = 0 THEN
            SELECT count(*) INTO deleted FROM (
                SELECT FROM "lambda_inbox".inbox AS i WHERE consumer = turn.consumer AND processed_at < cut_off
                    AND NOT EXISTS (
                        SELECT FROM "lambda_inbox".inbox_parked AS p WHERE p.key = i.message_id AND (p.consumer = i.consumer) IS TRUE OFFSET 0)
                ORDER BY processed_at LIMIT 1000000) AS due;
        ELSE
            -- A DELETE has no LIMIT, so we find and lock the rows first. No index serves IS TRUE, so the DELETE goes straight to them.
            WITH due AS MATERIALIZED (
                SELECT ctid FROM "lambda_inbox".inbox AS i
                WHERE consumer = turn.consumer AND processed_at >= turn.since AND processed_at < cut_off
                    AND NOT EXISTS (
                        SELECT FROM "lambda_inbox".inbox_parked AS p WHERE p.key = i.message_id AND (p.consumer = i.consumer) IS TRUE OFFSET 0)
                ORDER BY processed_at LIMIT max_rows - total FOR UPDATE SKIP LOCKED
            ), gone AS (
                DELETE FROM "lambda_inbox".inbox WHERE ctid = ANY (ARRAY(SELECT ctid FROM due))
                    AND (consumer = turn.consumer AND processed_at < cut_off) IS TRUE RETURNING processed_at
            )
            SELECT count(*), max(processed_at) INTO deleted, reached FROM gone;
            PERFORM "lambda_inbox".note_prune(turn.consumer, NULL, reached) WHERE deleted > 0;
        END IF;
        total := total + deleted;
        IF max_rows > 0 AND total = max_rows THEN
            next_key := json_build_array(turn.consumer, reached);
            EXIT;
        END IF;
    END LOOP;
    -- The cursor of the results never passes a consumer that still has expired keys, because deleting those expires more results.
    IF max_rows > 0 THEN
        results := "lambda_inbox".delete_results(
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
END $_$;
CREATE FUNCTION lambda_inbox.prune_batch(state jsonb, seconds_left double precision) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
        outcome := "lambda_inbox".delete_in_slices(task, CASE WHEN is_dry_run THEN 0 ELSE batch_rows - total END::integer, deadline);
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
CREATE FUNCTION lambda_inbox.prune_figures(consumers text[]) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '1s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    by_time regclass := to_regclass('"lambda_inbox".inbox_by_time');
    keys record;
    oldest timestamptz;
    failures json;
    outbox json;
    time_ordered json;
BEGIN
    SELECT max(seconds) FILTER (WHERE consumers IS NULL OR consumer = ANY (consumers)) AS age,
        coalesce(json_agg(json_build_object('consumer', consumer, 'oldest_seconds', seconds) ORDER BY seconds DESC), '[]') AS list
    INTO keys FROM "lambda_inbox".oldest_keys();
    IF to_regclass('"lambda_inbox".inbox_failure') IS NOT NULL THEN
        IF consumers IS NULL THEN
            oldest := (SELECT failed_at FROM "lambda_inbox".inbox_failure ORDER BY failed_at LIMIT 1);
        ELSE
            SELECT min(failed_at) INTO oldest FROM unnest(consumers) AS name, LATERAL (
                SELECT failed_at FROM "lambda_inbox".inbox_failure WHERE consumer = ANY (ARRAY[name])
                ORDER BY consumer, failed_at LIMIT 1) AS first;
        END IF;
        failures := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF to_regclass('"lambda_inbox".outbox') IS NOT NULL THEN
        oldest := (SELECT done_at FROM "lambda_inbox".outbox WHERE done_at IS NOT NULL ORDER BY done_at LIMIT 1);
        outbox := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF by_time IS NOT NULL THEN
        -- This table has no index by consumer, so we look at its oldest keys only.
        SELECT min(sent_at) INTO oldest FROM (SELECT sent_at, consumer FROM "lambda_inbox".inbox_by_time ORDER BY sent_at LIMIT 100) AS first
        WHERE consumers IS NULL OR consumer = ANY (consumers);
        time_ordered := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    RETURN json_build_object(
        'oldest_seconds', keys.age, 'consumers', keys.list, 'failures', failures, 'outbox', outbox, 'time_ordered', time_ordered,
        'records', CASE WHEN has_column_privilege(to_regclass('"lambda_inbox".inbox_parked'), 'first_failed_at', 'SELECT')
            THEN "lambda_inbox".parked_backlog(consumers)::json END,
        'rows_left', (
            SELECT coalesce(sum(greatest(reltuples, 0)::int8), 0) FROM pg_class WHERE relkind = 'r' AND oid = ANY (
                ARRAY['"lambda_inbox".inbox'::regclass, by_time]::oid[] || ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = by_time))),
        -- The server's own workers, such as autovacuum, have no user.
        'oldest_transaction_seconds', date_part('epoch', clock_timestamp() - least(
            (SELECT min(xact_start) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
                AND usename IS NOT NULL AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)),
            (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database())))
    )::text;
END $$;
CREATE FUNCTION lambda_inbox.prune_log(log text, retention interval, consumers text[] DEFAULT NULL::text[], max_rows integer DEFAULT 5000, after text DEFAULT NULL::text) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    cut_off timestamptz := now() - make_interval(secs => least("lambda_inbox".seconds_of('retention', retention), 3.2e9));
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
    IF NOT "lambda_inbox".may_prune_now(consumers, max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;
    FOR turn IN
        SELECT * FROM "lambda_inbox".prune_turns(coalesce(consumers, '{""}'), after) WHERE to_regclass('"lambda_inbox".' || log) IS NOT NULL
    LOOP
        EXECUTE format(CASE max_rows
            WHEN 0 THEN 'SELECT count(*), NULL FROM (SELECT FROM "lambda_inbox".%1$I WHERE %2$s ORDER BY %4$s LIMIT 1000000) AS due'
            ELSE 'WITH due AS MATERIALIZED (
                SELECT ctid FROM "lambda_inbox".%1$I WHERE %2$s AND %3$I >= $3 ORDER BY %4$s LIMIT $4 FOR UPDATE SKIP LOCKED
            ), gone AS (
                DELETE FROM "lambda_inbox".%1$I WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) AND (%2$s) IS TRUE RETURNING %3$I
            ) SELECT count(*), max(%3$I) FROM gone' END, log, is_due, time_column, index_order)
        INTO deleted, reached USING turn.consumer, cut_off, turn.since, max_rows - total;
        total := total + deleted;
        IF max_rows > 0 AND total = max_rows THEN
            RETURN json_build_object('rows', total, 'next', json_build_array(turn.consumer, reached)::text, 'stopped', NULL)::text;
        END IF;
    END LOOP;
    RETURN json_build_object('rows', total, 'next', NULL, 'stopped', NULL)::text;
END $_$;
CREATE FUNCTION lambda_inbox.prune_turns(consumers text[], after text) RETURNS TABLE(consumer text, since timestamp with time zone)
    LANGUAGE sql STABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT DISTINCT name COLLATE "C", CASE WHEN name = after::json ->> 0 THEN (after::json ->> 1)::timestamptz ELSE '-infinity' END
    FROM unnest(consumers) AS name WHERE name COLLATE "C" >= coalesce(after::json ->> 0, '') ORDER BY 1
$$;
CREATE FUNCTION lambda_inbox.publish(destination text, body text, attributes jsonb DEFAULT '{}'::jsonb, group_id text DEFAULT NULL::text, delay_seconds integer DEFAULT 0, trace text DEFAULT NULL::text, fresh_id boolean DEFAULT false, maximum_size integer DEFAULT NULL::integer, OUT id uuid, OUT row_id uuid) RETURNS record
    LANGUAGE plpgsql
    AS $$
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
    refusal := "lambda_inbox".why_unsendable(destination, body, attributes, group_id, delay_seconds, maximum_size);
    IF refusal IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = refusal;
    END IF;
    -- Without a fingerprint, a reused key would get an old ID, and the receiver would skip a new message.
    IF fresh_id IS NOT TRUE AND cause ->> 3 IS NOT NULL THEN
        id := "lambda_inbox".outbox_id(cause ->> 0, cause ->> 1, cause ->> 2, decode(cause ->> 3, 'hex'), destination, number);
        PERFORM set_config('inbox.published', (counts || jsonb_build_object(destination, number))::text, true);
    END IF;
    id := coalesce(id, fresh);
    row_id := id;
    -- place_published() replaces a negative position during the COMMIT. A serializable transaction takes its position immediately,
    -- because what that trigger reads would put it in conflict with all other publishers.
    IF right(destination, 5) = '.fifo' THEN
        IF current_setting('transaction_isolation') <> 'serializable' AND EXISTS (
            SELECT FROM pg_trigger WHERE tgrelid = '"lambda_inbox".outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A'
        ) THEN
            place := -nextval('"lambda_inbox".outbox_position');
        ELSE
            PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0));
            place := nextval('"lambda_inbox".outbox_position');
        END IF;
    END IF;
    INSERT INTO "lambda_inbox".outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
    VALUES (id, destination, group_id, body, attributes, delay_seconds, nullif(trace, ''), place) ON CONFLICT DO NOTHING;
    IF FOUND THEN
        RETURN;
    END IF;
    -- The handled message's key was forgotten or pruned, and the row of its first run is still there.
    IF NOT "lambda_inbox".publish_again(id, group_id, body, attributes) THEN
        -- The receiver gets both under one id, so it reports a mismatch instead of processing both.
        row_id := fresh;
        INSERT INTO "lambda_inbox".outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
        VALUES (row_id, destination, group_id, body, attributes || jsonb_build_object('inbox-id', id), delay_seconds,
            nullif(trace, ''), place);
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.publish_again(id uuid, group_id text, body text, attributes jsonb) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
BEGIN
    IF NOT EXISTS (
        SELECT FROM "lambda_inbox".outbox AS o
        WHERE o.id = $1 AND (o.group_id, o.body, o.attributes - 'traceparent') IS NOT DISTINCT FROM ($2, $3, $4 - 'traceparent')
    ) THEN
        RETURN false;
    END IF;
    -- A row that an operator has skipped stays skipped. A waiting row is not locked, because a sender may hold its lock.
    UPDATE "lambda_inbox".outbox AS o SET status = 'waiting', due_at = now(), refusals = 0, error = NULL, done_at = NULL
    WHERE o.id = $1 AND o.status = 'sent';
    RETURN true;
END $_$;
CREATE FUNCTION lambda_inbox.publish_for(consumer text, cause jsonb, earlier integer, destination text, body text, attributes jsonb, group_id text, delay_seconds integer, trace text, fresh_id boolean, maximum_size integer, OUT id uuid, OUT row_id uuid) RETURNS record
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM set_config('inbox.cause', json_build_array(consumer, m.source, m.message_id, encode(m.fingerprint, 'hex'))::text, true),
        set_config('inbox.published', jsonb_build_object(destination, earlier)::text, true)
    FROM "lambda_inbox".members_of(cause) AS m;
    SELECT p.id, p.row_id INTO id, row_id
    FROM "lambda_inbox".publish(destination, body, attributes, group_id, delay_seconds, trace, fresh_id, maximum_size) AS p;
    PERFORM set_config('inbox.cause', '', true);
END $$;
CREATE FUNCTION lambda_inbox.reach_call(consumer text, name text, has_id boolean, request_hash bytea, message_source text, message_id text, run xid8, INOUT call_id text, OUT unreached integer, OUT refusal text) RETURNS record
    LANGUAGE plpgsql
    AS $_$
#variable_conflict use_column
DECLARE
    prefix text := "lambda_inbox".call_prefix($5, $6);
    header record;
    default_id text := "lambda_inbox".default_call_id($5, $6);
    counted integer;
    is_required boolean;
BEGIN
    -- Set the bit and lock the header before checking that the message's transaction is open, so that any later delivery waits for us in
    -- find_earlier_calls().
    PERFORM "lambda_inbox".note_caller($1);
    header := "lambda_inbox".lock_call_header($1, prefix);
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
        UPDATE "lambda_inbox".inbox_call SET linked_id = CASE WHEN reached_by = run THEN '' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND linked_id <> ''
        RETURNING CASE WHEN reached_by = run THEN 'a call with an ID and the same request has used its stored result. The next delivery treats '
            'them as two calls' END INTO refusal;
    ELSIF NOT EXISTS (SELECT FROM "lambda_inbox".inbox_call WHERE (id, name, consumer) = (call_id, $2, $1)) THEN
        UPDATE "lambda_inbox".inbox_call SET linked_id = call_id
        WHERE (id, name, consumer) = (default_id, $2, $1) AND request_hash = $4 AND linked_id IS NULL AND reached_by IS DISTINCT FROM run;
        call_id := CASE WHEN FOUND THEN default_id ELSE call_id END;
    END IF;
    UPDATE "lambda_inbox".inbox_call SET reached_by = run
    WHERE (id, name, consumer) = (call_id, $2, $1) AND run IS NOT NULL AND reached_by IS DISTINCT FROM run
        AND (id = default_id OR (message_source, message_id) = ($5, "lambda_inbox".stored_id($6))) IS TRUE
    RETURNING may_skip IS NULL INTO is_required;
    -- Before the last call, we count again, because a call may have been reached that was not counted, such as one without a link.
    counted := CASE WHEN header.reached_by = run THEN header.result::integer END;
    unreached := CASE WHEN is_required IS NOT TRUE THEN counted WHEN counted > 1 THEN counted - 1 WHEN counted = 0 THEN 0 END;
    IF unreached IS NULL AND run IS NOT NULL THEN
        unreached := (SELECT count(*) FROM "lambda_inbox".unreached_calls($1, $5, $6, run));
    END IF;
    UPDATE "lambda_inbox".inbox_call SET reached_by = run, result = coalesce(unreached, 0), used_at = clock_timestamp(),
        check_after_seconds = check_after_seconds + 1
    WHERE (id, name, consumer) = (header.id, '', $1);
    -- The message's open transaction keeps Postgres from removing a header's old row versions, so a new header keeps the lookups fast.
    IF header.id IS NULL OR header.updates >= 16 THEN
        INSERT INTO "lambda_inbox".inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, reached_by)
        VALUES ($1, '', prefix || '.' || to_char(coalesce(right(header.id, 8)::integer + 1, 0), 'FM00000000'), gen_random_uuid(), now(), 0,
            coalesce(unreached, 0), clock_timestamp(), run)
        -- Above READ COMMITTED, this turns a concurrent INSERT into a serialization failure, which the libraries retry.
        ON CONFLICT DO NOTHING;
    END IF;
END $_$;
CREATE FUNCTION lambda_inbox.readable(utf8 bytea) RETURNS text
    LANGUAGE plpgsql STABLE STRICT
    AS $$
BEGIN
    RETURN left(convert_from(utf8, 'UTF8'), 2000);
EXCEPTION WHEN data_exception THEN
    RETURN encode(substring(utf8 FOR 500), 'escape');
END $$;
CREATE FUNCTION lambda_inbox.refuse_duplicates(consumer text, function_name text, queue text, messages jsonb, answers text) RETURNS text
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    letters text;
    other text;
BEGIN
    IF answers !~ '[dm]' OR NOT EXISTS (SELECT FROM "lambda_inbox".other_readers($1, $2, $3)) THEN
        RETURN answers;
    END IF;
    -- If the row is missing, for example because the prune has just deleted it, any of the other functions may have written it.
    EXECUTE format($query$
        WITH other AS MATERIALIZED (SELECT * FROM "lambda_inbox".other_readers($1, $2, $3))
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
            THEN '"lambda_inbox".inbox WHERE (consumer = $1) IS TRUE'
            ELSE '"lambda_inbox".inbox_by_time WHERE consumer = $1 AND sent_at = to_timestamp((message ->> 3)::float8 / 1000)' END)
    INTO letters, other USING $1, $2, $3, $4, $5;
    RETURN CASE WHEN other IS NULL THEN letters ELSE format(
        '%s the key exists, but the function %s may have committed it, because it reads another queue under the same consumer name. If '
        'the functions do different work, give each its own name: see "Separate two functions" in docs/guide/repairs.md. If they do '
        'the same work or one has replaced the other, run: UPDATE "lambda_inbox".inbox_reader SET is_accepted = true WHERE consumer = %L',
        letters, other, $1) END;
END $_$;
CREATE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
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
END $_$;
CREATE FUNCTION lambda_inbox.release_records(committed uuid[], not_run uuid[]) RETURNS void
    LANGUAGE sql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
    DELETE FROM "lambda_inbox".inbox_parked WHERE id = ANY ($1);
    UPDATE "lambda_inbox".inbox_parked SET running_until = NULL, runs_alone = false,
        status = CASE WHEN status = 'parked' AND running_until IS NOT NULL THEN 'due' ELSE status END
    WHERE id = ANY ($2);
$_$;
CREATE FUNCTION lambda_inbox.replace_result(only_attempt uuid, new_result text, may_overwrite boolean DEFAULT false, only_consumer text DEFAULT NULL::text, kind text DEFAULT NULL::text) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    AS $$
DECLARE
    stored record;
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'replacing a result requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF kind NOT IN ('text', 'json') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text or json';
    ELSIF (octet_length(convert_to(new_result, 'UTF8')) <= 256 * 1024 AND (new_result <> '' OR kind = 'text')) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the new result can have at most 256 KiB, and only text can be empty';
    END IF;
    -- No constraint makes an attempt unique, so a copied call can have several rows.
    FOR stored IN SELECT * FROM "lambda_inbox".inbox_call AS c
        WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        IF stored.result <> '' AND may_overwrite IS NOT TRUE THEN
            RAISE object_not_in_prerequisite_state USING MESSAGE = format(
                'the attempt %s already has a result: to overwrite it, pass --replace to inboxctl', only_attempt);
        END IF;
        RETURN QUERY UPDATE "lambda_inbox".inbox_call AS c SET result = new_result, result_kind = kind, used_at = greatest(c.used_at, clock_timestamp())
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at;
    END LOOP;
    PERFORM "lambda_inbox".flush();
END $$;
CREATE FUNCTION lambda_inbox.resolve_call(attempt uuid, is_done boolean, result text DEFAULT ''::text, kind text DEFAULT NULL::text) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_custom_plan'
    AS $_$
#variable_conflict use_column
DECLARE
    stored record;
    seconds_left float8;
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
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
    SELECT * INTO stored FROM "lambda_inbox".inbox_call WHERE attempt = $1 AND result IS NULL FOR UPDATE;
    seconds_left := stored.check_after_seconds - date_part('epoch', clock_timestamp() - stored.started_at);
    IF NOT FOUND THEN
        RAISE no_data_found USING MESSAGE = format(
            'no call with an unknown outcome has the attempt %s: it may have been resolved or replaced, so list the calls again', $1);
    ELSIF seconds_left > 0 THEN
        RAISE object_in_use USING MESSAGE = format(
            'the attempt %s may still be running: wait %s s, and then ask the service again', $1, ceil(seconds_left));
    ELSIF is_done THEN
        UPDATE "lambda_inbox".inbox_call SET result = $3, result_kind = $4,
            used_at = CASE WHEN block_reason IS NULL THEN clock_timestamp() ELSE 'infinity' END
        WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    ELSE
        DELETE FROM "lambda_inbox".inbox_call WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    END IF;
    PERFORM "lambda_inbox".flush();
END $_$;
CREATE FUNCTION lambda_inbox.seconds_of(argument text, length interval) RETURNS double precision
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    IF (length >= interval '0' AND extract(year FROM length) = 0 AND extract(month FROM length) = 0) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            '%s is %L; give days or hours, such as ''28 days'', and no months or years, whose length varies', argument, length);
    END IF;
    RETURN extract(epoch FROM length);
END $$;
CREATE FUNCTION lambda_inbox.shared_names(only_consumer text) RETURNS TABLE(consumer text, readers text)
    LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $_$
    WITH seen AS (
        -- With enhanced fan-out, each function has its own ARN for a stream.
        SELECT *, regexp_replace(queue, '/consumer/[^/]+$', '') AS source FROM "lambda_inbox".inbox_reader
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
$_$;
CREATE FUNCTION lambda_inbox.source_of(source text, record bytea) RETURNS text
    LANGUAGE plpgsql IMMUTABLE
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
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
        RETURN left("lambda_inbox".readable(decode(concat(source, ':', in_ascii::json ->> 'queue'), 'escape')), 500);
    EXCEPTION WHEN data_exception THEN
        RETURN source;
    END;
END $$;
CREATE FUNCTION lambda_inbox.stop_retry(consumer text, lane bigint) RETURNS integer
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
    failed record;
    parked integer := 0;
BEGIN
    SELECT p.id, p.position INTO failed FROM "lambda_inbox".inbox_parked AS p
    WHERE p.consumer = $1 AND p.stops_retry AND p.status = 'parked' AND "lambda_inbox".lane_of(p.source, p.group_id) BETWEEN $2 AND $2
    ORDER BY "lambda_inbox".lane_of(p.source, p.group_id), p.position LIMIT 1;
    IF FOUND THEN
        UPDATE "lambda_inbox".inbox_parked AS p SET status = 'parked', running_until = NULL,
            reason = format('its retry did not run, because %s is before it in its group and has failed again', failed.id)
        WHERE p.id = ANY (ARRAY(
            SELECT w.id FROM "lambda_inbox".waiting_in($1, $2, $2, 5000) AS w WHERE w.status = 'due' AND w.place > failed.position));
        GET DIAGNOSTICS parked = ROW_COUNT;
    END IF;
    RETURN parked;
END $_$;
CREATE FUNCTION lambda_inbox.stored_id(id text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $_$
    SELECT CASE WHEN octet_length(id) < 36 OR octet_length(id) = 36 AND lower(id COLLATE "C") = id THEN id ELSE coalesce(
        lower(substring(id FROM
        '^[[:space:]]*([0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12})[[:space:]]*$')), id) END
$_$;
CREATE FUNCTION lambda_inbox.take_from(source bytea, consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean) RETURNS TABLE(id uuid, record bytea)
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM set_config('inbox.only_source', left("lambda_inbox".readable(source), 500), true);
    RETURN QUERY SELECT * FROM "lambda_inbox".take_records(consumer, seconds, is_repeat, patience_seconds, may_overtake);
    PERFORM set_config('inbox.only_source', '', true);
END $$;
CREATE FUNCTION lambda_inbox.take_records(consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean) RETURNS TABLE(id uuid, record bytea)
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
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
    PERFORM pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_parked ' || consumer, 0));
    SELECT count(*) AS taken, array_agg("lambda_inbox".lane_of(r.source, r.group_id)) FILTER (WHERE r.running_until > now()) AS lanes
    INTO running FROM (
        SELECT p.consumer, p.status, p.source, p.group_id, p.running_until FROM "lambda_inbox".inbox_parked AS p
        WHERE p.running_until IS NOT NULL ORDER BY p.running_until DESC LIMIT 100000) AS r
    WHERE r.consumer = $1 AND (r.status <> 'parked' OR r.running_until > now());
    IF is_repeat AND running.taken > 0 THEN
        RETURN;
    END IF;
    FOR look IN 1..1000 LOOP
        SELECT * INTO head FROM "lambda_inbox".waiting_in($1, first_lane, last_lane, 1);
        IF NOT FOUND THEN
            EXIT WHEN last_lane < origin;
            SELECT -9223372036854775808, origin - 1 INTO first_lane, last_lane;
            CONTINUE;
        END IF;
        first_lane := head.lane + 1;
        CONTINUE WHEN head.lane = ANY (running.lanes);
        CONTINUE WHEN head.lane <> 0 AND head.pause > 0 AND extract(epoch FROM now() - head.failed_at) < least(head.pause, patience_seconds);
        stopped := stopped + "lambda_inbox".stop_retry($1, head.lane);
        -- stop_retry() examines at most 5,000 records. If it has parked more than 4,900, the lane's next 100 may include some it missed.
        EXIT WHEN stopped > 4900;
        lanes := lanes || head.lane;
        EXIT WHEN cardinality(lanes) = 100;
    END LOOP;
    -- Records without a group do not wait for each other, so we skip those whose retry delay has not passed.
    WITH next AS (
        SELECT w.* FROM unnest(lanes) AS l (lane), LATERAL (
            SELECT r.*, row_number() OVER () AS rank FROM "lambda_inbox".waiting_in($1, l.lane, l.lane, 5000) AS r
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
        PERFORM "lambda_inbox".judge_record(head.suspect, 'it has run alone and has not ended: it may hang, or kill the process',
            false, NULL, NULL, false, patience_seconds, may_overtake);
        UPDATE "lambda_inbox".inbox_parked AS p SET runs_alone = true, strikes = greatest(p.strikes, 1) WHERE p.id = head.suspect;
        RETURN QUERY SELECT * FROM "lambda_inbox".take_records($1, $2, $3, $4, $5);
        RETURN;
    END IF;
    ids := CASE WHEN head.suspect IS NULL THEN head.ids ELSE ARRAY[head.suspect] END;
    RETURN QUERY WITH taken AS (
        UPDATE "lambda_inbox".inbox_parked AS p SET running_until = now() + $2 * interval '1 second', runs_alone = head.suspect IS NOT NULL
        -- An operator may have just skipped the record. CASE keeps the planner from reading the index of all waiting records.
        WHERE p.id = ANY (ids) AND CASE p.status WHEN 'parked' THEN false ELSE true END RETURNING p.id, p.record, p.position
    )
    SELECT t.id, t.record FROM taken AS t ORDER BY t.position;
END $_$;
CREATE FUNCTION lambda_inbox.undo_call(only_attempt uuid, only_consumer text DEFAULT NULL::text) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone, message_source text, message_id text)
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '2s'
    AS $$
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'undoing a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY DELETE FROM "lambda_inbox".inbox_call AS c
    WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE
    RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id;
    PERFORM "lambda_inbox".flush();
END $$;
CREATE FUNCTION lambda_inbox.unknown_calls(only_consumer text DEFAULT NULL::text, only_attempt uuid DEFAULT NULL::uuid, max_rows integer DEFAULT 1000) RETURNS TABLE(consumer text, name text, id text, attempt uuid, started_at timestamp with time zone, running_until timestamp with time zone, message_source text, message_id text)
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET plan_cache_mode TO 'force_custom_plan'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET enable_incremental_sort TO 'off'
    SET jit TO 'off'
    AS $_$
BEGIN
    IF NOT "lambda_inbox".may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.started_at + make_interval(secs => c.check_after_seconds),
        c.message_source, c.message_id
    FROM (
        (SELECT * FROM "lambda_inbox".inbox_call AS c WHERE $2 IS NULL AND c.result IS NULL AND ($1 IS NULL OR c.consumer = $1)
        ORDER BY c.consumer, c.started_at LIMIT $3)
        UNION ALL
        SELECT * FROM "lambda_inbox".inbox_call AS c WHERE c.attempt = $2 AND c.result IS NULL AND (c.consumer = $1) IS NOT FALSE
    ) AS c;
END $_$;
CREATE FUNCTION lambda_inbox.unreached_calls(consumer text, source text, id text, run xid8) RETURNS TABLE(call_id text, name text, attempt uuid, started_at timestamp with time zone, is_unknown boolean)
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $_$
DECLARE
    prefix text := "lambda_inbox".call_prefix($2, $3);
    link record;
BEGIN
    -- No index serves IS TRUE, so the planner uses the primary key.
    RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM "lambda_inbox".inbox_call AS c
    WHERE c.id = "lambda_inbox".default_call_id($2, $3) AND (c.consumer = $1 AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    FOR link IN SELECT c.linked_id, c.scope FROM "lambda_inbox".inbox_call AS c
        WHERE c.id > prefix || '/' AND c.id < prefix || '0' AND (c.consumer = $1 AND c.name = '') IS TRUE
    LOOP
        -- Another message may have made the call since, if this one's attempt was not done.
        RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM "lambda_inbox".inbox_call AS c
        WHERE (c.id, c.name) = (link.linked_id, link.scope)
            AND ((c.consumer, c.message_source, c.message_id) = ($1, $2, "lambda_inbox".stored_id($3))
                AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    END LOOP;
END $_$;
CREATE FUNCTION lambda_inbox.waiting_in(consumer text, first_lane bigint, last_lane bigint, max_rows integer) RETURNS TABLE(lane bigint, id uuid, place bigint, status text, bytes integer, has_died boolean, runs_alone boolean, failed_at timestamp with time zone, pause integer)
    LANGUAGE sql STABLE
    AS $_$
    SELECT "lambda_inbox".lane_of(p.source, p.group_id), p.id, p.position, p.status, octet_length(p.record),
        coalesce(p.running_until <= now(), false), p.runs_alone, p.last_failed_at,
        -- The retry delay in seconds, for a record that crashes the process, is slow, or fails while others commit.
        CASE WHEN p.status = 'due' OR p.running_until IS NOT NULL THEN NULL
            WHEN p.runs_alone AND p.strikes > 0 THEN 600 WHEN p.runs_alone OR p.strikes > 0 THEN 30 END
    FROM ((
        SELECT * FROM "lambda_inbox".inbox_parked
        WHERE coalesce(current_setting('inbox.only_source', true), '') = ''
            AND consumer = $1 AND status IN ('stored', 'due') AND "lambda_inbox".lane_of(source, group_id) BETWEEN $2 AND $3
        ORDER BY "lambda_inbox".lane_of(source, group_id), position LIMIT $4
    ) UNION ALL (
        SELECT * FROM "lambda_inbox".inbox_parked
        WHERE "lambda_inbox".source_of(source, record) = nullif(current_setting('inbox.only_source', true), '')
            AND consumer = $1 AND status IN ('stored', 'due') AND "lambda_inbox".lane_of(source, group_id) + 0 BETWEEN $2 AND $3
        ORDER BY "lambda_inbox".lane_of(source, group_id) + 0, position LIMIT $4
    )) AS p
$_$;
CREATE FUNCTION lambda_inbox.waiting_sources(consumer text) RETURNS SETOF text
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $_$
    WITH RECURSIVE present (name) AS (
        SELECT '' COLLATE "C"
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT "lambda_inbox".source_of(source, record) FROM "lambda_inbox".inbox_parked
            WHERE consumer = $1 AND status IN ('stored', 'due') AND "lambda_inbox".source_of(source, record) > name
            ORDER BY 1 LIMIT 1) AS further
    )
    SELECT name FROM present OFFSET 1
$_$;
CREATE FUNCTION lambda_inbox.watch_locks(is_callers_transaction boolean) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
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
CREATE FUNCTION lambda_inbox.why_unsendable(destination text, body text, attributes jsonb, group_id text, delay_seconds integer, maximum_size integer) RETURNS text
    LANGUAGE plpgsql STABLE
    AS $_$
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
END $_$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE lambda_inbox.inbox (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
PARTITION BY RANGE (sent_at);
CREATE TABLE lambda_inbox.inbox_by_time_20240229 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240301 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240302 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240303 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240304 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240305 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240306 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240307 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240308 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240309 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240310 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240311 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240312 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240313 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240314 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240315 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240316 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240317 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240318 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240319 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240320 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240321 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240322 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_call (
    consumer text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    attempt uuid NOT NULL,
    started_at timestamp with time zone NOT NULL,
    check_after_seconds double precision NOT NULL,
    result text,
    used_at timestamp with time zone,
    result_kind text,
    scope text COLLATE pg_catalog."C",
    request_hash bytea,
    message_source text COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    has_written boolean DEFAULT false NOT NULL,
    reached_by xid8,
    may_skip boolean,
    block_reason text,
    linked_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_analyze_scale_factor='0.02');
CREATE SEQUENCE lambda_inbox.inbox_callers
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.inbox_failure (
    failed_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    transport_message_id text COLLATE pg_catalog."C",
    outcome text NOT NULL COLLATE pg_catalog."C",
    sqlstate text COLLATE pg_catalog."C",
    error text NOT NULL,
    receive_count integer NOT NULL,
    group_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE SEQUENCE lambda_inbox.inbox_flush
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.inbox_parked (
    id uuid NOT NULL,
    consumer text NOT NULL COLLATE pg_catalog."C",
    "position" bigint NOT NULL,
    status text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    key text COLLATE pg_catalog."C",
    group_id text COLLATE pg_catalog."C",
    reason text NOT NULL,
    failures integer NOT NULL,
    first_failed_at timestamp with time zone DEFAULT now() NOT NULL,
    last_failed_at timestamp with time zone DEFAULT now() NOT NULL,
    running_until timestamp with time zone,
    record bytea NOT NULL,
    last_commit timestamp with time zone,
    strikes integer DEFAULT 0 NOT NULL,
    queued_for interval,
    waited_until timestamp with time zone,
    runs_alone boolean DEFAULT false NOT NULL,
    stops_retry boolean DEFAULT false NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02');
ALTER TABLE lambda_inbox.inbox_parked ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME lambda_inbox.inbox_parked_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE lambda_inbox.inbox_reader (
    consumer text NOT NULL COLLATE pg_catalog."C",
    function_name text NOT NULL COLLATE pg_catalog."C",
    queue text NOT NULL COLLATE pg_catalog."C",
    first_seen timestamp with time zone DEFAULT now() NOT NULL,
    last_seen timestamp with time zone DEFAULT now() NOT NULL,
    is_accepted boolean DEFAULT false NOT NULL,
    quarters timestamp with time zone[] DEFAULT '{}'::timestamp with time zone[] NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_retention (
    consumer text NOT NULL COLLATE pg_catalog."C",
    seconds double precision,
    declared_at timestamp with time zone,
    function_name text COLLATE pg_catalog."C",
    reported_at timestamp with time zone,
    pruned_until timestamp with time zone
)
WITH (autovacuum_vacuum_scale_factor='0.02');
CREATE TABLE lambda_inbox.migration (
    version bigint NOT NULL,
    description text NOT NULL,
    installed_on timestamp with time zone DEFAULT now() NOT NULL
);
CREATE SEQUENCE lambda_inbox.outbox_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.outbox (
    id uuid NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    group_id text COLLATE pg_catalog."C",
    "position" bigint DEFAULT nextval('lambda_inbox.outbox_position'::regclass),
    body text NOT NULL,
    attributes jsonb NOT NULL,
    delay_seconds integer NOT NULL,
    trace text,
    published_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'waiting'::text NOT NULL COLLATE pg_catalog."C",
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    refusals integer DEFAULT 0 NOT NULL,
    error text,
    done_at timestamp with time zone
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.outbox_salt (
    is_the_row boolean DEFAULT true NOT NULL,
    salt text NOT NULL,
    CONSTRAINT outbox_salt_is_the_row_check CHECK (is_the_row)
);
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240229 FOR VALUES FROM ('2024-02-29 00:00:00+00') TO ('2024-03-01 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240301 FOR VALUES FROM ('2024-03-01 00:00:00+00') TO ('2024-03-02 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240302 FOR VALUES FROM ('2024-03-02 00:00:00+00') TO ('2024-03-03 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240303 FOR VALUES FROM ('2024-03-03 00:00:00+00') TO ('2024-03-04 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240304 FOR VALUES FROM ('2024-03-04 00:00:00+00') TO ('2024-03-05 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240305 FOR VALUES FROM ('2024-03-05 00:00:00+00') TO ('2024-03-06 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240306 FOR VALUES FROM ('2024-03-06 00:00:00+00') TO ('2024-03-07 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240307 FOR VALUES FROM ('2024-03-07 00:00:00+00') TO ('2024-03-08 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240308 FOR VALUES FROM ('2024-03-08 00:00:00+00') TO ('2024-03-09 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240309 FOR VALUES FROM ('2024-03-09 00:00:00+00') TO ('2024-03-10 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240310 FOR VALUES FROM ('2024-03-10 00:00:00+00') TO ('2024-03-11 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240311 FOR VALUES FROM ('2024-03-11 00:00:00+00') TO ('2024-03-12 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240312 FOR VALUES FROM ('2024-03-12 00:00:00+00') TO ('2024-03-13 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240313 FOR VALUES FROM ('2024-03-13 00:00:00+00') TO ('2024-03-14 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240314 FOR VALUES FROM ('2024-03-14 00:00:00+00') TO ('2024-03-15 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240315 FOR VALUES FROM ('2024-03-15 00:00:00+00') TO ('2024-03-16 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240316 FOR VALUES FROM ('2024-03-16 00:00:00+00') TO ('2024-03-17 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240317 FOR VALUES FROM ('2024-03-17 00:00:00+00') TO ('2024-03-18 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240318 FOR VALUES FROM ('2024-03-18 00:00:00+00') TO ('2024-03-19 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240319 FOR VALUES FROM ('2024-03-19 00:00:00+00') TO ('2024-03-20 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240320 FOR VALUES FROM ('2024-03-20 00:00:00+00') TO ('2024-03-21 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240321 FOR VALUES FROM ('2024-03-21 00:00:00+00') TO ('2024-03-22 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240322 FOR VALUES FROM ('2024-03-22 00:00:00+00') TO ('2024-03-23 00:00:00+00');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:02:48.847759+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:02:48.865669+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:02:48.882877+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'p-1', '2024-03-15 10:53:20+00', '2024-03-15 12:02:48.927303+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'Müller''s 7', '2024-03-14 10:53:20+00', '2024-03-15 12:02:48.968216+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'b4e0c7d2-61af-4c39-9e58-0a7d3f21c6bb', '2024-03-13 10:53:20+00', '2024-03-15 12:02:48.973576+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kinesis:orders', 'shardId-000000000003:4965041', '2024-03-15 10:53:20.25+00', '2024-03-15 12:02:49.124164+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'dynamodb:orders', '7de3041dd709b024af6f29e4fa13d341', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.211592+00', 'processed', '\x016f04c2e6dbe70e9e33c1929ec8f94529fffcbf83b55679700a332cf551ea193c00', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:orders', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:02:49.310757+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'rabbitmq', 'order-41', NULL, '2024-03-15 12:02:49.48705+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'activemq', 'ID:b-2-1:1:1:41', '2024-03-15 10:53:20.25+00', '2024-03-15 12:02:49.590481+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'rust-1', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.675473+00', 'processed', '\x01f4e5b733b1f80384e9ba0667ed9135ef34027b128a5aa871d2ce3f0cad181415', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'rust-2', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.779574+00', 'processed', '\x0123ba9b9b049303807da0ad604756c68d4ce9ffa291be78fbaf886dcc5aa8954b', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'rust-3', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.805425+00', 'processed', '\x011c153b763c4032445a2c2bd5b96928e25d9939437f6cf663aa0b69244a2e2701', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'rust-report-1', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.852752+00', 'processed', '\x010f4028ee11f3be080327a60a9859f54a819bb97ecc0ae051769606f4048fe7dd', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'rust-report-2', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.911262+00', 'processed', '\x01778f0788fc14df7231b574dbbc2294209864fd52cce1d448193d08df1dfdc3fd', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'from-sql', NULL, '2024-03-15 12:02:49.933862+00', 'processed', '\x00', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:node', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:02:53.79848+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b70000', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:python', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:02:55.975796+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b70000', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'node-1', '2024-03-15 10:53:20+00', '2024-03-15 12:02:57.567443+00', 'processed', '\x015778176d1c4ab448b9310ca777710a85308cfdfce33087027544a3a0872886ef', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'node-2', '2024-03-15 10:53:20+00', '2024-03-15 12:02:57.674406+00', 'processed', '\x0163c791bbf2d524927901a2ad3eb12889c867b13d10b1bc52293bc278df4e1351', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'node-3', '2024-03-15 10:53:20+00', '2024-03-15 12:02:57.720589+00', 'processed', '\x011a31bfcb60fb20a8d62ad85b4546f88d882f941099ac646555183773924d9173', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'python-1', '2024-03-15 10:53:20+00', '2024-03-15 12:03:00.132464+00', 'processed', '\x016c700eeda273ccc9a8fd7b60404da9f63d0bd02120253e25df95704ebb0a2dde', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'python-2', '2024-03-15 10:53:20+00', '2024-03-15 12:03:00.252491+00', 'processed', '\x0192a2a9ef14a2d12a10457ede7bf9690f8f3b203e7cbcbd0cf04ab5ca1d596430', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'python-3', '2024-03-15 10:53:20+00', '2024-03-15 12:03:00.272516+00', 'processed', '\x013024e4a22524e4164db4ee4659ad4f5407779a61e8bce4be928f97dcd6d5fcbd', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'node-report-1', '2024-03-15 10:53:20+00', '2024-03-15 12:03:01.806892+00', 'processed', '\x017cbaf2833e6178543478c420a8b72676fdf3aabcaef6fbad3b265b43671e1333', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'node-report-2', '2024-03-15 10:53:20+00', '2024-03-15 12:03:01.917578+00', 'processed', '\x01716d8c772f2d095f4fc02502459bdeadda9b77236989ae7b324499a2d65ccda8', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'python-report-1', '2024-03-15 10:53:20+00', '2024-03-15 12:03:04.825988+00', 'processed', '\x010df7f072abc0319314c3ffbb5aebf887c4029fd390d8e4960669634a5b74e01f', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'python-report-2', '2024-03-15 10:53:20+00', '2024-03-15 12:03:04.912478+00', 'processed', '\x017e756f58478fb483b1651305afc22d5c0d31cb69b155803cfc6f32d26c20cff5', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:orders', '4:51:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:03:05.946894+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b7', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:node', '5:51:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:03:08.095316+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b7', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:python', '6:51:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:03:10.166391+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b7', NULL);
INSERT INTO lambda_inbox.inbox_by_time_20240310 VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:02:49.058315+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_by_time_20240314 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:02:49.04925+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox_by_time_20240315 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:02:49.019784+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#4b1691bf10384fe54490d67239b644b9.00000000', 'f252dfd5-aca8-4d34-867e-6366f7c92e1d', '2024-03-15 12:02:49.723267+00', 0, '0', '2024-03-15 12:02:49.736452+00', NULL, NULL, NULL, NULL, NULL, false, '835', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#4b1691bf10384fe54490d67239b644b9/93fd1de101bc04bfdf705b2af9431427', '106973b6-ef4c-431a-8262-732a2ec775e5', '2024-03-15 12:02:49.723267+00', 0, '', '2024-03-15 12:02:49.738516+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f20');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f20', 'c575288d-292d-49dc-8069-28d29033c588', '2024-03-15 12:02:49.737627+00', 120, 'ÿ Zoë''s \ rust', '2024-03-15 12:02:49.745445+00', 'text', NULL, '\x014e5bc8b99415f697c9048480f1387e0ee989f824dc82e45a4bacad7c687580b9', 'sqs', 'rust-1', false, '835', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#57edb76c47060bccc519fac19eab6efc/3368d68cbc40891d172c8a9480b27d38', '3c7c1b06-d2a6-4c1c-9761-b75eff9e3d62', '2024-03-15 12:02:49.759137+00', 0, '', '2024-03-15 12:02:49.761351+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'rust-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f22', 'd2e69bac-f5bd-4256-b687-2f05f9136758', '2024-03-15 12:03:00.228064+00', 120, 'ÿ Zoë''s \ python', '2024-03-15 12:03:00.245946+00', 'text', NULL, '\x01fa4cf7c4e6a540f937d34475514e8b1b77ee784e868a18e13adb9f1b3ae4eff4', 'sqs', 'python-1', false, '879', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#57edb76c47060bccc519fac19eab6efc.00000000', '7eb3450f-422f-421f-be7f-1e809a36cade', '2024-03-15 12:02:49.759137+00', 1, '0', '2024-03-15 12:02:49.803885+00', NULL, NULL, NULL, NULL, NULL, false, '841', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'rust-json', 'e19de3e9-3d98-43d0-83b5-c71ad9f79b1b', '2024-03-15 12:02:49.761174+00', 120, '{"amount": 10.50}', '2024-03-15 12:02:49.804336+00', 'text', NULL, '\x0172e518b201b8244fd8366a1a540db2f360da5cbb434e8286e9d4121e213b8255', 'sqs', 'rust-2', false, '841', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#9f0dae63719daefd008bc91f2bff0560.00000000', '2d65d8ea-21ab-4ea6-97db-da3454d13bc4', '2024-03-15 12:02:49.808642+00', 0, '0', '2024-03-15 12:02:49.810198+00', NULL, NULL, NULL, NULL, NULL, false, '844', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#9f0dae63719daefd008bc91f2bff0560/b82408890bcb6fb20ed78589cce17b52', '8a54b387-343c-4ed3-a55c-ad1506053da8', '2024-03-15 12:02:49.808642+00', 0, '', '2024-03-15 12:02:49.810704+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'rust-empty');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'rust-empty', '1717269b-7422-4312-b8e2-167427266fe5', '2024-03-15 12:02:49.810517+00', 120, '', '2024-03-15 12:02:49.819834+00', 'text', NULL, '\x013f280d87fa7e3ae61b517e56bfe3f511090675a0849a7558b21195db3f6fecfe', 'sqs', 'rust-3', false, '844', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#af5ba579ea6b920d251cdf68df8adc57.00000000', '07859b0a-4b5f-4c12-99b8-b6aaf74a6250', '2024-03-15 12:02:49.825745+00', 0, '0', '2024-03-15 12:02:49.827227+00', NULL, NULL, NULL, NULL, NULL, false, '847', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'rust-unknown', 'c215bbe1-c1f7-47a1-bf3d-671b60ca79f6', '2024-03-15 12:02:49.827541+00', 120, NULL, NULL, NULL, NULL, '\x014be7802cfab0d4c2c06c6f1b877344ca51b50df8a54a8426a9dd6c168e172368', 'sqs', 'rust-4', false, '847', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#af5ba579ea6b920d251cdf68df8adc57/e24a89a8045e6bcd7e5fce9802055711', 'e030c7bb-c0de-48c7-8760-3651e7965943', '2024-03-15 12:02:49.825745+00', 0, '', '2024-03-15 12:02:49.827728+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'rust-unknown');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#e3218d0f96fc3c887ab4264087636100.00000000', '278b0968-0e8a-4ba1-b644-415674412586', '2024-03-15 12:02:49.882089+00', 0, '0', '2024-03-15 12:02:49.898784+00', NULL, NULL, NULL, NULL, NULL, false, '849', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#e3218d0f96fc3c887ab4264087636100/6bceafcee8db5f31387b60b18f6e817f', 'f4033527-2b1e-4cf9-9092-72d812ed88c4', '2024-03-15 12:02:49.882089+00', 0, '', '2024-03-15 12:02:49.904658+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'rust-long-text');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'rust-long-text', '2e1afea6-7d64-4f68-a4b0-b448f6d29b46', '2024-03-15 12:02:49.903935+00', 120, 'ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ÿ Zoë''s \ 😀 rust ', '2024-03-15 12:02:49.909672+00', 'text', NULL, '\x01ada0aa2219bce5ed0b4c9a1e5e893bc044b094d528bbfac91cf0c05f6c3f73fb', 'sqs', 'rust-report-1', false, '849', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#1873ab598ececd29e42f3d5c4add691a.00000000', '5b68d8e2-dc09-4cdb-86ea-de1a641ff3e6', '2024-03-15 12:02:49.914595+00', 0, '0', '2024-03-15 12:02:49.916193+00', NULL, NULL, NULL, NULL, NULL, false, '852', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#1873ab598ececd29e42f3d5c4add691a/56d06bc50fb385e4e55c1fe51f500001', '8b71bd15-bdca-45bc-81d7-e0fd3d0bf8d5', '2024-03-15 12:02:49.914595+00', 0, '', '2024-03-15 12:02:49.916722+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'rust-long-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'rust-long-json', '9c912f23-4aec-449f-a438-9b41f0631f76', '2024-03-15 12:02:49.916534+00', 120, '[{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5},{"by":"\"Zoë\" \\ 😀 rust","note":null,"rate":0.5}]', '2024-03-15 12:02:49.919188+00', 'json', NULL, '\x014f3ab9f31e29d780a355225a8376188e2abe2100dcf9a3479b2924ef57fcad46', 'sqs', 'rust-report-2', false, '852', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#86e77a45ea02703d0236600f38e5c468.00000000', '3abd40bc-7fb8-414b-9c30-301c2e204e9e', '2024-03-15 12:02:57.626921+00', 0, '0', '2024-03-15 12:02:57.651716+00', NULL, NULL, NULL, NULL, NULL, false, '868', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#86e77a45ea02703d0236600f38e5c468/ad931e48c9c7ae01734b831fd70bbafe', '72442625-d20d-4e3c-b32d-05c5e64bcedf', '2024-03-15 12:02:57.626921+00', 0, '', '2024-03-15 12:02:57.653308+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f21');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f21', 'c47822b1-22e1-68af-a8cd-8b85430b5f0c', '2024-03-15 12:02:57.652621+00', 120, 'ÿ Zoë''s \ node', '2024-03-15 12:02:57.66308+00', 'text', NULL, '\x01b664c022463130530fb0c8fd25969aaf1b6a7d3fd20a3601bcc3c568af13f461', 'sqs', 'node-1', false, '868', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#dc651751f87a218aaf6b3fd6760b6ea5.00000000', '6e9cd8bd-67ce-483f-868e-bc55bd7114d0', '2024-03-15 12:02:57.702767+00', 0, '0', '2024-03-15 12:02:57.704774+00', NULL, NULL, NULL, NULL, NULL, false, '871', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#dc651751f87a218aaf6b3fd6760b6ea5/3ad711616aa596e20e04b57e254af82f', 'b3a8e6ba-208c-42d6-8afc-953aac6b4ce0', '2024-03-15 12:02:57.702767+00', 0, '', '2024-03-15 12:02:57.705464+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'node-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'node-json', '983d5ef8-73a8-7675-ed23-c7de4ad519ba', '2024-03-15 12:02:57.705223+00', 120, '{"amount": 10.50}', '2024-03-15 12:02:57.709093+00', 'text', NULL, '\x01affce0168f52cd7b26ac049ef790be06bc5da5aba626a1998dae5fabd20f7072', 'sqs', 'node-2', false, '871', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#264ec8bcb5a9b948bfe7257a8b374518.00000000', 'd4eec81e-10fe-44d6-a13f-c22649db0543', '2024-03-15 12:02:57.728282+00', 0, '0', '2024-03-15 12:02:57.729867+00', NULL, NULL, NULL, NULL, NULL, false, '874', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#264ec8bcb5a9b948bfe7257a8b374518/c2407d9817e3579840101ef24612ee07', 'b4aa0557-1a63-4f39-8a0e-5bc3b93d7faa', '2024-03-15 12:02:57.728282+00', 0, '', '2024-03-15 12:02:57.731536+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'node-empty');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'node-empty', 'ef6488a9-3110-5420-509d-f500f47f5a07', '2024-03-15 12:02:57.731296+00', 120, '', '2024-03-15 12:02:57.745554+00', 'text', NULL, '\x01cc8f81871f889992077dee38fdfc7983477c370284458e76c47a921fa261c75b', 'sqs', 'node-3', false, '874', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#906057ba211da39a98a6da02593baf4e.00000000', '36ca1982-82fd-4f28-8c8c-08a51d4e40f6', '2024-03-15 12:02:57.767452+00', 0, '0', '2024-03-15 12:02:57.769247+00', NULL, NULL, NULL, NULL, NULL, false, '877', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'node-unknown', 'd8765af0-aa87-7479-a1dd-9059dd93ac51', '2024-03-15 12:02:57.769698+00', 120, NULL, NULL, NULL, NULL, '\x01abcdef72af1b6dc007f33005283d218b9abf019dd2f3f03a27ea589ac97502a9', 'sqs', 'node-4', false, '877', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#906057ba211da39a98a6da02593baf4e/9db9637fb3c6ee3cfd022feae1248f35', '8e3f7f37-73f4-4b35-93c9-46656c57e83e', '2024-03-15 12:02:57.767452+00', 0, '', '2024-03-15 12:02:57.769981+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'node-unknown');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#28e6b40578c1422d377491870a795aab.00000000', '160664e2-5328-45b1-85dd-46fe2964d165', '2024-03-15 12:03:00.206752+00', 0, '0', '2024-03-15 12:03:00.227218+00', NULL, NULL, NULL, NULL, NULL, false, '879', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#28e6b40578c1422d377491870a795aab/71be37506c694cf1ab0e54f955031ae3', '9ee3cc73-84d6-4570-a4c0-0671e6019969', '2024-03-15 12:03:00.206752+00', 0, '', '2024-03-15 12:03:00.22867+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, '5e0b7a41-c2d9-4f68-a3b1-9d47e6c08f22');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#737dc656a29f799628128c9570ea3d06.00000000', 'b8c286e4-71e7-4c88-a839-eeab054e930b', '2024-03-15 12:03:00.262865+00', 0, '0', '2024-03-15 12:03:00.264571+00', NULL, NULL, NULL, NULL, NULL, false, '882', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#737dc656a29f799628128c9570ea3d06/5dae379357937c2a643b8c07196ac8c2', '77a52c01-152e-4d98-8d45-307bf26bbd04', '2024-03-15 12:03:00.262865+00', 0, '', '2024-03-15 12:03:00.265144+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'python-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'python-json', '66302fc7-affb-4ddd-8a10-a99204b61005', '2024-03-15 12:03:00.264938+00', 120, '{"amount": 10.50}', '2024-03-15 12:03:00.267343+00', 'text', NULL, '\x01a49e4ea41564cfc7c9d8655854e22f76c953d926e92312382963a0912eefdb2b', 'sqs', 'python-2', false, '882', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#c9e5decb2e23cee52a079feea17e4f81.00000000', '527a7112-7b77-48f4-a93a-856397c3a625', '2024-03-15 12:03:00.276939+00', 0, '0', '2024-03-15 12:03:00.278596+00', NULL, NULL, NULL, NULL, NULL, false, '885', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#c9e5decb2e23cee52a079feea17e4f81/c3206f417117c406022e41da62a0fb6c', '8a598a72-7c94-4742-99e3-5e08d8233cff', '2024-03-15 12:03:00.276939+00', 0, '', '2024-03-15 12:03:00.279148+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'python-empty');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'python-empty', 'a7ce2e95-19b1-41ca-8aca-41bb7dadb7b9', '2024-03-15 12:03:00.278959+00', 120, '', '2024-03-15 12:03:00.283628+00', 'text', NULL, '\x01b4c23048ee4915e45195dd6897bdef3a73c59bc1222dd402d15d42108f9bd366', 'sqs', 'python-3', false, '885', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#7be1a55e24633f9baa3f0cf86a983821.00000000', '96c618bb-14fe-4e08-abea-68ae62f05fa4', '2024-03-15 12:03:00.296398+00', 0, '0', '2024-03-15 12:03:00.298026+00', NULL, NULL, NULL, NULL, NULL, false, '888', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'charge', 'python-unknown', '2c5f4dd7-b49e-4eda-9811-fef6cf20a62b', '2024-03-15 12:03:00.298344+00', 120, NULL, NULL, NULL, NULL, '\x01c972211580482a7396c1572e66d89c7db625134c5fef158498a04e68e08221f9', 'sqs', 'python-4', false, '888', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#7be1a55e24633f9baa3f0cf86a983821/ce5b0b77db6e6257318ce8c3f8f3c8ea', '90e01217-e744-4256-b53a-5e367a2ca14d', '2024-03-15 12:03:00.296398+00', 0, '', '2024-03-15 12:03:00.298543+00', NULL, 'charge', NULL, NULL, NULL, false, NULL, NULL, NULL, 'python-unknown');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#0fdf30ab3ae760aac7e2da73a02da999.00000000', '87e6ec59-5cbb-4fcf-b0e3-d329dc6cb51f', '2024-03-15 12:03:01.847181+00', 0, '0', '2024-03-15 12:03:01.864017+00', NULL, NULL, NULL, NULL, NULL, false, '896', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#0fdf30ab3ae760aac7e2da73a02da999/db84e8ce9ea519a78eac196e05793c2a', '96b0d023-fc73-4dea-a0ce-92e1525f6cea', '2024-03-15 12:03:01.847181+00', 0, '', '2024-03-15 12:03:01.865923+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'node-long-text');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'node-long-text', '08ec7c68-5813-9d9a-93ac-de8dc671379a', '2024-03-15 12:03:01.865222+00', 120, 'ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ÿ Zoë''s \ 😀 node ', '2024-03-15 12:03:01.872685+00', 'text', NULL, '\x01568fe60e1e3932c33ab94fbf2b07731994834ea643bc06f30bda994806c6c4aa', 'sqs', 'node-report-1', false, '896', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#bff87a6c33d54ffe189c9783b43c865a.00000000', '43d3e3dd-68a8-4cc1-8a1e-a83c608df531', '2024-03-15 12:03:01.930567+00', 0, '0', '2024-03-15 12:03:01.936433+00', NULL, NULL, NULL, NULL, NULL, false, '899', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#bff87a6c33d54ffe189c9783b43c865a/3c23b5f282aef815d72f0d0fbe15a0fe', '6ef0381a-197a-4895-924d-48b8cbdad74b', '2024-03-15 12:03:01.930567+00', 0, '', '2024-03-15 12:03:01.937044+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'node-long-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'node-long-json', 'f4f5e468-d896-3f7c-7d7d-bda12d66f265', '2024-03-15 12:03:01.936831+00', 120, '[{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 node","rate":0.5,"note":null}]', '2024-03-15 12:03:01.960827+00', 'json', NULL, '\x012332845dd545f9fba9cc9bcecda08f7c1b1055ce7517ec3cb2e24a17d6b11213', 'sqs', 'node-report-2', false, '899', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#bf28e4ba59e31e893961f2ec42709388.00000000', 'b50bfc93-a2e1-450a-b081-b60da78096a1', '2024-03-15 12:03:04.880153+00', 0, '0', '2024-03-15 12:03:04.897185+00', NULL, NULL, NULL, NULL, NULL, false, '902', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#bf28e4ba59e31e893961f2ec42709388/62033b7f77164a42800ec45c0eab7dd4', '2f6be360-0d61-4e10-a385-6277af9c65e9', '2024-03-15 12:03:04.880153+00', 0, '', '2024-03-15 12:03:04.898831+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'python-long-text');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'python-long-text', 'c12fa147-de5b-45e0-ab78-151c1f36de89', '2024-03-15 12:03:04.898076+00', 120, 'ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ÿ Zoë''s \ 😀 python ', '2024-03-15 12:03:04.906582+00', 'text', NULL, '\x017f5ec264d80f8b44a6dcd801be3131ee3684e2398b1ace27cd10c60e35c66cb7', 'sqs', 'python-report-1', false, '902', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#da5739ecfe0f1b13e03815cd1b4a88cd.00000000', '0c6fe52b-0581-4dc0-a79e-0c395daf63ed', '2024-03-15 12:03:04.91606+00', 0, '0', '2024-03-15 12:03:04.917749+00', NULL, NULL, NULL, NULL, NULL, false, '905', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', '', 'key:#da5739ecfe0f1b13e03815cd1b4a88cd/723a37cd3286ceed0c120e9c5dcc6439', '7e5db3c6-b738-45be-a6ef-9bc292912834', '2024-03-15 12:03:04.91606+00', 0, '', '2024-03-15 12:03:04.918279+00', NULL, 'report', NULL, NULL, NULL, false, NULL, NULL, NULL, 'python-long-json');
INSERT INTO lambda_inbox.inbox_call VALUES ('payments', 'report', 'python-long-json', '8a941309-eb2f-4575-acda-d12b1b916f30', '2024-03-15 12:03:04.918083+00', 120, '[{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null},{"by":"\"Zoë\" \\ 😀 python","rate":0.5,"note":null}]', '2024-03-15 12:03:04.920969+00', 'json', NULL, '\x011c08ca45b3edbfde94312491094f438ed7e15d7d243c43039c366a8c3f6c4275', 'sqs', 'python-report-2', false, '905', NULL, NULL, NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:02:48.902651+00', 'a27efbb4-5a6e-4070-beb3-9f72adb59ea7', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1, NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:02:48.992375+00', '014d1bf7-ab37-407f-92a5-c998eba4fd03', 'payments', 'payment-id', 'p-4', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1, NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:02:49.073864+00', 'ef54814e-29d0-4fbd-b983-b0444dda0632', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1, NULL);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('7c21902a-4c15-5854-bdc4-23e0948c6cf7', 'payments', 6, 'parked', 'kafka:orders', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'there is no such account', 1, '2024-03-15 12:02:49.324255+00', '2024-03-15 12:02:49.324255+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304d673d3d227d2c2264617461223a226347397063323975222c2267726f7570223a2274696c6c2d3432222c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a22333a34323a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', '2024-03-15 12:02:49.310757+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('9f5ab736-c71a-5e08-9051-d1a5a6b484f5', 'payments', 2, 'parked', 'kinesis:orders', 'shardId-000000000003:4965042', 'shardId-000000000003:4965042', 'till-42', 'there is no such account', 1, '2024-03-15 12:02:49.1399+00', '2024-03-15 12:02:49.1399+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b696e657369733a65752d63656e7472616c2d313a3131313132323232333333333a73747265616d2f6f7264657273222c2264617461223a226347397063323975222c2267726f7570223a2274696c6c2d3432222c2268656164657273223a7b7d2c226964223a22736861726449642d3030303030303030303030333a34393635303432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b696e657369733a6f7264657273227d', '2024-03-15 12:02:49.124164+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('683aa59d-3d8b-5082-8255-5232d9edcce6', 'payments', 4, 'parked', 'dynamodb:orders', '7de3041dd709b024af6f29e4fa13d342', '7de3041dd709b024af6f29e4fa13d342', '{"id":{"S":"till-42"}}', 'there is no such account', 1, '2024-03-15 12:02:49.240299+00', '2024-03-15 12:02:49.240299+00', NULL, '\x7b2261726e223a2261726e3a6177733a64796e616d6f64623a65752d63656e7472616c2d313a3131313132323232333333333a7461626c652f6f72646572732f73747265616d2f323032342d30312d30315430303a30303a30302e303030222c2264617461223a2265794a6c646d567564464e7664584a6a5a53493649434a6864334d365a486c75595731765a4749694c4341695a585a6c626e52575a584a7a61573975496a6f67496a45754d53497349434a6c646d567564453568625755694f6941695355355452564a5549697767496d463363314a6c5a326c766269493649434a6c6453316a5a573530636d46734c5445694c4341695a585a6c626e524a52434936494349335a47557a4d4451785a4751334d446c694d444930595759325a6a49355a54526d5954457a5a444d304d69497349434a6c646d567564464e7664584a6a5a5546535469493649434a68636d34365958647a4f6d5235626d4674623252694f6d56314c574e6c626e5279595777744d546f784d5445784d6a49794d6a4d7a4d7a4d36644746696247557662334a6b5a584a7a4c334e30636d5668625338794d4449304c5441784c544178564441774f6a41774f6a41774c6a41774d43497349434a6b655735686257396b596949364948736951584277636d39346157316864475644636d566864476c76626b5268644756556157316c496a6f674d5463784d4455774d4441774d437767496b746c65584d694f694237496d6c6b496a6f6765794a54496a6f67496e5270624777744e4449696658307349434a4f5a58644a6257466e5a534936494873696432686864434936494873695579493649434a7762326c7a623234696658307349434a545a5846315a57356a5a55353162574a6c63694936494349784d4441774e4449694c434169553352795a574674566d6c6c64315235634755694f694169546b565858306c4e51556446496e3139222c2267726f7570223a227b5c2269645c223a7b5c22535c223a5c2274696c6c2d34325c227d7d222c2268656164657273223a7b7d2c226964223a223764653330343164643730396230323461663666323965346661313364333432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303030302c22736f75726365223a2264796e616d6f64623a6f7264657273227d', '2024-03-15 12:02:49.211592+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('7591cc8d-ea32-507d-befa-59eb5a631f04', 'payments', 16, 'parked', 'kafka:node', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'Permanent: never', 1, '2024-03-15 12:02:53.859507+00', '2024-03-15 12:02:53.859507+00', NULL, '\x7b22736f75726365223a226b61666b613a6e6f6465222c226964223a22333a34323a31373130353030303030323530222c227175657565223a226e6f6465222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a2274696c6c2d3432222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b22726566223a22636930304d673d3d227d2c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304d673d3d227d7d', '2024-03-15 12:02:53.79848+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('c3c138d3-3f49-5e8b-a2bd-91c9b88c7496', 'payments', 9, 'failing', 'kafka:orders', '3:45:1710500000250', '3:45:1710500000250', 'till-45', 'the card was declined', 2, '2024-03-15 12:02:49.361001+00', '2024-03-15 12:02:49.407132+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304e513d3d227d2c2264617461223a225a47566a62476c755a57513d222c2267726f7570223a2274696c6c2d3435222c2268656164657273223a7b22726566223a22636930304e513d3d227d2c226964223a22333a34353a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', '2024-03-15 12:02:49.310757+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('108b6496-0944-5d31-9339-510657cf1481', 'payments', 12, 'parked', 'rabbitmq', 'order-42', 'order-42', NULL, 'there is no such account', 1, '2024-03-15 12:02:49.527671+00', '2024-03-15 12:02:49.527671+00', NULL, '\x7b2261726e223a2261726e3a6177733a6d713a65752d63656e7472616c2d313a3131313132323232333333333a62726f6b65723a73686f703a622d31222c2264617461223a226347397063323975222c2267726f7570223a6e756c6c2c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a226f726465722d3432222c227175657565223a226f7264657273222c2273656e744174223a6e756c6c2c22736f75726365223a227261626269746d71227d', '2024-03-15 12:02:49.48705+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('33c41a8b-c127-52f2-876b-3079402639c9', 'payments', 14, 'parked', 'activemq', 'ID:b-2-1:1:1:42', 'ID:b-2-1:1:1:42', NULL, 'there is no such account', 1, '2024-03-15 12:02:49.624014+00', '2024-03-15 12:02:49.624014+00', NULL, '\x7b2261726e223a2261726e3a6177733a6d713a65752d63656e7472616c2d313a3131313132323232333333333a62726f6b65723a73686f703a622d32222c2264617461223a226347397063323975222c2267726f7570223a6e756c6c2c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a2249443a622d322d313a313a313a3432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226163746976656d71227d', '2024-03-15 12:02:49.590481+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('ee4d8870-ad43-5d70-8323-42528d3dd56e', 'payments', 18, 'parked', 'kafka:python', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'Permanent: never', 1, '2024-03-15 12:02:56.01141+00', '2024-03-15 12:02:56.01141+00', NULL, '\x7b22736f75726365223a226b61666b613a707974686f6e222c226964223a22333a34323a31373130353030303030323530222c227175657565223a22707974686f6e222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a2274696c6c2d3432222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b22726566223a22636930304d673d3d227d2c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304d673d3d227d7d', '2024-03-15 12:02:55.975796+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('6d91540e-c358-50ba-b475-860fb3942cce', 'payments', 7, 'due', 'kafka:orders', '3:43:1710500000250', '3:43:1710500000250', 'till-43', 'there is no such account', 1, '2024-03-15 12:02:49.341234+00', '2024-03-15 12:02:49.341234+00', '2024-03-15 12:18:05.415319+00', '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304d773d3d227d2c2264617461223a2263473970633239754c434279645735756157356e222c2267726f7570223a2274696c6c2d3433222c2268656164657273223a7b22726566223a22636930304d773d3d227d2c226964223a22333a34333a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', '2024-03-15 12:02:49.310757+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('1c90802d-298b-5c89-8617-d4f95e82bf16', 'payments', 21, 'stored', 'kafka:orders', '4:53:1710500000250', '4:53:1710500000250', 'ann', 'the record is queued behind an earlier record of its group', 0, '2024-03-15 12:03:06.017586+00', '2024-03-15 12:03:06.017586+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d2c2264617461223a22596d566f6157356b222c2267726f7570223a22616e6e222c2268656164657273223a7b7d2c226964223a22343a35333a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', NULL, 0, NULL, NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('edf435f0-684d-510b-a0a3-404e69abddb3', 'payments', 20, 'stored', 'kafka:orders', '4:52:1710500000250', '4:52:1710500000250', 'ann', 'there is no such account', 2, '2024-03-15 12:03:06.000074+00', '2024-03-15 12:03:06.053817+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d2c2264617461223a226347397063323975222c2267726f7570223a22616e6e222c2268656164657273223a7b7d2c226964223a22343a35323a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', '2024-03-15 12:03:05.946894+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('2dff7280-7034-5fea-bf38-25b1c065e53b', 'payments', 8, 'due', 'kafka:orders', '3:44:1710500000250', '3:44:1710500000250', 'till-44', 'there is no such account', 1, '2024-03-15 12:02:49.351595+00', '2024-03-15 12:02:49.351595+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2261747472696275746573223a7b224b61666b614b6579223a2264476c73624330304e413d3d227d2c2264617461223a2263473970633239754c43426b6457553d222c2267726f7570223a2274696c6c2d3434222c2268656164657273223a7b22726566223a22636930304e413d3d227d2c226964223a22333a34343a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d', '2024-03-15 12:02:49.310757+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('1cf60d09-d177-5e31-8f0b-cc0fee0cd594', 'payments', 24, 'stored', 'kafka:node', '5:52:1710500000250', '5:52:1710500000250', 'ann', 'Permanent: never', 2, '2024-03-15 12:03:08.145037+00', '2024-03-15 12:03:08.224969+00', NULL, '\x7b22736f75726365223a226b61666b613a6e6f6465222c226964223a22353a35323a31373130353030303030323530222c227175657565223a226e6f6465222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a22616e6e222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b7d2c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d7d', '2024-03-15 12:03:08.095316+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('46d7369a-b8cd-5a9b-93fa-248bb6e227df', 'payments', 25, 'stored', 'kafka:node', '5:53:1710500000250', '5:53:1710500000250', 'ann', 'the record is queued behind an earlier record of its group', 0, '2024-03-15 12:03:08.16027+00', '2024-03-15 12:03:08.16027+00', NULL, '\x7b22736f75726365223a226b61666b613a6e6f6465222c226964223a22353a35333a31373130353030303030323530222c227175657565223a226e6f6465222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a22616e6e222c2273656e744174223a313731303530303030303235302c2264617461223a22596d566f6157356b222c2268656164657273223a7b7d2c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d7d', NULL, 0, NULL, NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('464e31ad-bcf8-590c-9b84-700237db88c4', 'payments', 28, 'stored', 'kafka:python', '6:52:1710500000250', '6:52:1710500000250', 'ann', 'Permanent: never', 2, '2024-03-15 12:03:10.213079+00', '2024-03-15 12:03:10.292119+00', NULL, '\x7b22736f75726365223a226b61666b613a707974686f6e222c226964223a22363a35323a31373130353030303030323530222c227175657565223a22707974686f6e222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a22616e6e222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b7d2c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d7d', '2024-03-15 12:03:10.166391+00', 0, '00:00:00', NULL, false, false);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('14b54c87-8c8c-554c-b38a-b78a121938ca', 'payments', 29, 'stored', 'kafka:python', '6:53:1710500000250', '6:53:1710500000250', 'ann', 'the record is queued behind an earlier record of its group', 0, '2024-03-15 12:03:10.229602+00', '2024-03-15 12:03:10.229602+00', NULL, '\x7b22736f75726365223a226b61666b613a707974686f6e222c226964223a22363a35333a31373130353030303030323530222c227175657565223a22707974686f6e222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a22616e6e222c2273656e744174223a313731303530303030303235302c2264617461223a22596d566f6157356b222c2268656164657273223a7b7d2c2261747472696275746573223a7b224b61666b614b6579223a2259573575227d7d', NULL, 0, NULL, NULL, false, false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:kinesis:eu-central-1:111122223333:stream/orders', '2024-03-15 12:02:49.115758+00', '2024-03-15 12:02:49.115758+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:dynamodb:eu-central-1:111122223333:table/orders/stream/2024-01-01T00:00:00.000', '2024-03-15 12:02:49.206658+00', '2024-03-15 12:02:49.206658+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:mq:eu-central-1:111122223333:broker:shop:b-1', '2024-03-15 12:02:49.477288+00', '2024-03-15 12:02:49.477288+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:mq:eu-central-1:111122223333:broker:shop:b-2', '2024-03-15 12:02:49.580838+00', '2024-03-15 12:02:49.580838+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:sqs:eu-central-1:111122223333:payments', '2024-03-15 12:02:48.826949+00', '2024-03-15 12:02:49.662844+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:kafka:eu-central-1:111122223333:cluster/shop/c-1', '2024-03-15 12:02:49.306336+00', '2024-03-15 12:02:53.776777+00', false, '{"2024-03-15 12:00:00+00"}');
INSERT INTO lambda_inbox.inbox_retention VALUES ('payments', 2419200, '2024-03-15 12:03:11.912647+00', 'prune', '2024-03-15 12:03:11.959347+00', '2024-02-04 12:03:10.743501+00');
INSERT INTO lambda_inbox.migration VALUES (40, 'lambda-inbox', '2024-03-15 12:02:47.890453+00');
INSERT INTO lambda_inbox.outbox VALUES ('ffff41d1-f3f0-741d-8c4d-b80ca69561e0', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 2, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:02:48.847759+00', 'waiting', '2024-03-15 12:02:48.847759+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff9545-9f6d-7665-8bf1-1f580188d393', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 4, 'plain text', '{}', 0, NULL, '2024-03-15 12:02:48.865669+00', 'waiting', '2024-03-15 12:02:48.865669+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff837d-bef1-7eef-81fd-db30df86e075', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:02:48.882877+00', 'waiting', '2024-03-15 12:02:48.882877+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffffc87d-02d8-7bcd-8818-011e94d7c2ca', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 6, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:02:48.927303+00', 'waiting', '2024-03-15 12:02:48.927303+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff00c4-a4d8-7010-8514-6be53991231c', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 8, 'plain text', '{}', 0, NULL, '2024-03-15 12:02:48.968216+00', 'waiting', '2024-03-15 12:02:48.968216+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff14f5-88be-7a9f-8523-520a0b9ed1c8', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:02:48.973576+00', 'waiting', '2024-03-15 12:02:48.973576+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('fffffa1e-0821-76b9-8d3b-83b148466a62', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 13, 'thé', '{}', 0, NULL, '2024-03-15 12:03:05.946894+00', 'waiting', '2024-03-15 12:03:05.946894+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff12a8-0ca9-74df-8255-6651e361664a', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 15, 'thé', '{"traceparent": "00-044481b6076677a58b8f0d114934e98b-e080c244dd3b3ee9-01"}', 0, NULL, '2024-03-15 12:03:08.095316+00', 'waiting', '2024-03-15 12:03:08.095316+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('ffff1e0b-9fbf-7bab-80c4-a733ae98f3b9', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 17, 'thé', '{"traceparent": "00-2c2261be28198baa039cdb2b85273516-48c1afe1b4cac66b-01"}', 0, NULL, '2024-03-15 12:03:10.166391+00', 'waiting', '2024-03-15 12:03:10.166391+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox_salt VALUES (true, '2024-03-15 12:02:47.890453 lambda_inbox');
SELECT pg_catalog.setval('lambda_inbox.inbox_callers', 8796093022208, true);
SELECT pg_catalog.setval('lambda_inbox.inbox_flush', 1, true);
SELECT pg_catalog.setval('lambda_inbox.inbox_parked_position_seq', 30, true);
SELECT pg_catalog.setval('lambda_inbox.outbox_position', 17, true);
ALTER TABLE ONLY lambda_inbox.inbox_by_time
    ADD CONSTRAINT inbox_by_time_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240229
    ADD CONSTRAINT inbox_by_time_20240229_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240301
    ADD CONSTRAINT inbox_by_time_20240301_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240302
    ADD CONSTRAINT inbox_by_time_20240302_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240303
    ADD CONSTRAINT inbox_by_time_20240303_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240304
    ADD CONSTRAINT inbox_by_time_20240304_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240305
    ADD CONSTRAINT inbox_by_time_20240305_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240306
    ADD CONSTRAINT inbox_by_time_20240306_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240307
    ADD CONSTRAINT inbox_by_time_20240307_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240308
    ADD CONSTRAINT inbox_by_time_20240308_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240309
    ADD CONSTRAINT inbox_by_time_20240309_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240310
    ADD CONSTRAINT inbox_by_time_20240310_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240311
    ADD CONSTRAINT inbox_by_time_20240311_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240312
    ADD CONSTRAINT inbox_by_time_20240312_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240313
    ADD CONSTRAINT inbox_by_time_20240313_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240314
    ADD CONSTRAINT inbox_by_time_20240314_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240315
    ADD CONSTRAINT inbox_by_time_20240315_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240316
    ADD CONSTRAINT inbox_by_time_20240316_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240317
    ADD CONSTRAINT inbox_by_time_20240317_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240318
    ADD CONSTRAINT inbox_by_time_20240318_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240319
    ADD CONSTRAINT inbox_by_time_20240319_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240320
    ADD CONSTRAINT inbox_by_time_20240320_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240321
    ADD CONSTRAINT inbox_by_time_20240321_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240322
    ADD CONSTRAINT inbox_by_time_20240322_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_call
    ADD CONSTRAINT inbox_call_pkey PRIMARY KEY (id, name, consumer);
ALTER TABLE ONLY lambda_inbox.inbox_failure
    ADD CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id);
ALTER TABLE ONLY lambda_inbox.inbox_parked
    ADD CONSTRAINT inbox_parked_pkey PRIMARY KEY (id);
ALTER TABLE ONLY lambda_inbox.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (message_id, source, consumer);
ALTER TABLE ONLY lambda_inbox.inbox_reader
    ADD CONSTRAINT inbox_reader_pkey PRIMARY KEY (consumer, function_name, queue);
ALTER TABLE ONLY lambda_inbox.inbox_retention
    ADD CONSTRAINT inbox_retention_pkey PRIMARY KEY (consumer);
ALTER TABLE ONLY lambda_inbox.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (version);
ALTER TABLE ONLY lambda_inbox.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY lambda_inbox.outbox_salt
    ADD CONSTRAINT outbox_salt_pkey PRIMARY KEY (is_the_row);
CREATE INDEX inbox_call_attempt ON lambda_inbox.inbox_call USING btree (attempt) WHERE (result IS NULL);
CREATE INDEX inbox_call_message ON lambda_inbox.inbox_call USING btree (message_id) WHERE (message_id IS NOT NULL);
CREATE INDEX inbox_call_unknown ON lambda_inbox.inbox_call USING btree (consumer, started_at) WHERE (result IS NULL);
CREATE INDEX inbox_call_used_at ON lambda_inbox.inbox_call USING btree (consumer, used_at) WHERE (used_at IS NOT NULL);
CREATE INDEX inbox_failure_consumer ON lambda_inbox.inbox_failure USING btree (consumer, failed_at);
CREATE INDEX inbox_failure_transport_message_id_idx ON lambda_inbox.inbox_failure USING btree (transport_message_id);
CREATE INDEX inbox_parked_blamed ON lambda_inbox.inbox_parked USING btree (consumer, status, last_commit) WHERE (last_commit IS NOT NULL);
CREATE INDEX inbox_parked_due ON lambda_inbox.inbox_parked USING btree (consumer, "position") WHERE (status = 'due'::text);
CREATE INDEX inbox_parked_key ON lambda_inbox.inbox_parked USING btree (key);
CREATE INDEX inbox_parked_lane ON lambda_inbox.inbox_parked USING btree (consumer, COALESCE(hashtextextended((source || group_id), (0)::bigint), (0)::bigint), "position") WHERE (status = ANY (ARRAY['stored'::text, 'due'::text]));
CREATE INDEX inbox_parked_message ON lambda_inbox.inbox_parked USING btree (message_id);
CREATE INDEX inbox_parked_order ON lambda_inbox.inbox_parked USING btree (consumer, "position");
CREATE INDEX inbox_parked_parked ON lambda_inbox.inbox_parked USING btree (consumer, "position") WHERE (status = 'parked'::text);
CREATE INDEX inbox_parked_running ON lambda_inbox.inbox_parked USING btree (running_until) WHERE (running_until IS NOT NULL);
CREATE INDEX inbox_parked_source ON lambda_inbox.inbox_parked USING btree (consumer, lambda_inbox.source_of(source, record), ((COALESCE(hashtextextended((source || group_id), (0)::bigint), (0)::bigint) + 0)), "position") WHERE (status = ANY (ARRAY['stored'::text, 'due'::text]));
CREATE INDEX inbox_parked_stop ON lambda_inbox.inbox_parked USING btree (consumer, COALESCE(hashtextextended((source || group_id), (0)::bigint), (0)::bigint), "position") WHERE (stops_retry AND (status = 'parked'::text));
CREATE INDEX inbox_parked_waited ON lambda_inbox.inbox_parked USING btree (consumer, waited_until) WHERE (waited_until IS NOT NULL);
CREATE INDEX inbox_parked_waiting ON lambda_inbox.inbox_parked USING btree (consumer, first_failed_at) WHERE ((status <> 'parked'::text) IS TRUE);
CREATE INDEX inbox_processed_at ON lambda_inbox.inbox USING btree (consumer, processed_at);
CREATE INDEX outbox_done ON lambda_inbox.outbox USING btree (done_at) WHERE (done_at IS NOT NULL);
CREATE INDEX outbox_due ON lambda_inbox.outbox USING btree (due_at) WHERE (done_at IS NULL);
CREATE INDEX outbox_group ON lambda_inbox.outbox USING btree (destination, group_id, "position") WHERE ((done_at IS NULL) AND ("position" IS NOT NULL));
CREATE INDEX outbox_unordered ON lambda_inbox.outbox USING btree (destination, due_at) WHERE ((done_at IS NULL) AND (status = 'waiting'::text) AND ("position" IS NULL));
CREATE INDEX outbox_unplaced ON lambda_inbox.outbox USING btree ("position") WHERE ("position" < 0);
CREATE INDEX outbox_unsent ON lambda_inbox.outbox USING btree (status, ((error IS NOT NULL)), published_at) WHERE (done_at IS NULL);
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240229_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240301_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240302_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240303_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240304_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240305_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240306_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240307_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240308_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240309_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240310_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240311_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240312_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240313_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240314_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240315_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240316_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240317_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240318_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240319_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240320_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240321_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240322_pkey;
CREATE CONSTRAINT TRIGGER inbox_by_time_commit AFTER INSERT ON lambda_inbox.inbox_by_time DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (lambda_inbox.is_first_row_of_a_claim()) EXECUTE FUNCTION lambda_inbox.refuse_other_commits();
ALTER TABLE lambda_inbox.inbox_by_time ENABLE ALWAYS TRIGGER inbox_by_time_commit;
CREATE CONSTRAINT TRIGGER inbox_commit AFTER INSERT ON lambda_inbox.inbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (lambda_inbox.is_first_row_of_a_claim()) EXECUTE FUNCTION lambda_inbox.refuse_other_commits();
ALTER TABLE lambda_inbox.inbox ENABLE ALWAYS TRIGGER inbox_commit;
CREATE CONSTRAINT TRIGGER outbox_flush AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION lambda_inbox.flush_published();
ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_flush;
CREATE CONSTRAINT TRIGGER outbox_place AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((new."position" < 0)) EXECUTE FUNCTION lambda_inbox.place_published();
ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_place;
