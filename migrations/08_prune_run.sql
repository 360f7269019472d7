-- One run of the prune. The prune functions of all languages only connect, keep the time, and make these calls, each in its own READ
-- COMMITTED transaction:
--
--   run = begin_prune(settings)
--   while run.turns is not empty, and there is time left: run = prune_batch(run, seconds_left)
--   report = end_prune(run)
--
-- A *turn* is what remains to be deleted from one table, or from one consumer's keys. A *batch* is one transaction's work on the first turn,
-- which then goes to the end of the list, so that one backlog doesn't let the other tables grow. A batch consists of *slices*, each of
-- which is one call of a function in 08_prune.sql. Those functions have the DELETE statements.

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
    FROM unnest(coalesce(names, '{*}' || ARRAY(SELECT jsonb_object_keys(settings -> 'retentions')))) AS name,
        CAST(settings -> 'retentions' ->> name AS float8) AS own
    WHERE coalesce(own, (settings ->> 'retention')::float8) < needed;
    IF FOUND THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'the retention is shorter than the source retention, so a redelivered message could be processed twice; '
            'increase %s to keep keys for %s %s or more', setting, days, CASE days WHEN 1 THEN 'day' ELSE 'days' END);
    END IF;
END $$;

-- Checks the retentions, declares them in inbox_retention, and plans the turns. `settings` has these fields, with times in seconds:
--
--   consumers                            The consumers whose keys and failures are pruned, or ["*"] for all.
--   retention, retentions                How long keys are kept, and an object with exceptions by consumer.
--   failure_retention, outbox_retention  How long the failure log and the sent messages are kept.
--   batch_rows                           The most rows that a batch deletes, not counting the results of calls.
--   dry_run                              Whether to only count the expired rows.
--   source_retention                     Optional. A shorter key retention is refused. Rust omits it, because it asks the sources.
--   function_name                        Optional. The Lambda function's name, for check_prune().
--   prunes_partitions                    Optional. Whether the caller drops the expired partitions of inbox_by_time, as Rust does.
--
-- Returns the state of the run as JSON. Besides `turns`, it has `kept_seconds`, which is how long each consumer's keys are kept, including
-- the 12 hours that prune() adds. The entry '*' applies to all other consumers, and is missing if those are not pruned.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_prune(settings jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    grace CONSTANT float8 := 12 * 60 * 60;
    retention float8 NOT NULL := settings ->> 'retention';
    -- Null stands for all consumers.
    names text[] := nullif(ARRAY(SELECT jsonb_array_elements_text(settings -> 'consumers')), '{*}');
    run jsonb := jsonb_build_object('settings', settings) || '{"turns": [], "kept_seconds": {}, "deleted": {}, "rows": 0, "batches": 0}';
    kept_seconds jsonb;
    turns jsonb;
BEGIN
    PERFORM lambda_inbox.check_source_retention(settings, names);
    IF NOT lambda_inbox.may_prune_now(NULL, (settings ->> 'batch_rows')::integer) THEN
        RETURN run || '{"stopped": "another_runner"}';
    END IF;

    WITH pruned (name) AS (
        SELECT unnest(coalesce(names, '{*}')) COLLATE "C"
        UNION SELECT consumer FROM lambda_inbox.inbox_retention WHERE names IS NULL
        UNION SELECT jsonb_object_keys(settings -> 'retentions') WHERE names IS NULL
        UNION SELECT consumer FROM lambda_inbox.oldest_keys() WHERE names IS NULL
    )
    SELECT coalesce(jsonb_object_agg(name, seconds + grace), '{}'), coalesce(jsonb_agg(
        jsonb_build_object('name', 'inbox/' || name, 'table', 'inbox', 'consumers', ARRAY[name], 'seconds', seconds) ORDER BY name
    ) FILTER (WHERE name <> '*'), '[]')
    INTO kept_seconds, turns
    FROM pruned, greatest(
        coalesce((settings -> 'retentions' ->> name)::float8, retention),
        -- A prune of all consumers keeps each one's keys for at least as long as another deployment's prune has declared.
        (SELECT r.seconds FROM lambda_inbox.inbox_retention AS r WHERE r.consumer = name AND name <> '*' AND names IS NULL)) AS seconds;

    IF names IS DISTINCT FROM '{}' THEN
        turns := turns || jsonb_build_object(
            'name', 'inbox_failure', 'table', 'inbox_failure', 'consumers', names, 'seconds', settings -> 'failure_retention');
        -- prune() deletes a result after the keys of its time. Dropping a partition doesn't record that time, so the age decides.
        IF settings @> '{"prunes_partitions": true, "dry_run": false}' AND to_regclass('lambda_inbox.inbox_by_time') IS NOT NULL THEN
            turns := turns || jsonb_build_object(
                'name', 'inbox_call', 'table', 'inbox_call', 'consumers', names,
                'seconds', (SELECT max(value::float8) FROM jsonb_each_text(kept_seconds)));
        END IF;
    END IF;
    turns := turns || jsonb_build_object('name', 'outbox', 'table', 'outbox', 'seconds', settings -> 'outbox_retention');

    -- Concurrent prunes must lock their rows in the same order, or they could deadlock.
    PERFORM lambda_inbox.note_prune(name, coalesce((settings -> 'retentions' ->> name)::float8, retention), NULL)
    FROM unnest(coalesce(names, '{*}')) AS name WHERE settings @> '{"dry_run": false}' ORDER BY name COLLATE "C";
    RETURN run || jsonb_build_object('turns', turns, 'kept_seconds', kept_seconds);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN run || '{"stopped": "locked"}';
END $$;

-- Deletes up to `max_rows` of a turn's rows, or only counts all of them if that is 0. It starts no further slice after `deadline`. The
-- result is like that of prune(), but `stopped` can also be 'locked'.
--
-- The slices are small and have delays between them, because a large DELETE writes a burst of WAL, and concurrent claims cannot commit
-- until that is flushed. Smaller batches would help too, but each batch costs a transaction ID and a round trip.
CREATE OR REPLACE FUNCTION lambda_inbox.delete_in_slices(turn jsonb, max_rows integer, deadline timestamptz) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    names text[] := CASE WHEN jsonb_typeof(turn -> 'consumers') = 'array' THEN ARRAY(SELECT jsonb_array_elements_text(turn -> 'consumers')) END;
    kept interval NOT NULL := make_interval(secs => (turn ->> 'seconds')::float8);
    after text := turn ->> 'after';
    slice_rows integer;
    slice jsonb;
    total bigint := 0;
BEGIN
    -- begin_prune() has declared the retentions, so prune() must not.
    PERFORM set_config('inbox.has_declared', 'yes', true);
    LOOP
        slice_rows := least(max_rows, 250);
        slice := CASE turn ->> 'table'
            -- The retention has been compared with the source's, so this passes the shortest source lifetime that prune() accepts.
            WHEN 'inbox' THEN lambda_inbox.prune(names, greatest(kept, '1 minute'), '1 minute', slice_rows, after)
            WHEN 'inbox_call' THEN lambda_inbox.delete_results(names, now() - kept, false, slice_rows, after)
            ELSE lambda_inbox.prune_log(turn ->> 'table', kept, names, slice_rows, after)
        END;
        total := total + (slice ->> 'rows')::bigint;
        max_rows := max_rows - slice_rows;
        after := slice ->> 'next';
        EXIT WHEN after IS NULL OR slice ->> 'stopped' IS NOT NULL OR max_rows = 0 OR clock_timestamp() >= deadline;
        PERFORM pg_sleep(0.002);
    END LOOP;
    -- The report doesn't count the results of calls.
    RETURN slice || jsonb_build_object('rows', CASE turn ->> 'table' WHEN 'inbox_call' THEN 0 ELSE total END);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN '{"rows": 0, "stopped": "locked"}';
END $$;

-- Deletes one batch, and returns the run's next state. The batch ends early if it takes longer than `seconds_left`.
CREATE OR REPLACE FUNCTION lambda_inbox.prune_batch(run jsonb, seconds_left float8) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + make_interval(secs => seconds_left);
    max_rows integer := CASE WHEN run -> 'settings' @> '{"dry_run": false}' THEN (run #>> '{settings,batch_rows}')::integer ELSE 0 END;
    turns jsonb := run -> 'turns';
    turn jsonb;
    batch jsonb;
    deleted bigint;
BEGIN
    -- Turns without expired rows share a transaction, so that an idle prune takes few round trips, however many consumers there are.
    LOOP
        turn := turns -> 0;
        turns := turns - 0;
        batch := lambda_inbox.delete_in_slices(turn, max_rows, deadline);
        deleted := coalesce((run -> 'deleted' ->> (turn ->> 'name'))::bigint, 0) + (batch ->> 'rows')::bigint;
        EXIT WHEN deleted > 0 OR batch ->> 'next' IS NOT NULL OR batch ->> 'stopped' IS NOT NULL OR turns = '[]' OR clock_timestamp() >= deadline;
    END LOOP;

    IF batch ->> 'stopped' = 'another_runner' THEN
        turns := '[]';
    ELSIF batch ->> 'stopped' = 'locked' THEN
        -- The locked table is left for the next run, and the other tables continue.
        turns := (SELECT coalesce(jsonb_agg(other), '[]') FROM jsonb_array_elements(turns) AS other WHERE other -> 'table' <> turn -> 'table');
    ELSIF batch ->> 'next' IS NOT NULL THEN
        turns := turns || (turn || jsonb_build_object('after', batch -> 'next'));
    END IF;
    RETURN jsonb_set(run, ARRAY['deleted', turn ->> 'name'], to_jsonb(deleted)) || jsonb_build_object(
        'turns', turns,
        'rows', (run ->> 'rows')::bigint + (batch ->> 'rows')::bigint,
        'batches', (run ->> 'batches')::bigint + (deleted > 0 AND max_rows > 0 AND batch ->> 'stopped' IS NULL)::integer,
        'stopped', coalesce(run ->> 'stopped', batch ->> 'stopped'));
END $$;

-- Returns the run's report as JSON. PruneReport, in the store's prune/report.rs, describes the fields. A run that still has turns has
-- stopped at its deadline.
CREATE OR REPLACE FUNCTION lambda_inbox.end_prune(run jsonb) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' AS $$
DECLARE
    settings jsonb := run -> 'settings';
    names text[] := nullif(ARRAY(SELECT jsonb_array_elements_text(settings -> 'consumers')), '{*}');
    stopped text := coalesce(run ->> 'stopped', CASE WHEN run -> 'turns' <> '[]' THEN 'deadline' END);
    ages jsonb;
    figures jsonb;
    wrong_name jsonb;
    consumers jsonb;
    oldest_seconds float8;
    absent text[];
    others text[];
    time_ordered_seconds float8;
    unpruned_seconds float8;
    warnings text[];
BEGIN
    BEGIN
        ages := (SELECT jsonb_object_agg(consumer, seconds) FROM lambda_inbox.oldest_keys());
        figures := lambda_inbox.prune_figures(names);
        IF settings @> '{"dry_run": false}' THEN
            wrong_name := lambda_inbox.check_prune(coalesce(names, '{*}'), settings ->> 'function_name');
        END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        -- The report has the figures that were read before the locked table.
    END;

    -- Lists the consumers that have keys, or had some before this run.
    SELECT coalesce(jsonb_agg(jsonb_build_object(
        'consumer', name, 'rows', deleted, 'oldest_seconds', age,
        'kept_seconds', coalesce(run -> 'kept_seconds' -> name, run -> 'kept_seconds' -> '*', '0')
    ) ORDER BY age DESC NULLS LAST, name), '[]'), max(age)
    INTO consumers, oldest_seconds
    FROM (SELECT jsonb_object_keys(ages) UNION SELECT jsonb_object_keys(run -> 'kept_seconds')) AS known (name),
        CAST(ages ->> name AS float8) AS age, coalesce((run -> 'deleted' ->> ('inbox/' || name))::bigint, 0) AS deleted
    WHERE (names IS NULL OR name = ANY (names)) AND (age IS NOT NULL OR deleted > 0);
    absent := ARRAY(SELECT name FROM unnest(names) AS name WHERE NOT consumers @> jsonb_build_array(jsonb_build_object('consumer', name)));
    others := ARRAY(SELECT key FROM jsonb_each_text(ages) WHERE key <> ALL (names) ORDER BY value::float8 DESC);

    time_ordered_seconds := figures #>> '{time_ordered,oldest_seconds}';
    warnings := array_remove(ARRAY[wrong_name ->> 'warning'], NULL);
    -- This is only a warning, because a consumer may not have processed a message yet.
    IF warnings = '{}' AND absent <> '{}' AND others <> '{}' AND time_ordered_seconds IS NULL THEN
        warnings := warnings || format(
            'there are no keys of %s, but there are keys of %s; check that the prune and the handler use the same consumer name',
            array_to_string(absent, ', '), array_to_string(others[:10], ', '));
    END IF;
    IF figures ->> 'time_ordered' IS NOT NULL AND NOT settings @> '{"prunes_partitions": true}' THEN
        warnings := warnings || 'the table inbox_by_time is not pruned here; use the Rust prune function or `inboxctl prune`'::text;
        unpruned_seconds := time_ordered_seconds;
    END IF;

    RETURN jsonb_build_object(
        'finished', stopped IS NULL AND unpruned_seconds IS NULL,
        'stopped', stopped,
        'dry_run', settings -> 'dry_run',
        'rows', run -> 'rows',
        'batches', run -> 'batches',
        'oldest_seconds', greatest(oldest_seconds, unpruned_seconds),
        'rows_left', coalesce(figures -> 'rows_left', '0'),
        'consumers', consumers,
        'other_consumers', others,
        'wrong_name', wrong_name -> 'warning',
        'warnings', warnings,
        'time_ordered', figures -> 'time_ordered',
        'failures', jsonb_build_object(
            'rows', coalesce(run #> '{deleted,inbox_failure}', '0'), 'oldest_seconds', figures #> '{failures,oldest_seconds}'),
        'outbox', jsonb_build_object('rows', coalesce(run #> '{deleted,outbox}', '0'), 'oldest_seconds', figures #> '{outbox,oldest_seconds}'),
        'records', coalesce(wrong_name -> 'records', figures -> 'records'),
        'oldest_transaction_seconds', figures -> 'oldest_transaction_seconds');
END $$;
