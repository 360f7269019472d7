-- What the packages for Node and Python need to compare bodies, to run a message's transaction, and to write the failure log.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. It
-- locks no table. claim() stays as it is and calls none of these, because a role may lack the right to run them.
--
-- No text has a backslash, because the caller's standard_conforming_strings decides what that means.

-- Like claim() in file 5, and stores the fingerprint of the body: a version byte and hashes of 32 bytes, or null for none.
-- Returns the transaction's id, or null if the key has committed before. Then the transaction cannot commit.
--
-- The transaction can commit only after prove(). With caller_commits, any later query can commit it, as after claim(). Two
-- zero bytes behind the hashes tell the trigger so. They are too short for a hash, so a comparison skips them.
--
-- If another delivery holds the key for longer than `wait`, the error is lock_not_available.
CREATE OR REPLACE FUNCTION lambda_inbox.claim_message(
    consumer text, message_id text, source text, fingerprint bytea, sent_at timestamptz, delivery text,
    time_left interval, wait interval, status text, caller_commits boolean
) RETURNS text
LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    id text := lambda_inbox.stored_id($2);
    lock_timeout text := coalesce(nullif(current_setting('lock_timeout'), '0'), '5s');
    hashes bytea := CASE WHEN octet_length($4) > 1 THEN $4 END;
    -- A row without a hash has the version 0. The trigger goes by the length: with one byte the caller commits, with four it does not.
    stored bytea := CASE WHEN caller_commits THEN coalesce(hashes || decode('0000', 'hex'), decode('00', 'hex'))
        ELSE coalesce(hashes, decode('00000000', 'hex')) END;
BEGIN
    -- Perhaps it is this very message, in a transaction that an earlier delivery has left open: with its work.
    IF current_setting('inbox.claimed', true) <> '' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_state',
            MESSAGE = 'this transaction has claimed a message before: give each delivery a transaction, end it also after an '
                'error, and if several run at once, give each a connection of its own';
    ELSIF $1 !~ '^[A-Za-z0-9_.:/-]{1,128}$' OR least(length(btrim(id)), length(btrim($3))) = 0
        OR greatest(octet_length(id), octet_length($3)) > 512 OR octet_length($4) % 32 <> 1 OR $9 NOT IN ('processed', 'ignored')
    THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'give consumer, message_id and source as claim() takes them, a fingerprint of one byte and hashes of 32 '
                'bytes, and the status processed or ignored';
    -- The same test as in claim().
    ELSIF $3 <> 'sqs' AND id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
            MESSAGE = 'message_id is an all-zero UUID, which does not tell messages apart: let the producer set a new id for '
                'each event, and claim this message by its MessageId';
    END IF;

    -- An empty inbox.has_rows makes the trigger look at our row, whatever the transaction has written before. publish() makes
    -- its ids from inbox.cause.
    PERFORM set_config('inbox.claimed', concat_ws(' ', $1, $3, id), true), set_config('inbox.has_rows', '', true),
        set_config('inbox.claimed_at', extract(epoch FROM statement_timestamp())::text, true),
        set_config('inbox.cause', json_build_array($1, $3, id, encode(hashes, 'hex'))::text, true),
        set_config('lock_timeout', greatest(1, 1000 * extract(epoch FROM wait))::int::text, true);
    INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, status, fingerprint, transport_message_id)
    VALUES ($1, $3, id, $5, $9, stored, nullif(delivery, id))
    ON CONFLICT (message_id, source, consumer) DO NOTHING;
    IF NOT FOUND THEN
        -- The trigger refuses to commit this row, and so whatever else the transaction does.
        INSERT INTO lambda_inbox.inbox (consumer, source, message_id, status, fingerprint)
        VALUES ($1, 'duplicate', pg_current_xact_id()::text, 'duplicate', decode('00', 'hex'));
        PERFORM set_config('inbox.claimed', '', true);
        id := NULL;
    END IF;

    PERFORM set_config('lock_timeout', lock_timeout, true);
    PERFORM set_config(name, (1000 * extract(epoch FROM greatest(
            least(nullif(current_setting(name)::interval, '0'), time_left), '1 ms')))::int::text, true)
    FROM unnest(ARRAY['statement_timeout', 'idle_in_transaction_session_timeout']) AS name;
    RETURN CASE WHEN id IS NOT NULL THEN pg_current_xact_id()::text END;
END $$;

