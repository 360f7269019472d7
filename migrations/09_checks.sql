-- Configuration checks. A consumer calls check_consumer() before its first batch and then every ten minutes, to find out whether its name
-- is shared or has changed, whether Citus is set up, and whether its prune has stopped. It calls refuse_duplicates() before it
-- acknowledges a duplicate. A prune calls check_prune() after each run.
--
-- Planning the long queries takes milliseconds in a new session, and they usually find nothing. So each one runs only if a short query
-- shows that it could find something. The functions that use inbox_reader have the owner's privileges, so that a role needs no grant on it.

-- The Lambda functions that use each consumer name, and the queues or streams that they read. Two functions with the same name share
-- their keys: see "Two functions under one name" in docs/guide/operating.md.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_reader') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_reader (
            consumer text COLLATE "C",
            function_name text COLLATE "C",
            queue text COLLATE "C",
            first_seen timestamptz NOT NULL DEFAULT now(),
            last_seen timestamptz NOT NULL DEFAULT now(),
            -- An operator sets this. Two functions that both have it may share their name.
            is_accepted boolean NOT NULL DEFAULT false,
            -- The last 96 quarters of an hour in which the function has had a batch, the latest first.
            quarters timestamptz[] NOT NULL DEFAULT '{}',
            PRIMARY KEY (consumer, function_name, queue)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
    END IF;
END $$;

-- Lists the consumer names that several functions appear to have shared by mistake in the last week, with those functions and their queues.
-- A null selects all names. Two functions on one SQS queue are harmless, because SQS delivers a message to only one of them, but a stream
-- delivers it to both.
CREATE OR REPLACE FUNCTION lambda_inbox.shared_names(only_consumer text) RETURNS TABLE (consumer text, readers text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
    WITH seen AS (
        -- With enhanced fan-out, each function has its own ARN for a stream.
        SELECT *, regexp_replace(queue, '/consumer/[^/]+$', '') AS source FROM lambda_inbox.inbox_reader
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
$$;

-- Records that a function reads a queue under a consumer name. Returns a warning if the name is shared, or else null.
CREATE OR REPLACE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '250ms' AS $$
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
        SELECT FROM lambda_inbox.inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute' AND quarters[1] = this_quarter
            AND last_seen >= ALL (SELECT first_seen FROM lambda_inbox.inbox_reader WHERE consumer = $1) AND last_seen > first_seen
    ) THEN
        BEGIN
            -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
            PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_reader ' || $1, 0));
            INSERT INTO lambda_inbox.inbox_reader AS r (consumer, function_name, queue, quarters) VALUES ($1, $2, $3, ARRAY[this_quarter])
            ON CONFLICT (consumer, function_name, queue)
            DO UPDATE SET last_seen = now(), quarters = (this_quarter || array_remove(r.quarters, this_quarter))[:96];
            DELETE FROM lambda_inbox.inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
        EXCEPTION WHEN lock_not_available THEN
            -- An error can fail the caller's batch, which is unnecessary if another execution environment has just recorded it.
            IF NOT EXISTS (
                SELECT FROM lambda_inbox.inbox_reader
                WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '30 minutes'
            ) THEN
                RAISE;
            END IF;
        END;
    END IF;
    -- shared_names() reports a name only if two different functions have used it, and at most one of them is the caller.
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN NULL;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second cannot '
            'process it: an SQS message fails, and a stream record IS SKIPPED. Give each function a name of its own. '
            'A new name has no keys, so follow "Two functions under one name" in docs/guide/operating.md, which also says how to '
            'accept a shared name',
            consumer, readers)
        FROM lambda_inbox.shared_names($1));
END $$;

-- Returns the other functions that use the caller's consumer name for other queues, and when they may have committed keys. As in
-- shared_names(), a function does the same work as the caller if it reads all of the caller's queues, or if both are accepted.
CREATE OR REPLACE FUNCTION lambda_inbox.other_readers(consumer text, function_name text, queue text)
RETURNS TABLE (name text, active tstzrange)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
#variable_conflict use_column
BEGIN
    IF NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2) THEN
        RETURN;
    END IF;
    RETURN QUERY
    WITH caller AS (
        SELECT array_agg(queue) || $3 AS queues, bool_or(is_accepted) AS is_accepted
        FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name = $2
    ), other AS (
        SELECT *, array_agg(queue) OVER its_rows AS queues, bool_or(is_accepted) OVER its_rows AS is_any_accepted
        FROM lambda_inbox.inbox_reader WHERE consumer = $1 AND function_name <> $2 WINDOW its_rows AS (PARTITION BY function_name)
    )
    -- A function commits keys for some time after its check: until the next check is due, and its invocation has ended.
    SELECT other.function_name, tstzrange(least(first_seen, last_seen) - interval '1 hour', last_seen + interval '1 hour')
    FROM caller, other
    WHERE other.queue <> ALL (caller.queues) AND NOT other.queues @> caller.queues AND (caller.is_accepted AND is_any_accepted) IS NOT TRUE;
