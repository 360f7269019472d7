-- Records the calls that `once` makes to other services. The caller commits an attempt on a second connection, makes the call, and
-- commits its result. A row without a result therefore means that the service may or may not have acted.
--
-- A *run* is one execution of a handler, and is identified by the ID of its message's transaction. A run must *reach* every call that
-- its message has made, by passing it to begin_call(), before it starts a new call or commits. Otherwise a retry that takes another
-- path would charge a second provider, or commit without the charge. Numbering the calls and checking only at the COMMIT were rejected,
-- because both still repeat calls.
--
-- We look up a message's calls by the primary key, because building another index in a migration would block calls. Those without an ID
-- all use default_call_id(). For the others, the table has two kinds of bookkeeping rows, whose `name` is empty and which reuse columns:
--
--   A header  Each begin_call() updates its message's newest header. Its `result` caches how many calls the run in `reached_by` has yet
--             to reach, so that they aren't counted again for every call. Its `check_after_seconds` counts the row's updates.
--   A link    There is one for each call with an ID. Its `linked_id` and `scope` are that call's ID and name.
--
-- The functions run with the owner's privileges, so that existing roles need no new grants. A role that may insert keys may record
-- calls, and a role that may delete keys may list, resolve and prune them.
--
-- Most of the functions disable sequential scans, because a plan that was cached for a tiny table would otherwise read all rows after the
-- table has grown.

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call') IS NULL THEN
        CREATE TABLE lambda_inbox.inbox_call (
            consumer text COLLATE "C" NOT NULL,
            name text COLLATE "C" NOT NULL,
            id text COLLATE "C" NOT NULL,
            -- The caller chooses this ID, so that it can repeat a query whose response was lost.
            attempt uuid NOT NULL,
            started_at timestamptz NOT NULL,
            -- Until the attempt is this old, its call may still be running.
            check_after_seconds float8 NOT NULL,
            -- The service's reference, such as a charge ID. It is null while the outcome is unknown.
            result text,
            -- When the result was last stored, resolved or returned. Its retention counts from this time. While the call blocks a
            -- message, this is 'infinity', so that the prune keeps the call and an index finds it.
            used_at timestamptz,
            -- `text`, `json`, or `missing` if the result is empty because it could not be stored. If the kind is null,
            -- an earlier release has stored the result, and only the handler knows whether it is text or JSON.
            result_kind text,
            -- The scope of the message's key, such as a tenant. It is null unless the key strategy reads it from the message.
            scope text COLLATE "C",
            -- The fingerprint of the call's request. A record without one matches any request.
            request_hash bytea,
            -- The key of the message that made the call. Both columns are null if a release before 0.3 made it.
            message_source text COLLATE "C",
            message_id text COLLATE "C",
            -- Whether the call or its check wrote in the message's transaction. A retry would skip that write, so it must fail.
            has_written boolean NOT NULL DEFAULT false,
            -- The latest run of its own message that has reached the call.
            reached_by xid8,
            -- True if the call is independent, or an operator has accepted that its message skips it. Otherwise it is null.
            may_skip boolean,
            -- Why the call has made a message fail: 'changed', 'wrote' or 'skipped'.
            block_reason text,
            -- The ID that a later release of the handler has given to this call, which was made without one. The row keeps its own
            -- `id`, so that it is still found after a rollback. It is empty if no ID may use the call. For links, see above.
            linked_id text COLLATE "C",
            PRIMARY KEY (id, name, consumer)
        ) WITH (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.02);
        CREATE INDEX inbox_call_attempt ON lambda_inbox.inbox_call (attempt) WHERE result IS NULL;
        CREATE INDEX inbox_call_unknown ON lambda_inbox.inbox_call (consumer, started_at) WHERE result IS NULL;
        CREATE INDEX inbox_call_used_at ON lambda_inbox.inbox_call (consumer, used_at) WHERE used_at IS NOT NULL;
    END IF;
END $$;

-- calls_of_message() is only slower without this index. So we don't build it on a table of more than 32 MB, where it would block calls
-- for long enough to lose their results. The statement that builds it concurrently is in docs/upgrading-older-releases.md.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_call_message') IS NULL AND pg_relation_size('lambda_inbox.inbox_call') <= 32 * 1024 * 1024 THEN
        CREATE INDEX inbox_call_message ON lambda_inbox.inbox_call (message_id) WHERE message_id IS NOT NULL;
    END IF;
END $$;

