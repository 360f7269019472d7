-- Parking. Kinesis, DynamoDB Streams, Kafka and Amazon MQ can't redeliver a single record, and don't count its deliveries. So a record that
-- fails gets a row in inbox_parked, and judge_record() decides what happens to it, for all languages. SQS messages never get a row here.
-- See docs/guide/other-sources.md.
--
-- A row has one of these statuses:
--
--   failing  The source still delivers the record.
--   stored   The source may discard the record. It is retried from this table, and its group waits behind it.
--   parked   The source may discard the record. It waits for an operator, and its group continues.
--   due      An operator has asked for a retry. The record runs like a stored one. If it fails, it is parked again, unless it has a
--            group and `may_overtake` is false, in which case it becomes stored.
--
-- Call each function outside of a message's transaction. A sudden backlog has no statistics, so the functions' settings make Postgres
-- read an index in its order.

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_parked') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_parked (
            -- A hash of the consumer, the record's id and its body.
            id uuid PRIMARY KEY,
            consumer text COLLATE "C" NOT NULL,
            -- The order in which records run again.
            position bigint GENERATED ALWAYS AS IDENTITY,
            -- failing, stored, parked or due.
            status text COLLATE "C" NOT NULL,
            -- The source's own key, such as kafka:payments and 0:41:1766570400123.
            source text COLLATE "C" NOT NULL,
            message_id text COLLATE "C",
            -- The ID in the record's inbox key, if it has one.
            key text COLLATE "C",
            group_id text COLLATE "C",
            reason text NOT NULL,
            failures integer NOT NULL,
            first_failed_at timestamptz NOT NULL DEFAULT now(),
            last_failed_at timestamptz NOT NULL DEFAULT now(),
            -- The end of the lease. It is set while an invocation retries the record, and stays set if that invocation crashes.
            running_until timestamptz,
            -- JSON in UTF-8, with the body and the headers in base64.
            record bytea NOT NULL,
            -- The time of the consumer's latest commit when the record last failed.
            last_commit timestamptz,
            -- How many times in a row the record has failed or crashed although the consumer committed other records between attempts.
            strikes integer NOT NULL DEFAULT 0,
            -- How long the record waited behind its group before it first failed. That time does not count as failing.
            queued_for interval,
            -- When the stream stopped waiting for the record.
            waited_until timestamptz,
            -- Whether the record is leased alone, because it may crash the process or need all of the function's time.
            runs_alone boolean NOT NULL DEFAULT false,
            -- Whether the record has failed in an operator's retry. The due records behind it in its group are then parked again.
            stops_retry boolean NOT NULL DEFAULT false
        ) WITH (autovacuum_vacuum_scale_factor = 0.02);
        CREATE INDEX inbox_parked_order ON lambda_inbox.inbox_parked (consumer, position);
        CREATE INDEX inbox_parked_due ON lambda_inbox.inbox_parked (consumer, position) WHERE status = 'due';
        CREATE INDEX inbox_parked_running ON lambda_inbox.inbox_parked (running_until) WHERE running_until IS NOT NULL;
        CREATE INDEX inbox_parked_message ON lambda_inbox.inbox_parked (message_id);
        CREATE INDEX inbox_parked_key ON lambda_inbox.inbox_parked (key);
        -- The next two indexes use the expression of lane_of().
        CREATE INDEX inbox_parked_lane ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE status IN ('stored', 'due');
        CREATE INDEX inbox_parked_stop ON lambda_inbox.inbox_parked (consumer, coalesce(hashtextextended(source || group_id, 0), 0), position)
            WHERE stops_retry AND status = 'parked';
        CREATE INDEX inbox_parked_parked ON lambda_inbox.inbox_parked (consumer, position) WHERE status = 'parked';
        CREATE INDEX inbox_parked_blamed ON lambda_inbox.inbox_parked (consumer, status, last_commit) WHERE last_commit IS NOT NULL;
        CREATE INDEX inbox_parked_waited ON lambda_inbox.inbox_parked (consumer, waited_until) WHERE waited_until IS NOT NULL;
    END IF;
