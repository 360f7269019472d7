-- These functions delete expired keys, results, failures and sent messages, and read the figures for the prune's metrics. pg_cron calls
-- them directly, and the prune functions of all languages through 08_prune_run.sql. See docs/guide/pruning.md.
--
-- Statistics are missing after a restore, and don't reflect a new consumer or a sudden backlog. So the functions' settings make Postgres
-- read an index in its order. That inflates the estimated costs, so they also disable JIT.

-- Each prune records whose keys it deletes, and after how long. A prune of all consumers can then keep another deployment's keys for that
-- long, and a prune with a wrong consumer name can detect that nobody prunes the real consumer.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_retention') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_retention (
            -- '*' stands for a prune of all consumers.
            consumer text COLLATE "C" PRIMARY KEY,
            -- The retention, without the 12 hours that each prune adds. Both columns are null if no prune has listed the consumer.
            seconds float8,
            declared_at timestamptz,
            -- The last Lambda function that has listed the consumer, and when that function last finished a run.
            function_name text COLLATE "C",
            reported_at timestamptz,
            -- The time of the newest deleted key. The redrive checks this, because a longer retention does not restore deleted keys.
            pruned_until timestamptz
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
    END IF;
END $$;

-- Returns whether the caller has DELETE on the table inbox. The functions that prune, list or resolve with the owner's privileges require
-- this, so that a prune's role needs no grant on their tables.
CREATE OR REPLACE FUNCTION lambda_inbox.may_delete_keys() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT has_table_privilege(coalesce(nullif(current_setting('role'), 'none')::name, session_user), 'lambda_inbox.inbox', 'DELETE')
$$;

-- Validates a batch's arguments, and takes the advisory lock that serializes prunes. Returns false if the caller's lock_timeout expires
-- first. The lock lasts as long as the transaction, so a prune that crashes releases it.
CREATE OR REPLACE FUNCTION lambda_inbox.may_prune_now(consumers text[], max_rows integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF cardinality(consumers) = 0 OR EXISTS (SELECT FROM unnest(consumers) AS name WHERE coalesce(name, '') = '') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'name each consumer whose rows are to be deleted, such as ''{payments}''';
    END IF;
    IF (max_rows BETWEEN 0 AND 100000) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('max_rows is %L; take 1 to 100000, or 0 to count only', max_rows);
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda' || '_inbox/prune/' || (parse_ident('lambda_inbox.inbox'))[1], 0));
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false;
END $$;

-- Converts an interval to seconds, and rejects negative values, months and years. The prune counts in seconds, because a day can have 23
-- or 25 hours in the session's time zone.
CREATE OR REPLACE FUNCTION lambda_inbox.seconds_of(argument text, length interval) RETURNS float8
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF (length >= interval '0' AND extract(year FROM length) = 0 AND extract(month FROM length) = 0) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            '%s is %L; give days or hours, such as ''28 days'', and no months or years, whose length varies', argument, length);
    END IF;
    RETURN extract(epoch FROM length);
END $$;

-- Lists the consumers that remain to be pruned, each with the time at which to resume. `after` is a JSON array of a consumer and a time,
-- because JSON writes times in ISO 8601, whatever the session's date style.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_turns(consumers text[], after text) RETURNS TABLE (consumer text, since timestamptz)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT DISTINCT name COLLATE "C", CASE WHEN name = after::json ->> 0 THEN (after::json ->> 1)::timestamptz ELSE '-infinity' END
    FROM unnest(consumers) AS name WHERE name COLLATE "C" >= coalesce(after::json ->> 0, '') ORDER BY 1
$$;

-- Records a consumer's retention and the prune's progress in inbox_retention. A null argument keeps the stored value. The call is ignored
-- if the caller may not delete keys.
CREATE OR REPLACE FUNCTION lambda_inbox.note_prune(consumer text, seconds float8, pruned_until timestamptz) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO lambda_inbox.inbox_retention AS r (consumer, seconds, declared_at, pruned_until)
    SELECT $1, $2, CASE WHEN $2 IS NOT NULL THEN now() END, $3 WHERE lambda_inbox.may_delete_keys()
    ON CONFLICT (consumer) DO UPDATE SET seconds = coalesce(excluded.seconds, r.seconds),
        declared_at = coalesce(excluded.declared_at, r.declared_at), pruned_until = greatest(excluded.pruned_until, r.pruned_until)
$$;

