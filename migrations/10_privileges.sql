-- The privileges that every migration restores. The scripts in crates/lambda-inbox-store/roles grant the privileges on the tables. The
-- loops below give existing roles what a newer schema version needs, so that they keep working without those scripts.

-- ALTER DEFAULT PRIVILEGES may have revoked EXECUTE from PUBLIC, so we grant it explicitly. That is safe because each of these functions
-- runs with its caller's privileges, checks its caller, or is listed in docs/SECURITY.md. The role scripts grant EXECUTE on claim(),
-- claim_message() and the other functions that consumers call.
GRANT EXECUTE ON FUNCTION
    lambda_inbox.accept_call(uuid, text),
    lambda_inbox.accept_calls(uuid[], text),
    lambda_inbox.begin_call(text, text, text, uuid, double precision, uuid, text, bytea, text, text, xid8, boolean),
    lambda_inbox.begin_prune(jsonb),
    lambda_inbox.blocking_calls(text, integer),
    lambda_inbox.calls_of_message(text, integer),
    lambda_inbox.check_consumer(text, text, text, text[]),
    lambda_inbox.check_prune(text[], text),
    lambda_inbox.check_source_retention(jsonb, text[]),
    lambda_inbox.claim_set(text, jsonb, interval, interval),
    lambda_inbox.delete_in_slices(jsonb, integer, timestamp with time zone),
    lambda_inbox.delete_results(text[], timestamp with time zone, boolean, integer, text),
    lambda_inbox.end_call(text, text, text, uuid, bytea, text, text, bytea, text, text, boolean),
    lambda_inbox.end_prune(jsonb),
    lambda_inbox.failed_before(text, uuid[]),
    lambda_inbox.find_earlier_calls(text, text, text),
    lambda_inbox.find_unsent(text, text),
    lambda_inbox.flush(),
    lambda_inbox.former_name(text, text, text, text[]),
    lambda_inbox.gauges_of_stopped_prune(text),
    lambda_inbox.has_earlier_calls(text, text, text),
    lambda_inbox.is_first_row_of_a_claim(),
    lambda_inbox.is_group_waiting(text, bytea, bytea),
    lambda_inbox.judge_record(uuid, text, boolean, text, text, boolean, bigint, boolean),
    lambda_inbox.lane_of(text, text),
    lambda_inbox.last_commit(text),
    lambda_inbox.limit_statement_time(integer, boolean),
    lambda_inbox.lock_unsent(uuid[], xid8[], interval),
    lambda_inbox.log_failed_attempt(text, bytea, bytea, bytea, text, text, bytea, integer, bytea),
    lambda_inbox.look_up_set(text, jsonb),
    lambda_inbox.mark_skipped_calls(text, text, text, xid8),
    lambda_inbox.may_have_calls(text),
    lambda_inbox.may_prune_now(text[], integer),
    lambda_inbox.members_of(jsonb),
    lambda_inbox.next_outbox_position(),
    lambda_inbox.note_prune(text, double precision, timestamp with time zone),
    lambda_inbox.note_reader(text, text, text),
    lambda_inbox.note_record(text, uuid, bytea, bytea, bytea, bytea, bytea, bytea, text, text, text, boolean, bigint, boolean),
    lambda_inbox.note_sent(uuid[], text[], bytea[]),
    lambda_inbox.oldest_keys(),
    lambda_inbox.other_readers(text, text, text),
    lambda_inbox.outbox_backlog(),
    lambda_inbox.outbox_id(text, text, text, bytea, text, integer),
    lambda_inbox.parked_backlog(text[]),
    lambda_inbox.prove_without_calls(text, boolean, text, text, text),
    lambda_inbox.prune_batch(jsonb, double precision),
    lambda_inbox.prune_figures(text[]),
    lambda_inbox.prune_turns(text[], text),
    lambda_inbox.publish(text, text, jsonb, text, integer, text, boolean, integer),
    lambda_inbox.publish_again(uuid, text, text, jsonb),
    lambda_inbox.publish_for(text, jsonb, integer, text, text, jsonb, text, integer, text, boolean, integer),
    lambda_inbox.readable(bytea),
    lambda_inbox.refuse_duplicates(text, text, text, jsonb, text),
    lambda_inbox.refuse_other_commits(),
    lambda_inbox.release_records(uuid[], uuid[]),
    lambda_inbox.replace_result(uuid, text, boolean, text, text),
    lambda_inbox.resolve_call(uuid, boolean, text, text),
    lambda_inbox.seconds_of(text, interval),
    lambda_inbox.shared_names(text),
    lambda_inbox.source_of(text, bytea),
    lambda_inbox.stop_retry(text, bigint),
    lambda_inbox.take_from(bytea, text, bigint, boolean, bigint, boolean),
    lambda_inbox.take_records(text, bigint, boolean, bigint, boolean),
    lambda_inbox.undo_call(uuid, text),
    lambda_inbox.unknown_calls(text, uuid, integer),
    lambda_inbox.waiting_in(text, bigint, bigint, integer),
    lambda_inbox.waiting_sources(text),
    lambda_inbox.watch_locks(boolean),
    lambda_inbox.why_unsendable(text, text, jsonb, text, integer, integer)
