-- The table of the consumers in tests/torture. Nothing is unique, so a message that commits twice leaves two entries.
CREATE TABLE entry (service text, writer text, number bigint, account bigint, amount bigint, key text);

-- Sequences count the lost connections, because a rollback does not undo nextval.
CREATE SEQUENCE lost_in_handler;
CREATE SEQUENCE lost_at_commit;

-- An entry with the amount N causes the Nth loss of its kind, so its redelivery succeeds.
CREATE FUNCTION lose_connection() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF coalesce(pg_sequence_last_value(TG_NAME::text::regclass), 0) < NEW.amount THEN
        PERFORM nextval(TG_NAME::text);
        PERFORM pg_terminate_backend(pg_backend_pid());
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER lost_in_handler AFTER INSERT ON entry
    FOR EACH ROW WHEN (NEW.account = 1) EXECUTE FUNCTION lose_connection();
CREATE CONSTRAINT TRIGGER lost_at_commit AFTER INSERT ON entry INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.account = 2) EXECUTE FUNCTION lose_connection();
