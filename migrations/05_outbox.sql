-- The outbox stores messages for other services in the transaction that publishes them. They are sent after that transaction has committed,
-- and sent again if the outcome of a send is unknown. See docs/guide/outbox.md.
--
-- A handler calls publish(). A sender calls lock_unsent(), sends the messages, and calls note_sent(), all in one transaction.
--
-- After an outage, the planner's statistics still say that no message is waiting, so every plan looks cheap. The functions that search the
-- outbox therefore disable sequential scans, and most also disable sorting. That inflates the estimated costs, so they disable JIT too.

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.outbox') AND attname = 'refusals') THEN
        CREATE SEQUENCE lambda_inbox.outbox_position;

        CREATE TABLE lambda_inbox.outbox (
            -- The ID by which the receiver recognizes the message, as a UUID of version 7.
            id            uuid        NOT NULL,
            -- The ARN of a queue or a topic.
            destination   text        COLLATE "C" NOT NULL,
            group_id      text        COLLATE "C",
            -- The position in its group for a FIFO destination, or else null. A publisher holds a lock on the group until it has
            -- committed, so a later position is never visible before an earlier one.
            position      bigint      DEFAULT nextval('lambda_inbox.outbox_position'),
            body          text        NOT NULL,
            attributes    jsonb       NOT NULL,
            delay_seconds integer     NOT NULL,
            -- X-Ray's trace header.
            trace         text,
            published_at  timestamptz NOT NULL DEFAULT now(),
            -- waiting, parked, sent or skipped. A parked message was refused repeatedly, and waits for an operator.
            status        text        COLLATE "C" NOT NULL DEFAULT 'waiting',
            -- When to try next.
            due_at        timestamptz NOT NULL DEFAULT now(),
            -- How often the destination has refused the message.
            refusals      integer     NOT NULL DEFAULT 0,
            error         text,
            -- When it was sent or skipped.
            done_at       timestamptz,

            CONSTRAINT outbox_pkey PRIMARY KEY (id)
        ) WITH (
            -- Each row is written, updated once and deleted days later.
            autovacuum_vacuum_scale_factor        = 0.02,
            autovacuum_vacuum_insert_scale_factor = 0.05,
            autovacuum_analyze_scale_factor       = 0.02
        );

        -- Finds the unsent messages, oldest due time first.
        CREATE INDEX outbox_due ON lambda_inbox.outbox (due_at) WHERE done_at IS NULL;
        -- Finds the earlier unsent messages of a group.
        CREATE INDEX outbox_group ON lambda_inbox.outbox (destination, group_id, position)
        WHERE done_at IS NULL AND position IS NOT NULL;
        -- For the prune.
        CREATE INDEX outbox_done ON lambda_inbox.outbox (done_at) WHERE done_at IS NOT NULL;
    END IF;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.outbox_salt') IS NULL THEN
        -- The only row makes this database's message IDs unique. A restore must keep it, and a clone must replace it.
        CREATE TABLE lambda_inbox.outbox_salt (
            is_the_row boolean PRIMARY KEY DEFAULT true CHECK (is_the_row),
            salt text NOT NULL
        );
    END IF;
END $$;

-- The trigger that numbers FIFO messages. Such a message is inserted with a negative position, and gets its real position during the
-- COMMIT. Positions must follow the order of the commits, so the trigger locks the groups. All transactions lock them in the same order,
-- so they never deadlock.
--
-- It has the owner's privileges, because publishers may not update positions, and may have switched to another role.
CREATE OR REPLACE FUNCTION lambda_inbox.place_published() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
DECLARE
    mine uuid;
BEGIN
    -- The trigger for a transaction's first row numbers its other rows too.
    IF coalesce((SELECT position FROM lambda_inbox.outbox WHERE id = NEW.id), 0) >= 0 THEN
        RETURN NULL;
    END IF;
    -- Negative positions are never committed, so those that we see are our own.
    PERFORM pg_advisory_xact_lock(lock) FROM (
        SELECT DISTINCT hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0) AS lock
        FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY lock
    ) AS locks;
    FOR mine IN
        SELECT id FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY position DESC
    LOOP
        UPDATE lambda_inbox.outbox SET position = nextval('lambda_inbox.outbox_position') WHERE id = mine;
    END LOOP;
    RETURN NULL;
END $$;

