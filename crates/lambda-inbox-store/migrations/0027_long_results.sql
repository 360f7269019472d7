-- A call's result can have up to 256 KiB, and an operator can replace one that its handler cannot use. No table changes.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

-- As in file 26, but the state `done` includes the `attempt`, which replace_result() needs.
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
        RETURN json_build_object('state', 'done', 'result', stored.result, 'attempt', stored.attempt);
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

-- As in file 26, but with the higher limit. Release 0.1.8 cuts a result off after 513 characters, so a result of more than 512 bytes
-- counts as complete only if it follows the byte 0xFF, which UTF-8 never contains. Version 26 stores an empty result in its place.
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
        stored := CASE
            WHEN octet_length($5) <= 512 THEN convert_from($5, 'UTF8')
            WHEN get_byte($5, 0) = 255 AND octet_length($5) <= 1 + 256 * 1024 THEN convert_from(substr($5, 2), 'UTF8')
            ELSE ''
        END;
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

-- As in file 26, but with the higher limit.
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
        UPDATE lambda_inbox.inbox_call SET result = $3, used_at = clock_timestamp() WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    ELSE
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    END IF;
    PERFORM lambda_inbox.flush();
END $$;

-- Replaces the empty result of a call that is done, or with `may_overwrite` any result. Returns the call, or no row if there is none.
-- This rare repair reads the whole table, because an index on every attempt would slow down each call, and block calls while it is built.
CREATE OR REPLACE FUNCTION lambda_inbox.replace_result(
    only_attempt uuid, new_result text, may_overwrite boolean DEFAULT false, only_consumer text DEFAULT NULL
) RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    stored record;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'replacing a result requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF (octet_length(convert_to(new_result, 'UTF8')) BETWEEN 1 AND 256 * 1024) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the new result must not be empty, and can have at most 256 KiB';
    END IF;
    -- No constraint makes an attempt unique, so a copied call can have several rows.
    FOR stored IN SELECT * FROM lambda_inbox.inbox_call AS c
        WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        IF stored.result <> '' AND may_overwrite IS NOT TRUE THEN
            RAISE object_not_in_prerequisite_state USING MESSAGE = format(
                'the attempt %s already has a result: to overwrite it, pass --replace to inboxctl', only_attempt);
        END IF;
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET result = new_result, used_at = clock_timestamp()
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Default privileges may have revoked this. The function checks its caller.
GRANT EXECUTE ON FUNCTION lambda_inbox.replace_result(uuid, text, boolean, text) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (27, 'long results') ON CONFLICT DO NOTHING;