TO PUBLIC;

-- Only the outbox's trigger may renumber messages.
REVOKE ALL ON FUNCTION lambda_inbox.place_published() FROM PUBLIC;

-- A prune of all consumers would have to stop if it could not read the others' retentions.
GRANT SELECT ON lambda_inbox.inbox_retention TO PUBLIC;

-- Without this, each message would search for calls even if its consumer has none.
GRANT SELECT ON lambda_inbox.inbox_callers TO PUBLIC;

-- Only the roles that may delete keys may prune.
DO $$
DECLARE
    functions CONSTANT text :=
        'lambda_inbox.prune(text[], interval, interval, integer, text), lambda_inbox.prune_log(text, interval, text[], integer, text)';
    deleter text;
BEGIN
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', functions);
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
        UNION SELECT 'pg_write_all_data'
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', functions, deleter);
    END LOOP;
END $$;

-- Those roles must see which keys a parked record still needs. These columns contain neither a body nor an error message.
DO $$
DECLARE
    deleter text;
BEGIN
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
            AND NOT has_table_privilege(grantee, 'lambda_inbox.inbox_parked', 'SELECT')
    LOOP
        EXECUTE format('GRANT SELECT (consumer, key, status, first_failed_at) ON lambda_inbox.inbox_parked TO %s', deleter);
    END LOOP;
END $$;

-- A role that may retry parked records needs all of these columns.
DO $$
DECLARE
    retrier text;
BEGIN
    FOR retrier IN
        SELECT grantee::regrole::text FROM pg_attribute, aclexplode(attacl)
        WHERE attrelid = 'lambda_inbox.inbox_parked'::regclass AND attname = 'status' AND privilege_type = 'UPDATE' AND grantee <> 0
    LOOP
        EXECUTE format(
            'GRANT UPDATE (reason, running_until, last_commit, strikes, runs_alone, stops_retry) ON lambda_inbox.inbox_parked TO %s', retrier);
    END LOOP;
END $$;

-- Operators' commands run with the prune's role. The redrive looks up who reads a queue, and the doctor compares sequences
-- with their tables.
DO $$
DECLARE
    deleter text;
BEGIN
    FOR deleter IN
        SELECT grantee::regrole::text FROM pg_class, aclexplode(relacl)
        WHERE pg_class.oid = 'lambda_inbox.inbox'::regclass AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
    LOOP
        EXECUTE format('GRANT SELECT ON %s TO %s', concat_ws(', ', 'lambda_inbox.inbox_reader',
            to_regclass('lambda_inbox.outbox_position'), pg_get_serial_sequence('lambda_inbox.inbox_parked', 'position')), deleter);
    END LOOP;
END $$;

-- Every prune calls note_prune(), so a role with its own grant on that function also needs the prune's newer functions.
DO $$
DECLARE
    grantee regrole;
BEGIN
    FOR grantee IN
        SELECT DISTINCT acl.grantee FROM pg_catalog.pg_proc AS p, pg_catalog.aclexplode(p.proacl) AS acl
        WHERE p.oid = 'lambda_inbox.note_prune(text, float8, timestamptz)'::regprocedure AND acl.grantee NOT IN (0, p.proowner)
    LOOP
        EXECUTE 'GRANT EXECUTE ON FUNCTION lambda_inbox.begin_prune, lambda_inbox.check_source_retention, lambda_inbox.delete_in_slices, '
            'lambda_inbox.delete_results, lambda_inbox.end_prune, lambda_inbox.oldest_keys, lambda_inbox.prune_batch TO ' || grantee::text;
    END LOOP;
END $$;