END $$;

DO $$
BEGIN
    -- IS TRUE keeps the queries for a single status from using this index.
    IF to_regclass('lambda_inbox.inbox_parked_waiting') IS NULL THEN
        CREATE INDEX inbox_parked_waiting ON lambda_inbox.inbox_parked (consumer, first_failed_at) WHERE (status <> 'parked') IS TRUE;
    END IF;
END $$;

-- Returns the name of a record's source, such as kinesis:orders or rabbitmq:orders. For Amazon MQ, only the record has the queue's name.
CREATE OR REPLACE FUNCTION lambda_inbox.source_of(source text, record bytea) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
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
        RETURN left(lambda_inbox.readable(decode(concat(source, ':', in_ascii::json ->> 'queue'), 'escape')), 500);
    EXCEPTION WHEN data_exception THEN
        RETURN source;
    END;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_parked_source') IS NULL THEN
        -- "+ 0" keeps the planner from using inbox_parked_lane instead, which would read the rows of all other sources.
        CREATE INDEX inbox_parked_source ON lambda_inbox.inbox_parked (
            consumer, lambda_inbox.source_of(source, record), (coalesce(hashtextextended(source || group_id, 0), 0) + 0), position)
        WHERE status IN ('stored', 'due');
    END IF;
END $$;

-- Hashes a source and an ordering group to a number, called a lane, because a group's name may be too long for an index. All records
-- without a group have lane 0.
CREATE OR REPLACE FUNCTION lambda_inbox.lane_of(source text, group_id text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(hashtextextended($1 || $2, 0), 0) $$;

-- Lists the first stored or due records in a range of lanes. Each query's order matches only one index, so no plan reads other lanes' rows.
-- If take_from() has set inbox.only_source, only that source's records are listed, which lets take_from() reuse take_records().
CREATE OR REPLACE FUNCTION lambda_inbox.waiting_in(consumer text, first_lane bigint, last_lane bigint, max_rows integer)
RETURNS TABLE (
    lane bigint, id uuid, place bigint, status text, bytes integer, has_died boolean, runs_alone boolean, failed_at timestamptz, pause integer)
LANGUAGE sql STABLE AS $$
    SELECT lambda_inbox.lane_of(p.source, p.group_id), p.id, p.position, p.status, octet_length(p.record),
        coalesce(p.running_until <= now(), false), p.runs_alone, p.last_failed_at,
        -- The retry delay in seconds, for a record that crashes the process, is slow, or fails while others commit.
        CASE WHEN p.status = 'due' OR p.running_until IS NOT NULL THEN NULL
            WHEN p.runs_alone AND p.strikes > 0 THEN 600 WHEN p.runs_alone OR p.strikes > 0 THEN 30 END
    FROM ((
        SELECT * FROM lambda_inbox.inbox_parked
        WHERE coalesce(current_setting('inbox.only_source', true), '') = ''
            AND consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.lane_of(source, group_id) BETWEEN $2 AND $3
        ORDER BY lambda_inbox.lane_of(source, group_id), position LIMIT $4
    ) UNION ALL (
        SELECT * FROM lambda_inbox.inbox_parked
        WHERE lambda_inbox.source_of(source, record) = nullif(current_setting('inbox.only_source', true), '')
            AND consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.lane_of(source, group_id) + 0 BETWEEN $2 AND $3
        ORDER BY lambda_inbox.lane_of(source, group_id) + 0, position LIMIT $4
    )) AS p
$$;

-- Runs before a batch, and returns which of its records have failed before. An extra row without an ID means that the consumer has stored
-- or due records. A stored, parked or due record is acknowledged to its source, so finding one waits for the synchronous standbys.
CREATE OR REPLACE FUNCTION lambda_inbox.failed_before(consumer text, ids uuid[])
RETURNS TABLE (id uuid, failures integer, is_parked boolean)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    IF current_setting('synchronous_standby_names') <> '' THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true)
        FROM lambda_inbox.inbox_parked AS p WHERE p.id = ANY ($2) AND p.status <> 'failing' LIMIT 1;
    END IF;
    RETURN QUERY
        SELECT p.id, p.failures, p.status <> 'failing' FROM lambda_inbox.inbox_parked AS p WHERE p.id = ANY ($2)
        UNION ALL
        SELECT NULL, 0, true FROM lambda_inbox.waiting_in($1, -9223372036854775808, 9223372036854775807, 1);
