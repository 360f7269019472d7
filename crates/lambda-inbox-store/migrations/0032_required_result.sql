-- resolve_call() refuses to mark a call as done without a result, because the handler would commit with an empty string in its place.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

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

INSERT INTO lambda_inbox.migration (version, description) VALUES (32, 'required result') ON CONFLICT DO NOTHING;