-- Fails unless the open transaction is still the one of claim_message(), and lets it commit. If the COMMIT is in the same query
-- and the query succeeds, the claim has committed. Otherwise only look_up() can tell.
--
-- With looks_for_writes it answers 'wrote' if the transaction has written to a table that is not the inbox's, and else 'nothing'.
CREATE OR REPLACE FUNCTION lambda_inbox.prove(transaction_id text, looks_for_writes boolean) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_current_xact_id_if_assigned()::text IS DISTINCT FROM coalesce(transaction_id, '') THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'the transaction of the claim has ended before the handler returned: remove the handler''s own COMMIT or '
                'ROLLBACK';
    END IF;
    PERFORM set_config('inbox.proven', transaction_id, true);
    IF NOT looks_for_writes THEN
        RETURN 'proven';
    ELSIF EXISTS (
        SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
        WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
            AND relkind IN ('r', 'p', 'f', 'm') AND relation <> 'lambda_inbox.inbox'::regclass
            AND relation IS DISTINCT FROM to_regclass('lambda_inbox.outbox')
    ) THEN
        RETURN 'wrote';
    END IF;
    RETURN 'nothing';
END $$;

-- Like has_committed(), and compares the bodies: 'new', 'duplicate' or 'mismatch'. Two fingerprints agree if they share a
-- hash. We cannot compare a row without a hash, or one of another version, so it is a duplicate. Rust's Fingerprint has the same rule.
CREATE OR REPLACE FUNCTION lambda_inbox.look_up(consumer text, message_id text, source text, fingerprint bytea) RETURNS text
LANGUAGE plpgsql STABLE AS $$
#variable_conflict use_column
DECLARE
    stored bytea;
BEGIN
    IF NOT lambda_inbox.has_committed($1, $2, $3) THEN
        RETURN 'new';
    END IF;
    -- The sub-select hides the name. If the planner's statistics lack it, it would read all keys of the consumer.
    SELECT i.fingerprint INTO stored FROM lambda_inbox.inbox AS i
    WHERE i.message_id = lambda_inbox.stored_id($2) AND i.source = $3 AND i.consumer = (SELECT $1);
    IF octet_length($4) > 32 AND substring(stored FOR 1) = substring($4 FOR 1) AND NOT EXISTS (
        SELECT FROM generate_series(2, octet_length($4) - 31, 32) AS ours, generate_series(2, octet_length(stored) - 31, 32) AS theirs
        WHERE substring($4 FROM ours FOR 32) = substring(stored FROM theirs FOR 32)
    ) THEN
        RETURN 'mismatch';
    END IF;
    RETURN 'duplicate';
END $$;

-- Adds a row to the failure log. Texts from a message come as UTF-8, because the database's encoding may lack their characters.
CREATE OR REPLACE FUNCTION lambda_inbox.log_failure(
    consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer
) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO lambda_inbox.inbox_failure (consumer, source, message_id, transport_message_id, outcome, sqlstate, error, receive_count)
    VALUES ($1, lambda_inbox.readable($2), lambda_inbox.readable($3), lambda_inbox.readable($4), $5, $6, lambda_inbox.readable($7), $8);
END $$;

-- Runs when a transaction with a claim commits: see files 3, 6 and 9.
CREATE OR REPLACE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
LANGUAGE plpgsql AS $$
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
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()::text) > 0
        OR current_setting('inbox.proven', true) = pg_current_xact_id()::text AND NEW.status <> 'duplicate'
    THEN
        RETURN NULL;
    ELSIF octet_length(NEW.fingerprint) <> 1 AND octet_length(NEW.fingerprint) % 32 <> 3 THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            CONSTRAINT = 'only_the_inbox_commits',
            MESSAGE = 'the inbox commits after the handler returns: remove the handler''s own COMMIT; in SET '
                'CONSTRAINTS name your constraints instead of ALL';
    -- The others are rows that the caller commits: those of claim(), and those of claim_message() with caller_commits.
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
    IF current_query() ~* '^([[:space:]]|--[^[:cntrl:]]*[[:cntrl:]]|/[*]([^*]|[*]+[^*/])*[*]+/)*(call|do|begin|start)[[:>:]]'
        OR current_query() ~* ';[[:space:]]*(commit|end)[[:space:];]*$'
    THEN
        IF EXISTS (
            SELECT FROM pg_locks JOIN pg_class ON pg_class.oid = relation
            WHERE pid = pg_backend_pid() AND mode IN ('RowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
                AND relkind IN ('r', 'p', 'f', 'm') AND relpersistence <> 't' AND relation <> TG_RELID
        ) THEN
            RETURN NULL;
        END IF;
        -- A procedure with nothing to do looks the same as one that leaves the work to its caller. If the second could commit,
        -- a crash before the work would lose the message. A NOTIFY cannot be seen from here.
        RAISE EXCEPTION USING
            ERRCODE = 'no_active_sql_transaction',
            MESSAGE = 'claim() was called outside of a transaction that an earlier query began, and no table was written, so '
                'the key might be stored without the effect: call it after BEGIN, and send BEGIN and COMMIT as queries of '
                'their own; or do not claim a message if there is nothing to do';
    END IF;
    RAISE EXCEPTION USING
        ERRCODE = 'no_active_sql_transaction',
        MESSAGE = 'claim() was called outside of a transaction, so the key would be stored without the effect: call it '
            'after BEGIN, on the same connection';
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (12, 'claim message') ON CONFLICT DO NOTHING;
