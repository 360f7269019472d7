-- A call's record says what kind of result it has, and which scope has made the call. A role that only publishes no longer needs to
-- read the outbox.
--
-- Four functions get optional arguments, so the functions of earlier releases can still call them. Their former versions are
-- dropped, because such a call would otherwise be ambiguous.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

DO $$
BEGIN
    -- IF NOT EXISTS would lock the table in each run.
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'lambda_inbox.inbox_call'::regclass AND attname = 'result_kind') THEN
        ALTER TABLE lambda_inbox.inbox_call
            -- `text`, `json`, or `missing` if the result is empty because it could not be stored. If the kind is null,
            -- an earlier release has stored the result, and only the handler knows whether it is text or JSON.
            ADD result_kind text,
            -- The scope of the message's key, such as a tenant. It is null unless the key strategy reads it from the message.
            ADD scope text COLLATE "C";
    END IF;
END $$;

DROP FUNCTION IF EXISTS lambda_inbox.begin_call(text, text, text, uuid, float8, uuid), lambda_inbox.end_call(text, text, text, uuid, bytea),
    lambda_inbox.resolve_call(uuid, boolean, text), lambda_inbox.replace_result(uuid, text, boolean, text);

-- Decides whether the caller may make a call, and if so, records `attempt`. `replaces` is an earlier attempt for which `check` has
-- reported that the service did not act. A caller that has no time for a call passes a null `attempt`, and one that shares the call
-- with other scopes passes a null `scope`. Returns JSON with a `state`:
--
--   call         The attempt is recorded. Make the call once this query has committed.
--   done         The call has a `result` of the given `kind`. An operator needs its `attempt` to replace that result.
--   retry        The call must not be made now, for the given `reason`.
--   unknown      The outcome of an earlier `attempt` is unknown. Ask `check`, or fail permanently with the `reason`.
--   other_scope  The record belongs to another scope. Fail permanently with the `reason`.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_call(
    consumer text, name text, id text, attempt uuid, check_after_seconds float8, replaces uuid, scope text DEFAULT NULL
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
    IF stored.scope <> $7 THEN
        RETURN json_build_object('state', 'other_scope', 'reason', format(
            '%s was recorded for the scope %s, but this message has the scope %s, so the call was not made: if the scopes are tenants, '
            'put the tenant in the call''s ID as docs/guide/calling-services.md describes, and if they share the call on purpose, enable '
            'its option `shared`', label, to_json(stored.scope), to_json($7)));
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
    INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, scope)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5, $7)
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5, scope = $7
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
CREATE OR REPLACE FUNCTION lambda_inbox.end_call(
    consumer text, name text, id text, attempt uuid, result bytea, kind text DEFAULT NULL, scope text DEFAULT NULL
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3);
    new_result text;
    new_kind text := $6;
    stored record;
BEGIN
    IF $6 NOT IN ('text', 'json', 'missing') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text, json or missing';
    ELSIF $5 IS NULL THEN
        -- No index serves IS TRUE, so the planner uses the primary key.
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) AND (attempt = $4 AND result IS NULL) IS TRUE;
        RETURN json_build_object('result', NULL);
    END IF;
    BEGIN
        -- Callers without a kind mark a complete result of more than 512 bytes with the byte 0xFF, as file 27 explains.
        new_result := CASE
            WHEN octet_length($5) <= (CASE WHEN $6 IS NULL THEN 512 ELSE 256 * 1024 END) THEN convert_from($5, 'UTF8')
            WHEN get_byte($5, 0) = 255 AND octet_length($5) <= 1 + 256 * 1024 THEN convert_from(substr($5, 2), 'UTF8')
        END;
    EXCEPTION WHEN data_exception THEN
        new_result := NULL;
    END;
    IF new_result IS NULL THEN
        new_result := '';
        new_kind := 'missing';
    END IF;
    -- A late result counts even if its attempt has been replaced or deleted, unless another scope has recorded the call since.
    INSERT INTO lambda_inbox.inbox_call AS c (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, result_kind, scope)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, new_result, clock_timestamp(), new_kind, $7)
    ON CONFLICT (id, name, consumer) DO UPDATE SET result = coalesce(c.result, new_result), used_at = excluded.used_at,
        result_kind = CASE WHEN c.result IS NULL THEN new_kind ELSE c.result_kind END
    WHERE (c.scope <> $7) IS NOT TRUE
    RETURNING c.result, c.result_kind INTO stored;
    IF NOT FOUND THEN
        RETURN json_build_object('result', new_result, 'kind', new_kind);
    END IF;
    RETURN json_build_object('result', stored.result, 'kind', stored.result_kind);
END $$;

-- Records what an operator has found out about an attempt. If the service has acted, `once` returns `result` from now on. If it has not,
-- the next delivery makes the call.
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

-- Handles a message whose ID is already in the outbox, because its handler runs for a second time. Returns whether that row has the
-- same content, and if so, queues it again if it was sent. The attribute `traceparent` is ignored, because it differs on each run.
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

-- As in file 23, but with publish_again().
CREATE OR REPLACE FUNCTION lambda_inbox.publish(
    -- The ARN of a queue or a topic.
    destination text,
    body text,
    -- Texts and numbers.
    attributes jsonb DEFAULT '{}',
    -- FIFO queues and topics need it.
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
    -- Version 4 has the same variant, and random bits in all the places that we keep.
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

    -- Without a fingerprint, a key that is used again would get an old id, and the receiver would skip a new message.
    IF fresh_id IS NOT TRUE AND cause ->> 3 IS NOT NULL THEN
        id := lambda_inbox.outbox_id(cause ->> 0, cause ->> 1, cause ->> 2, decode(cause ->> 3, 'hex'), destination, number);
        PERFORM set_config('inbox.published', (counts || jsonb_build_object(destination, number))::text, true);
    END IF;
    id := coalesce(id, fresh);
    row_id := id;

    -- The trigger of file 7 replaces a negative place during the COMMIT. A serializable transaction takes its place at once,
    -- because what the trigger reads would put it in conflict with all other publishers.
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

-- Default privileges may have revoked this.
GRANT EXECUTE ON FUNCTION lambda_inbox.begin_call(text, text, text, uuid, float8, uuid, text),
    lambda_inbox.end_call(text, text, text, uuid, bytea, text, text), lambda_inbox.resolve_call(uuid, boolean, text, text),
    lambda_inbox.replace_result(uuid, text, boolean, text, text), lambda_inbox.publish_again(uuid, text, text, jsonb) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (30, 'result kinds') ON CONFLICT DO NOTHING;