END $$;

-- Returns whether a group has stored or due records, in which case its new records must be stored behind them. The strings are UTF-8.
CREATE OR REPLACE FUNCTION lambda_inbox.is_group_waiting(consumer text, source bytea, group_id bytea) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    its_lane bigint := lambda_inbox.lane_of(lambda_inbox.readable(source), lambda_inbox.readable(group_id));
BEGIN
    RETURN its_lane <> 0 AND EXISTS (SELECT FROM lambda_inbox.waiting_in(consumer, its_lane, its_lane, 1));
END $$;

-- Returns the time of a consumer's newest key. The time-ordered table has no index for this, so only its newest rows are searched.
CREATE OR REPLACE FUNCTION lambda_inbox.last_commit(consumer text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    keyed timestamptz;
    by_time timestamptz;
BEGIN
    IF has_table_privilege('lambda_inbox.inbox', 'SELECT') THEN
        SELECT i.processed_at INTO keyed FROM lambda_inbox.inbox AS i WHERE i.consumer = $1 ORDER BY i.processed_at DESC LIMIT 1;
    END IF;
    IF has_table_privilege(to_regclass('lambda_inbox.inbox_by_time'), 'SELECT') THEN
        SELECT max(i.processed_at) INTO by_time FROM (
            SELECT t.consumer, t.processed_at FROM lambda_inbox.inbox_by_time AS t ORDER BY t.sent_at DESC LIMIT 5000
        ) AS i WHERE i.consumer = $1;
    END IF;
    RETURN greatest(keyed, by_time, '-infinity');
END $$;

-- Counts a failure of a record in inbox_parked, and returns its new status. The record is considered at fault only if other records are
-- committing, or if few records have been blamed since the last commit, so that an outage or a bad release doesn't park a whole stream.
--
-- `why` is the reason to store, and `is_hopeless` means that the record can never succeed. note_record() explains the other arguments.
CREATE OR REPLACE FUNCTION lambda_inbox.judge_record(
    row_id uuid, why text, is_hopeless boolean, error_code text, neighbours text, is_expiring boolean,
    patience_seconds bigint, may_overtake boolean
) RETURNS text LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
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
        lambda_inbox.lane_of(p.source, p.group_id) AS lane,
        coalesce(p.queued_for, CASE p.failures WHEN 0 THEN now() - p.first_failed_at ELSE '0' END) AS queued_for
    INTO STRICT it FROM lambda_inbox.inbox_parked AS p WHERE p.id = row_id FOR UPDATE;
    IF it.status <> 'failing' AND it.running_until IS NULL THEN
        -- Another delivery has decided.
        RETURN it.status;
    END IF;

    seconds := extract(epoch FROM now() - it.first_failed_at - it.queued_for);
    may_overtake := may_overtake OR it.lane = 0;
    committed_at := lambda_inbox.last_commit(it.consumer);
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
                SELECT FROM lambda_inbox.inbox_parked AS p
                WHERE p.consumer = it.consumer AND p.status = counted.status AND p.last_commit >= committed_at
                ORDER BY p.last_commit LIMIT handful) AS blamed
            OFFSET handful - 1));
    SELECT p.waited_until INTO waited_at FROM lambda_inbox.inbox_parked AS p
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

    UPDATE lambda_inbox.inbox_parked AS p SET status = verdict, reason = why, failures = it.failures, last_failed_at = now(),
        last_commit = committed_at, strikes = it.strikes, queued_for = it.queued_for, running_until = NULL, runs_alone = false,
        stops_retry = it.status = 'due' AND it.lane <> 0 AND may_overtake,
        waited_until = CASE WHEN it.status = 'failing' AND verdict <> 'failing' AND NOT is_hopeless THEN now() ELSE p.waited_until END
    WHERE p.id = row_id;
    IF it.status = 'stored' AND verdict = 'parked' AND it.lane <> 0 THEN
        -- Count the time that the group's next record has already waited as failing time, so that the group doesn't wait the full retry
        -- period again if that record fails too.
        UPDATE lambda_inbox.inbox_parked AS p SET queued_for = '0'
        WHERE p.id = (SELECT w.id FROM lambda_inbox.waiting_in(it.consumer, it.lane, it.lane, 1) AS w);
    END IF;
    RETURN verdict;
