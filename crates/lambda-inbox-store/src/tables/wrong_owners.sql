-- The inbox's objects that have the wrong owner, each with the statement that hands it over. All belong to the owner of the
-- table inbox. They are listed by name, because the schema may have the user's objects too. Indexes, row types and the
-- sequences of identity columns follow their table.
WITH inbox AS (
    SELECT relnamespace AS schema, relowner AS owner FROM pg_class WHERE oid = to_regclass('lambda_inbox.inbox')
), by_time AS (
    -- The prune must own this table, so it may belong to another role. We take it only from a role that has the rights of
    -- the tables' owner, as an administrator has. That role loses nothing.
    SELECT oid, schema, CASE WHEN pg_has_role(relowner, owner, 'USAGE') THEN owner ELSE relowner END AS owner
    FROM pg_class, inbox WHERE relnamespace = schema AND relname = 'inbox_by_time' AND relkind IN ('r', 'p')
), ours (kind, name, present, owner, is_time_ordered) AS (
    SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, format('%s.%I', schema::regnamespace, relname),
        relowner, owner, false
    FROM pg_class, inbox
    WHERE relnamespace = schema AND relkind IN ('r', 'p', 'S') AND relname IN (
        'inbox_call', 'inbox_callers', 'inbox_failure', 'inbox_flush', 'inbox_parked', 'inbox_reader', 'inbox_retention',
        'inbox_two_phase', 'migration', 'outbox', 'outbox_position', 'outbox_salt')
    UNION ALL
    SELECT 'FUNCTION', format('%s.%s', schema::regnamespace, signature), proowner, owner, false
    FROM pg_proc, inbox, format('%s(%s)', proname, oidvectortypes(proargtypes)) AS signature
    WHERE pronamespace = schema AND signature IN (
        'accept_call(uuid, text)',
        'accept_calls(uuid[], text)',
        'begin_call(text, text, text, uuid, double precision, uuid, text, bytea, text, text, xid8, boolean)',
        'begin_prune(jsonb)',
        'blocking_calls(text, integer)',
        'call_prefix(text, text)',
        'calls_of_message(text, integer)',
        'check_call_privilege()',
        'check_consumer(text, text, text, text[])',
        'check_prune(text[], text)',
        'check_source_retention(jsonb, text[])',
        'claim(text, text, text, timestamp with time zone, text, interval)',
        'claim_message(text, text, text, bytea, timestamp with time zone, text, interval, interval, text, boolean)',
        'claim_set(text, jsonb, interval, interval)',
        'commit_in_two_phases()',
        'consumers_with_calls()',
        'default_call_id(text, text)',
        'delete_in_slices(jsonb, integer, timestamp with time zone)',
        'delete_results(text[], timestamp with time zone, boolean, integer, text)',
        'end_call(text, text, text, uuid, bytea, text, text, bytea, text, text, boolean)',
        'end_prune(jsonb)',
        'failed_before(text, uuid[])',
        'find_earlier_calls(text, text, text)',
        'find_unsent(text, text)',
        'flush()',
        'flush_published()',
        'former_name(text, text, text, text[])',
        'gauges_of_stopped_prune(text)',
        'has_committed(text, text, text)',
        'has_earlier_calls(text, text, text)',
        'is_first_row_of_a_claim()',
        'is_group_waiting(text, bytea, bytea)',
        'judge_record(uuid, text, boolean, text, text, boolean, bigint, boolean)',
        'lane_of(text, text)',
        'last_commit(text)',
        'let_only_the_inbox_commit(regclass)',
        'limit_statement_time(integer, boolean)',
        'lock_call(text, text, text, text, text)',
        'lock_call_header(text, text)',
        'lock_unsent(uuid[], xid8[], interval)',
        'log_failed_attempt(text, bytea, bytea, bytea, text, text, bytea, integer, bytea)',
        'log_failure(text, bytea, bytea, bytea, text, text, bytea, integer)',
        'look_up(text, text, text, bytea)',
        'look_up_set(text, jsonb)',
        'mark_skipped_calls(text, text, text, xid8)',
        'may_delete_keys()',
        'may_have_calls(text)',
        'may_prune_now(text[], integer)',
        'members_of(jsonb)',
        'next_outbox_position()',
        'note_caller(text)',
        'note_prune(text, double precision, timestamp with time zone)',
        'note_reader(text, text, text)',
        'note_record(text, uuid, bytea, bytea, bytea, bytea, bytea, bytea, text, text, text, boolean, bigint, boolean)',
        'note_sent(uuid[], text[], bytea[])',
        'oldest_keys()',
        'open_transactions()',
        'other_readers(text, text, text)',
        'outbox_backlog()',
        'outbox_id(text, text, text, bytea, text, integer)',
        'parked_backlog(text[])',
        'place_published()',
        'prove(text, boolean)',
        'prove_without_calls(text, boolean, text, text, text)',
        'prune(text[], interval, interval, integer, text)',
        'prune_batch(jsonb, double precision)',
        'prune_figures(text[])',
        'prune_log(text, interval, text[], integer, text)',
        'prune_turns(text[], text)',
        'publish(text, text, jsonb, text, integer, text, boolean, integer)',
        'publish_again(uuid, text, text, jsonb)',
        'publish_for(text, jsonb, integer, text, text, jsonb, text, integer, text, boolean, integer)',
        'reach_call(text, text, boolean, bytea, text, text, xid8, text)',
        'readable(bytea)',
        'refuse_duplicates(text, text, text, jsonb, text)',
        'refuse_other_commits()',
        'release_records(uuid[], uuid[])',
        'replace_result(uuid, text, boolean, text, text)',
        'resolve_call(uuid, boolean, text, text)',
        'seconds_of(text, interval)',
        'session_waits()',
        'shared_names(text)',
        'source_of(text, bytea)',
        'stop_retry(text, bigint)',
        'stored_id(text)',
        'take_from(bytea, text, bigint, boolean, bigint, boolean)',
        'take_records(text, bigint, boolean, bigint, boolean)',
        'undo_call(uuid, text)',
        'unknown_calls(text, uuid, integer)',
        'unreached_calls(text, text, text, xid8)',
        'waiting_in(text, bigint, bigint, integer)',
        'waiting_sources(text)',
        'watch_locks(boolean)',
        'why_unsendable(text, text, jsonb, text, integer, integer)',
        -- The migration drops these, which only their owner can do.
        'begin_call(text, text, text, uuid, double precision, uuid, text)',
        'begin_call(text, text, text, uuid, double precision, uuid, text, bytea, text, text)',
        'end_call(text, text, text, uuid, bytea, text, text)',
        'find_attempt(text, text, text)',
        'lock_call(text, text, text)',
        'prune_calls(text[], timestamp with time zone, integer)',
        'prune_results(text[], timestamp with time zone, integer)')
    UNION ALL
    -- The table, its partitions, and those that the prune has detached and not yet dropped.
    SELECT 'TABLE', format('%s.%I', relnamespace::regnamespace, relname), relowner, owner, true
    FROM pg_class AS c, by_time
    WHERE pg_has_role(relowner, owner, 'USAGE') AND (
        c.oid = by_time.oid OR c.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = by_time.oid)
        OR relnamespace = schema AND relkind = 'r' AND relname ~ '^inbox_by_time_[0-9]{8}$')
)
SELECT name, present::regrole AS present, owner::regrole AS owner, is_time_ordered, schema::regnamespace AS schema,
    -- A role that has the owner's rights, as an administrator has, can still use the object afterwards.
    pg_has_role(present, owner, 'USAGE') AND (kind <> 'FUNCTION' OR NOT EXISTS (
        -- Some functions run with their owner's rights. They would fail on a table that stays with a third role.
        SELECT FROM ours AS other WHERE other.kind <> 'FUNCTION' AND NOT other.is_time_ordered
            AND NOT pg_has_role(other.present, other.owner, 'USAGE') AND NOT pg_has_role(other.owner, other.present, 'USAGE')
    )) AS loses_nothing,
    format('ALTER %s %s OWNER TO %s;', kind, name, owner::regrole) AS statement
FROM ours, (SELECT schema FROM inbox) AS inbox WHERE present <> owner ORDER BY name COLLATE "C"
