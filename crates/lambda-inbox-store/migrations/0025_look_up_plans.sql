-- Keeps key look-ups on the primary key. PL/pgSQL caches a plan until the next ANALYZE, and a plan that was made for a tiny table reads
-- the whole table, or all of a consumer's keys through inbox_processed_at. The results are the same as in files 12 and 19.
--
-- Each look-up orders by message_id with sorting disabled, and only the primary key provides that order, whether it starts with
-- message_id or with consumer. The look-ups use BETWEEN, because with `=` the planner would drop the ORDER BY. JIT is disabled, because
-- a sort that cannot be avoided gets a cost that would trigger it. The sub-selects hide the values from the planner, which would
-- otherwise find a custom plan cheaper than the cached one, and plan every call again.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again.

-- Returns whether a message has been processed. If it has, its key is on disk and on the synchronous standbys once this query has
-- committed.
CREATE OR REPLACE FUNCTION lambda_inbox.has_committed(consumer text, message_id text, source text DEFAULT 'sqs')
RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    has_flushed boolean := coalesce(current_setting('inbox.has_flushed', true) = 'yes', false);
    wanted_id text;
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
    wanted_id := lambda_inbox.stored_id($2);
    SELECT octet_length(i.fingerprint) % 32 = 2 OR current_setting('synchronous_standby_names') <> ''
    INTO needs_flush FROM lambda_inbox.inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF needs_flush AND NOT has_flushed THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN needs_flush IS NOT NULL;
END $$;

-- Like has_committed(), but also compares the bodies, and returns 'new', 'duplicate' or 'mismatch'. Two fingerprints match if they share
-- a hash. A row without a hash, or with a hash of another version, counts as a duplicate. Rust's Fingerprint has the same rule.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up(consumer text, message_id text, source text, fingerprint bytea) RETURNS text
LANGUAGE plpgsql STABLE SET enable_sort = off SET jit = off AS $$
#variable_conflict use_column
DECLARE
    wanted_id text;
    stored bytea;
BEGIN
    IF NOT lambda_inbox.has_committed($1, $2, $3) THEN
        RETURN 'new';
    END IF;
    wanted_id := lambda_inbox.stored_id($2);
    SELECT i.fingerprint INTO stored FROM lambda_inbox.inbox AS i
    WHERE i.message_id BETWEEN (SELECT wanted_id) AND (SELECT wanted_id) AND i.source = $3 AND i.consumer = (SELECT $1)
    ORDER BY i.message_id;
    IF octet_length($4) > 32 AND substring(stored FOR 1) = substring($4 FOR 1) AND NOT EXISTS (
        SELECT FROM generate_series(2, octet_length($4) - 31, 32) AS ours, generate_series(2, octet_length(stored) - 31, 32) AS theirs
        WHERE substring($4 FROM ours FOR 32) = substring(stored FROM theirs FOR 32)
    ) THEN
        RETURN 'mismatch';
    END IF;
    RETURN 'duplicate';
END $$;

-- Returns the first letter of look_up()'s result for each message of a set.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up_set(consumer text, messages jsonb) RETURNS text
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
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
        WHERE i.message_id BETWEEN m.message_id AND m.message_id AND i.source = m.source AND i.consumer = (SELECT $1) ORDER BY i.message_id
    ), 'n'), '' ORDER BY m.place)
    INTO letters FROM lambda_inbox.members_of(messages) AS m;
    IF current_setting('synchronous_standby_names') <> '' AND strpos(letters, 'd') > 0 THEN
        PERFORM lambda_inbox.flush(), set_config('inbox.has_flushed', 'yes', true);
    END IF;
    RETURN letters;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (25, 'look-up plans') ON CONFLICT DO NOTHING;