-- The trigger that makes a publishing transaction wait for the disk, so that no sender can send a message that a crash then undoes.
-- It usually runs after the claim's commit trigger. If it runs first, the setting tells that trigger not to skip the wait.
CREATE OR REPLACE FUNCTION lambda_inbox.flush_published() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_catalog.current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM pg_catalog.set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_catalog.set_config('inbox.has_published', 'yes', true);
    RETURN NULL;
END $$;

-- The trigger outbox_place, and the indexes that keep each query independent of how many messages are waiting.
DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_place');
BEGIN
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_place AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.position < 0) EXECUTE FUNCTION lambda_inbox.place_published();
    END IF;
    -- ALWAYS makes it fire even if session_replication_role is 'replica'.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_place;
    END IF;

    IF to_regclass('lambda_inbox.outbox_unplaced') IS NULL THEN
        CREATE INDEX outbox_unplaced ON lambda_inbox.outbox (position) WHERE position < 0;
    END IF;
    -- Finds the unsent messages of each destination that is not FIFO.
    IF to_regclass('lambda_inbox.outbox_unordered') IS NULL THEN
        CREATE INDEX outbox_unordered ON lambda_inbox.outbox (destination, due_at)
        WHERE done_at IS NULL AND status = 'waiting' AND position IS NULL;
    END IF;
    -- Finds the oldest message, the parked messages, and those whose send has failed.
    IF to_regclass('lambda_inbox.outbox_unsent') IS NULL THEN
        CREATE INDEX outbox_unsent ON lambda_inbox.outbox (status, (error IS NOT NULL), published_at) WHERE done_at IS NULL;
    END IF;
END $$;

-- The trigger outbox_flush.
DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_flush');
BEGIN
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_flush AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION lambda_inbox.flush_published();
    END IF;
    -- ALWAYS makes it fire even if session_replication_role is 'replica'.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_flush;
    END IF;
END $$;

-- Advances outbox_position for Rust. RDS Proxy pins a session if the text of a statement uses a sequence, but it does not look into
-- functions. Source: Amazon RDS User Guide, "Avoiding pinning an RDS Proxy".
CREATE OR REPLACE FUNCTION lambda_inbox.next_outbox_position() RETURNS bigint
LANGUAGE sql AS $$
    SELECT pg_catalog.nextval('lambda_inbox.outbox_position')
$$;

-- Returns the ID of the `number`th message that a handler publishes to a destination. The first four arguments identify the message that
-- is being handled. The result must never change, because that message may be processed again by a later release.
--
-- The ID depends on the last hash of the fingerprint, which omits the fields that a resend may change. So a key that is reused for
-- another body gets other IDs. It does not depend on the published body, so a rerun that publishes something else causes a mismatch.
--
-- The ID is formatted as a version 7 UUID, because receivers accept no other kind. It is a hash and contains no real time, so its timestamp
-- begins with ffff, which is after the year 10000. No release stores such a time, so a receiver with the time-ordered layout rejects the
-- message, and `inboxctl reopen` cannot create a partition for it. Publish to such a receiver with `fresh_id`.
--
-- It has the owner's privileges, so that a publisher needs no grant on outbox_salt. The salt is not a secret.
CREATE OR REPLACE FUNCTION lambda_inbox.outbox_id(
    consumer text, source text, message_id text, fingerprint bytea, destination text, number integer
) RETURNS uuid
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    salt text := (SELECT s.salt FROM lambda_inbox.outbox_salt AS s);
    last_hash bytea := substring(fingerprint FROM (octet_length(fingerprint) - 1) / 32 * 32 - 30 FOR 32);
    nul bytea := decode('00', 'hex');
    hash text;
BEGIN
    IF salt IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
            MESSAGE = 'the table outbox_salt is empty, so the message cannot get its id: restore the row, or migrate again';
    END IF;
    -- A text value cannot contain NUL, so different arguments never give the same bytes.
    hash := encode(sha256(
        convert_to(salt, 'UTF8') || nul || convert_to(consumer, 'UTF8') || nul || convert_to(source, 'UTF8') || nul
        || convert_to(message_id, 'UTF8') || nul || convert_to(destination, 'UTF8') || nul || int4send(number) || last_hash
    ), 'hex');
    RETURN 'ffff' || substr(hash, 1, 8) || '7' || substr(hash, 9, 3) || '8' || substr(hash, 12, 15);
END $$;

