"""SQL for the application's deferrable constraints, which `join` checks when the application commits a transaction of its own."""

from typing import Any
from weakref import WeakKeyDictionary

# For each driver connection, the result of HAS_DEFERRABLE. That query is sent once, together with the connection's first SAVEPOINT.
has_deferrable: WeakKeyDictionary[Any, bool] = WeakKeyDictionary()

# The inbox's own constraint triggers must fire only at the real COMMIT, which is why we never send SET CONSTRAINTS ALL.
# So must the trigger of `inbox-stack send --fail-commit`, or a stack test would miss the writes after the first joined commit.
IS_THEIRS = (
    "tgdeferrable AND proname NOT IN ('refuse_other_commits', 'flush_published', 'place_published', 'commit_in_two_phases') "
    "AND NOT starts_with(proname, 'fail_commit_')"
)

HAS_DEFERRABLE = f"CAST(EXISTS (SELECT FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid WHERE {IS_THEIRS}) AS text)"

# Runs the pending checks, and returns each constraint to its initial mode. It names only constraints of the tables that the message has
# written, so it does not grow with the number of schemas. SET CONSTRAINTS cannot tell apart two constraints with the same schema and
# name, so those are left to the real COMMIT if their modes differ.
CHECK_CONSTRAINTS = f"""DO $inbox$ DECLARE checked text; deferred text; BEGIN
    SELECT string_agg(name, ', '), string_agg(name, ', ') FILTER (WHERE is_deferred) INTO checked, deferred FROM (
        SELECT format('%s.%I', connamespace::regnamespace, conname) AS name, bool_and(condeferred) AS is_deferred FROM pg_constraint
        WHERE (conname, connamespace) IN (
            SELECT conname, connamespace FROM pg_locks JOIN pg_trigger ON tgrelid = relation JOIN pg_proc ON pg_proc.oid = tgfoid
            JOIN pg_constraint ON pg_constraint.oid = tgconstraint
            WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock' AND {IS_THEIRS} AND has_schema_privilege(connamespace, 'USAGE'))
        GROUP BY connamespace, conname HAVING bool_and(condeferred) OR NOT bool_or(condeferred)) AS constraints;
    IF checked IS NOT NULL THEN EXECUTE format('SET CONSTRAINTS %s IMMEDIATE', checked); END IF;
    IF deferred IS NOT NULL THEN EXECUTE format('SET CONSTRAINTS %s DEFERRED', deferred); END IF;
END $inbox$"""
