SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA lambda_inbox;
CREATE FUNCTION lambda_inbox.is_first_row_of_a_claim() RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF pg_catalog.current_setting('inbox.has_rows', true) = 'yes' THEN
        RETURN false;
    END IF;
    RETURN pg_catalog.set_config('inbox.has_rows', 'yes', true) = 'yes'
        AND (pg_catalog.strpos(pg_catalog.current_query(), '/*inbox ' || 'claim*/') > 0
            OR pg_catalog.current_setting('inbox.claimed', true) <> '');
END $$;
CREATE FUNCTION lambda_inbox.let_only_the_inbox_commit(inbox regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    name text := (SELECT relname FROM pg_class WHERE oid = inbox) || '_commit';
    schema text := (SELECT relnamespace::regnamespace FROM pg_class WHERE oid = inbox);
    enabled text := (SELECT tgenabled FROM pg_trigger WHERE tgrelid = inbox AND tgname = name);
BEGIN
    IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = inbox AND contype = 'p') THEN
        RAISE EXCEPTION '% has no primary key, so duplicates would pass: see "A table that was restored alone" in the '
            'guide to deploying', inbox;
    END IF;
    IF enabled IS NULL THEN
        EXECUTE format(
            'CREATE CONSTRAINT TRIGGER %I AFTER INSERT ON %s DEFERRABLE INITIALLY DEFERRED FOR EACH ROW '
            'WHEN (%s.is_first_row_of_a_claim()) EXECUTE FUNCTION %s.refuse_other_commits()',
            name, inbox, schema, schema
        );
    END IF;
    -- Also if session_replication_role is 'replica', which switches other triggers off.
    IF enabled IS DISTINCT FROM 'A' THEN
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', inbox, name);
    END IF;
END $$;
CREATE FUNCTION lambda_inbox.refuse_other_commits() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    -- The role or the handler may have changed it. Then a crash of the server could lose what SQS has deleted.
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    IF strpos(current_query(), 'settle ' || pg_current_xact_id()) > 0 THEN
        RETURN NULL;
    ELSIF octet_length(NEW.fingerprint) <> 1 THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            CONSTRAINT = 'only_the_inbox_commits',
            MESSAGE = 'the inbox commits after the handler returns: remove the handler''s own COMMIT; in SET '
                'CONSTRAINTS name your constraints instead of ALL';
    -- The others are rows of the function claim(), which stores one byte instead of a hash.
    ELSIF NEW.status = 'duplicate' THEN
        RAISE EXCEPTION USING
            ERRCODE = 'invalid_transaction_termination',
            MESSAGE = 'this message was processed before, as claim() has answered: roll back instead of COMMIT';
    -- Without BEGIN, a statement commits by itself: while its text is still the current one, or after it, when there is
    -- none. Otherwise this runs in a COMMIT, END, PREPARE TRANSACTION, SET CONSTRAINTS or a procedure.
    ELSIF coalesce(current_query(), '') !~* '[[:<:]](commit|end|prepare|set|call)[[:>:]]'
        OR current_query() ~* '[[:<:]]claim"?[[:space:]]*[(]'
    THEN
        RAISE EXCEPTION USING
            ERRCODE = 'no_active_sql_transaction',
            MESSAGE = 'claim() was called outside of a transaction, so the key would be stored without the effect: call it '
                'after BEGIN, on the same connection';
    END IF;
    RETURN NULL;