-- Returns why SQS or SNS would never accept a message, or null. Rust's Outgoing has the same rules, and facts.rs has the sources of the
-- limits. The result never quotes the body or an attribute.
CREATE OR REPLACE FUNCTION lambda_inbox.why_unsendable(
    destination text, body text, attributes jsonb, group_id text, delay_seconds integer, maximum_size integer
) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    is_queue boolean := split_part(destination, ':', 3) = 'sqs';
    is_ordered boolean := right(destination, 5) = '.fifo';
    size_max integer := least(coalesce(maximum_size, CASE WHEN is_queue THEN 1048576 ELSE 262144 END), 1048576);
    how_many integer;
    are_good boolean;
    size bigint;
BEGIN
    IF destination IS NULL OR destination !~ '^arn:[^:]+:(sqs|sns):[^:]+:[^:]+:[^:]+$' THEN
        RETURN format('%L is no destination: write the ARN of an SQS queue or of an SNS topic', left(destination, 200));
    ELSIF is_ordered AND group_id IS NULL THEN
        RETURN format('%s keeps an order, so give the message a group, such as the id of the order', destination);
    ELSIF group_id COLLATE "C" !~ '^[!-~]{1,128}$' THEN
        RETURN 'the name of a group has up to 128 letters, digits and punctuation marks of ASCII, and no blanks';
    ELSIF delay_seconds NOT BETWEEN 0 AND 900 OR delay_seconds > 0 AND (is_ordered OR NOT is_queue) THEN
        RETURN format('a delay of %s seconds is not possible: SQS takes 15 minutes at most, and none for topics and FIFO queues',
            delay_seconds);
    ELSIF jsonb_typeof(attributes) <> 'object' THEN
        RETURN 'the attributes must be a JSON object of names and values';
    END IF;

    SELECT count(*), bool_and(
        jsonb_typeof(value) IN ('string', 'number') AND value <> '""' AND key <> 'inbox-id' AND length(key) <= 256
        AND key COLLATE "C" ~ '^[A-Za-z0-9_-]+([.][A-Za-z0-9_-]+)*$' AND key COLLATE "C" !~* '^(aws|amazon)[.]')
    INTO how_many, are_good FROM jsonb_each(attributes);
    IF how_many > 9 OR NOT are_good THEN
        RETURN 'attributes are texts that are not empty, or numbers; there may be nine besides inbox-id, which the outbox adds; a '
            'name has up to 256 letters and digits of ASCII, _, - and points, no point first, last or twice in a row, and no AWS. '
            'or Amazon. in front';
    END IF;

    -- Postgres writes a space after each colon and comma. The 104 bytes are for the types of ten attributes, and for inbox-id.
    size := octet_length(convert_to(concat(body, attributes), 'UTF8')) - greatest(2 * how_many - 1, 0) + 104;
    IF coalesce(body, '') = '' OR size > size_max THEN
        RETURN format('the body and the attributes have %s bytes; there must be a body, and at most %s bytes in all: put large '
            'content into S3 and send its address, or if the destination takes more, give its maximum message size', size, size_max);
    END IF;
    RETURN NULL;
END $$;

-- Handles a message whose ID is already in the outbox, because its handler runs for a second time. Returns whether that row has the
-- same content, and if so, queues it again if it was sent. The attribute `traceparent` is ignored, because it differs on each run.
--
-- The function has the owner's privileges, so that a tenant's role can publish without being able to read other tenants' messages.
-- It does not check its caller, who must know the message's ID and content, and can only cause a duplicate.
CREATE OR REPLACE FUNCTION lambda_inbox.publish_again(id uuid, group_id text, body text, attributes jsonb) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (
        SELECT FROM lambda_inbox.outbox AS o
        WHERE o.id = $1 AND (o.group_id, o.body, o.attributes - 'traceparent') IS NOT DISTINCT FROM ($2, $3, $4 - 'traceparent')
    ) THEN
        RETURN false;
    END IF;
    -- A row that an operator has skipped stays skipped. A waiting row is not locked, because a sender may hold its lock.
    UPDATE lambda_inbox.outbox AS o SET status = 'waiting', due_at = now(), refusals = 0, error = NULL, done_at = NULL
    WHERE o.id = $1 AND o.status = 'sent';
    RETURN true;
END $$;

