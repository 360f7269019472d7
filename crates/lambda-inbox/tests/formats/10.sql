SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA lambda_inbox;
CREATE FUNCTION lambda_inbox.claim(consumer text, message_id text, source text DEFAULT 'sqs'::text, sent_at timestamp with time zone DEFAULT NULL::timestamp with time zone, delivery text DEFAULT NULL::text, time_left interval DEFAULT '00:15:00'::interval) RETURNS boolean
    LANGUAGE plpgsql
    AS $_$
#variable_conflict use_column
DECLARE
    id text := "lambda_inbox".stored_id(claim.message_id);
    this text := concat_ws(' ', claim.consumer, claim.source, id);
    claimed text := coalesce(current_setting('inbox.claimed', true), '');
    lock_timeout text := coalesce(nullif(current_setting('lock_timeout'), '0'), '5s');
    is_new boolean;
BEGIN
    -- Perhaps it is this very message, in a transaction that an earlier delivery has left open: with its work.
    IF claimed <> '' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
            MESSAGE = 'this transaction has claimed a message before: give each delivery a transaction, end it also after an '
                'error, and if several run at once, give each a connection of its own';
    ELSIF claim.consumer !~ '^[A-Za-z0-9_.:/-]{1,128}$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'the consumer''s name must be 1 to 128 letters, digits and - _ . : /';
    ELSIF least(length(btrim(id)), length(btrim(claim.source))) = 0
        OR greatest(octet_length(id), octet_length(claim.source)) > 512
    THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id and source must each have 1 to 512 bytes, and not only spaces';
    -- We cannot take `delivery` instead, because the caller asks has_committed() for this id. A MessageId is all zeros only in
    -- events that were written by hand.
    ELSIF claim.source <> 'sqs' AND id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id is an all-zero UUID, which does not tell messages apart: let the producer set a new id for '
                'each event, and claim this message by its MessageId, as the latest packages for Node and Python do';
    END IF;
    -- The second makes the trigger look at our row, whatever the transaction has written before.
    PERFORM set_config('inbox.claimed', this, true), set_config('inbox.has_rows', '', true),
        set_config('inbox.claimed_at', extract(epoch FROM statement_timestamp())::text, true),
        set_config('lock_timeout', '250ms', true);
    -- Without a hash of the body, which the caller would have to compute as the Rust library does.
    INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, sent_at, fingerprint, transport_message_id)
    VALUES (claim.consumer, claim.source, id, claim.sent_at, decode('00', 'hex'), nullif(claim.delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    is_new := FOUND;
    IF NOT is_new THEN
        -- The trigger refuses to commit this row, and so whatever else the transaction does.
        INSERT INTO "lambda_inbox".inbox (consumer, source, message_id, status, fingerprint)
        VALUES (claim.consumer, 'duplicate', pg_current_xact_id()::text, 'duplicate', decode('00', 'hex'));
    END IF;
    PERFORM set_config('lock_timeout', lock_timeout, true),
        set_config('inbox.claimed', CASE WHEN is_new THEN this ELSE '' END, true);
    PERFORM set_config(name, (1000 * extract(epoch FROM greatest(
            least(nullif(current_setting(name)::interval, '0'), claim.time_left), '1 ms')))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    RETURN is_new;
END $_$;
CREATE FUNCTION lambda_inbox.failed_before(consumer text, ids uuid[]) RETURNS TABLE(id uuid, failures integer, is_parked boolean)
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
    SELECT p.id, p.failures, p.status <> 'failing' FROM "lambda_inbox".inbox_parked AS p WHERE p.id = ANY ($2)
    UNION ALL (
        SELECT NULL, 0, true FROM "lambda_inbox".inbox_parked AS p WHERE p.consumer = $1 AND p.status = 'due'
        ORDER BY p.position LIMIT 1)
$_$;
CREATE FUNCTION lambda_inbox.flush() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF current_setting('transaction_read_only') = 'off' THEN
        PERFORM setval('"lambda_inbox".inbox_flush', 1);
    -- A standby cannot flush. It only gets what is on the primary's disk.
    ELSIF NOT pg_is_in_recovery() THEN
        -- A read-only transaction has only this way to write to the log. Readers of logical replication may see it.
        PERFORM pg_logical_emit_message(true, 'inbox flush', '');
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.flush_published() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF pg_catalog.current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_catalog.set_config('inbox.has_published', 'yes', true);
    RETURN NULL;
END $$;
CREATE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs'::text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $_$
#variable_conflict use_column
DECLARE
    has_flushed boolean := coalesce(current_setting('inbox.has_flushed', true) = 'yes', false);
    needs_flush boolean;
BEGIN
    -- The flush for an earlier key has given the transaction an id, too.
    IF pg_current_xact_id_if_assigned() IS NOT NULL AND (NOT has_flushed OR current_setting('inbox.has_rows', true) = 'yes') THEN
        RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction',
            MESSAGE = 'has_committed() was asked in a transaction that is still open, and cannot know whether it will '
                'commit: ask outside of it. If there should be none, a COMMIT is missing';
    -- The same test as in claim(). A function for it would need a grant that roles may lack.
    ELSIF has_committed.source <> 'sqs'
        AND has_committed.message_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RETURN false;
    END IF;
    SELECT octet_length(i.fingerprint) % 32 = 2 INTO needs_flush FROM "lambda_inbox".inbox AS i
    WHERE i.message_id = "lambda_inbox".stored_id(has_committed.message_id)
        AND i.source = has_committed.source
        -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
        AND i.consumer = (SELECT has_committed.consumer);
    IF needs_flush AND NOT has_flushed THEN
        PERFORM "lambda_inbox".flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $_$;
CREATE FUNCTION lambda_inbox.is_first_row_of_a_claim() RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF pg_catalog.current_setting('inbox.has_rows', true) = 'yes' THEN
        RETURN false;
    END IF;
    RETURN pg_catalog.set_config('inbox.has_rows', 'yes', true) = 'yes'
        AND (pg_catalog.strpos(pg_catalog.current_query(), '/*inbox ' || 'claim*/') > 0
            OR pg_catalog.current_setting('inbox.claimed', true) <> '');
END $$;
CREATE FUNCTION lambda_inbox.let_only_the_inbox_commit(inbox regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    name text := (SELECT relname FROM pg_class WHERE oid = inbox) || '_commit';
    schema text := (SELECT relnamespace::regnamespace FROM pg_class WHERE oid = inbox);
    enabled text := (SELECT tgenabled FROM pg_trigger WHERE tgrelid = inbox AND tgname = name);
BEGIN
    IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = inbox AND contype = 'p') THEN
        RAISE EXCEPTION '% has no primary key, so duplicates would pass: see "A table that was restored alone" in the '
            'guide to deploying', inbox;
    END IF;
    IF enabled IS NULL THEN
        EXECUTE format(
            'CREATE CONSTRAINT TRIGGER %I AFTER INSERT ON %s DEFERRABLE INITIALLY DEFERRED FOR EACH ROW '
            'WHEN (%s.is_first_row_of_a_claim()) EXECUTE FUNCTION %s.refuse_other_commits()',
            name, inbox, schema, schema
        );
    END IF;
    -- Also if session_replication_role is 'replica', which switches other triggers off.
    IF enabled IS DISTINCT FROM 'A' THEN
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', inbox, name);
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.note_failure(consumer text, id uuid, source bytea, message_id bytea, key bytea, group_id bytea, reason bytea, record bytea, is_permanent boolean, patience_seconds bigint) RETURNS boolean
    LANGUAGE sql
    AS $_$
    -- The source forgets a parked record, so its row must outlive a crash of the server.
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') <> 'remote_apply';
    INSERT INTO "lambda_inbox".inbox_parked AS p (consumer, id, source, message_id, key, group_id, reason, record, status, failures)
    VALUES ($1, $2, "lambda_inbox".readable($3), left("lambda_inbox".readable($4), 512), left("lambda_inbox".readable($5), 512),
        "lambda_inbox".readable($6), "lambda_inbox".readable($7), $8, CASE WHEN $9 THEN 'parked' ELSE 'failing' END, 1)
    ON CONFLICT ON CONSTRAINT inbox_parked_pkey DO UPDATE SET
        status = CASE
            WHEN p.running_until IS NOT NULL THEN 'parked'
            WHEN p.status <> 'failing' THEN p.status
            WHEN $9 OR p.failures >= 2 AND extract(epoch FROM now() - p.first_failed_at) >= $10 THEN 'parked'
            ELSE 'failing' END,
        reason = excluded.reason, failures = p.failures + 1, last_failed_at = now(), running_until = NULL
    RETURNING p.status <> 'failing';
$_$;
CREATE FUNCTION lambda_inbox.note_reader(consumer text, function_name text, queue text) RETURNS text
    LANGUAGE plpgsql STRICT SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '250ms'
    AS $_$
#variable_conflict use_column
BEGIN
    -- People read these texts in a terminal, and paste the name into SQL.
    IF $1 !~ '^[A-Za-z0-9_.:/-]{1,128}$' OR $2 || $3 ~ '[[:cntrl:]]' OR octet_length($2 || $3) > 512 THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give a consumer''s name as claim() takes it, and at most 512 bytes of printable text for function and queue';
    END IF;
    -- If many environments of a function start at once, most of them only read.
    IF NOT EXISTS (
        SELECT FROM "lambda_inbox".inbox_reader
        WHERE (consumer, function_name, queue) = ($1, $2, $3) AND last_seen > now() - interval '1 minute'
    ) THEN
        -- SNS starts two functions at the same instant. Without the lock, neither would see the other's row.
        PERFORM pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_reader ' || $1, 0));
        INSERT INTO "lambda_inbox".inbox_reader (consumer, function_name, queue) VALUES ($1, $2, $3)
        ON CONFLICT (consumer, function_name, queue) DO UPDATE SET last_seen = now();
        DELETE FROM "lambda_inbox".inbox_reader WHERE last_seen < now() - interval '90 days' AND NOT is_accepted;
    END IF;
    RETURN (
        SELECT format('several functions share the consumer name %s: %s. If two of them get the same event, the second skips '
            'it as a duplicate, and ITS WORK NEVER HAPPENS. Give each function a name of its own. A new name has no keys, so '
            'follow "Two functions under one name" in the guide "Operating", which also says how to accept a shared name',
            consumer, readers)
        FROM "lambda_inbox".shared_names($1));
END $_$;
CREATE FUNCTION lambda_inbox.place_published() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    mine uuid;
BEGIN
    -- The first row of a transaction places the others too.
    IF coalesce((SELECT position FROM "lambda_inbox".outbox WHERE id = NEW.id), 0) >= 0 THEN
        RETURN NULL;
    END IF;
    -- Negative positions are never committed, so those that we see are our own.
    PERFORM pg_advisory_xact_lock(lock) FROM (
        SELECT DISTINCT hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0) AS lock
        FROM "lambda_inbox".outbox WHERE position < 0 AND position <= NEW.position ORDER BY lock
    ) AS locks;
    FOR mine IN
        SELECT id FROM "lambda_inbox".outbox WHERE position < 0 AND position <= NEW.position ORDER BY position DESC
    LOOP
        UPDATE "lambda_inbox".outbox SET position = nextval('"lambda_inbox".outbox_position') WHERE id = mine;
    END LOOP;
    RETURN NULL;
END $$;
CREATE FUNCTION lambda_inbox.readable(utf8 bytea) RETURNS text
    LANGUAGE plpgsql STABLE STRICT
    AS $$
BEGIN
    RETURN left(convert_from(utf8, 'UTF8'), 2000);
EXCEPTION WHEN data_exception THEN
    RETURN encode(substring(utf8 FOR 500), 'escape');
END $$;
CREATE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
DECLARE
    unused text;
BEGIN
    -- Only the beginning of the query counts, because the next message's key is further on in it.
    IF starts_with(current_query(), '/*flush later ' || pg_current_xact_id()::text || '*/')
        AND octet_length(NEW.fingerprint) % 32 = 2 AND current_setting('inbox.has_published', true) IS DISTINCT FROM 'yes'
        -- Whoever has chosen this wants each effect to be readable on the standbys at once.
        AND current_setting('synchronous_commit') <> 'remote_apply'
    THEN
        -- An assignment takes less time than PERFORM.
        unused := set_config('synchronous_commit', 'off', true);
        RETURN NULL;
    END IF;
    -- The role or the handler may have changed it. Then a crash of the server could lose what SQS has deleted.
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()::text) > 0 THEN
        RETURN NULL;
    ELSIF octet_length(NEW.fingerprint) <> 1 THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            CONSTRAINT = 'only_the_inbox_commits',
            MESSAGE = 'the inbox commits after the handler returns: remove the handler''s own COMMIT; in SET '
                'CONSTRAINTS name your constraints instead of ALL';
    -- The others are rows of the function claim(), which stores one byte instead of a hash.
    ELSIF NEW.status = 'duplicate' THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'this message was processed before, as claim() has answered: roll back instead of COMMIT';
    END IF;
    -- Without BEGIN, the query that claims also commits: while it runs, or after it, when there is no current query. So if
    -- a later query commits, the caller has had a transaction.
    IF current_query() IS NOT NULL AND extract(epoch FROM statement_timestamp()) <> coalesce(
        nullif(current_setting('inbox.claimed_at', true), '')::numeric,
        -- A claim that began before this migration.
        extract(epoch FROM transaction_timestamp())
    ) THEN
        RETURN NULL;
    END IF;
    -- One query has claimed and commits. That is right if it has also done the work: then it holds a writer's lock on another
    -- table. It must also be a procedure, a block, or have its own BEGIN or COMMIT. A SELECT tells its caller whether to begin the
    -- work, so what it has written, such as a line of a log, is not the work.
    --
    -- Only the first and the last word count. Between them may be values from the message.
    IF (current_query() ~* '^([[:space:]]|--[^[:cntrl:]]*[[:cntrl:]]|/[*]([^*]|[*]+[^*/])*[*]+/)*(call|do|begin|start)[[:>:]]'
        OR current_query() ~* ';[[:space:]]*(commit|end)[[:space:];]*$'
    ) AND EXISTS (
        SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
        WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
            AND relkind IN ('r', 'p', 'f', 'm') AND relpersistence <> 't' AND relation <> TG_RELID
    ) THEN
        RETURN NULL;
    END IF;
    RAISE EXCEPTION USING
        ERRCODE = 'no_active_sql_transaction',
        MESSAGE = 'claim() was called outside of a transaction, so the key would be stored without the effect: call it '
            'after BEGIN, on the same connection';
END $_$;
CREATE FUNCTION lambda_inbox.release_records(committed uuid[], not_run uuid[]) RETURNS void
    LANGUAGE sql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
    DELETE FROM "lambda_inbox".inbox_parked WHERE id = ANY ($1);
    UPDATE "lambda_inbox".inbox_parked SET status = 'due', running_until = NULL WHERE id = ANY ($2);
$_$;
CREATE FUNCTION lambda_inbox.shared_names(only_consumer text) RETURNS TABLE(consumer text, readers text)
    LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET jit TO 'off'
    AS $$
    WITH reader AS (
        SELECT consumer, function_name, array_agg(queue ORDER BY queue) AS queues, max(last_seen) AS last_seen,
            bool_or(is_accepted) AS is_accepted
        FROM "lambda_inbox".inbox_reader
        WHERE consumer = coalesce(only_consumer, consumer) AND last_seen > now() - interval '7 days'
        GROUP BY consumer, function_name
    )
    SELECT consumer,
        left(string_agg(function_name || ' reads ' || array_to_string(queues, ' and '), '; ' ORDER BY function_name), 2000)
    FROM reader AS one
    WHERE EXISTS (
        SELECT FROM reader AS other
        WHERE other.consumer = one.consumer AND NOT (other.is_accepted AND one.is_accepted)
            -- Functions do the same work if one reads all queues of the other: one was renamed, or is the next release.
            AND NOT (other.queues @> one.queues OR one.queues @> other.queues)
            -- If one has gone on for a day without the other, it has replaced it.
            AND other.last_seen BETWEEN one.last_seen - interval '1 day' AND one.last_seen + interval '1 day')
    GROUP BY consumer ORDER BY consumer
$$;
CREATE FUNCTION lambda_inbox.stored_id(id text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $_$
    SELECT coalesce(
        lower(substring(id FROM
        '^[[:space:]]*([0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12})[[:space:]]*$')), id)
$_$;
CREATE FUNCTION lambda_inbox.take_due(consumer text, seconds bigint) RETURNS TABLE(id uuid, record bytea)
    LANGUAGE sql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
    SELECT pg_advisory_xact_lock(hashtextextended('"lambda_inbox".inbox_parked ' || $1, 0));
    WITH next AS (
        SELECT p.id, sum(octet_length(p.record)) OVER (ORDER BY p.position) - octet_length(p.record) AS bytes_before,
            first_value(p.running_until) OVER (ORDER BY p.position) IS NOT NULL AS follows_a_death
        FROM "lambda_inbox".inbox_parked AS p
        WHERE p.consumer = $1 AND p.status = 'due' AND NOT EXISTS (
            SELECT FROM (SELECT r.consumer FROM "lambda_inbox".inbox_parked AS r WHERE r.running_until > now() OFFSET 0) AS running
            WHERE running.consumer = $1)
        ORDER BY p.position LIMIT 100
    ), taken AS (
        UPDATE "lambda_inbox".inbox_parked AS p SET running_until = now() + $2 * interval '1 second',
            status = CASE WHEN p.running_until IS NULL THEN 'due' ELSE 'parked' END
        WHERE p.id = ANY (ARRAY(SELECT next.id FROM next WHERE bytes_before = 0 OR bytes_before < 3000000 AND NOT follows_a_death))
        RETURNING p.id, p.record, p.position
    )
    SELECT taken.id, taken.record FROM taken ORDER BY taken.position;
$_$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE lambda_inbox.inbox (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
PARTITION BY RANGE (sent_at);
CREATE TABLE lambda_inbox.inbox_by_time_20240229 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240301 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240302 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240303 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240304 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240305 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240306 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240307 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240308 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240309 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240310 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240311 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240312 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240313 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240314 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240315 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240316 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240317 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240318 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240319 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240320 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240321 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time_20240322 (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_failure (
    failed_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    transport_message_id text COLLATE pg_catalog."C",
    outcome text NOT NULL COLLATE pg_catalog."C",
    sqlstate text COLLATE pg_catalog."C",
    error text NOT NULL,
    receive_count integer NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE SEQUENCE lambda_inbox.inbox_flush
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.inbox_parked (
    id uuid NOT NULL,
    consumer text NOT NULL COLLATE pg_catalog."C",
    "position" bigint NOT NULL,
    status text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    key text COLLATE pg_catalog."C",
    group_id text COLLATE pg_catalog."C",
    reason text NOT NULL,
    failures integer NOT NULL,
    first_failed_at timestamp with time zone DEFAULT now() NOT NULL,
    last_failed_at timestamp with time zone DEFAULT now() NOT NULL,
    running_until timestamp with time zone,
    record bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02');
ALTER TABLE lambda_inbox.inbox_parked ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME lambda_inbox.inbox_parked_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE lambda_inbox.inbox_reader (
    consumer text NOT NULL COLLATE pg_catalog."C",
    function_name text NOT NULL COLLATE pg_catalog."C",
    queue text NOT NULL COLLATE pg_catalog."C",
    first_seen timestamp with time zone DEFAULT now() NOT NULL,
    last_seen timestamp with time zone DEFAULT now() NOT NULL,
    is_accepted boolean DEFAULT false NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02');
CREATE TABLE lambda_inbox.migration (
    version bigint NOT NULL,
    description text NOT NULL,
    installed_on timestamp with time zone DEFAULT now() NOT NULL
);
CREATE SEQUENCE lambda_inbox.outbox_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.outbox (
    id uuid NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    group_id text COLLATE pg_catalog."C",
    "position" bigint DEFAULT nextval('lambda_inbox.outbox_position'::regclass),
    body text NOT NULL,
    attributes jsonb NOT NULL,
    delay_seconds integer NOT NULL,
    trace text,
    published_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'waiting'::text NOT NULL COLLATE pg_catalog."C",
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    refusals integer DEFAULT 0 NOT NULL,
    error text,
    done_at timestamp with time zone
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240229 FOR VALUES FROM ('2024-02-29 00:00:00+00') TO ('2024-03-01 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240301 FOR VALUES FROM ('2024-03-01 00:00:00+00') TO ('2024-03-02 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240302 FOR VALUES FROM ('2024-03-02 00:00:00+00') TO ('2024-03-03 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240303 FOR VALUES FROM ('2024-03-03 00:00:00+00') TO ('2024-03-04 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240304 FOR VALUES FROM ('2024-03-04 00:00:00+00') TO ('2024-03-05 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240305 FOR VALUES FROM ('2024-03-05 00:00:00+00') TO ('2024-03-06 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240306 FOR VALUES FROM ('2024-03-06 00:00:00+00') TO ('2024-03-07 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240307 FOR VALUES FROM ('2024-03-07 00:00:00+00') TO ('2024-03-08 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240308 FOR VALUES FROM ('2024-03-08 00:00:00+00') TO ('2024-03-09 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240309 FOR VALUES FROM ('2024-03-09 00:00:00+00') TO ('2024-03-10 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240310 FOR VALUES FROM ('2024-03-10 00:00:00+00') TO ('2024-03-11 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240311 FOR VALUES FROM ('2024-03-11 00:00:00+00') TO ('2024-03-12 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240312 FOR VALUES FROM ('2024-03-12 00:00:00+00') TO ('2024-03-13 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240313 FOR VALUES FROM ('2024-03-13 00:00:00+00') TO ('2024-03-14 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240314 FOR VALUES FROM ('2024-03-14 00:00:00+00') TO ('2024-03-15 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240315 FOR VALUES FROM ('2024-03-15 00:00:00+00') TO ('2024-03-16 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240316 FOR VALUES FROM ('2024-03-16 00:00:00+00') TO ('2024-03-17 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240317 FOR VALUES FROM ('2024-03-17 00:00:00+00') TO ('2024-03-18 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240318 FOR VALUES FROM ('2024-03-18 00:00:00+00') TO ('2024-03-19 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240319 FOR VALUES FROM ('2024-03-19 00:00:00+00') TO ('2024-03-20 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240320 FOR VALUES FROM ('2024-03-20 00:00:00+00') TO ('2024-03-21 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240321 FOR VALUES FROM ('2024-03-21 00:00:00+00') TO ('2024-03-22 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240322 FOR VALUES FROM ('2024-03-22 00:00:00+00') TO ('2024-03-23 00:00:00+00');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:23.121811+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:23.138305+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:23.146789+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'p-1', '2024-03-15 10:53:20+00', '2024-03-15 12:00:23.190512+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'Müller''s 7', '2024-03-14 10:53:20+00', '2024-03-15 12:00:23.226509+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'b4e0c7d2-61af-4c39-9e58-0a7d3f21c6bb', '2024-03-13 10:53:20+00', '2024-03-15 12:00:23.24253+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kinesis:orders', 'shardId-000000000003:4965041', '2024-03-15 10:53:20.25+00', '2024-03-15 12:00:23.433623+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'dynamodb:orders', '7de3041dd709b024af6f29e4fa13d341', '2024-03-15 10:53:20+00', '2024-03-15 12:00:23.532121+00', 'processed', '\x016f04c2e6dbe70e9e33c1929ec8f94529fffcbf83b55679700a332cf551ea193c00', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:orders', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:00:23.639215+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'rabbitmq', 'order-41', NULL, '2024-03-15 12:00:23.736445+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'activemq', 'ID:b-2-1:1:1:41', '2024-03-15 10:53:20.25+00', '2024-03-15 12:00:23.832502+00', 'processed', '\x01da45b8e2d4272d7ea02ee2b79c896cca9ed37722639d8e7fbd4f3fae857886b700', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'from-sql', NULL, '2024-03-15 12:00:23.89854+00', 'processed', '\x00', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:node', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:00:27.072834+00', 'processed', '\x00', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'kafka:python', '3:41:1710500000250', '2024-03-15 10:53:20.25+00', '2024-03-15 12:00:28.751725+00', 'processed', '\x00', NULL);
INSERT INTO lambda_inbox.inbox_by_time_20240310 VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:23.361151+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_by_time_20240314 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:23.351756+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox_by_time_20240315 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:23.318535+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:23.155961+00', 'ea51fabb-8eba-48c2-803b-7f42221c750c', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:23.264349+00', 'bc65deb0-4db8-46c5-9fc7-0e46088a4363', 'payments', 'payment-id', 'p-4', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:23.383584+00', '1c0bc0ab-4423-40f7-9cd6-2c94b5c53057', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('9f5ab736-c71a-5e08-9051-d1a5a6b484f5', 'payments', 2, 'parked', 'kinesis:orders', 'shardId-000000000003:4965042', 'shardId-000000000003:4965042', 'till-42', 'there is no such account', 1, '2024-03-15 12:00:23.446503+00', '2024-03-15 12:00:23.446503+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b696e657369733a65752d63656e7472616c2d313a3131313132323232333333333a73747265616d2f6f7264657273222c2264617461223a226347397063323975222c2267726f7570223a2274696c6c2d3432222c2268656164657273223a7b7d2c226964223a22736861726449642d3030303030303030303030333a34393635303432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b696e657369733a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('2dff7280-7034-5fea-bf38-25b1c065e53b', 'payments', 8, 'due', 'kafka:orders', '3:44:1710500000250', '3:44:1710500000250', 'till-44', 'there is no such account', 1, '2024-03-15 12:00:23.680311+00', '2024-03-15 12:00:23.680311+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2264617461223a2263473970633239754c43426b6457553d222c2267726f7570223a2274696c6c2d3434222c2268656164657273223a7b22726566223a22636930304e413d3d227d2c226964223a22333a34343a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('683aa59d-3d8b-5082-8255-5232d9edcce6', 'payments', 4, 'parked', 'dynamodb:orders', '7de3041dd709b024af6f29e4fa13d342', '7de3041dd709b024af6f29e4fa13d342', '{"id":{"S":"till-42"}}', 'there is no such account', 1, '2024-03-15 12:00:23.562531+00', '2024-03-15 12:00:23.562531+00', NULL, '\x7b2261726e223a2261726e3a6177733a64796e616d6f64623a65752d63656e7472616c2d313a3131313132323232333333333a7461626c652f6f72646572732f73747265616d2f323032342d30312d30315430303a30303a30302e303030222c2264617461223a2265794a6c646d567564464e7664584a6a5a53493649434a6864334d365a486c75595731765a4749694c4341695a585a6c626e52575a584a7a61573975496a6f67496a45754d53497349434a6c646d567564453568625755694f6941695355355452564a5549697767496d463363314a6c5a326c766269493649434a6c6453316a5a573530636d46734c5445694c4341695a585a6c626e524a52434936494349335a47557a4d4451785a4751334d446c694d444930595759325a6a49355a54526d5954457a5a444d304d69497349434a6c646d567564464e7664584a6a5a5546535469493649434a68636d34365958647a4f6d5235626d4674623252694f6d56314c574e6c626e5279595777744d546f784d5445784d6a49794d6a4d7a4d7a4d36644746696247557662334a6b5a584a7a4c334e30636d5668625338794d4449304c5441784c544178564441774f6a41774f6a41774c6a41774d43497349434a6b655735686257396b596949364948736951584277636d39346157316864475644636d566864476c76626b5268644756556157316c496a6f674d5463784d4455774d4441774d437767496b746c65584d694f694237496d6c6b496a6f6765794a54496a6f67496e5270624777744e4449696658307349434a4f5a58644a6257466e5a534936494873696432686864434936494873695579493649434a7762326c7a623234696658307349434a545a5846315a57356a5a55353162574a6c63694936494349784d4441774e4449694c434169553352795a574674566d6c6c64315235634755694f694169546b565858306c4e51556446496e3139222c2267726f7570223a227b5c2269645c223a7b5c22535c223a5c2274696c6c2d34325c227d7d222c2268656164657273223a7b7d2c226964223a223764653330343164643730396230323461663666323965346661313364333432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303030302c22736f75726365223a2264796e616d6f64623a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('7c21902a-4c15-5854-bdc4-23e0948c6cf7', 'payments', 7, 'parked', 'kafka:orders', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'there is no such account', 1, '2024-03-15 12:00:23.675467+00', '2024-03-15 12:00:23.675467+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2264617461223a226347397063323975222c2267726f7570223a2274696c6c2d3432222c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a22333a34323a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('c3c138d3-3f49-5e8b-a2bd-91c9b88c7496', 'payments', 9, 'failing', 'kafka:orders', '3:45:1710500000250', '3:45:1710500000250', 'till-45', 'the card was declined', 1, '2024-03-15 12:00:23.686969+00', '2024-03-15 12:00:23.686969+00', NULL, '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2264617461223a225a47566a62476c755a57513d222c2267726f7570223a2274696c6c2d3435222c2268656164657273223a7b22726566223a22636930304e513d3d227d2c226964223a22333a34353a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('108b6496-0944-5d31-9339-510657cf1481', 'payments', 11, 'parked', 'rabbitmq', 'order-42', 'order-42', NULL, 'there is no such account', 1, '2024-03-15 12:00:23.769405+00', '2024-03-15 12:00:23.769405+00', NULL, '\x7b2261726e223a2261726e3a6177733a6d713a65752d63656e7472616c2d313a3131313132323232333333333a62726f6b65723a73686f703a622d31222c2264617461223a226347397063323975222c2267726f7570223a6e756c6c2c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a226f726465722d3432222c227175657565223a226f7264657273222c2273656e744174223a6e756c6c2c22736f75726365223a227261626269746d71227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('33c41a8b-c127-52f2-876b-3079402639c9', 'payments', 13, 'parked', 'activemq', 'ID:b-2-1:1:1:42', 'ID:b-2-1:1:1:42', NULL, 'there is no such account', 1, '2024-03-15 12:00:23.867038+00', '2024-03-15 12:00:23.867038+00', NULL, '\x7b2261726e223a2261726e3a6177733a6d713a65752d63656e7472616c2d313a3131313132323232333333333a62726f6b65723a73686f703a622d32222c2264617461223a226347397063323975222c2267726f7570223a6e756c6c2c2268656164657273223a7b22726566223a22636930304d673d3d227d2c226964223a2249443a622d322d313a313a313a3432222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226163746976656d71227d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('7591cc8d-ea32-507d-befa-59eb5a631f04', 'payments', 14, 'parked', 'kafka:node', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'Permanent: never', 1, '2024-03-15 12:00:27.116232+00', '2024-03-15 12:00:27.116232+00', NULL, '\x7b22736f75726365223a226b61666b613a6e6f6465222c226964223a22333a34323a31373130353030303030323530222c227175657565223a226e6f6465222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a2274696c6c2d3432222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b22726566223a22636930304d673d3d227d7d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('ee4d8870-ad43-5d70-8323-42528d3dd56e', 'payments', 15, 'parked', 'kafka:python', '3:42:1710500000250', '3:42:1710500000250', 'till-42', 'Permanent: never', 1, '2024-03-15 12:00:28.765834+00', '2024-03-15 12:00:28.765834+00', NULL, '\x7b22736f75726365223a226b61666b613a707974686f6e222c226964223a22333a34323a31373130353030303030323530222c227175657565223a22707974686f6e222c2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2267726f7570223a2274696c6c2d3432222c2273656e744174223a313731303530303030303235302c2264617461223a226347397063323975222c2268656164657273223a7b22726566223a22636930304d673d3d227d7d');
INSERT INTO lambda_inbox.inbox_parked OVERRIDING SYSTEM VALUE VALUES ('6d91540e-c358-50ba-b475-860fb3942cce', 'payments', 6, 'due', 'kafka:orders', '3:43:1710500000250', '3:43:1710500000250', 'till-43', 'there is no such account', 1, '2024-03-15 12:00:23.667901+00', '2024-03-15 12:00:23.667901+00', '2024-03-15 12:00:59.349416+00', '\x7b2261726e223a2261726e3a6177733a6b61666b613a65752d63656e7472616c2d313a3131313132323232333333333a636c75737465722f73686f702f632d31222c2264617461223a2263473970633239754c434279645735756157356e222c2267726f7570223a2274696c6c2d3433222c2268656164657273223a7b22726566223a22636930304d773d3d227d2c226964223a22333a34333a31373130353030303030323530222c227175657565223a226f7264657273222c2273656e744174223a313731303530303030303235302c22736f75726365223a226b61666b613a6f7264657273227d');
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:sqs:eu-central-1:111122223333:payments', '2024-03-15 12:00:23.156851+00', '2024-03-15 12:00:23.156851+00', false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:kinesis:eu-central-1:111122223333:stream/orders', '2024-03-15 12:00:23.462554+00', '2024-03-15 12:00:23.462554+00', false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:dynamodb:eu-central-1:111122223333:table/orders/stream/2024-01-01T00:00:00.000', '2024-03-15 12:00:23.574108+00', '2024-03-15 12:00:23.574108+00', false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:kafka:eu-central-1:111122223333:cluster/shop/c-1', '2024-03-15 12:00:23.68912+00', '2024-03-15 12:00:23.68912+00', false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:mq:eu-central-1:111122223333:broker:shop:b-1', '2024-03-15 12:00:23.774943+00', '2024-03-15 12:00:23.774943+00', false);
INSERT INTO lambda_inbox.inbox_reader VALUES ('payments', 'till', 'arn:aws:mq:eu-central-1:111122223333:broker:shop:b-2', '2024-03-15 12:00:23.874238+00', '2024-03-15 12:00:23.874238+00', false);
INSERT INTO lambda_inbox.migration VALUES (1, 'inbox', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (2, 'inbox failure', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (3, 'only the inbox commits', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (4, 'outbox', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (5, 'claim', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (6, 'one shape', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (7, 'outbox places', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (8, 'readers', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (9, 'one flush', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.migration VALUES (10, 'parked', '2024-03-15 12:00:22.550059+00');
INSERT INTO lambda_inbox.outbox VALUES ('01a292e4-d500-768a-a495-8550541685f6', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 2, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:00:23.121811+00', 'waiting', '2024-03-15 12:00:23.121811+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a28dbe-7900-790a-b71b-bf885a3695c8', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 4, 'plain text', '{}', 0, NULL, '2024-03-15 12:00:23.138305+00', 'waiting', '2024-03-15 12:00:23.138305+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2ae93-0380-7acb-a781-15ba5d44a109', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:00:23.146789+00', 'waiting', '2024-03-15 12:00:23.146789+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2afa5-ac00-7e81-beeb-ee3f57449102', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 6, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:00:23.190512+00', 'waiting', '2024-03-15 12:00:23.190512+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2afa5-ac00-754a-84c4-50ed545d8ece', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 8, 'plain text', '{}', 0, NULL, '2024-03-15 12:00:23.226509+00', 'waiting', '2024-03-15 12:00:23.226509+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2afa5-ac00-73d9-aebc-14d55454aea6', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:00:23.24253+00', 'waiting', '2024-03-15 12:00:23.24253+00', 0, NULL, NULL);
SELECT pg_catalog.setval('lambda_inbox.inbox_flush', 1, true);
SELECT pg_catalog.setval('lambda_inbox.inbox_parked_position_seq', 15, true);
SELECT pg_catalog.setval('lambda_inbox.outbox_position', 10, true);
ALTER TABLE ONLY lambda_inbox.inbox_by_time
    ADD CONSTRAINT inbox_by_time_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240229
    ADD CONSTRAINT inbox_by_time_20240229_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240301
    ADD CONSTRAINT inbox_by_time_20240301_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240302
    ADD CONSTRAINT inbox_by_time_20240302_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240303
    ADD CONSTRAINT inbox_by_time_20240303_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240304
    ADD CONSTRAINT inbox_by_time_20240304_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240305
    ADD CONSTRAINT inbox_by_time_20240305_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240306
    ADD CONSTRAINT inbox_by_time_20240306_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240307
    ADD CONSTRAINT inbox_by_time_20240307_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240308
    ADD CONSTRAINT inbox_by_time_20240308_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240309
    ADD CONSTRAINT inbox_by_time_20240309_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240310
    ADD CONSTRAINT inbox_by_time_20240310_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240311
    ADD CONSTRAINT inbox_by_time_20240311_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240312
    ADD CONSTRAINT inbox_by_time_20240312_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240313
    ADD CONSTRAINT inbox_by_time_20240313_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240314
    ADD CONSTRAINT inbox_by_time_20240314_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240315
    ADD CONSTRAINT inbox_by_time_20240315_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240316
    ADD CONSTRAINT inbox_by_time_20240316_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240317
    ADD CONSTRAINT inbox_by_time_20240317_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240318
    ADD CONSTRAINT inbox_by_time_20240318_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240319
    ADD CONSTRAINT inbox_by_time_20240319_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240320
    ADD CONSTRAINT inbox_by_time_20240320_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240321
    ADD CONSTRAINT inbox_by_time_20240321_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240322
    ADD CONSTRAINT inbox_by_time_20240322_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_failure
    ADD CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id);
ALTER TABLE ONLY lambda_inbox.inbox_parked
    ADD CONSTRAINT inbox_parked_pkey PRIMARY KEY (id);
ALTER TABLE ONLY lambda_inbox.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (message_id, source, consumer);
ALTER TABLE ONLY lambda_inbox.inbox_reader
    ADD CONSTRAINT inbox_reader_pkey PRIMARY KEY (consumer, function_name, queue);
ALTER TABLE ONLY lambda_inbox.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (version);
ALTER TABLE ONLY lambda_inbox.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (id);
CREATE INDEX inbox_failure_consumer ON lambda_inbox.inbox_failure USING btree (consumer, failed_at);
CREATE INDEX inbox_parked_due ON lambda_inbox.inbox_parked USING btree (consumer, "position") WHERE (status = 'due'::text);
CREATE INDEX inbox_parked_key ON lambda_inbox.inbox_parked USING btree (key);
CREATE INDEX inbox_parked_message ON lambda_inbox.inbox_parked USING btree (message_id);
CREATE INDEX inbox_parked_order ON lambda_inbox.inbox_parked USING btree (consumer, "position");
CREATE INDEX inbox_parked_running ON lambda_inbox.inbox_parked USING btree (running_until) WHERE (running_until IS NOT NULL);
CREATE INDEX inbox_processed_at ON lambda_inbox.inbox USING btree (consumer, processed_at);
CREATE INDEX outbox_done ON lambda_inbox.outbox USING btree (done_at) WHERE (done_at IS NOT NULL);
CREATE INDEX outbox_due ON lambda_inbox.outbox USING btree (due_at) WHERE (done_at IS NULL);
CREATE INDEX outbox_group ON lambda_inbox.outbox USING btree (destination, group_id, "position") WHERE ((done_at IS NULL) AND ("position" IS NOT NULL));
CREATE INDEX outbox_unordered ON lambda_inbox.outbox USING btree (destination, due_at) WHERE ((done_at IS NULL) AND (status = 'waiting'::text) AND ("position" IS NULL));
CREATE INDEX outbox_unplaced ON lambda_inbox.outbox USING btree ("position") WHERE ("position" < 0);
CREATE INDEX outbox_unsent ON lambda_inbox.outbox USING btree (status, ((error IS NOT NULL)), published_at) WHERE (done_at IS NULL);
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240229_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240301_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240302_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240303_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240304_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240305_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240306_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240307_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240308_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240309_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240310_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240311_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240312_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240313_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240314_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240315_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240316_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240317_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240318_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240319_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240320_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240321_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240322_pkey;
CREATE CONSTRAINT TRIGGER inbox_by_time_commit AFTER INSERT ON lambda_inbox.inbox_by_time DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (lambda_inbox.is_first_row_of_a_claim()) EXECUTE FUNCTION lambda_inbox.refuse_other_commits();
ALTER TABLE lambda_inbox.inbox_by_time ENABLE ALWAYS TRIGGER inbox_by_time_commit;
CREATE CONSTRAINT TRIGGER inbox_commit AFTER INSERT ON lambda_inbox.inbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (lambda_inbox.is_first_row_of_a_claim()) EXECUTE FUNCTION lambda_inbox.refuse_other_commits();
ALTER TABLE lambda_inbox.inbox ENABLE ALWAYS TRIGGER inbox_commit;
CREATE CONSTRAINT TRIGGER outbox_flush AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION lambda_inbox.flush_published();
ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_flush;
CREATE CONSTRAINT TRIGGER outbox_place AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((new."position" < 0)) EXECUTE FUNCTION lambda_inbox.place_published();
ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_place;
