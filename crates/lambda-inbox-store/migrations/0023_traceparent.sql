-- Each run of a handler has another trace. So the attribute traceparent does not make a published message another one.
-- The rest of the function is as in 0013_publish.sql, which describes it.
CREATE OR REPLACE FUNCTION lambda_inbox.publish(
    -- The ARN of a queue or a topic.
    destination text,
    body text,
    -- Texts and numbers.
    attributes jsonb DEFAULT '{}',
    -- FIFO queues and topics need it.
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
    -- Version 4 has the same variant, and random bits in all the places that we keep.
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

    -- Without a fingerprint, a key that is used again would get an old id, and the receiver would skip a new message.
    IF fresh_id IS NOT TRUE AND cause ->> 3 IS NOT NULL THEN
        id := lambda_inbox.outbox_id(cause ->> 0, cause ->> 1, cause ->> 2, decode(cause ->> 3, 'hex'), destination, number);
        PERFORM set_config('inbox.published', (counts || jsonb_build_object(destination, number))::text, true);
    END IF;
    id := coalesce(id, fresh);
    row_id := id;

    -- The trigger of file 7 replaces a negative place during the COMMIT. A serializable transaction takes its place at once,
    -- because what the trigger reads would put it in conflict with all other publishers.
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
    IF EXISTS (
        SELECT FROM lambda_inbox.outbox AS o
        WHERE o.id = id
            AND (o.group_id, o.body, o.attributes - 'traceparent') IS NOT DISTINCT FROM (group_id, body, attributes - 'traceparent')
    ) THEN
        -- A row that a person has skipped stays so. A row that waits is not locked, because a sender may hold it.
        UPDATE lambda_inbox.outbox AS o SET status = 'waiting', due_at = now(), refusals = 0, error = NULL, done_at = NULL
        WHERE o.id = id AND o.status = 'sent';
    ELSE
        -- The receiver gets both under one id, so it reports a mismatch and books nothing twice.
        row_id := fresh;
        INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, trace, position)
        VALUES (row_id, destination, group_id, body, attributes || jsonb_build_object('inbox-id', id), delay_seconds,
            nullif(trace, ''), place);
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (23, 'traceparent') ON CONFLICT DO NOTHING;