-- Stores a message in the caller's transaction, so that it is sent if and only if that transaction commits. The receiver sees `id` as the
-- attribute inbox-id, and a sender finds the row by `row_id`.
--
-- After claim_message() with a fingerprint, the ID comes from outbox_id(). Otherwise, and with `fresh_id`, it is a new UUID of version 7.
CREATE OR REPLACE FUNCTION lambda_inbox.publish(
    -- The ARN of a queue or a topic.
    destination text,
    body text,
    -- The values are strings or numbers.
    attributes jsonb DEFAULT '{}',
    -- Required for FIFO queues and topics.
    group_id text DEFAULT NULL,
    delay_seconds integer DEFAULT 0,
    -- X-Ray's trace header.
    trace text DEFAULT NULL,
    -- For a receiver with the time-ordered layout.
    fresh_id boolean DEFAULT false,
    -- The destination's MaximumMessageSize in bytes, if it is not AWS's default.
    maximum_size integer DEFAULT NULL,
    OUT id uuid,
    OUT row_id uuid
)
LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
    cause json := nullif(current_setting('inbox.cause', true), '');
    counts jsonb := coalesce(nullif(current_setting('inbox.published', true), ''), '{}');
    number integer := coalesce((counts ->> destination)::integer, 0) + 1;
    -- A UUID of version 4 has the same variant, and random bits in all the positions that we keep.
    fresh uuid := lpad(to_hex(floor(1000 * extract(epoch FROM clock_timestamp()))::bigint), 12, '0') || '7'
        || right(replace(gen_random_uuid()::text, '-', ''), 19);
    refusal text;
    place bigint;
BEGIN
    attributes := coalesce(attributes, '{}');
    group_id := nullif(group_id, '');
    delay_seconds := coalesce(delay_seconds, 0);
    refusal := lambda_inbox.why_unsendable(destination, body, attributes, group_id, delay_seconds, maximum_size);
    IF refusal IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = refusal;
    END IF;

    -- Without a fingerprint, a reused key would get an old ID, and the receiver would skip a new message.
    IF fresh_id IS NOT TRUE AND cause ->> 3 IS NOT NULL THEN
        id := lambda_inbox.outbox_id(cause ->> 0, cause ->> 1, cause ->> 2, decode(cause ->> 3, 'hex'), destination, number);
        PERFORM set_config('inbox.published', (counts || jsonb_build_object(destination, number))::text, true);
    END IF;
    id := coalesce(id, fresh);
    row_id := id;

    -- place_published() replaces a negative position during the COMMIT. A serializable transaction takes its position immediately,
    -- because what that trigger reads would put it in conflict with all other publishers.
    IF right(destination, 5) = '.fifo' THEN
        IF current_setting('transaction_isolation') <> 'serializable' AND EXISTS (
            SELECT FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_place' AND tgenabled = 'A'
        ) THEN
            place := -nextval('lambda_inbox.outbox_position');
        ELSE
            PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0));
            place := nextval('lambda_inbox.outbox_position');
        END IF;
    END IF;

    INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
    VALUES (id, destination, group_id, body, attributes, delay_seconds, nullif(trace, ''), place) ON CONFLICT DO NOTHING;
    IF FOUND THEN
        RETURN;
    END IF;

    -- The handled message's key was forgotten or pruned, and the row of its first run is still there.
    IF NOT lambda_inbox.publish_again(id, group_id, body, attributes) THEN
        -- The receiver gets both under one id, so it reports a mismatch instead of processing both.
        row_id := fresh;
        INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
        VALUES (row_id, destination, group_id, body, attributes || jsonb_build_object('inbox-id', id), delay_seconds,
            nullif(trace, ''), place);
    END IF;
END $$;

-- Calls publish() on behalf of one message of a set, so that the ID is the same as after claim_message(). `cause` is a set with only that
-- message, and `earlier` is how many messages it has already published to this destination.
CREATE OR REPLACE FUNCTION lambda_inbox.publish_for(
    consumer text, cause jsonb, earlier integer,
    destination text, body text, attributes jsonb, group_id text, delay_seconds integer, trace text, fresh_id boolean, maximum_size integer,
    OUT id uuid, OUT row_id uuid
)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('inbox.cause', json_build_array(consumer, m.source, m.message_id, encode(m.fingerprint, 'hex'))::text, true),
        set_config('inbox.published', jsonb_build_object(destination, earlier)::text, true)
    FROM lambda_inbox.members_of(cause) AS m;
    SELECT p.id, p.row_id INTO id, row_id
    FROM lambda_inbox.publish(destination, body, attributes, group_id, delay_seconds, trace, fresh_id, maximum_size) AS p;
    PERFORM set_config('inbox.cause', '', true);
END $$;