END $$;

-- Decides which SQS messages must not be acknowledged although their keys exist. That is the case if a key was committed for another
-- MessageId while one of the other_readers() was active, because this function may never have done the work.
--
-- `messages` has [id, source, MessageId] for each message, or [] if its key cannot be shared. In the time-ordered layout, a fourth element
-- has the send time in milliseconds. `answers` has the first letter of look_up()'s result for each message. Returns `answers` with an
-- 's' for each refused message. If there is any, a space and the reason follow.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_duplicates(consumer text, function_name text, queue text, messages jsonb, answers text)
RETURNS text LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
DECLARE
    letters text;
    other text;
BEGIN
    IF answers !~ '[dm]' OR NOT EXISTS (SELECT FROM lambda_inbox.other_readers($1, $2, $3)) THEN
        RETURN answers;
    END IF;
    -- If the row is missing, for example because the prune has just deleted it, any of the other functions may have written it.
    EXECUTE format($query$
        WITH other AS MATERIALIZED (SELECT * FROM lambda_inbox.other_readers($1, $2, $3))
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
            THEN 'lambda_inbox.inbox WHERE (consumer = $1) IS TRUE'
            ELSE 'lambda_inbox.inbox_by_time WHERE consumer = $1 AND sent_at = to_timestamp((message ->> 3)::float8 / 1000)' END)
    INTO letters, other USING $1, $2, $3, $4, $5;
    RETURN CASE WHEN other IS NULL THEN letters ELSE format(
        '%s the key exists, but the function %s may have committed it, because it reads another queue under the same consumer name. If '
        'the functions do different work, give each its own name: see "Separate two functions" in docs/guide/repairs.md. If they do '
        'the same work or one has replaced the other, run: UPDATE lambda_inbox.inbox_reader SET is_accepted = true WHERE consumer = %L',
        letters, other, $1) END;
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
            -- If the function has used two names at once, it creates inboxes on demand, such as one per tenant, so this is not a rename.
            AND NOT EXISTS (SELECT FROM other WHERE consumer <> former.consumer AND last_seen > former.first_seen)
            AND NOT EXISTS (
                SELECT FROM (SELECT * FROM lambda_inbox.inbox WHERE consumer = $1 ORDER BY processed_at LIMIT 1000) AS oldest
                WHERE oldest.processed_at < present.first_seen - interval '1 hour' OR oldest.processed_at = (
                    SELECT processed_at FROM lambda_inbox.inbox
                    -- No index serves IS TRUE, so the planner takes the primary key.
                    WHERE message_id = oldest.message_id AND source = oldest.source AND (consumer = former.consumer) IS TRUE)));
END $$;

