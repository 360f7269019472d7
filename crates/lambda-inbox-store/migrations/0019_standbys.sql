-- A row can be visible while no synchronous standby has it: its COMMIT was waiting for one, and then the session was ended or
-- cancelled, or the server restarted. A failover would lose that row. So if the server has synchronous standbys, each function on
-- whose answer a message is acknowledged calls flush() when it finds a row. Its transaction's COMMIT then waits for them.
--
-- look_up() does so through has_committed(). The claims cannot, because the transaction of a duplicate rolls back. Their
-- callers ask one of these functions afterwards.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. It
-- locks no table.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

-- Whether a message has been processed: see files 5, 6 and 9. If it has, its key is on disk and on the synchronous standbys once
-- this query has committed.
CREATE OR REPLACE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs')
RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
DECLARE
    has_flushed boolean := coalesce(current_setting('inbox.has_flushed', true) = 'yes', false);
    needs_flush boolean;
BEGIN
    -- The flush for an earlier key has given the transaction an id, too. Only the trigger sets inbox.has_rows, and it may be off.
    IF pg_current_xact_id_if_assigned() IS NOT NULL
        AND (NOT has_flushed OR current_setting('inbox.has_rows', true) = 'yes' OR current_setting('inbox.claimed', true) <> '')
    THEN
        RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction',
            MESSAGE = 'has_committed() was asked in a transaction that is still open, and cannot know whether it will '
                'commit: ask outside of it. If there should be none, a COMMIT is missing';
    -- The same test as in claim(). A function for it would need a grant that roles may lack.
    ELSIF has_committed.source <> 'sqs'
        AND has_committed.message_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$'
    THEN
        RETURN false;
    END IF;
    SELECT octet_length(i.fingerprint) % 32 = 2 OR current_setting('synchronous_standby_names') <> ''
    INTO needs_flush FROM lambda_inbox.inbox AS i
    WHERE i.message_id = lambda_inbox.stored_id(has_committed.message_id)
        AND i.source = has_committed.source
        -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
        AND i.consumer = (SELECT has_committed.consumer);
    IF needs_flush AND NOT has_flushed THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $$;

-- The first letter of what look_up() answers, for each message of a set.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up_set(consumer text, messages jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    letters text;
BEGIN
    -- It fails if the transaction has written, and so could see keys that have not committed.
    PERFORM lambda_inbox.has_committed($1, '', 'sqs');
    SELECT string_agg(coalesce((
        -- A key that is marked for one flush has a byte more, and so goes to look_up().
        SELECT CASE WHEN i.fingerprint = m.fingerprint THEN 'd'
            ELSE left(lambda_inbox.look_up($1, m.message_id, m.source, m.fingerprint), 1) END
        FROM lambda_inbox.inbox AS i
        -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
        WHERE i.message_id = m.message_id AND i.source = m.source AND i.consumer = (SELECT $1)
    ), 'n'), '' ORDER BY m.place)
    INTO letters FROM lambda_inbox.members_of(messages) AS m;
    IF current_setting('synchronous_standby_names') <> '' AND strpos(letters, 'd') > 0 THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN letters;
END $$;

-- As in file 17. The source may forget a record that is stored, parked or due.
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

INSERT INTO lambda_inbox.migration (version, description) VALUES (19, 'standbys') ON CONFLICT DO NOTHING;