-- Finds the messages that are due for a destination and that no other sender has locked. Of a FIFO group, it finds only the first message.
-- Returns JSON with these fields:
--
--   ids   Up to 100 IDs for lock_unsent().
--   next  Null if the search has reached the last group. Otherwise pass it as `after`. Once messages are sent, a new search may find more.
CREATE OR REPLACE FUNCTION lambda_inbox.find_unsent(destination text, after text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
DECLARE
    rows_max CONSTANT integer := 100;
    head record;
    ids uuid[] := '{}';
BEGIN
    IF to_regclass('lambda_inbox.outbox') IS NULL THEN
        RETURN json_build_object('ids', ids, 'next', NULL)::text;
    END IF;
    -- Jumps through the index from one group to the next, however long they are.
    FOR step IN 1..rows_max LOOP
        SELECT o.id, o.group_id INTO head FROM lambda_inbox.outbox AS o
        WHERE o.done_at IS NULL AND o.position IS NOT NULL AND o.destination = find_unsent.destination AND o.group_id > coalesce(after, '')
        ORDER BY o.group_id, o.position LIMIT 1;
        after := head.group_id;
        EXIT WHEN NOT FOUND;
        ids := ids || ARRAY(
            SELECT o.id FROM lambda_inbox.outbox AS o
            WHERE o.id = head.id AND (o.status = 'waiting' AND o.due_at <= now()) IS TRUE FOR UPDATE SKIP LOCKED);
    END LOOP;
    -- ANY makes the planner use outbox_unordered. With `=`, it could also choose outbox_due, which covers all destinations.
    ids := ids || ARRAY(
        SELECT o.id FROM lambda_inbox.outbox AS o
        WHERE o.done_at IS NULL AND o.status = 'waiting' AND o.position IS NULL
            AND o.destination = ANY (ARRAY[find_unsent.destination]) AND o.due_at <= now()
        ORDER BY o.destination, o.due_at LIMIT rows_max - cardinality(ids) FOR UPDATE SKIP LOCKED);
    RETURN json_build_object('ids', ids, 'next', after)::text;
END $$;

-- Takes up to 100 IDs, and locks and returns the messages that are due, skipping those that another sender has locked. For a message in
-- a FIFO group, it locks the group's first message, and whoever holds that lock may also send the messages behind it. Returns JSON:
--
--   groups    Lists of messages. Send the messages of a list in order, and stop at the first failure.
--   has_more  Whether the same IDs may find more messages after note_sent().
--   open      The IDs in `transactions` that are still running. Those publishers' messages are not visible yet, but may appear later.
--
-- The server ends a statement or an idle transaction shortly after `time_left`, because a frozen function would otherwise keep its locks.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_unsent(ids uuid[], transactions xid8[], time_left interval) RETURNS text
LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off
SET lock_timeout = '1s' AS $$
DECLARE
    group_rows_max CONSTANT integer := 10;
    -- The bodies must fit a small function's memory.
    bytes_max CONSTANT integer := 4 * 1024 * 1024;
    still_open text[] := ARRAY(SELECT it::text FROM unnest(transactions) AS it WHERE NOT pg_visible_in_snapshot(it, pg_current_snapshot()));
    first_id uuid;
    head record;
    taken record;
    groups json[] := '{}';
    bytes bigint := 0;
    has_more boolean := false;
BEGIN
    PERFORM set_config(name, (1000 * extract(epoch FROM time_left + '10 s'))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    FOR first_id IN
        SELECT (
            SELECT coalesce((
                SELECT e.id FROM lambda_inbox.outbox AS e WHERE e.destination = mine.destination AND e.group_id = mine.group_id
                    AND e.position <= mine.position AND e.done_at IS NULL ORDER BY e.position LIMIT 1), mine.id)
            FROM lambda_inbox.outbox AS mine WHERE mine.id = asked.id)
        FROM unnest(ids) WITH ORDINALITY AS asked (id, place) GROUP BY 1 ORDER BY min(place)
    LOOP
        IF bytes >= bytes_max THEN
            has_more := true;
            EXIT;
        END IF;
        -- A row that another sender has just sent no longer meets the conditions, which Postgres checks again after it has the lock.
        SELECT o.destination, o.group_id, o.position INTO head FROM lambda_inbox.outbox AS o
        WHERE o.id = first_id AND o.status = 'waiting' AND o.due_at <= now() FOR UPDATE SKIP LOCKED;
        CONTINUE WHEN NOT FOUND;

        SELECT count(*) AS count, sum(octet_length(n.body)) AS bytes, json_agg(json_strip_nulls(json_build_object(
            'id', n.id, 'destination', n.destination, 'body', n.body, 'group_id', n.group_id, 'trace', n.trace,
            'deduplication_id', CASE WHEN n.position IS NOT NULL THEN n.id END,
            -- Zero would override the queue's own delay.
            'delay_seconds', CASE WHEN n.position IS NULL THEN nullif(n.delay_seconds, 0) END,
            -- An upper bound of the size that SQS counts, which includes the types of ten attributes, and inbox-id.
            'size', octet_length(convert_to(n.body || n.attributes::text, 'UTF8')) + 104,
            -- A number is a string here, so that it keeps its digits.
            'attributes', (
                SELECT json_object_agg(key, json_build_object(
                    'DataType', CASE jsonb_typeof(value) WHEN 'string' THEN 'String' ELSE 'Number' END, 'StringValue', value #>> '{}'))
                FROM jsonb_each(jsonb_build_object('inbox-id', n.id) || n.attributes))
        )) ORDER BY n.position) AS list INTO taken
        FROM (
            SELECT * FROM lambda_inbox.outbox AS o WHERE o.id = first_id
            UNION ALL (
                SELECT * FROM lambda_inbox.outbox AS o WHERE o.destination = head.destination AND o.group_id = head.group_id
                    AND o.position > head.position AND o.done_at IS NULL ORDER BY o.position LIMIT group_rows_max - 1)
        ) AS n;
        groups := array_append(groups, taken.list);
        bytes := bytes + taken.bytes;
        has_more := has_more OR taken.count = group_rows_max;
    END LOOP;
    RETURN json_build_object('groups', groups, 'has_more', has_more, 'open', still_open)::text;
END $$;

-- Records the result of each send, which is 'sent', 'refused' if the message itself is at fault, or 'failed'. The errors are UTF-8.
-- Returns the comma-separated IDs of the messages that are now parked, which means that they wait for an operator.
--
-- An unsent message is due again after 30 seconds, which is less than the time between two scheduled runs of the relay. That delay is
-- multiplied by the number of refusals, and the fifth refusal parks the message.
CREATE OR REPLACE FUNCTION lambda_inbox.note_sent(ids uuid[], results text[], errors bytea[]) RETURNS text
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    answer record;
    new_status text;
    parked uuid[] := '{}';
BEGIN
    FOR answer IN
        SELECT *, (result = 'refused')::int AS refusals FROM unnest(ids, results, errors) AS answers (id, result, error)
    LOOP
        -- Unlike now(), clock_timestamp() advances during the transaction.
        UPDATE lambda_inbox.outbox AS o SET
            status = CASE
                WHEN answer.result = 'sent' THEN 'sent'
                WHEN answer.result = 'refused' AND o.refusals + 1 >= 5 THEN 'parked'
                ELSE 'waiting' END,
            refusals = o.refusals + answer.refusals,
            error = lambda_inbox.readable(answer.error),
            due_at = clock_timestamp() + interval '30 seconds' * greatest(o.refusals + answer.refusals, 1),
            done_at = CASE WHEN answer.result = 'sent' THEN clock_timestamp() END
        WHERE o.id = answer.id RETURNING o.status INTO new_status;
        IF new_status = 'parked' THEN
            parked := parked || answer.id;
        END IF;
    END LOOP;
    RETURN array_to_string(parked, ',');
END $$;

-- Returns JSON with the number of parked messages and the age of the oldest unsent message, or 0, across all destinations.
CREATE OR REPLACE FUNCTION lambda_inbox.outbox_backlog() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'
SET enable_seqscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
BEGIN
    IF to_regclass('lambda_inbox.outbox') IS NULL THEN
        RETURN json_build_object('parked', 0, 'oldest_seconds', 0)::text;
    END IF;
    RETURN json_build_object(
        'parked', (
            SELECT count(*) FROM (
                SELECT FROM lambda_inbox.outbox WHERE done_at IS NULL AND status = 'parked' ORDER BY error IS NOT NULL, published_at) AS parked),
        'oldest_seconds', (
            SELECT coalesce(date_part('epoch', now() - min(published_at)), 0)
            FROM unnest(ARRAY['waiting', 'parked']) AS wanted, unnest(ARRAY[true, false]) AS has_failed, LATERAL (
                SELECT published_at FROM lambda_inbox.outbox WHERE done_at IS NULL AND status = wanted AND (error IS NOT NULL) = has_failed
                ORDER BY published_at LIMIT 1) AS first)
    )::text;
END $$;