-- Deletes up to `max_rows` results of calls that were last used by `cut_off`, starting at the cursor `after`. A null for `consumers` selects
-- all. With `waits_for_keys`, a result also stays if it is newer than its consumer's newest pruned key.
--
-- Returns JSON with the number of `rows`, and the cursor that it has `reached`. `next` is that cursor if results may remain, or else null.
-- Without the cursor, each batch would reread the deleted rows that an old snapshot, such as pg_dump's, keeps in the index.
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
        -- A record in inbox_parked, whatever its status, may still need its results. So the cutoff moves back by the age of the consumer's
        -- first record in that table.
        until := until - coalesce((
            SELECT greatest(now() - first_failed_at, '0') FROM lambda_inbox.inbox_parked WHERE consumer = current_name ORDER BY position LIMIT 1
        ), '0');

        WITH due AS MATERIALIZED (
            SELECT ctid FROM lambda_inbox.inbox_call AS c WHERE consumer = current_name AND used_at BETWEEN since AND until
                -- A link stays as long as its call does. 07_calls.sql explains links.
                AND CASE WHEN name = '' AND linked_id IS NOT NULL THEN (
                    SELECT coalesce(used_at > until, true) FROM lambda_inbox.inbox_call
                    WHERE (id, name) = (c.linked_id, c.scope) AND (consumer = current_name) IS TRUE
                ) END IS NOT TRUE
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

-- Deletes up to `max_rows` of these consumers' oldest keys from the table inbox, and then their expired results. A key is kept for the
-- retention plus 12 hours, because a function may work on a message for as long as SQS's longest visibility timeout.
--
-- `source_lifetime` is how long a message can be redelivered: its time in the queue or stream, plus its time in the DLQ. SQL cannot ask
-- the source, so the caller must state it. A shorter retention is rejected.
--
-- A key is also kept while a row of inbox_parked refers to it, because that record may be retried at any time. The row doesn't store the
-- key's source, so keys with the same ID from other sources are kept too. OFFSET 0 and IS TRUE force one index lookup for each key. Kept
-- keys don't count towards `max_rows`, because a caller that never passes `after` would otherwise never get past them.
--
-- Returns JSON with these fields:
--
--   rows     The number of deleted keys. If `max_rows` is 0, nothing is deleted, and this counts up to a million keys for each consumer.
--   next     Null if no more keys or results have expired. Otherwise pass it as `after`, so that the next call skips the dead rows.
--   stopped  'another_runner' if another prune in this schema has held the lock for two seconds. This call has then done nothing.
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
    IF NOT lambda_inbox.may_prune_now(coalesce(consumers, '{}'), max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;
    -- A run of the prune sets inbox.has_declared and records the retention itself. When it prunes all consumers, it passes every name here,
    -- and this statement would overwrite the retentions that other deployments have recorded.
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

-- Like prune(), but without the extra 12 hours, for the table 'inbox_failure' or 'outbox'. In the outbox, only sent and skipped messages
-- expire. A null for `consumers` selects all, and is required for the outbox. The tables may be missing, because both are optional.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_log(
    log text, retention interval, consumers text[] DEFAULT NULL, max_rows integer DEFAULT 5000, after text DEFAULT NULL
) RETURNS text LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    cut_off timestamptz := now() - make_interval(secs => least(lambda_inbox.seconds_of('retention', retention), 3.2e9));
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
    IF NOT lambda_inbox.may_prune_now(consumers, max_rows) THEN
        RETURN json_build_object('rows', 0, 'next', after, 'stopped', 'another_runner')::text;
    END IF;

    FOR turn IN
        SELECT * FROM lambda_inbox.prune_turns(coalesce(consumers, '{""}'), after) WHERE to_regclass('lambda_inbox.' || log) IS NOT NULL
    LOOP
        EXECUTE format(CASE max_rows
            WHEN 0 THEN 'SELECT count(*), NULL FROM (SELECT FROM lambda_inbox.%1$I WHERE %2$s ORDER BY %4$s LIMIT 1000000) AS due'
            ELSE 'WITH due AS MATERIALIZED (
                SELECT ctid FROM lambda_inbox.%1$I WHERE %2$s AND %3$I >= $3 ORDER BY %4$s LIMIT $4 FOR UPDATE SKIP LOCKED
            ), gone AS (
                DELETE FROM lambda_inbox.%1$I WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)) AND (%2$s) IS TRUE RETURNING %3$I
            ) SELECT count(*), max(%3$I) FROM gone' END, log, is_due, time_column, index_order)
        INTO deleted, reached USING turn.consumer, cut_off, turn.since, max_rows - total;
        total := total + deleted;
        IF max_rows > 0 AND total = max_rows THEN
            RETURN json_build_object('rows', total, 'next', json_build_array(turn.consumer, reached)::text, 'stopped', NULL)::text;
        END IF;
    END LOOP;
    RETURN json_build_object('rows', total, 'next', NULL, 'stopped', NULL)::text;
END $$;

-- Lists each consumer that has keys in the table inbox, with the age of its oldest key.
CREATE OR REPLACE FUNCTION lambda_inbox.oldest_keys() RETURNS TABLE (consumer text, seconds float8)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
    -- Jumps from one consumer to the next in the index.
    WITH RECURSIVE present AS (
        (SELECT consumer, processed_at FROM lambda_inbox.inbox ORDER BY consumer, processed_at LIMIT 1)
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT i.consumer, i.processed_at FROM lambda_inbox.inbox AS i WHERE i.consumer > present.consumer
            ORDER BY i.consumer, i.processed_at LIMIT 1) AS further
    )
    SELECT consumer, date_part('epoch', now() - processed_at) FROM present
