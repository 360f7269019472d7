-- Publishing for every language, and the rule for the ids of published messages. See docs/guide/outbox.md.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. It
-- locks no table that consumers write.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

DO $$
BEGIN
    -- Not with IF NOT EXISTS, which prints a notice in each run.
    IF to_regclass('lambda_inbox.outbox_salt') IS NULL THEN
        -- One row. It gives each database ids of its own. A restore must keep it, and the owner of a clone must replace it.
        CREATE TABLE lambda_inbox.outbox_salt (
            is_the_row boolean PRIMARY KEY DEFAULT true CHECK (is_the_row),
            salt text NOT NULL
        );
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (13, 'publish') ON CONFLICT DO NOTHING;

-- The salt is not random, so that a backup from before this migration gets the same salt when it is migrated again. That holds
-- only if the backup has the table migration, which tables made by hand from files 1 to 5 lack. The schema's name tells apart two
-- schemas that one transaction has installed.
INSERT INTO lambda_inbox.outbox_salt (salt)
SELECT to_char(min(installed_on) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US ') || (
    SELECT nspname FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = 'lambda_inbox.outbox_salt'::regclass)
FROM lambda_inbox.migration
HAVING NOT EXISTS (SELECT FROM lambda_inbox.outbox_salt);

-- The id of the publication with this number that a handler makes to this destination. The first four arguments are those of
-- the handled message. The result must never change, because a message may run again under a later release.
--
-- The last hash of the fingerprint counts, which is the one without the fields that may differ. So a key that is used again for
-- another body gets other ids. The published body does not count, so a rerun that publishes something else is a mismatch.
--
-- Receivers accept only a UUID of version 7. Ours begins with ffff, which is a time after the year 10000. Each release stores no
-- such time, so a time-ordered receiver refuses the message, and `inboxctl reopen` cannot make a partition for it.
--
-- It has the owner's rights, so that roles from before this migration need no new grant. The salt is no secret.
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
    -- No text can hold a NUL, so other values never give the same bytes.
    hash := encode(sha256(
        convert_to(salt, 'UTF8') || nul || convert_to(consumer, 'UTF8') || nul || convert_to(source, 'UTF8') || nul
        || convert_to(message_id, 'UTF8') || nul || convert_to(destination, 'UTF8') || nul || int4send(number) || last_hash
    ), 'hex');
    RETURN 'ffff' || substr(hash, 1, 8) || '7' || substr(hash, 9, 3) || '8' || substr(hash, 12, 15);
END $$;

-- Says why SQS or SNS would never take a message, or returns null. Rust's Outgoing has the same rules, and the numbers are those
-- of facts.rs. No answer quotes the body or an attribute.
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

    -- Postgres writes a blank after each colon and comma. The 104 bytes are for the types of ten attributes, and for inbox-id.
    size := octet_length(convert_to(concat(body, attributes), 'UTF8')) - greatest(2 * how_many - 1, 0) + 104;
    IF coalesce(body, '') = '' OR size > size_max THEN
        RETURN format('the body and the attributes have %s bytes; there must be a body, and at most %s bytes in all: put large '
            'content into S3 and send its address, or if the destination takes more, give its maximum message size', size, size_max);
    END IF;
    RETURN NULL;
END $$;

-- Stores a message in the caller's transaction. It is sent if and only if that commits. The receiver sees `id` as the attribute
-- inbox-id. A sender finds the row by `row_id`.
--
-- After claim_message() with a fingerprint, the id is that of outbox_id(). Otherwise, and with fresh_id, it is a new UUID of
-- version 7 with today's time.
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
        WHERE o.id = id AND (o.group_id, o.body, o.attributes) IS NOT DISTINCT FROM (group_id, body, attributes)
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

-- The grants on the table outbox decide who may publish.
GRANT EXECUTE ON FUNCTION
    lambda_inbox.outbox_id(text, text, text, bytea, text, integer),
    lambda_inbox.why_unsendable(text, text, jsonb, text, integer, integer),
    lambda_inbox.publish(text, text, jsonb, text, integer, text, boolean, integer)
TO PUBLIC;
