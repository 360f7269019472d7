-- One run of the prune. The prune functions of all languages make these calls, each in its own READ COMMITTED transaction:
--
--   state = begin_prune(settings)
--   while state.tasks is not empty, and there is time left: state = prune_batch(state, seconds_left)
--   report = end_prune(state)
--
-- A *task* is one table, or one consumer's keys, that may have expired rows. A *batch* is one transaction's work on the first tasks. An
-- unfinished task moves to the end of the list, so that a large backlog doesn't starve the others. A batch consists of *slices*, each of
-- which is one call of a function in 08_prune.sql. Those functions contain the DELETE statements.

-- Raises an error if a retention in `settings` is shorter than its `source_retention`. A null for `names` stands for all consumers.
CREATE OR REPLACE FUNCTION lambda_inbox.check_source_retention(settings jsonb, names text[]) RETURNS void
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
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

-- Checks the retentions, records them in inbox_retention, and lists the tasks. `settings` has these fields, with times in seconds:
--
--   consumers               The consumers whose keys and failures are pruned, or ["*"] for all.
--   retention               How long keys are kept by default.
--   retention_per_consumer  Overrides by consumer, such as {"edi": 3024000}.
--   failure_retention       How long the failure log's rows are kept.
--   outbox_retention        How long sent messages are kept.
--   batch_rows              The maximum number of rows that a batch deletes, not counting the stored results of `once`.
--   dry_run                 Whether to only count the expired rows.
--   source_retention        Optional. A shorter key retention is an error. The Rust function omits this, and checks before it connects.
--   function_name           Optional. The Lambda function's name, for check_prune().
--   prunes_partitions       Optional. Whether the caller drops the expired partitions of inbox_by_time, as Rust does.
--
-- Returns the state as JSON. Besides `tasks`, it has `kept_seconds`, which is each consumer's retention plus the 12 hours that prune() adds.
-- Its entry '*' applies to all other consumers, and is missing if those are not pruned.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_prune(settings jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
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
    PERFORM lambda_inbox.check_source_retention(settings, names);
    -- Each consumer has its override, or else the default. A prune of all consumers uses the retention in inbox_retention if that is longer,
    -- because another deployment's prune has recorded it.
    SELECT coalesce(jsonb_object_agg(name, grace + greatest(
        coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention),
        (SELECT seconds FROM lambda_inbox.inbox_retention WHERE consumer = name AND name <> '*' AND names IS NULL))), '{}')
    INTO kept_seconds
    FROM (
        SELECT unnest(coalesce(names, '{*}'))
        UNION SELECT consumer FROM lambda_inbox.inbox_retention WHERE names IS NULL
        UNION SELECT jsonb_object_keys(settings -> 'retention_per_consumer') WHERE names IS NULL
    ) AS known (name);
    IF NOT lambda_inbox.may_prune_now(NULL, (settings ->> 'batch_rows')::integer) THEN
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
            FROM jsonb_object_keys(kept_seconds - '*') AS known (name) FULL JOIN lambda_inbox.oldest_keys() AS oldest (name, age) USING (name)
            WHERE names IS NULL OR name = ANY (names);
        EXCEPTION WHEN lock_not_available THEN
            stopped := 'locked';
        END;
        -- prune() deletes a stored result only when inbox_retention.pruned_until has passed it. Dropping a partition doesn't advance that
        -- time, so this task deletes results by their age.
        IF settings @> '{"prunes_partitions": true, "dry_run": false}' AND to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
            tasks := tasks || jsonb_build_object(
                'table', 'inbox_call', 'consumers', names, 'seconds', (SELECT max(value::float8) FROM jsonb_each_text(kept_seconds)));
        END IF;
    END IF;

    -- Concurrent prunes must lock their rows in the same order, or they could deadlock.
    PERFORM lambda_inbox.note_prune(name, coalesce((settings -> 'retention_per_consumer' ->> name)::float8, default_retention), NULL)
    FROM unnest(coalesce(names, '{*}')) AS name WHERE settings @> '{"dry_run": false}' ORDER BY name COLLATE "C";
    RETURN state || jsonb_build_object('tasks', tasks, 'kept_seconds', kept_seconds, 'stopped', stopped);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN state || jsonb_build_object('kept_seconds', kept_seconds, 'stopped', 'locked');
END $$;

-- Deletes up to `max_rows` of a task's expired rows, and stops between slices once `deadline` has passed. If `max_rows` is 0, as in a dry
-- run, it counts up to a million rows instead. The result is like that of prune(), but `stopped` can also be 'locked'.
--
-- The slices are small and have delays between them, because a large DELETE writes a burst of WAL, and concurrent claims cannot commit
-- until that is flushed. Smaller batches would help too, but each batch costs a transaction ID and a round trip.
CREATE OR REPLACE FUNCTION lambda_inbox.delete_in_slices(task jsonb, max_rows integer, deadline timestamptz) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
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
            WHEN 'inbox' THEN lambda_inbox.prune(names, greatest(retention, '1 minute'), '1 minute', slice_rows, after)
            WHEN 'inbox_call' THEN lambda_inbox.delete_results(names, now() - retention, false, slice_rows, after)
            ELSE lambda_inbox.prune_log(task ->> 'table', retention, names, slice_rows, after)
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

-- Deletes one batch, and returns the run's next state. The batch ends early if it takes longer than `seconds_left`.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_batch(state jsonb, seconds_left float8) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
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
        outcome := lambda_inbox.delete_in_slices(task, CASE WHEN is_dry_run THEN 0 ELSE batch_rows - total END::integer, deadline);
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

-- Returns the run's report as JSON. PruneReport, in the store's prune/report.rs, describes the fields. A run that still has tasks has
-- stopped at its deadline.
CREATE OR REPLACE FUNCTION lambda_inbox.end_prune(state jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' AS $$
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
        ages := (SELECT jsonb_object_agg(consumer, seconds) FROM lambda_inbox.oldest_keys());
        stats := lambda_inbox.prune_figures(names);
        IF settings @> '{"dry_run": false}' THEN
            name_check := lambda_inbox.check_prune(coalesce(names, '{*}'), settings ->> 'function_name');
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