$$;

-- Returns JSON with what is left after a prune of these consumers, or of all if that is null. Ages are in seconds, and null without a row.
--
--   oldest_seconds              The age of their oldest key in the table inbox.
--   consumers                   Every consumer that has keys there, named or not, starting with the one that has the oldest key.
--   rows_left                   The server's estimate of the number of keys.
--   oldest_transaction_seconds  The age of the oldest transaction that prevents vacuuming, among those that the caller may see.
--   failures, outbox            The age of the oldest row that prune_log() will eventually delete. Null if the table is missing.
--   time_ordered                The same for inbox_by_time, which prune() does not touch.
--   records                     The result of parked_backlog(), or null if the caller may not read inbox_parked.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_figures(consumers text[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    by_time regclass := to_regclass('lambda_inbox.inbox_by_time');
    keys record;
    oldest timestamptz;
    failures json;
    outbox json;
    time_ordered json;
BEGIN
    SELECT max(seconds) FILTER (WHERE consumers IS NULL OR consumer = ANY (consumers)) AS age,
        coalesce(json_agg(json_build_object('consumer', consumer, 'oldest_seconds', seconds) ORDER BY seconds DESC), '[]') AS list
    INTO keys FROM lambda_inbox.oldest_keys();

    IF to_regclass('lambda_inbox.inbox_failure') IS NOT NULL THEN
        IF consumers IS NULL THEN
            oldest := (SELECT failed_at FROM lambda_inbox.inbox_failure ORDER BY failed_at LIMIT 1);
        ELSE
            SELECT min(failed_at) INTO oldest FROM unnest(consumers) AS name, LATERAL (
                SELECT failed_at FROM lambda_inbox.inbox_failure WHERE consumer = ANY (ARRAY[name])
                ORDER BY consumer, failed_at LIMIT 1) AS first;
        END IF;
        failures := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF to_regclass('lambda_inbox.outbox') IS NOT NULL THEN
        oldest := (SELECT done_at FROM lambda_inbox.outbox WHERE done_at IS NOT NULL ORDER BY done_at LIMIT 1);
        outbox := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;
    IF by_time IS NOT NULL THEN
        -- This table has no index by consumer, so we look at its oldest keys only.
        SELECT min(sent_at) INTO oldest FROM (SELECT sent_at, consumer FROM lambda_inbox.inbox_by_time ORDER BY sent_at LIMIT 100) AS first
        WHERE consumers IS NULL OR consumer = ANY (consumers);
        time_ordered := json_build_object('oldest_seconds', date_part('epoch', now() - oldest));
    END IF;

    RETURN json_build_object(
        'oldest_seconds', keys.age, 'consumers', keys.list, 'failures', failures, 'outbox', outbox, 'time_ordered', time_ordered,
        'records', CASE WHEN has_column_privilege(to_regclass('lambda_inbox.inbox_parked'), 'first_failed_at', 'SELECT')
            THEN lambda_inbox.parked_backlog(consumers)::json END,
        'rows_left', (
            SELECT coalesce(sum(greatest(reltuples, 0)::int8), 0) FROM pg_class WHERE relkind = 'r' AND oid = ANY (
                ARRAY['lambda_inbox.inbox'::regclass, by_time]::oid[] || ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = by_time))),
        -- The server's own workers, such as autovacuum, have no user.
        'oldest_transaction_seconds', date_part('epoch', clock_timestamp() - least(
            (SELECT min(xact_start) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
                AND usename IS NOT NULL AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)),
            (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database())))
    )::text;
END $$;

-- Returns JSON with what these consumers have in inbox_parked, or all consumers if that is null.
--
--   parked          The number of records that wait for an operator, counting up to 1,000 for each consumer.
--   oldest_seconds  The time since the first failure of the oldest record that is still being retried, or 0.
CREATE OR REPLACE FUNCTION lambda_inbox.parked_backlog(consumers text[]) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
    -- Jumps from one consumer to the next in an index.
    WITH RECURSIVE present (name) AS (
        (SELECT consumer FROM lambda_inbox.inbox_parked ORDER BY consumer LIMIT 1)
        UNION ALL
        SELECT further.consumer FROM present, LATERAL (
            SELECT consumer FROM lambda_inbox.inbox_parked WHERE consumer > name ORDER BY consumer LIMIT 1) AS further
    )
    SELECT json_build_object(
        'parked', coalesce(sum((
            SELECT count(*) FROM (
                SELECT FROM lambda_inbox.inbox_parked WHERE consumer = name AND status = 'parked' LIMIT 1000) AS parked)), 0),
        'oldest_seconds', coalesce(date_part('epoch', now() - min((
            SELECT first_failed_at FROM lambda_inbox.inbox_parked WHERE consumer = name AND (status <> 'parked') IS TRUE
            ORDER BY first_failed_at LIMIT 1))), 0)
    )::text FROM present WHERE consumers IS NULL OR name = ANY (consumers)
$$;