END $$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE lambda_inbox.inbox (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_failure (
    failed_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text COLLATE pg_catalog."C",
    message_id text COLLATE pg_catalog."C",
    transport_message_id text COLLATE pg_catalog."C",
    outcome text NOT NULL COLLATE pg_catalog."C",
    sqlstate text COLLATE pg_catalog."C",
    error text NOT NULL,
    receive_count integer NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE SEQUENCE lambda_inbox.outbox_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE lambda_inbox.outbox (
    id uuid NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    group_id text COLLATE pg_catalog."C",
    "position" bigint DEFAULT nextval('lambda_inbox.outbox_position'::regclass),
    body text NOT NULL,
    attributes jsonb NOT NULL,
    delay_seconds integer NOT NULL,
    trace text,
    published_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'waiting'::text NOT NULL COLLATE pg_catalog."C",
    due_at timestamp with time zone DEFAULT now() NOT NULL,
    refusals integer DEFAULT 0 NOT NULL,
    error text,
    done_at timestamp with time zone
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:10.139907+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:10.16293+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:10.169285+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'p-1', '2024-03-15 10:53:20+00', '2024-03-15 12:00:10.203619+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'Müller''s 7', '2024-03-14 10:53:20+00', '2024-03-15 12:00:10.232097+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'b4e0c7d2-61af-4c39-9e58-0a7d3f21c6bb', '2024-03-13 10:53:20+00', '2024-03-15 12:00:10.242957+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', 'from-sql', NULL, '2024-03-15 12:00:10.310965+00', 'processed', '\x00', NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:10.179138+00', '5b2720fa-7e95-482c-b4a0-c7b1b6d19923', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:10.27146+00', '4a5868c0-ce85-4c51-bef6-5d60dbd48eb1', 'payments', 'payment-id', 'p-4', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:10.305456+00', '5d9cb0e5-af36-46a6-b711-f146facd83c5', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e236-7689-bebc-0c9973549866', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 1, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:00:10.139907+00', 'waiting', '2024-03-15 12:00:10.139907+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e242-7108-96b6-6c3bca17c92d', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 2, 'plain text', '{}', 0, NULL, '2024-03-15 12:00:10.16293+00', 'waiting', '2024-03-15 12:00:10.16293+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e244-76fc-83b3-aa65165ecc2c', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:00:10.169285+00', 'waiting', '2024-03-15 12:00:10.169285+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e278-7063-b84f-21de03d11ef2', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 3, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:00:10.203619+00', 'waiting', '2024-03-15 12:00:10.203619+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e283-7579-b16f-182fe9f67497', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 4, 'plain text', '{}', 0, NULL, '2024-03-15 12:00:10.232097+00', 'waiting', '2024-03-15 12:00:10.232097+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e291-70ba-a7be-ec2a3cbebeb6', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:00:10.242957+00', 'waiting', '2024-03-15 12:00:10.242957+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e2c2-72bb-a1e7-9807c59b64f1', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 5, '{"to": "Zoë", "amount": 10.50, "tags": [1e2, null]}', '{}', 0, NULL, '2024-03-15 12:00:10.283347+00', 'waiting', '2024-03-15 12:00:10.283347+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e2c5-73b4-b81a-317e2ee8655d', 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo', 'shop', 6, 'plain text', '{}', 0, NULL, '2024-03-15 12:00:10.297535+00', 'waiting', '2024-03-15 12:00:10.297535+00', 0, NULL, NULL);
INSERT INTO lambda_inbox.outbox VALUES ('01a2aaab-e2c6-7411-a9d0-4c59cf5141dd', 'arn:aws:sqs:eu-central-1:111122223333:invoices', NULL, NULL, 'paid', '{"amount": 12}', 0, NULL, '2024-03-15 12:00:10.299341+00', 'waiting', '2024-03-15 12:00:10.299341+00', 0, NULL, NULL);
SELECT pg_catalog.setval('lambda_inbox.outbox_position', 6, true);
ALTER TABLE ONLY lambda_inbox.inbox_failure
    ADD CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id);
ALTER TABLE ONLY lambda_inbox.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (message_id, source, consumer);
ALTER TABLE ONLY lambda_inbox.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (id);
CREATE INDEX inbox_processed_at ON lambda_inbox.inbox USING btree (consumer, processed_at);
CREATE INDEX outbox_done ON lambda_inbox.outbox USING btree (done_at) WHERE (done_at IS NOT NULL);
CREATE INDEX outbox_due ON lambda_inbox.outbox USING btree (due_at) WHERE (done_at IS NULL);
CREATE INDEX outbox_group ON lambda_inbox.outbox USING btree (destination, group_id, "position") WHERE ((done_at IS NULL) AND ("position" IS NOT NULL));
CREATE CONSTRAINT TRIGGER inbox_commit AFTER INSERT ON lambda_inbox.inbox DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (lambda_inbox.is_first_row_of_a_claim()) EXECUTE FUNCTION lambda_inbox.refuse_other_commits();
ALTER TABLE lambda_inbox.inbox ENABLE ALWAYS TRIGGER inbox_commit;
