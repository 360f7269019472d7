-- The failure log records why a message failed. Each row is written after the rollback, in a transaction of its own. The log is optional,
-- and no decision depends on it. It stores neither the body nor the DETAIL of a database error, because both may have personal data.

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass('lambda_inbox.inbox_failure') AND attname = 'transport_message_id') THEN
        CREATE TABLE lambda_inbox.inbox_failure (
            -- From the database's clock, which the prune uses too.
            failed_at            timestamptz NOT NULL DEFAULT clock_timestamp(),
            -- This is not a sequence, because using one makes RDS Proxy pin the session.
            id                   uuid        NOT NULL DEFAULT gen_random_uuid(),
            consumer             text        COLLATE "C" NOT NULL,
            -- The message's key. Both columns are null if the record has none.
            source               text        COLLATE "C",
            message_id           text        COLLATE "C",
            -- The SQS MessageId of the delivery that failed, or null if the record has none.
            transport_message_id text        COLLATE "C",
            -- The outcome, such as failed, poison or mismatch.
            outcome              text        COLLATE "C" NOT NULL,
            -- The error code, if a statement has failed.
            sqlstate             text        COLLATE "C",
            error                text        NOT NULL,
            -- How often SQS had delivered the message.
            receive_count        integer     NOT NULL,
            -- The message group, if the message is from a FIFO queue.
            group_id             text        COLLATE "C",

            -- The time comes first, so that the prune can use this index. Logical replication needs a primary key.
            CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id)
        ) WITH (
            autovacuum_vacuum_scale_factor        = 0.02,
            autovacuum_vacuum_insert_scale_factor = 0.05,
            autovacuum_analyze_scale_factor       = 0.02
        );
    END IF;
END $$;

DO $$
DECLARE
    -- Indexing this much takes a fraction of a second.
    small_log_bytes CONSTANT bigint := 32 * 1024 * 1024;
BEGIN
    -- For `inboxctl failures --consumer`, which would otherwise read the failures of all other consumers.
    IF to_regclass('lambda_inbox.inbox_failure_consumer') IS NULL THEN
        CREATE INDEX inbox_failure_consumer ON lambda_inbox.inbox_failure (consumer, failed_at);
    END IF;
    -- The redrive looks up each message's last failure, and is only slower without this index. So we don't build it on a large table,
    -- because consumers would wait for the migration's locks meanwhile. The doctor then prints a CREATE INDEX CONCURRENTLY, which
    -- chooses the same name. IF NOT EXISTS would lock the table first.
    IF to_regclass('lambda_inbox.inbox_failure_transport_message_id_idx') IS NULL
        AND pg_relation_size('lambda_inbox.inbox_failure') <= small_log_bytes
    THEN
        CREATE INDEX inbox_failure_transport_message_id_idx ON lambda_inbox.inbox_failure (transport_message_id);
    END IF;
END $$;

-- Converts UTF-8 bytes to text, and truncates it. If the database's encoding lacks one of the characters, or there is a NUL, the bytes are
-- escaped instead, because a failure must be logged and a record parked whatever it contains.
CREATE OR REPLACE FUNCTION lambda_inbox.readable(utf8 bytea) RETURNS text
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN left(convert_from(utf8, 'UTF8'), 2000);
EXCEPTION WHEN data_exception THEN
    RETURN encode(substring(utf8 FOR 500), 'escape');
END $$;

-- Adds a row to the failure log. Strings from a message are passed as UTF-8 bytes, for readable().
--
-- A FIFO message can fail up to 1,000 times, so after the 22 receives that a standard queue gets by default, only every tenth is recorded.
-- The lock timeout is shorter than the callers' time limits, because a backend keeps waiting for a lock after its client has given up.
CREATE OR REPLACE FUNCTION lambda_inbox.log_failed_attempt(
    consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer, group_id bytea
) RETURNS void
LANGUAGE plpgsql SET lock_timeout = '250ms' AS $$
BEGIN
    IF receive_count <= 22 OR receive_count % 10 = 0 THEN
        INSERT INTO lambda_inbox.inbox_failure (consumer, source, message_id, transport_message_id, outcome, sqlstate, error, receive_count, group_id)
        VALUES ($1, lambda_inbox.readable($2), lambda_inbox.readable($3), lambda_inbox.readable($4), $5, $6, lambda_inbox.readable($7), $8,
            nullif(lambda_inbox.readable($9), ''));
    END IF;
END $$;

-- Nothing calls this function any more. The role script of 0.3.0 grants it by its signature, and that script runs after a rollback.
CREATE OR REPLACE FUNCTION lambda_inbox.log_failure(
    consumer text, source bytea, message_id bytea, delivery bytea, outcome text, state text, error bytea, receive_count integer
) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM lambda_inbox.log_failed_attempt($1, $2, $3, $4, $5, $6, $7, $8, NULL);
END $$;