-- Returns the ID of a message's calls that have none of their own: `key:SOURCE#MESSAGE_ID`. A # in the source is escaped, so that
-- different keys never give the same ID. This format must never change, because stored calls are found by it.
CREATE OR REPLACE FUNCTION lambda_inbox.default_call_id(source text, id text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT 'key:' || replace(replace(source, '%', '%25'), '#', '%23') || '#' || lambda_inbox.stored_id(id)
$$;

-- Returns the prefix of the IDs of a message's headers and links. It is a hash, because a key may be personal data, and may be the start of another key.
CREATE OR REPLACE FUNCTION lambda_inbox.call_prefix(source text, id text) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN 'key:#' || left(encode(sha256(convert_to(lambda_inbox.default_call_id(source, id), 'UTF8')), 'hex'), 32);
END $$;

-- Lists the consumers that have calls, by jumping through two indexes. It goes backwards, because the prune's dead rows come first.
CREATE OR REPLACE FUNCTION lambda_inbox.consumers_with_calls() RETURNS SETOF text
LANGUAGE sql STABLE SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
    WITH RECURSIVE consumers (name) AS (
        -- This sorts after every valid name.
        SELECT '~' COLLATE "C"
        UNION ALL SELECT greatest(
            (SELECT consumer FROM lambda_inbox.inbox_call WHERE used_at IS NOT NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1),
            (SELECT consumer FROM lambda_inbox.inbox_call WHERE result IS NULL AND consumer < consumers.name ORDER BY consumer DESC LIMIT 1))
        FROM consumers WHERE name IS NOT NULL
    )
    SELECT name FROM consumers WHERE name < '~'
$$;

-- Sets the consumer's bit in the sequence inbox_callers, before its first call. Consumers whose bit is clear have no calls, so their
-- messages skip the search for them. A sequence is read much faster than a table, and no snapshot hides its changes. If two names have
-- the same bit, the only cost is that search. The receive count cannot replace this, because a resend or a redrive starts at one.
CREATE OR REPLACE FUNCTION lambda_inbox.note_caller(consumer text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    mask bigint := 1::bigint << (hashtext(consumer) & 63);
BEGIN
    IF pg_sequence_last_value('lambda_inbox.inbox_callers') & mask = 0 THEN
        PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox.inbox_callers', 0));
        PERFORM setval('lambda_inbox.inbox_callers', pg_sequence_last_value('lambda_inbox.inbox_callers') | mask);
    END IF;
END $$;

DO $$
BEGIN
    IF to_regclass('lambda_inbox.inbox_callers') IS NULL THEN
        CREATE SEQUENCE lambda_inbox.inbox_callers MINVALUE -9223372036854775808;
        PERFORM setval('lambda_inbox.inbox_callers', 0);
    END IF;
    PERFORM lambda_inbox.note_caller(name) FROM lambda_inbox.consumers_with_calls() AS name;
END $$;

-- Lists the calls that a message has made, that it may not skip, and that `run` has not reached. With a null `run`, none is reached.
CREATE OR REPLACE FUNCTION lambda_inbox.unreached_calls(consumer text, source text, id text, run xid8)
RETURNS TABLE (call_id text, name text, attempt uuid, started_at timestamptz, is_unknown boolean)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    prefix text := lambda_inbox.call_prefix($2, $3);
    link record;
BEGIN
    -- No index serves IS TRUE, so the planner uses the primary key.
    RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM lambda_inbox.inbox_call AS c
    WHERE c.id = lambda_inbox.default_call_id($2, $3) AND (c.consumer = $1 AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    FOR link IN SELECT c.linked_id, c.scope FROM lambda_inbox.inbox_call AS c
        WHERE c.id > prefix || '/' AND c.id < prefix || '0' AND (c.consumer = $1 AND c.name = '') IS TRUE
    LOOP
        -- Another message may have made the call since, if this one's attempt was not done.
        RETURN QUERY SELECT c.id, c.name, c.attempt, c.started_at, c.result IS NULL FROM lambda_inbox.inbox_call AS c
        WHERE (c.id, c.name) = (link.linked_id, link.scope)
            AND ((c.consumer, c.message_source, c.message_id) = ($1, $2, lambda_inbox.stored_id($3))
                AND c.may_skip IS NULL AND (c.reached_by = $4) IS NOT TRUE) IS TRUE;
    END LOOP;
END $$;

-- Locks and returns a message's newest header, or nulls. The ID of a header is the prefix, a dot and a serial number.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call_header(
    consumer text, prefix text, OUT id text, OUT reached_by xid8, OUT result text, OUT updates float8
) LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', $1, prefix), 0));
    SELECT c.id, c.reached_by, c.result, c.check_after_seconds INTO id, reached_by, result, updates FROM lambda_inbox.inbox_call AS c
    WHERE c.id > prefix || '.' AND c.id < prefix || '/' AND (c.consumer = $1) IS TRUE
    ORDER BY c.id DESC LIMIT 1 FOR UPDATE;
END $$;

-- Returns whether a message has calls that it must reach. It runs in the message's transaction, after the claim. It doesn't check its
-- caller, because the handler may have changed the role.
CREATE OR REPLACE FUNCTION lambda_inbox.find_earlier_calls(consumer text, source text, id text) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    prefix text := lambda_inbox.call_prefix($2, $3);
    header record;
    has_calls boolean;
BEGIN
    -- A plain SELECT could miss a call of the delivery that held the key before us. So we wait for a begin_call() that is still
    -- committing. Above READ COMMITTED, the lock or the INSERT raises a serialization failure if a header is newer than our snapshot.
    IF current_setting('transaction_read_only') = 'off' THEN
        header := lambda_inbox.lock_call_header($1, prefix);
        IF header.id IS NULL AND current_setting('transaction_isolation') <> 'read committed' THEN
            INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result)
            VALUES ($1, '', prefix || '.00000000', gen_random_uuid(), now(), 0, '') ON CONFLICT DO NOTHING;
        END IF;
    END IF;
    has_calls := EXISTS (SELECT FROM lambda_inbox.unreached_calls($1, $2, $3, NULL));
    -- This undoes the INSERT and releases the locks, for which this run's own calls would wait.
    RAISE SQLSTATE 'LI000';
EXCEPTION WHEN SQLSTATE 'LI000' THEN
    RETURN has_calls;
END $$;

-- Returns whether a consumer's bit is set, or null if the caller may not read it. See note_caller().
CREATE OR REPLACE FUNCTION lambda_inbox.may_have_calls(consumer text) RETURNS boolean LANGUAGE sql AS $$
    SELECT CASE WHEN has_sequence_privilege('lambda_inbox.inbox_callers'::regclass::oid, 'SELECT')
        THEN (pg_sequence_last_value('lambda_inbox.inbox_callers') >> (hashtext(consumer) & 63))::bit = B'1' END
$$;

-- Like find_earlier_calls(), but almost free for a consumer without calls. A prepared statement saves a little more by repeating this
-- condition, but in any other statement, inlining may_have_calls() would cost far more than this function.
CREATE OR REPLACE FUNCTION lambda_inbox.has_earlier_calls(consumer text, source text, id text) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF NOT lambda_inbox.may_have_calls(consumer) THEN
        RETURN false;
    END IF;
    RETURN lambda_inbox.find_earlier_calls(consumer, source, id);
END $$;

-- Replaces prove() if a handler of Node or Python has not called `once`, and also fails with LI001 if its message has earlier calls.
-- It repeats the usual case of prove(), because a second function call would slow down every message.
CREATE OR REPLACE FUNCTION lambda_inbox.prove_without_calls(transaction_id text, looks_for_writes boolean, consumer text, source text, id text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    unused text;
BEGIN
    IF pg_current_xact_id_if_assigned()::text = transaction_id THEN
        IF NOT lambda_inbox.may_have_calls(consumer) THEN
            NULL;
        ELSIF lambda_inbox.find_earlier_calls(consumer, source, id) THEN
            RAISE SQLSTATE 'LI001' USING MESSAGE = 'this attempt has not reached an earlier call of its message: see `inboxctl calls`';
        END IF;
        IF NOT looks_for_writes THEN
            unused := set_config('inbox.proven', transaction_id, true);
            RETURN 'proven';
        END IF;
    END IF;
    RETURN lambda_inbox.prove(transaction_id, looks_for_writes);
END $$;

-- Fails unless the caller may record calls.
CREATE OR REPLACE FUNCTION lambda_inbox.check_call_privilege() RETURNS void LANGUAGE plpgsql STABLE AS $$
DECLARE
    caller name := coalesce(nullif(current_setting('role'), 'none')::name, session_user);
BEGIN
    IF NOT has_table_privilege(caller, 'lambda_inbox.inbox', 'INSERT')
        AND has_table_privilege(caller, to_regclass('lambda_inbox.inbox_by_time'), 'INSERT') IS NOT TRUE
    THEN
        RAISE insufficient_privilege USING MESSAGE = 'recording a call requires the INSERT privilege on the table inbox';
    END IF;
END $$;

-- Marks the calls that `run` has skipped, so that an operator sees them. Returns JSON with the `reason` why its message fails, which is
-- null if there are none. The libraries only call this when a run is about to fail, and never in the message's transaction.
CREATE OR REPLACE FUNCTION lambda_inbox.mark_skipped_calls(consumer text, source text, id text, run xid8) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
DECLARE
    skipped record;
    reason text;
BEGIN
    PERFORM lambda_inbox.check_call_privilege();
    FOR skipped IN SELECT * FROM lambda_inbox.unreached_calls($1, $2, $3, $4) AS c ORDER BY c.started_at LOOP
        UPDATE lambda_inbox.inbox_call AS c SET block_reason = 'skipped', used_at = CASE WHEN c.result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (c.id, c.name, c.consumer) = (skipped.call_id, skipped.name, $1);
        reason := coalesce(reason, format(
            'this attempt has not reached the earlier call %s. %sTo continue, run `inboxctl calls accept %s`, which also allows new '
            'calls, such as a second charge. Only after the message has committed without this call, book it, or undo it and run '
            '`inboxctl calls not-done --replace`. The option `independent` lets future messages skip it, but is only safe for IDs from '
            'the body, and not for a fallback',
            to_json(skipped.name), CASE WHEN skipped.is_unknown THEN 'First resolve it with `inboxctl calls`. ' END, skipped.attempt));
    END LOOP;
    RETURN json_build_object('reason', reason);
END $$;

-- The first step of begin_call() and end_call(). It validates the caller and the arguments, locks the call, and makes the COMMIT wait
-- for the disk and the synchronous standbys. It returns the ID of the call's row. If `id` is null, the call belongs to its message.
CREATE OR REPLACE FUNCTION lambda_inbox.lock_call(consumer text, name text, id text, message_source text, message_id text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    call_id text := lambda_inbox.stored_id(coalesce(id, message_id));
    default_id text := lambda_inbox.default_call_id(message_source, message_id);
BEGIN
    PERFORM lambda_inbox.check_call_privilege();
    -- A transaction that holds a claim has written its key.
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RAISE active_sql_transaction USING MESSAGE = 'a call cannot be recorded in a transaction that has already written, such as '
            'the message''s, because a rollback would erase the record: once needs a second connection, such as a spare one in a pool';
    ELSIF (consumer <> '' AND btrim(name) <> '' AND octet_length(name) <= 128 AND btrim(call_id) <> '' AND octet_length(call_id) <= 512
        AND (id IS NOT NULL OR octet_length(message_source) <= 512)) IS NOT TRUE
    THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'a call needs a name of 1 to 128 bytes and an ID of 1 to 512 bytes, such as ''charge'' and the order''s ID from the body';
    -- Such an ID could reach another tenant's call. An operator passes it without a message, to record that call.
    ELSIF id LIKE 'key:%#%' AND message_id IS NOT NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'an ID of the form key:SCOPE#ID is reserved for calls without an ID: give it a prefix';
    -- The same test as in claim().
    ELSIF call_id LIKE '%000000000000%' AND call_id ~* '^[[:space:]]*(urn:uuid:|[{])?(0{8}(-0{4}){3}-0{12}|0{32})[}]?[[:space:]]*$' THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'the call''s ID is an all-zero UUID, which does not tell calls apart: let the producer set a real ID';
    END IF;
    IF id IS NULL THEN
        call_id := default_id;
    END IF;
    -- A row lock is not enough. If a caller gives up on begin_call(), its end_call() must wait for an INSERT that it cannot see yet.
    PERFORM pg_advisory_xact_lock(hashtextextended(concat_ws(' ', 'lambda_inbox.inbox_call', consumer, name, call_id), 0));
    PERFORM lambda_inbox.flush();
    PERFORM FROM lambda_inbox.inbox_call AS c WHERE (c.id, c.name, c.consumer) = (default_id, $2, $1) AND c.linked_id = call_id;
    RETURN CASE WHEN FOUND THEN default_id ELSE call_id END;
END $$;

-- The second step of begin_call(). It notes that `run` has reached the call, and returns how many `unreached` calls remain, or a
-- `refusal`. If the call has gained an ID since its message made it, `call_id` becomes the ID of that earlier row.
CREATE OR REPLACE FUNCTION lambda_inbox.reach_call(
    consumer text, name text, has_id boolean, request_hash bytea, message_source text, message_id text, run xid8,
    INOUT call_id text, OUT unreached integer, OUT refusal text
) LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
    prefix text := lambda_inbox.call_prefix($5, $6);
    header record;
    default_id text := lambda_inbox.default_call_id($5, $6);
    counted integer;
    is_required boolean;
BEGIN
    -- Set the bit and lock the header before checking that the message's transaction is open, so that any later delivery waits for us in
    -- find_earlier_calls().
    PERFORM lambda_inbox.note_caller($1);
    header := lambda_inbox.lock_call_header($1, prefix);
    -- asyncpg cannot read its transaction's ID without a round trip, so it passes a larger number, on which it holds a lock. A real ID
    -- can be in the future too, after a failover.
    IF (CASE WHEN run < pg_current_xact_id() THEN pg_xact_status(run) IS DISTINCT FROM 'in progress'
        ELSE pg_try_advisory_xact_lock_shared(run::text::bigint) END)
    THEN
        refusal := 'its message''s transaction has ended';
        RETURN;
    END IF;

    IF run IS NULL THEN
        NULL;
    ELSIF NOT has_id THEN
        -- The handler still makes the call without an ID, so an equal call with an ID must get a row of its own.
        UPDATE lambda_inbox.inbox_call SET linked_id = CASE WHEN reached_by = run THEN '' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND linked_id <> ''
        RETURNING CASE WHEN reached_by = run THEN 'a call with an ID and the same request has used its stored result. The next delivery treats '
            'them as two calls' END INTO refusal;
    ELSIF NOT EXISTS (SELECT FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1)) THEN
        UPDATE lambda_inbox.inbox_call SET linked_id = call_id
        WHERE (id, name, consumer) = (default_id, $2, $1) AND request_hash = $4 AND linked_id IS NULL AND reached_by IS DISTINCT FROM run;
        call_id := CASE WHEN FOUND THEN default_id ELSE call_id END;
    END IF;
    UPDATE lambda_inbox.inbox_call SET reached_by = run
    WHERE (id, name, consumer) = (call_id, $2, $1) AND run IS NOT NULL AND reached_by IS DISTINCT FROM run
        AND (id = default_id OR (message_source, message_id) = ($5, lambda_inbox.stored_id($6))) IS TRUE
    RETURNING may_skip IS NULL INTO is_required;

    -- Before the last call, we count again, because a call may have been reached that was not counted, such as one without a link.
    counted := CASE WHEN header.reached_by = run THEN header.result::integer END;
    unreached := CASE WHEN is_required IS NOT TRUE THEN counted WHEN counted > 1 THEN counted - 1 WHEN counted = 0 THEN 0 END;
    IF unreached IS NULL AND run IS NOT NULL THEN
        unreached := (SELECT count(*) FROM lambda_inbox.unreached_calls($1, $5, $6, run));
    END IF;
    UPDATE lambda_inbox.inbox_call SET reached_by = run, result = coalesce(unreached, 0), used_at = clock_timestamp(),
        check_after_seconds = check_after_seconds + 1
    WHERE (id, name, consumer) = (header.id, '', $1);
    -- The message's open transaction keeps Postgres from removing a header's old row versions, so a new header keeps the lookups fast.
    IF header.id IS NULL OR header.updates >= 16 THEN
        INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, reached_by)
        VALUES ($1, '', prefix || '.' || to_char(coalesce(right(header.id, 8)::integer + 1, 0), 'FM00000000'), gen_random_uuid(), now(), 0,
            coalesce(unreached, 0), clock_timestamp(), run)
        -- Above READ COMMITTED, this turns a concurrent INSERT into a serialization failure, which the libraries retry.
        ON CONFLICT DO NOTHING;
    END IF;
END $$;

-- Decides whether the caller may make a call, and if so, records `attempt`. `replaces` is an earlier attempt for which `check` has
-- reported that the service did not act. A caller that has no time for a call passes a null `attempt`, and one that shares the call
-- with other scopes passes a null `scope`. The next three arguments fill the columns with the same names. Release 0.3 passes no
-- `run`, so it is not held to its earlier calls, but its calls are linked for later runs.
--
-- Returns JSON with a `state`. Unless the run fails, `has_caught_up` says whether it has now reached all earlier calls.
--
--   call         The attempt is recorded. Make the call once this query has committed.
--   done         The call has a `result` of the given `kind`. An operator needs its `attempt` to replace that result.
--   retry        The call must not be made now, for the given `reason`.
--   behind       The call is new, and the run has not caught up. Wait for concurrent calls, and then try again or fail.
--   unknown      The outcome of an earlier `attempt` is unknown. Ask `check`, or fail permanently with the `reason`. If there is a
--                `reason_not_to_repeat`, retry with that reason instead of running a check that repeats the request.
--   other_scope  The record belongs to another scope. Fail permanently with the `reason`.
--   refused      The request has changed, or the call has written. Fail permanently with the `reason`, and don't ask `check`.
CREATE OR REPLACE FUNCTION lambda_inbox.begin_call(
    consumer text, name text, id text, attempt uuid, check_after_seconds float8, replaces uuid, scope text DEFAULT NULL,
    request_hash bytea DEFAULT NULL, message_source text DEFAULT NULL, message_id text DEFAULT NULL, run xid8 DEFAULT NULL,
    is_independent boolean DEFAULT false
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3, $9, $10);
    -- A long ID would push the commands out of the 500 characters that `inboxctl causes` shows.
    shown_id text := lambda_inbox.stored_id(coalesce($3, $10));
    label text := format('the call %s for %s', to_json($2), to_json(CASE WHEN length(shown_id) > 80 THEN left(shown_id, 77) || '...' ELSE shown_id END));
    stored record;
    seconds_left float8;
    unreached integer;
    refusal text;
BEGIN
    -- The upper limit catches most values that were meant as milliseconds.
    IF ($5 BETWEEN 0 AND 43200) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the delay before a check must be 0 to 43200 seconds, but is %s', $5);
    END IF;
    IF $9 IS NOT NULL AND $10 IS NOT NULL THEN
        SELECT * INTO call_id, unreached, refusal FROM lambda_inbox.reach_call($1, $2, $3 IS NOT NULL, $8, $9, $10, run, call_id);
    END IF;
    IF refusal IS NOT NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', label || ' was not made, because ' || refusal);
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) FOR UPDATE;
    IF stored.scope <> $7 THEN
        RETURN json_build_object('state', 'other_scope', 'reason', format(
            '%s was recorded for the scope %s, but this message has the scope %s, so the call was not made: if the scopes are tenants, '
            'put the tenant in the call''s ID as docs/guide/calling-services.md describes, and if they share the call on purpose, enable '
            'its option `shared`', label, to_json(stored.scope), to_json($7)));
    ELSIF stored.has_written OR stored.request_hash <> $8 THEN
        UPDATE lambda_inbox.inbox_call SET block_reason = CASE WHEN has_written THEN 'wrote' ELSE 'changed' END,
            used_at = CASE WHEN result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (id, name, consumer) = (call_id, $2, $1);
        RETURN json_build_object('state', 'refused', 'reason', label || CASE
            WHEN stored.has_written THEN ' or its check has written in the message''s transaction, which a retry would skip. '
            ELSE ' was not repeated, because an earlier attempt had a different request. '
        END || format(CASE
            WHEN stored.result IS NOT NULL THEN 'To store the earlier result with the handler''s current values, run '
                '`inboxctl calls accept %1$s`'
            ELSE 'Search the service by customer and time, run `inboxctl calls not-done %1$s`, or `inboxctl calls done %1$s --result VALUE` '
                'and `inboxctl calls accept %1$s`'
        END, stored.attempt) || ', and redrive the message. ' || CASE
            WHEN stored.has_written THEN 'First move that write before or after once, or into inbox.outside'
            ELSE 'A retry must send the same values, so take them from the message, and do not omit any: see '
                '"Values from your database" in docs/guide/calling-services.md'
        END);
    ELSIF stored.result IS NOT NULL OR stored.block_reason IS NOT NULL THEN
        -- A skipped call keeps blocking its own message if another message uses it.
        UPDATE lambda_inbox.inbox_call SET block_reason = NULL, used_at = CASE WHEN result IS NOT NULL THEN clock_timestamp() END
        WHERE (id, name, consumer) = (call_id, $2, $1)
            AND (block_reason = 'skipped' AND (message_source, message_id) <> ($9, lambda_inbox.stored_id($10))) IS NOT TRUE;
    END IF;
    IF stored.result IS NOT NULL THEN
        RETURN json_build_object('state', 'done', 'result', stored.result, 'kind', stored.result_kind, 'attempt', stored.attempt,
            'has_caught_up', unreached = 0);
    ELSIF stored.attempt IS NOT NULL AND stored.attempt IS DISTINCT FROM $4 THEN
        -- If a deployment has changed the delay, the longer one applies.
        seconds_left := greatest(stored.check_after_seconds, $5) - date_part('epoch', clock_timestamp() - stored.started_at);
        IF seconds_left > 0 THEN
            RETURN json_build_object('state', 'retry', 'reason', format(
                '%s was not repeated, because an earlier attempt has no result and may be running for another %s s', label, ceil(seconds_left)));
        ELSIF stored.attempt IS DISTINCT FROM $6 THEN
            RETURN json_build_object('state', 'unknown', 'attempt', stored.attempt, 'has_caught_up', unreached = 0, 'reason', format(
                'the outcome of %s is unknown, so ask the service, run `inboxctl calls done %2$s --result VALUE` or '
                '`inboxctl calls not-done %2$s`, and redrive the message. Use --result-json if the result is not a string', label, stored.attempt),
                'reason_not_to_repeat', CASE
                    WHEN $3 IS NOT NULL AND (stored.message_source, stored.message_id) IS DISTINCT FROM ($9, lambda_inbox.stored_id($10))
                    THEN label || ' was not repeated, because its outcome is unknown and it was made by another message, which has its own '
                        'idempotency key. `inboxctl calls` shows that message. If it will not be retried or redriven, resolve the call there'
                END);
        END IF;
    END IF;
    IF $4 IS NULL THEN
        RETURN json_build_object('state', 'retry', 'reason', format(
            '%s was not started, because it might not finish before the function''s timeout', label));
    ELSIF unreached > 0 AND stored.reached_by IS DISTINCT FROM run THEN
        -- Even an independent call waits if its message has skipped a call. Somebody may have enabled the option to clear that error,
        -- and the new call may then repeat the skipped one.
        IF NOT is_independent OR EXISTS (
            SELECT FROM lambda_inbox.unreached_calls($1, $9, $10, run) AS u, LATERAL (
                SELECT FROM lambda_inbox.inbox_call AS c
                WHERE (c.id, c.name) = (u.call_id, u.name) AND (c.consumer = $1 AND c.block_reason = 'skipped') IS TRUE LIMIT 1) AS c
        ) THEN
            RETURN json_build_object('state', 'behind');
        END IF;
    END IF;
    INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, scope, request_hash, message_source, message_id,
        reached_by, may_skip)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), $5, $7, $8, $9, lambda_inbox.stored_id($10), run, nullif(is_independent, false))
    ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = $4, started_at = excluded.started_at, check_after_seconds = $5, scope = $7,
        request_hash = $8, message_source = $9, message_id = excluded.message_id, reached_by = run, may_skip = excluded.may_skip,
        block_reason = NULL
    -- A plain INSERT, such as a copy of another consumer's calls, doesn't take the lock, and may have added a row since the SELECT.
    WHERE inbox_call.attempt = stored.attempt;
    IF NOT FOUND THEN
        RAISE serialization_failure USING MESSAGE = label || ' was recorded concurrently';
    ELSIF call_id <> lambda_inbox.default_call_id($9, $10) AND NOT is_independent THEN
        INSERT INTO lambda_inbox.inbox_call (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, linked_id, scope)
        SELECT $1, '', lambda_inbox.call_prefix($9, $10) || '/' || left(encode(hash, 'hex'), 32), gen_random_uuid(), now(), 0, '',
            clock_timestamp(), call_id, $2
        FROM sha256(convert_to(json_build_array(call_id, $2)::text, 'UTF8')) AS hash
        ON CONFLICT (id, name, consumer) DO UPDATE SET used_at = excluded.used_at;
    END IF;
    RETURN json_build_object('state', 'call', 'has_caught_up', unreached = 0);
