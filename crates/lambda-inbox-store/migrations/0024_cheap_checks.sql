-- Makes check_consumer() cheaper in a new session, where it delays a function's first response. Planning its three long queries takes
-- milliseconds, and they usually find nothing. Each now runs only if a short query shows that it could find something, so the results
-- are the same as in file 21.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

-- Records that a function reads a queue under this consumer name. Returns a warning if other functions share the name.
CREATE OR REPLACE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '250ms' AS $$
#variable_conflict use_column
DECLARE
    this_quarter timestamptz := date_bin('15 minutes', now(), 'epoch');
BEGIN
    -- People read these texts in a terminal, and paste the name into SQL.
    -- The name's length is tested separately, because a pattern with {1,128} is slow to compile.
    IF $1 !~ '^[A-Za-z0-9_.:/-]+$' OR octet_length($1) > 128 OR $2 || $3 ~ '[[:cntrl:]]' OR octet_length($2 || $3) > 512 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give a consumer''s name as claim() takes it, and at most 512 bytes of printable text for function and queue';
    END IF;
    -- If many environments of a function start at once, most of them only read. shared_names() needs each second note.
    IF NOT EXISTS (
        SELECT FROM lambda_inbox.inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute' AND quarters[1] = this_quarter
            AND last_seen >= ALL (SELECT first_seen FROM lambda_inbox.inbox_reader WHERE consumer = $1) AND last_seen > first_seen
    ) THEN
        -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
        PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_reader ' || $1, 0));
        INSERT INTO lambda_inbox.inbox_reader AS r (consumer, function_name, queue, quarters) VALUES ($1, $2, $3, ARRAY[this_quarter])
        ON CONFLICT (consumer, function_name, queue)
        DO UPDATE SET last_seen = now(), quarters = (this_quarter || array_remove(r.quarters, this_quarter))[:96];
        DELETE FROM lambda_inbox.inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
    END IF;
    -- shared_names() reports a name only if two different functions have used it, and at most one of them is the caller.
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN NULL;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second skips '
            'it as a duplicate, and ITS WORK NEVER HAPPENS. Give each function a name of its own. A new name has no keys, so '
            'follow "Two functions under one name" in the guide "Operating", which also says how to accept a shared name',
            consumer, readers)
        FROM lambda_inbox.shared_names($1));
END $$;

-- Returns the name under which a function has read this queue before, if it has changed in the last hour and the keys were not copied.
-- `own_names` are those of all inboxes in the process, because a function may give each message to several.
CREATE OR REPLACE FUNCTION lambda_inbox.former_name(consumer text, function_name text, queue text, own_names text[]) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
BEGIN
    -- The result is a row of `other` below, which has this same condition.
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)) THEN
        RETURN NULL;
    END IF;
    RETURN (
        WITH other AS (
            SELECT * FROM lambda_inbox.inbox_reader WHERE (function_name, queue) = ($2, $3) AND consumer <> ALL (own_names)
        )
        SELECT former.consumer FROM lambda_inbox.inbox_reader AS present, (SELECT * FROM other ORDER BY last_seen DESC LIMIT 1) AS former
        WHERE (present.consumer, present.function_name, present.queue) = ($1, $2, $3)
            AND present.first_seen > greatest(former.last_seen, now() - interval '1 hour')
            AND lambda_inbox.last_commit(former.consumer) > '-infinity'
            -- A function that has used two names at a time makes its inboxes as it needs them, such as one for each tenant.
            AND NOT EXISTS (SELECT FROM other WHERE consumer <> former.consumer AND last_seen > former.first_seen)
            AND NOT EXISTS (
                SELECT FROM (SELECT * FROM lambda_inbox.inbox WHERE consumer = $1 ORDER BY processed_at LIMIT 1000) AS oldest
                WHERE oldest.processed_at < present.first_seen - interval '1 hour' OR oldest.processed_at = (
                    SELECT processed_at FROM lambda_inbox.inbox
                    -- No index serves IS TRUE, so the planner takes the primary key.
                    WHERE message_id = oldest.message_id AND source = oldest.source AND (consumer = former.consumer) IS TRUE)));
END $$;

-- Returns JSON, in which `warnings` has a message for each metric that the consumer must increment. Call it outside of any transaction,
-- and ignore its errors.
CREATE OR REPLACE FUNCTION lambda_inbox.check_consumer(consumer text, function_name text, queue text, own_names text[])
RETURNS text LANGUAGE plpgsql SET lock_timeout = '250ms' AS $$
DECLARE
    shared text := lambda_inbox.note_reader(consumer, function_name, queue);
    former text := lambda_inbox.former_name(consumer, function_name, queue, own_names);
    lacks_script boolean;
    prune json;
BEGIN
    IF to_regclass('pg_dist_partition') IS NOT NULL THEN
        lacks_script := NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('lambda_inbox.inbox_two_phase'))
            OR EXISTS (
                SELECT FROM pg_class AS c WHERE oid IN (to_regclass('lambda_inbox.inbox'), to_regclass('lambda_inbox.inbox_by_time'))
                    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'two_phase' AND tgenabled = 'A'));
    END IF;
    -- gauges_of_stopped_prune() returns null unless it finds a prune function's row without a report in the last 75 minutes.
    IF EXISTS (
        SELECT FROM lambda_inbox.inbox_retention AS r
        WHERE r.function_name IS NOT NULL AND (r.reported_at > now() - interval '75 minutes') IS NOT TRUE
    ) THEN
        prune := lambda_inbox.gauges_of_stopped_prune(consumer);
    END IF;
    RETURN json_strip_nulls(json_build_object(
        'warnings', json_build_object(
            'shared_names', CASE WHEN shared IS NOT NULL OR former IS NULL THEN shared ELSE format(
                'this function has changed its consumer name from %s to %s. The new name has no keys of earlier messages, so one '
                'that is delivered again IS PROCESSED TWICE. See "A function has a new consumer name" in the guide '
                '"Operating"', former, consumer) END,
            'boundary_violations', CASE WHEN lacks_script THEN
                'this database has Citus, and citus_two_phase.sql is not in effect, so a crash can process a message twice. Run that '
                'script on the coordinator. The command `migrate --print-citus` of inboxctl or of the package prints it' END),
        'prune', prune))::text;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (24, 'cheap checks') ON CONFLICT DO NOTHING;
