-- A call's result can have up to 256 KiB, and an operator can replace one that its handler cannot use. No table changes.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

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

-- Returns JSON with the `attempt` of a call. If a handler cannot decode a result, its error names the attempt for replace_result().
CREATE OR REPLACE FUNCTION lambda_inbox.find_attempt(consumer text, name text, id text) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3);
BEGIN
    RETURN json_build_object('attempt', (SELECT attempt FROM lambda_inbox.inbox_call AS c WHERE (c.id, c.name, c.consumer) = (call_id, $2, $1)));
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

-- Default privileges may have revoked this. The functions check their caller.
GRANT EXECUTE ON FUNCTION lambda_inbox.find_attempt(text, text, text), lambda_inbox.replace_result(uuid, text, boolean, text) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (27, 'long results') ON CONFLICT DO NOTHING;