END $$;

-- Stores a call's result, which is UTF-8, and returns JSON with the stored `result` and its `kind`. The first result stays. A result
-- that cannot be stored is recorded as missing, because the service has still acted. A null result means that the service has not
-- acted, and deletes the attempt.
--
-- `has_written` records that the call or its check wrote in the message's transaction. With a null result, the outcome then stays as it is.
CREATE OR REPLACE FUNCTION lambda_inbox.end_call(
    consumer text, name text, id text, attempt uuid, result bytea, kind text DEFAULT NULL, scope text DEFAULT NULL,
    request_hash bytea DEFAULT NULL, message_source text DEFAULT NULL, message_id text DEFAULT NULL, has_written boolean DEFAULT false
) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off AS $$
#variable_conflict use_column
DECLARE
    call_id text := lambda_inbox.lock_call($1, $2, $3, $9, $10);
    new_result text;
    new_kind text := $6;
    stored record;
BEGIN
    IF $6 NOT IN ('text', 'json', 'missing') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text, json or missing';
    ELSIF $5 IS NULL AND $11 THEN
        UPDATE lambda_inbox.inbox_call SET has_written = true, block_reason = 'wrote',
            used_at = CASE WHEN result IS NOT NULL THEN timestamptz 'infinity' END
        WHERE (id, name, consumer) = (call_id, $2, $1) AND (scope <> $7) IS NOT TRUE;
        RETURN json_build_object('result', NULL);
    ELSIF $5 IS NULL THEN
        -- No index serves IS TRUE, so the planner uses the primary key.
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (call_id, $2, $1) AND (attempt = $4 AND result IS NULL) IS TRUE;
        RETURN json_build_object('result', NULL);
    END IF;
    BEGIN
        new_result := CASE WHEN octet_length($5) <= 256 * 1024 THEN convert_from($5, 'UTF8') END;
    EXCEPTION WHEN data_exception THEN
        new_result := NULL;
    END;
    IF new_result IS NULL THEN
        new_result := '';
        new_kind := 'missing';
    END IF;
    -- A late result counts even if its attempt has been replaced or deleted, unless another scope has recorded the call since.
    INSERT INTO lambda_inbox.inbox_call AS c (consumer, name, id, attempt, started_at, check_after_seconds, result, used_at, result_kind, scope,
        request_hash, message_source, message_id, has_written, block_reason)
    VALUES ($1, $2, call_id, $4, clock_timestamp(), 0, new_result, CASE WHEN $11 THEN 'infinity' ELSE clock_timestamp() END, new_kind, $7,
        $8, $9, lambda_inbox.stored_id($10), $11, CASE WHEN $11 THEN 'wrote' END)
    ON CONFLICT (id, name, consumer) DO UPDATE SET result = coalesce(c.result, new_result),
        used_at = CASE WHEN c.block_reason IS NULL THEN excluded.used_at ELSE 'infinity' END,
        block_reason = coalesce(excluded.block_reason, c.block_reason),
        result_kind = CASE WHEN c.result IS NULL THEN new_kind ELSE c.result_kind END,
        request_hash = CASE WHEN c.result IS NULL THEN coalesce($8, c.request_hash) ELSE c.request_hash END,
        has_written = c.has_written OR $11
    WHERE (c.scope <> $7) IS NOT TRUE
    RETURNING c.result, c.result_kind INTO stored;
    IF NOT FOUND THEN
        RETURN json_build_object('result', new_result, 'kind', new_kind);
    END IF;
    RETURN json_build_object('result', stored.result, 'kind', stored.result_kind);
