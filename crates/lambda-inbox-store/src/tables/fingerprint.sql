-- A hash of everything that the migrations restore. It has no oid and no role, so a dump keeps it, and it locks no table.
WITH relations AS (
    SELECT * FROM pg_class WHERE relnamespace = our_schema AND relname ~ '^(inbox|outbox|migration)'
        AND relname !~ '^inbox_(by_time|two_phase)'
), functions AS (
    SELECT * FROM pg_proc WHERE pronamespace = our_schema AND prokind = 'f' AND proname = ANY (our_functions)
), columns AS (
    SELECT relname, attrelid, attname, attnum, attacl FROM relations JOIN pg_attribute ON attrelid = relations.oid
    WHERE relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped
), deleters AS (
    SELECT grantee FROM relations, aclexplode(relacl)
    WHERE relname = 'inbox' AND privilege_type = 'DELETE' AND grantee NOT IN (0, relowner)
), facts (fact) AS (
    SELECT concat(pg_get_functiondef(oid), has_function_privilege('public', oid, 'EXECUTE'),
        has_function_privilege('pg_write_all_data', oid, 'EXECUTE')) FROM functions
    UNION ALL SELECT concat_ws(' ', relname, relkind, has_table_privilege('public', oid, 'SELECT')) FROM relations
    UNION ALL SELECT concat_ws(' ', relname, attname) FROM columns
    UNION ALL SELECT conname FROM pg_constraint WHERE conrelid IN (SELECT oid FROM relations) AND contype IN ('c', 'p')
    UNION ALL SELECT concat_ws(' ', tgname, tgenabled) FROM pg_trigger
    WHERE tgrelid IN (SELECT oid FROM relations) AND tgfoid IN (SELECT oid FROM functions)
), needs (is_met) AS (
    -- The time-ordered table and the roles come after the migration. So they are checked, and are not part of the hash.
    SELECT relkind = 'p'
        AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'inbox_by_time_commit' AND tgenabled = 'A')
        AND ARRAY(SELECT contype FROM pg_constraint WHERE conrelid = c.oid
            AND (contype = 'p' OR conname IN ('inbox_by_time_key_not_empty', 'inbox_by_time_status'))) = '{p}'
    FROM pg_class AS c WHERE relnamespace = our_schema AND relname = 'inbox_by_time'
    UNION ALL SELECT has_function_privilege(grantee, oid, 'EXECUTE') FROM deleters, functions WHERE proname IN ('prune', 'prune_log')
    UNION ALL SELECT has_table_privilege(grantee, oid, 'SELECT') FROM deleters, relations
    WHERE relname IN ('inbox_reader', 'outbox_position', 'inbox_parked_position_seq')
    UNION ALL SELECT has_column_privilege(grantee, attrelid, attnum, 'SELECT') FROM deleters, columns
    WHERE relname = 'inbox_parked' AND attname IN ('consumer', 'key', 'status', 'first_failed_at')
    UNION ALL SELECT has_column_privilege(grantee, attrelid, other.attnum, 'UPDATE')
    FROM columns AS status JOIN columns AS other USING (relname, attrelid), aclexplode(status.attacl)
    WHERE relname = 'inbox_parked' AND status.attname = 'status' AND privilege_type = 'UPDATE' AND grantee <> 0
        AND other.attname IN ('reason', 'running_until', 'last_commit', 'strikes', 'runs_alone', 'stops_retry')
)
SELECT encode(sha256(convert_to(string_agg(fact, ',' ORDER BY fact COLLATE "C"), 'UTF8')), 'hex') AS hash
FROM facts WHERE true = ALL (SELECT is_met FROM needs)
