-- What the packages for Node and Python need to send the messages that they have published. Call both functions in one
-- transaction, and send in between. They take the same locks as the relay, so the two never have the same row.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. It
-- locks no table.
--
-- After an outage the statistics still say that nothing waits, and every plan looks cheap. The functions' settings leave
-- Postgres no choice but the indexes. They make plans look expensive, which would start the compiler.

-- Locks the rows with these ids that are due. For a row of a FIFO group it locks the group's first row, and whoever holds that
-- lock may send the rows behind it too. It skips what another sender has locked. Give it up to 100 ids.
--
-- Returns a JSON object:
--   groups    lists of rows. Send the rows of a list one after the other, and stop at the first failure.
--   has_more  whether the same ids may find more, once these rows are noted.
--   open      those of the publishers' transactions that had not ended, so that their rows may still come.
--
-- The server ends the transaction a little after time_left, because a frozen function would keep its locks.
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
            -- What SQS counts, at most: the types of ten attributes too, and the attribute with the id.
            'size', octet_length(convert_to(n.body || n.attributes::text, 'UTF8')) + 104,
            -- A number is text here, so that it keeps its digits.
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

-- Notes what became of rows from lock_unsent(). Each result is 'sent', 'refused' if the message itself is at fault, or 'failed'.
-- The errors are in UTF-8. Returns the ids of the rows that are parked now, with commas between them.
--
-- A row that was not sent is due again after 30 seconds, which is less than the time between two scheduled runs. One that was
-- refused waits as many times as long, and the fifth refusal parks it. The relay has the same rule.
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
        -- The clock goes on during the transaction, and now() does not.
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

-- The grants on the table outbox decide who may send.
GRANT EXECUTE ON FUNCTION lambda_inbox.lock_unsent(uuid[], xid8[], interval), lambda_inbox.note_sent(uuid[], text[], bytea[]) TO PUBLIC;

INSERT INTO lambda_inbox.migration (version, description) VALUES (14, 'send outbox') ON CONFLICT DO NOTHING;