END $$;

-- Lists the calls that have no result, by consumer and oldest first. The first two arguments are optional filters. A call may still be
-- running before its `running_until`.
CREATE OR REPLACE FUNCTION lambda_inbox.unknown_calls(only_consumer text DEFAULT NULL, only_attempt uuid DEFAULT NULL, max_rows integer DEFAULT 1000)
RETURNS TABLE (
    consumer text, name text, id text, attempt uuid, started_at timestamptz, running_until timestamptz, message_source text, message_id text
)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.started_at + make_interval(secs => c.check_after_seconds),
        c.message_source, c.message_id
    FROM (
        (SELECT * FROM lambda_inbox.inbox_call AS c WHERE $2 IS NULL AND c.result IS NULL AND ($1 IS NULL OR c.consumer = $1)
        ORDER BY c.consumer, c.started_at LIMIT $3)
        UNION ALL
        SELECT * FROM lambda_inbox.inbox_call AS c WHERE c.attempt = $2 AND c.result IS NULL AND (c.consumer = $1) IS NOT FALSE
    ) AS c;
END $$;

-- Lists the calls that have a result and still block a message, with the `reason`: 'changed', 'wrote' or 'skipped'.
CREATE OR REPLACE FUNCTION lambda_inbox.blocking_calls(only_consumer text DEFAULT NULL, max_rows integer DEFAULT 1000)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text, reason text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, c.block_reason
    FROM lambda_inbox.consumers_with_calls() AS caller, LATERAL (
        SELECT * FROM lambda_inbox.inbox_call AS c WHERE c.consumer = caller AND c.used_at = 'infinity' LIMIT $2
    ) AS c WHERE (caller = $1) IS NOT FALSE ORDER BY c.consumer, c.started_at LIMIT $2;
