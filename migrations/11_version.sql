-- The schema versions that this database has been migrated to. The highest is the current one.
DO $$
BEGIN
    IF to_regclass('lambda_inbox.migration') IS NULL THEN
        CREATE TABLE lambda_inbox.migration (
            version      bigint      PRIMARY KEY,
            description  text        NOT NULL,
            installed_on timestamptz NOT NULL DEFAULT now()
        );
    ELSIF EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.migration') AND attname = 'checksum') THEN
        -- Version 2 created these columns as NOT NULL.
        ALTER TABLE lambda_inbox.migration DROP success, DROP checksum, DROP execution_time;
    END IF;
END $$;

INSERT INTO lambda_inbox.migration (version, description) VALUES (40, 'lambda-inbox') ON CONFLICT DO NOTHING;

-- The salt is derived from the time of the first migration instead of being random, so that a backup without a salt gets the same one when
-- it is migrated again. The schema's name distinguishes two schemas that one transaction has created.
INSERT INTO lambda_inbox.outbox_salt (salt)
SELECT to_char(min(installed_on) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US ') || (
    SELECT nspname FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid
    WHERE pg_class.oid = 'lambda_inbox.outbox_salt'::regclass)
FROM lambda_inbox.migration
HAVING NOT EXISTS (SELECT FROM lambda_inbox.outbox_salt);