-- Records that a prune function has finished a run. Returns JSON's null, unless a name in `consumers` seems to be wrong. In that case it
-- returns a `warning`, and in `records` the parked_backlog() that includes the consumers that were probably meant.
--
-- An unknown name may just belong to a consumer that has not received a message yet. So a name is reported as wrong only if there is also
-- an active consumer whose keys nobody prunes.
CREATE OR REPLACE FUNCTION lambda_inbox.check_prune(consumers text[], function_name text) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' SET enable_seqscan = off
SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    is_any_unknown boolean := EXISTS (
        SELECT FROM unnest(consumers) AS name
        WHERE name <> '*' AND lambda_inbox.last_commit(name) = '-infinity'
            AND NOT EXISTS (SELECT FROM lambda_inbox.inbox_reader WHERE consumer = name));
    is_any_of_another boolean := EXISTS (SELECT FROM lambda_inbox.inbox_retention WHERE consumer = ANY (consumers) AND function_name <> $2);
    unpruned text[];
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RETURN 'null';
    END IF;
    UPDATE lambda_inbox.inbox_retention SET function_name = $2, reported_at = now() WHERE consumer = ANY (consumers) AND $2 IS NOT NULL;
    IF consumers = '{*}' THEN
        RETURN 'null';
    END IF;
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM lambda_inbox.inbox ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM lambda_inbox.inbox WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    ), active AS (
        SELECT name FROM present WHERE lambda_inbox.last_commit(name) > now() - interval '7 days'
        UNION SELECT consumer FROM lambda_inbox.inbox_reader WHERE last_seen > now() - interval '7 days'
    )
    SELECT array_agg(name ORDER BY name) INTO unpruned FROM active
    WHERE name <> ALL (consumers)
        -- A prune runs at least daily. What this function has declared under an earlier configuration does not count.
        AND NOT EXISTS (
            SELECT FROM lambda_inbox.inbox_retention
            WHERE consumer IN (name, '*') AND declared_at > now() - interval '2 days' AND (function_name = $2) IS NOT TRUE)
        AND (is_any_unknown OR is_any_of_another OR EXISTS (
            -- A function used one of our names, and has since continued under this name.
            SELECT FROM lambda_inbox.inbox_reader AS ours JOIN lambda_inbox.inbox_reader AS later USING (function_name, queue)
            WHERE ours.consumer = ANY (consumers) AND later.consumer = name AND later.last_seen > ours.last_seen + interval '1 hour'));
    RETURN CASE WHEN unpruned IS NULL THEN 'null' ELSE json_build_object(
        'warning', format('this prune names %s, but nobody prunes the keys of %s. Give the prune the name that the handler gives to '
            'its inbox: see "The prune does not finish" in docs/guide/operating.md',
            array_to_string(consumers, ', '), array_to_string(unpruned[:10], ', ')),
        'records', lambda_inbox.parked_backlog(consumers || unpruned)::json)::text END;
END $$;

-- Three alarms watch gauges that the prune publishes every hour. If the prune has missed a run, the consumer publishes them under the
-- prune's name, so that these alarms still work. Returns that name and the gauges, or null if the prune is running.
CREATE OR REPLACE FUNCTION lambda_inbox.gauges_of_stopped_prune(consumer text) RETURNS json
LANGUAGE plpgsql AS $$
DECLARE
    prune record;
    records json;
    outbox json;
BEGIN
    -- The last run of the consumer's prune, which may have had other consumers before.
    SELECT r.function_name, r.reported_at, array_agg(r.consumer) AS consumers INTO prune FROM lambda_inbox.inbox_retention AS r
    WHERE r.function_name = (
        SELECT own.function_name FROM lambda_inbox.inbox_retention AS own
        WHERE own.consumer IN ($1, '*') AND own.function_name IS NOT NULL ORDER BY own.consumer = '*' LIMIT 1)
    GROUP BY 1, 2 ORDER BY 2 DESC LIMIT 1;
    IF NOT FOUND OR prune.reported_at > now() - interval '75 minutes' THEN
        RETURN NULL;
    END IF;
    IF has_table_privilege('lambda_inbox.inbox_parked', 'SELECT') THEN
        -- All of the prune's consumers count, or one consumer's 0 would clear the alarm for another.
        records := lambda_inbox.parked_backlog(nullif(prune.consumers, '{*}'));
        records := json_build_object('parked_records', records -> 'parked', 'oldest_waiting_record', records -> 'oldest_seconds');
    END IF;
    IF has_table_privilege(to_regclass('lambda_inbox.outbox'), 'SELECT') THEN
        -- Report the age only if it exceeds the alarm's threshold. If the relay has stopped too, its alarm is already firing, and a lower
        -- value would clear it.
        SELECT json_build_object('oldest', seconds) INTO outbox
        FROM CAST(lambda_inbox.outbox_backlog()::json ->> 'oldest_seconds' AS float8) AS seconds WHERE seconds > 600;
    END IF;
    RETURN json_build_object('function_name', prune.function_name, 'gauges', json_build_object('prune', records, 'outbox', outbox));
END $$;

-- Runs a consumer's checks. Returns JSON, in which `warnings` has a message for each metric that the consumer must increment. If it has
-- an `outage`, no message may run. Call it outside of any transaction, and before committing a key that another function may receive too.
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
        BEGIN
            prune := lambda_inbox.gauges_of_stopped_prune(consumer);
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