END $$;

-- Lists up to `max_rows` calls that messages with this ID have made, oldest first, and without their results. The `outcome` is 'done',
-- 'running' or 'unknown'.
CREATE OR REPLACE FUNCTION lambda_inbox.calls_of_message(only_message_id text, max_rows integer)
RETURNS TABLE (consumer text, message_source text, name text, id text, attempt uuid, started_at timestamptz, outcome text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'listing calls requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY SELECT c.consumer, c.message_source, c.name, c.id, c.attempt, c.started_at, CASE
        WHEN c.result IS NOT NULL THEN 'done'
        WHEN now() < c.started_at + make_interval(secs => c.check_after_seconds) THEN 'running'
        ELSE 'unknown' END
    FROM lambda_inbox.inbox_call AS c WHERE c.message_id = lambda_inbox.stored_id($1) ORDER BY c.started_at LIMIT $2;
END $$;

-- Records what an operator has found out about an attempt. If the service has acted, pass true, the result and its kind ('text' or
-- 'json'), and `once` returns that result from now on. If it has not, pass only false, and the next delivery makes the call.
CREATE OR REPLACE FUNCTION lambda_inbox.resolve_call(attempt uuid, is_done boolean, result text DEFAULT '', kind text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET enable_seqscan = off
SET plan_cache_mode = force_custom_plan AS $$
#variable_conflict use_column
DECLARE
    stored record;
    seconds_left float8;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'resolving a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF is_done IS NULL OR $3 IS NULL OR NOT is_done AND $3 <> '' THEN
        RAISE invalid_parameter_value USING MESSAGE = 'pass true and the result if the service has acted, or false and no result if it has not';
    ELSIF is_done AND $3 = '' AND $4 IS NULL THEN
        RAISE invalid_parameter_value USING MESSAGE = 'pass the result that the call returns, or if that is an empty string, also pass the kind text';
    ELSIF $4 NOT IN ('text', 'json') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text or json';
    ELSIF octet_length(convert_to($3, 'UTF8')) > 256 * 1024 THEN
        RAISE invalid_parameter_value USING MESSAGE = 'a result can have at most 256 KiB';
    END IF;
    SELECT * INTO stored FROM lambda_inbox.inbox_call WHERE attempt = $1 AND result IS NULL FOR UPDATE;
    seconds_left := stored.check_after_seconds - date_part('epoch', clock_timestamp() - stored.started_at);
    IF NOT FOUND THEN
        RAISE no_data_found USING MESSAGE = format(
            'no call with an unknown outcome has the attempt %s: it may have been resolved or replaced, so list the calls again', $1);
    ELSIF seconds_left > 0 THEN
        RAISE object_in_use USING MESSAGE = format(
            'the attempt %s may still be running: wait %s s, and then ask the service again', $1, ceil(seconds_left));
    ELSIF is_done THEN
        UPDATE lambda_inbox.inbox_call SET result = $3, result_kind = $4,
            used_at = CASE WHEN block_reason IS NULL THEN clock_timestamp() ELSE 'infinity' END
        WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    ELSE
        DELETE FROM lambda_inbox.inbox_call WHERE (id, name, consumer) = (stored.id, stored.name, stored.consumer);
    END IF;
    PERFORM lambda_inbox.flush();
END $$;

-- Replaces the empty result of a call that is done, or with `may_overwrite` any result. Returns the call, or no row if there is none.
-- This rare repair reads the whole table, because an index on every attempt would slow down each call, and block calls while it is built.
CREATE OR REPLACE FUNCTION lambda_inbox.replace_result(
    only_attempt uuid, new_result text, may_overwrite boolean DEFAULT false, only_consumer text DEFAULT NULL, kind text DEFAULT NULL
) RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
DECLARE
    stored record;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'replacing a result requires the DELETE privilege on the table inbox, which the prune''s role has';
    ELSIF kind NOT IN ('text', 'json') THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the kind of a result must be text or json';
    ELSIF (octet_length(convert_to(new_result, 'UTF8')) <= 256 * 1024 AND (new_result <> '' OR kind = 'text')) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = 'the new result can have at most 256 KiB, and only text can be empty';
    END IF;
    -- No constraint makes an attempt unique, so a copied call can have several rows.
    FOR stored IN SELECT * FROM lambda_inbox.inbox_call AS c
        WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        IF stored.result <> '' AND may_overwrite IS NOT TRUE THEN
            RAISE object_not_in_prerequisite_state USING MESSAGE = format(
                'the attempt %s already has a result: to overwrite it, pass --replace to inboxctl', only_attempt);
        END IF;
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET result = new_result, result_kind = kind, used_at = greatest(c.used_at, clock_timestamp())
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Deletes a call that has a result, because the service has not acted after all. Returns the call, or no row if there is none.
-- Like replace_result(), this reads the whole table.
CREATE OR REPLACE FUNCTION lambda_inbox.undo_call(only_attempt uuid, only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'undoing a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    RETURN QUERY DELETE FROM lambda_inbox.inbox_call AS c
    WHERE c.attempt = only_attempt AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE
    RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id;
    PERFORM lambda_inbox.flush();
END $$;

-- Lets messages continue without a call that they have skipped, or with the result of a call whose request has changed or that has
-- written. Returns the calls with the `reason` why they were blocking, and accepts nothing but that reason. It is null if a call blocks
-- nothing, for example because a retry has reached the call since an error asked to accept it.
--
-- A call without a result is left out, because its check would search for the new request, find nothing, and call again. This reads the
-- whole table once.
CREATE OR REPLACE FUNCTION lambda_inbox.accept_calls(attempts uuid[], only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text, reason text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' SET plan_cache_mode = force_custom_plan AS $$
DECLARE
    stored record;
BEGIN
    IF NOT lambda_inbox.may_delete_keys() THEN
        RAISE insufficient_privilege USING MESSAGE = 'accepting a call requires the DELETE privilege on the table inbox, which the prune''s role has';
    END IF;
    FOR stored IN SELECT c.id, c.name, c.consumer, c.block_reason, (c.block_reason <> 'skipped') IS TRUE AS is_refused
        FROM lambda_inbox.inbox_call AS c
        WHERE c.attempt = ANY (attempts) AND c.result IS NOT NULL AND (c.consumer = only_consumer) IS NOT FALSE FOR UPDATE
    LOOP
        RETURN QUERY UPDATE lambda_inbox.inbox_call AS c SET block_reason = NULL, used_at = clock_timestamp(),
            may_skip = CASE WHEN stored.block_reason = 'skipped' THEN true ELSE c.may_skip END,
            has_written = c.has_written AND NOT stored.is_refused, request_hash = CASE WHEN NOT stored.is_refused THEN c.request_hash END
        WHERE (c.id, c.name, c.consumer) = (stored.id, stored.name, stored.consumer)
        RETURNING c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id, stored.block_reason;
    END LOOP;
    PERFORM lambda_inbox.flush();
END $$;

-- Accepts one call, and explains why a call without a result is rejected.
CREATE OR REPLACE FUNCTION lambda_inbox.accept_call(only_attempt uuid, only_consumer text DEFAULT NULL)
RETURNS TABLE (consumer text, name text, id text, attempt uuid, started_at timestamptz, message_source text, message_id text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY SELECT c.consumer, c.name, c.id, c.attempt, c.started_at, c.message_source, c.message_id
    FROM lambda_inbox.accept_calls(ARRAY[only_attempt], only_consumer) AS c;
    IF EXISTS (SELECT FROM lambda_inbox.unknown_calls(only_consumer, only_attempt)) THEN
        RAISE no_data_found USING MESSAGE = format(
            'the attempt %1$s has no result: find out whether the service has acted, and run `inboxctl calls done %1$s --result VALUE` '
            'or `inboxctl calls not-done %1$s`', only_attempt);
    END IF;
END $$;
