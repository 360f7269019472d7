-- Some payments take two locks after their calls, and half of those take them in the opposite order.
-- They are more frequent at the start, so that a short run has a deadlock too.
CREATE FUNCTION deadlock() RETURNS trigger LANGUAGE plpgsql SET deadlock_timeout = '50ms' AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(NEW.number % 2);
    PERFORM pg_sleep(0.1);
    PERFORM pg_advisory_xact_lock(1 - NEW.number % 2);
    RETURN NULL;
END $$;
CREATE TRIGGER deadlock AFTER INSERT ON entry FOR EACH ROW
WHEN (NEW.number % 21 = 0 OR NEW.number < 150 AND NEW.number % 3 = 0) EXECUTE FUNCTION deadlock();