END $$;

-- Saves a record that has not committed, and returns its status. The strings are UTF-8.
--
--   id           Null if nothing distinguishes the record from others. Its failures can't be counted then, so it never stays failing.
--   cause        failed     The handler has failed.
--                hopeless   The record can never succeed.
--                not_run    A timeout, a lock or an outage has prevented the attempt.
--                behind     The record must wait in this table behind others.
--                started    The call only counts the start of an attempt.
--                cut_short  The record ran from this table, and was stopped before it had most of the function's time.
--   error_code   The SQLSTATE, if a statement has failed.
--   neighbours   'processed' if another record of the batch has committed in this invocation, 'duplicate' if in an earlier one, or null.
--   is_expiring  Whether the source would soon discard the record.
--
-- `patience_seconds` is how long a record must keep failing before it can be parked, unless it can never succeed. `may_overtake` allows a
-- record that has a group to be parked, so that later records overtake it. Otherwise the record is stored, and its group waits.
CREATE OR REPLACE FUNCTION lambda_inbox.note_record(
    consumer text, id uuid, source bytea, message_id bytea, key bytea, group_id bytea, reason bytea, record bytea,
    cause text, error_code text, neighbours text, is_expiring boolean, patience_seconds bigint, may_overtake boolean
) RETURNS text LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    row_id uuid := coalesce(id, gen_random_uuid());
    why text := lambda_inbox.readable(reason);
    has_failed boolean := cause IN ('failed', 'hopeless', 'cut_short');
    it record;
BEGIN
    -- The source may discard the record, so its row must survive a crash of the server.
    PERFORM set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    -- Without this lock, each shard could park its own five records.
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_parked ' || consumer, 0)) WHERE has_failed;
    INSERT INTO lambda_inbox.inbox_parked AS p (consumer, id, source, message_id, key, group_id, reason, record, status, failures)
    VALUES ($1, row_id, lambda_inbox.readable($3), left(lambda_inbox.readable($4), 512), left(lambda_inbox.readable($5), 512),
        lambda_inbox.readable($6), why, $8, CASE cause WHEN 'behind' THEN 'stored' ELSE 'failing' END,
        (cause IN ('not_run', 'started'))::integer)
    ON CONFLICT ON CONSTRAINT inbox_parked_pkey DO UPDATE SET key = coalesce(excluded.key, p.key), last_failed_at = now(),
        reason = CASE p.status WHEN 'failing' THEN why ELSE p.reason END, failures = p.failures + excluded.failures
    RETURNING p.status, p.failures INTO it;
    IF cause = 'cut_short' AND it.status = 'stored' THEN
        -- The record may just be slow.
        UPDATE lambda_inbox.inbox_parked AS p SET running_until = NULL, runs_alone = true, strikes = 0, reason = why WHERE p.id = row_id;
    ELSIF has_failed THEN
        it.status := lambda_inbox.judge_record(row_id, why, cause = 'hopeless', error_code, neighbours, is_expiring, patience_seconds, may_overtake);
    END IF;
    -- Store a record whose failures can't be counted, or that must wait behind others. Also store an expiring record that could not run
    -- once it has had five attempts, which is below ActiveMQ's limit of six.
    IF it.status = 'failing' AND (id IS NULL OR cause = 'behind' OR cause = 'not_run' AND is_expiring AND it.failures >= 5) THEN
        UPDATE lambda_inbox.inbox_parked AS p SET status = 'stored' WHERE p.id = row_id;
        RETURN 'stored';
    END IF;
    RETURN it.status;
