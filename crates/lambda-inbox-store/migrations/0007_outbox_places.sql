-- Publishers do not stop each other, and no look at the outbox grows with what waits in it.
--
-- This file is complete SQL for the default schema. For another schema the migrator replaces the
-- schema's name, which for that reason appears nowhere but as a qualifier. Each run of the migrator runs it again. If all
-- is there, that locks no table.

-- A message for a FIFO destination is stored with a negative position, and gets its place in its group during the COMMIT.
-- Places must be given in the order of the commits, so this locks the groups. All transactions lock them in the same order,
-- so they never deadlock.
--
-- It has the owner's rights, because publishers may not change places, and may have taken another role since.
CREATE OR REPLACE FUNCTION lambda_inbox.place_published() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
DECLARE
    mine uuid;
BEGIN
    -- The first row of a transaction places the others too.
    IF coalesce((SELECT position FROM lambda_inbox.outbox WHERE id = NEW.id), 0) >= 0 THEN
        RETURN NULL;
    END IF;
    -- Negative positions are never committed, so those that we see are our own.
    PERFORM pg_advisory_xact_lock(lock) FROM (
        SELECT DISTINCT hashtextextended(concat_ws(' ', 'lambda' || '_inbox/outbox', destination, group_id), 0) AS lock
        FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY lock
    ) AS locks;
    FOR mine IN
        SELECT id FROM lambda_inbox.outbox WHERE position < 0 AND position <= NEW.position ORDER BY position DESC
    LOOP
        UPDATE lambda_inbox.outbox SET position = nextval('lambda_inbox.outbox_position') WHERE id = mine;
    END LOOP;
    RETURN NULL;
END $$;

REVOKE ALL ON FUNCTION lambda_inbox.place_published() FROM PUBLIC;

DO $$
DECLARE
    enabled text := (
        SELECT tgenabled FROM pg_trigger WHERE tgrelid = 'lambda_inbox.outbox'::regclass AND tgname = 'outbox_place');
BEGIN
    IF enabled IS NULL THEN
        CREATE CONSTRAINT TRIGGER outbox_place AFTER INSERT ON lambda_inbox.outbox DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.position < 0) EXECUTE FUNCTION lambda_inbox.place_published();
    END IF;
    -- Also if session_replication_role is 'replica', which switches other triggers off.
    IF enabled IS DISTINCT FROM 'A' THEN
        ALTER TABLE lambda_inbox.outbox ENABLE ALWAYS TRIGGER outbox_place;
    END IF;

    -- Not with IF NOT EXISTS, which locks the table first.
    IF to_regclass('lambda_inbox.outbox_unplaced') IS NULL THEN
        CREATE INDEX outbox_unplaced ON lambda_inbox.outbox (position) WHERE position < 0;
    END IF;
    -- For `inboxctl failures --consumer`, which would otherwise read the failures of all other consumers.
    IF to_regclass('lambda_inbox.inbox_failure_consumer') IS NULL THEN
        CREATE INDEX inbox_failure_consumer ON lambda_inbox.inbox_failure (consumer, failed_at);
    END IF;
    -- What is to be sent to each destination that keeps no order.
    IF to_regclass('lambda_inbox.outbox_unordered') IS NULL THEN
        CREATE INDEX outbox_unordered ON lambda_inbox.outbox (destination, due_at)
        WHERE done_at IS NULL AND status = 'waiting' AND position IS NULL;
    END IF;
    -- The oldest message, those that are parked, and those that could not be sent.
    IF to_regclass('lambda_inbox.outbox_unsent') IS NULL THEN
        CREATE INDEX outbox_unsent ON lambda_inbox.outbox (status, (error IS NOT NULL), published_at) WHERE done_at IS NULL;
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (7, 'outbox places') ON CONFLICT DO NOTHING;
