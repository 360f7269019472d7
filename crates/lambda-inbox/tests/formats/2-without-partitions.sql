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
    transport_message_id text COLLATE pg_catalog."C",
    CONSTRAINT inbox_key_not_empty CHECK (((consumer <> ''::text) AND (source <> ''::text) AND (message_id <> ''::text))),
    CONSTRAINT inbox_status CHECK ((status = ANY (ARRAY['processed'::text, 'ignored'::text])))
)
WITH (autovacuum_vacuum_scale_factor='0.02', autovacuum_vacuum_insert_scale_factor='0.05', autovacuum_analyze_scale_factor='0.02');
CREATE TABLE lambda_inbox.inbox_by_time (
    consumer text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    sent_at timestamp with time zone NOT NULL,
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    status text DEFAULT 'processed'::text NOT NULL COLLATE pg_catalog."C",
    fingerprint bytea NOT NULL,
    transport_message_id text COLLATE pg_catalog."C",
    CONSTRAINT inbox_by_time_key_not_empty CHECK (((consumer <> ''::text) AND (source <> ''::text) AND (message_id <> ''::text))),
    CONSTRAINT inbox_by_time_status CHECK ((status = ANY (ARRAY['processed'::text, 'ignored'::text])))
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
CREATE TABLE lambda_inbox.migration (
    version bigint NOT NULL,
    description text NOT NULL,
    installed_on timestamp with time zone DEFAULT now() NOT NULL,
    success boolean NOT NULL,
    checksum bytea NOT NULL,
    execution_time bigint NOT NULL
);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:08.462324+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:08.470938+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:08.479595+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'p-1', '2024-03-15 10:53:20+00', '2024-03-15 12:00:08.50348+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'Müller''s 7', '2024-03-14 10:53:20+00', '2024-03-15 12:00:08.517273+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'b4e0c7d2-61af-4c39-9e58-0a7d3f21c6bb', '2024-03-13 10:53:20+00', '2024-03-15 12:00:08.522964+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_by_time VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:08.545875+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox_by_time VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:08.556467+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox_by_time VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:08.559471+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:08.483293+00', 'a001ced4-dd49-4f28-b4f2-676aad814b92', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:08.526796+00', '8f79532f-4636-4c40-9faa-6a340f0c2b89', 'payments', 'payment-id', 'p-4', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:08.565543+00', '14feeb4d-8c44-4619-b780-5804dcb5df17', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.migration VALUES (1, 'inbox', '2024-03-15 12:00:08.408743+00', true, '\xefadb3240c995721476bb05ac4f61f6157577509f013f2541ec22077665b6ec1db8a118439c4776d073fbec46c07242a', 10571067);
INSERT INTO lambda_inbox.migration VALUES (2, 'inbox failure', '2024-03-15 12:00:08.423579+00', true, '\xf6ae6653c5b2c24e6ffce02a7a6bb9ec9c4821281274ef1c36538703e2f2326422579256d95bf1d7524d9838b7e5fae0', 2686598);
ALTER TABLE ONLY lambda_inbox.inbox_by_time
    ADD CONSTRAINT inbox_by_time_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_failure
    ADD CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id);
ALTER TABLE ONLY lambda_inbox.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (version);
CREATE INDEX inbox_processed_at ON lambda_inbox.inbox USING btree (consumer, processed_at);