END $$;

-- If a retried record has failed again, parks the due records behind it in its group, up to 5,000. Returns their number.
CREATE OR REPLACE FUNCTION lambda_inbox.stop_retry(consumer text, lane bigint) RETURNS integer
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    failed record;
    parked integer := 0;
BEGIN
    SELECT p.id, p.position INTO failed FROM lambda_inbox.inbox_parked AS p
    WHERE p.consumer = $1 AND p.stops_retry AND p.status = 'parked' AND lambda_inbox.lane_of(p.source, p.group_id) BETWEEN $2 AND $2
    ORDER BY lambda_inbox.lane_of(p.source, p.group_id), p.position LIMIT 1;
    IF FOUND THEN
        UPDATE lambda_inbox.inbox_parked AS p SET status = 'parked', running_until = NULL,
            reason = format('its retry did not run, because %s is before it in its group and has failed again', failed.id)
        WHERE p.id = ANY (ARRAY(
            SELECT w.id FROM lambda_inbox.waiting_in($1, $2, $2, 5000) AS w WHERE w.status = 'due' AND w.place > failed.position));
        GET DIAGNOSTICS parked = ROW_COUNT;
    END IF;
    RETURN parked;
END $$;

-- Leases up to 100 stored or due records to an invocation that ends in `seconds`. Only one invocation at a time has the records of a lane,
-- which keeps their order. If that invocation crashes, the records are leased one at a time, and a second crash counts as a failure.
--
-- `is_repeat` means that the batch was redelivered although an earlier invocation had finished it. That invocation may have crashed on a
-- record from this table before it could respond. So a repeat gets no records while any lease is unreleased, even an expired one, because
-- crashing again would keep the partition from advancing.
CREATE OR REPLACE FUNCTION lambda_inbox.take_records(
    consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean
) RETURNS TABLE (id uuid, record bytea)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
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
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_parked ' || consumer, 0));
    SELECT count(*) AS taken, array_agg(lambda_inbox.lane_of(r.source, r.group_id)) FILTER (WHERE r.running_until > now()) AS lanes
    INTO running FROM (
        SELECT p.consumer, p.status, p.source, p.group_id, p.running_until FROM lambda_inbox.inbox_parked AS p
        WHERE p.running_until IS NOT NULL ORDER BY p.running_until DESC LIMIT 100000) AS r
    WHERE r.consumer = $1 AND (r.status <> 'parked' OR r.running_until > now());
    IF is_repeat AND running.taken > 0 THEN
        RETURN;
    END IF;
    FOR look IN 1..1000 LOOP
        SELECT * INTO head FROM lambda_inbox.waiting_in($1, first_lane, last_lane, 1);
        IF NOT FOUND THEN
            EXIT WHEN last_lane < origin;
            SELECT -9223372036854775808, origin - 1 INTO first_lane, last_lane;
            CONTINUE;
        END IF;
        first_lane := head.lane + 1;
        CONTINUE WHEN head.lane = ANY (running.lanes);
        CONTINUE WHEN head.lane <> 0 AND head.pause > 0 AND extract(epoch FROM now() - head.failed_at) < least(head.pause, patience_seconds);
        stopped := stopped + lambda_inbox.stop_retry($1, head.lane);
        -- stop_retry() examines at most 5,000 records. If it has parked more than 4,900, the lane's next 100 may include some it missed.
        EXIT WHEN stopped > 4900;
        lanes := lanes || head.lane;
        EXIT WHEN cardinality(lanes) = 100;
    END LOOP;

    -- Records without a group do not wait for each other, so we skip those whose retry delay has not passed.
    WITH next AS (
        SELECT w.* FROM unnest(lanes) AS l (lane), LATERAL (
            SELECT r.*, row_number() OVER () AS rank FROM lambda_inbox.waiting_in($1, l.lane, l.lane, 5000) AS r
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
        PERFORM lambda_inbox.judge_record(head.suspect, 'it has run alone and has not ended: it may hang, or kill the process',
            false, NULL, NULL, false, patience_seconds, may_overtake);
        UPDATE lambda_inbox.inbox_parked AS p SET runs_alone = true, strikes = greatest(p.strikes, 1) WHERE p.id = head.suspect;
        RETURN QUERY SELECT * FROM lambda_inbox.take_records($1, $2, $3, $4, $5);
        RETURN;
    END IF;
    ids := CASE WHEN head.suspect IS NULL THEN head.ids ELSE ARRAY[head.suspect] END;
    RETURN QUERY WITH taken AS (
        UPDATE lambda_inbox.inbox_parked AS p SET running_until = now() + $2 * interval '1 second', runs_alone = head.suspect IS NOT NULL
        -- An operator may have just skipped the record. CASE keeps the planner from reading the index of all waiting records.
        WHERE p.id = ANY (ids) AND CASE p.status WHEN 'parked' THEN false ELSE true END RETURNING p.id, p.record, p.position
    )
    SELECT t.id, t.record FROM taken AS t ORDER BY t.position;
END $$;

-- Like take_records(), but only for one source, whose name is UTF-8. A function may have a handler for each of its streams under one
-- consumer name, so a record must run only after a batch from its own source, or if an event names that source.
CREATE OR REPLACE FUNCTION lambda_inbox.take_from(
    source bytea, consumer text, seconds bigint, is_repeat boolean, patience_seconds bigint, may_overtake boolean
) RETURNS TABLE (id uuid, record bytea) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('inbox.only_source', left(lambda_inbox.readable(source), 500), true);
    RETURN QUERY SELECT * FROM lambda_inbox.take_records(consumer, seconds, is_repeat, patience_seconds, may_overtake);
    PERFORM set_config('inbox.only_source', '', true);
END $$;

-- Lists the sources of a consumer's stored and due records, by jumping from one source to the next in the index.
CREATE OR REPLACE FUNCTION lambda_inbox.waiting_sources(consumer text) RETURNS SETOF text
LANGUAGE sql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
    WITH RECURSIVE present (name) AS (
        SELECT '' COLLATE "C"
        UNION ALL
        SELECT further.* FROM present, LATERAL (
            SELECT lambda_inbox.source_of(source, record) FROM lambda_inbox.inbox_parked
            WHERE consumer = $1 AND status IN ('stored', 'due') AND lambda_inbox.source_of(source, record) > name
            ORDER BY 1 LIMIT 1) AS further
    )
    SELECT name FROM present OFFSET 1
$$;

-- Runs after a batch. Deletes the rows of the records that are proven to have committed, and ends the lease of those that didn't run.
-- Schema version 10 marked a leased record as parked, so such a record becomes due again.
CREATE OR REPLACE FUNCTION lambda_inbox.release_records(committed uuid[], not_run uuid[]) RETURNS void
LANGUAGE sql SET enable_seqscan = off SET jit = off AS $$
    DELETE FROM lambda_inbox.inbox_parked WHERE id = ANY ($1);
    UPDATE lambda_inbox.inbox_parked SET running_until = NULL, runs_alone = false,
        status = CASE WHEN status = 'parked' AND running_until IS NOT NULL THEN 'due' ELSE status END
    WHERE id = ANY ($2);
$$;
