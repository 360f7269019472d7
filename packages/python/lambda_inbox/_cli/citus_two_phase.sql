-- citus_two_phase.sql of lambda-inbox. It makes Citus commit a message's key and its effects together.
--
-- Citus does not count an ordinary table as a part of a transaction. So if the effect is on one worker, that worker commits
-- before the key does, and after a crash in between, the message is processed twice.
--
-- The migration runs this script if the database has Citus. You can also run it by itself at any time, on the coordinator and as the
-- tables' owner or an administrator.
--
-- Citus rejects it after create_distributed_table in the same transaction. If Citus reports that the coordinator is not in its list
-- of nodes, call citus_set_coordinator_host first. With this script, the one flush option of the Rust library has no benefit.
DO $_______________________________________________________________$
DECLARE
    tables_owner regrole := (SELECT relowner FROM pg_class WHERE oid = to_regclass('"lambda_inbox".inbox'));
    lock_timeout_before text := current_setting('lock_timeout');
    keys regclass;
BEGIN
    IF to_regclass('pg_dist_partition') IS NULL THEN
        RAISE 'this database does not have Citus, so it does not need this script';
    ELSIF tables_owner IS NULL THEN
        RAISE 'there is no table "lambda_inbox".inbox; run the migrations first, or print this script with your LAMBDA_INBOX_SCHEMA';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('lambda-inbox citus', 0));
    -- While we wait for a table, all claims wait behind us.
    PERFORM set_config('lock_timeout', '2s', true);

    -- It runs with its owner's rights, so consumers need no grant. The DELETE makes Citus commit in two phases. The setting
    -- makes the COMMIT wait for the disk even with one flush, because the workers commit as soon as the coordinator has.
    CREATE OR REPLACE FUNCTION "lambda_inbox".commit_in_two_phases() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS '
    BEGIN
        DELETE FROM "lambda_inbox".inbox_two_phase;
        PERFORM set_config(''inbox.has_published'', ''yes'', true);
        RETURN NULL;
    END';
    EXECUTE 'ALTER FUNCTION "lambda_inbox".commit_in_two_phases() OWNER TO ' || tables_owner;

    IF to_regclass('"lambda_inbox".inbox_two_phase') IS NULL THEN
        -- It stays empty.
        CREATE TABLE "lambda_inbox".inbox_two_phase ();
        -- Otherwise the DELETE fails if the database has a publication for all tables.
        ALTER TABLE "lambda_inbox".inbox_two_phase REPLICA IDENTITY FULL;
    END IF;
    IF (SELECT relowner FROM pg_class WHERE oid = to_regclass('"lambda_inbox".inbox_two_phase')) <> tables_owner THEN
        EXECUTE 'ALTER TABLE "lambda_inbox".inbox_two_phase OWNER TO ' || tables_owner;
    END IF;
    IF NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = to_regclass('"lambda_inbox".inbox_two_phase')) THEN
        PERFORM citus_add_local_table_to_metadata(to_regclass('"lambda_inbox".inbox_two_phase'));
    END IF;

    FOREACH keys IN ARRAY ARRAY[to_regclass('"lambda_inbox".inbox'), to_regclass('"lambda_inbox".inbox_by_time')] LOOP
        CONTINUE WHEN keys IS NULL OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = keys AND tgname = 'two_phase' AND tgenabled = 'A');
        IF NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = keys), 'USAGE') THEN
            RAISE insufficient_privilege USING MESSAGE = 'Citus needs a trigger on ' || keys || ', which belongs to another role, so '
                'migrate once as an administrator';
        END IF;
        EXECUTE 'CREATE OR REPLACE TRIGGER two_phase BEFORE INSERT ON ' || keys
            || ' FOR EACH STATEMENT EXECUTE FUNCTION "lambda_inbox".commit_in_two_phases()';
        EXECUTE 'ALTER TABLE ONLY ' || keys || ' ENABLE ALWAYS TRIGGER two_phase';
    END LOOP;
    PERFORM set_config('lock_timeout', lock_timeout_before, true);
END $_______________________________________________________________$;
