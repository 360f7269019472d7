-- Sets. A bulk handler in Node or Python claims several messages, called a set, in one transaction. See docs/guide/scaling.md.

-- Converts a set to rows. A set is a JSON array with an array for each message: its ID, its source, its fingerprint in hexadecimal, its
-- send time in milliseconds, and the ID of its delivery. The last two may be null.
CREATE OR REPLACE FUNCTION lambda_inbox.members_of(messages jsonb)
RETURNS TABLE (place bigint, message_id text, source text, fingerprint bytea, sent_at timestamptz, delivery text)
LANGUAGE sql STABLE AS $$
    SELECT place, lambda_inbox.stored_id(it ->> 0), it ->> 1, decode(it ->> 2, 'hex'), to_timestamp((it ->> 3)::float8 / 1000), it ->> 4
    FROM jsonb_array_elements(messages) WITH ORDINALITY AS listed (it, place)
    -- This keeps the planner from recomputing a column for each of its uses.
    OFFSET 0
$$;

-- Like claim_message(), but claims all messages of a set or none. Returns the transaction's ID, which prove() needs. Returns null if a
-- key has already committed or is in the set twice, and the caller then rolls back and calls look_up_set().
CREATE OR REPLACE FUNCTION lambda_inbox.claim_set(consumer text, messages jsonb, time_left interval, wait interval) RETURNS text
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    head record;
    transaction_id text;
    lock_timeout text;
    inserted bigint;
BEGIN
    -- Each language inserts keys in this order, so two sets that overlap wait for each other and do not deadlock.
    SELECT m.*, (
        btrim(m.message_id) <> '' AND btrim(m.source) <> ''
        AND octet_length(m.message_id) <= 512 AND octet_length(m.source) <= 512
        AND octet_length(m.fingerprint) > 1 AND octet_length(m.fingerprint) % 32 = 1
        AND (m.source = 'sqs' OR m.message_id NOT LIKE '%000000000000%'
            OR m.message_id !~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$')
    ) IS TRUE AS is_valid
    INTO head FROM lambda_inbox.members_of(messages) AS m ORDER BY is_valid, m.source COLLATE "C", m.message_id COLLATE "C" LIMIT 1;
    IF head.is_valid IS NOT TRUE THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give one or more messages, each with a message_id and a source as claim() takes them, and with a '
                'fingerprint of one byte and hashes of 32 bytes';
    END IF;

    -- The first claim sets the transaction's timeouts, and makes its COMMIT require prove().
    transaction_id := lambda_inbox.claim_message(
        $1, head.message_id, head.source, head.fingerprint, head.sent_at, head.delivery, time_left, wait, 'processed', false);
    IF transaction_id IS NULL THEN
        RETURN NULL;
    END IF;

    -- The ID of a published message must not depend on which message is first in the set.
    PERFORM set_config('inbox.cause', '', true);
    lock_timeout := current_setting('lock_timeout');
    PERFORM set_config('lock_timeout', greatest(1, 1000 * extract(epoch FROM wait))::int::text, true);
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    SELECT $1, m.source, m.message_id, m.sent_at, 'processed', m.fingerprint, nullif(m.delivery, m.message_id)
    FROM lambda_inbox.members_of(messages) AS m WHERE m.place <> head.place ORDER BY m.source COLLATE "C", m.message_id COLLATE "C"
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    GET DIAGNOSTICS inserted = ROW_COUNT;
    PERFORM set_config('lock_timeout', lock_timeout, true);
    RETURN CASE WHEN inserted + 1 = jsonb_array_length(messages) THEN transaction_id END;
END $$;

-- Returns the first letter of look_up()'s result for each message of a set. has_committed() explains the planner settings.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up_set(consumer text, messages jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    letters text;
BEGIN
    -- This fails if the transaction has written, because it could then see keys that have not committed.
    PERFORM lambda_inbox.has_committed($1, '', 'sqs');
    SELECT string_agg(coalesce((
        -- The fingerprint of a key that was committed with one flush has an extra byte, so look_up() handles that key.
        SELECT CASE WHEN i.fingerprint = m.fingerprint THEN 'd'
            ELSE left(lambda_inbox.look_up($1, m.message_id, m.source, m.fingerprint), 1) END
        FROM lambda_inbox.inbox AS i
        WHERE i.message_id BETWEEN m.message_id AND m.message_id AND i.source = m.source AND i.consumer = (SELECT $1) ORDER BY i.message_id
    ), 'n'), '' ORDER BY m.place)
    INTO letters FROM lambda_inbox.members_of(messages) AS m;
    IF current_setting('synchronous_standby_names') <> '' AND strpos(letters, 'd') > 0 THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN letters;
END $$;
