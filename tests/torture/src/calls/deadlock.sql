-- Every twentieth payment takes two locks after its call, and half of those take them in the opposite order.
CREATE FUNCTION deadlock() RETURNS trigger LANGUAGE plpgsql SET deadlock_timeout = '50ms' AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(NEW.number / 20 % 2);
    PERFORM pg_sleep(0.1);
    PERFORM pg_advisory_xact_lock(1 - NEW.number / 20 % 2);
    RETURN NULL;
END $$;
CREATE TRIGGER deadlock AFTER INSERT ON entry FOR EACH ROW WHEN (NEW.number % 20 = 0) EXECUTE FUNCTION deadlock();
