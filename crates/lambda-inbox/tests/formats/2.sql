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
PARTITION BY RANGE (sent_at);
CREATE TABLE lambda_inbox.inbox_by_time_20240229 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240301 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240302 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240303 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240304 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240305 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240306 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240307 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240308 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240309 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240310 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240311 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240312 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240313 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240314 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240315 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240316 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240317 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240318 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240319 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240320 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240321 (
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
CREATE TABLE lambda_inbox.inbox_by_time_20240322 (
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
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240229 FOR VALUES FROM ('2024-02-29 00:00:00+00') TO ('2024-03-01 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240301 FOR VALUES FROM ('2024-03-01 00:00:00+00') TO ('2024-03-02 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240302 FOR VALUES FROM ('2024-03-02 00:00:00+00') TO ('2024-03-03 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240303 FOR VALUES FROM ('2024-03-03 00:00:00+00') TO ('2024-03-04 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240304 FOR VALUES FROM ('2024-03-04 00:00:00+00') TO ('2024-03-05 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240305 FOR VALUES FROM ('2024-03-05 00:00:00+00') TO ('2024-03-06 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240306 FOR VALUES FROM ('2024-03-06 00:00:00+00') TO ('2024-03-07 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240307 FOR VALUES FROM ('2024-03-07 00:00:00+00') TO ('2024-03-08 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240308 FOR VALUES FROM ('2024-03-08 00:00:00+00') TO ('2024-03-09 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240309 FOR VALUES FROM ('2024-03-09 00:00:00+00') TO ('2024-03-10 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240310 FOR VALUES FROM ('2024-03-10 00:00:00+00') TO ('2024-03-11 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240311 FOR VALUES FROM ('2024-03-11 00:00:00+00') TO ('2024-03-12 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240312 FOR VALUES FROM ('2024-03-12 00:00:00+00') TO ('2024-03-13 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240313 FOR VALUES FROM ('2024-03-13 00:00:00+00') TO ('2024-03-14 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240314 FOR VALUES FROM ('2024-03-14 00:00:00+00') TO ('2024-03-15 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240315 FOR VALUES FROM ('2024-03-15 00:00:00+00') TO ('2024-03-16 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240316 FOR VALUES FROM ('2024-03-16 00:00:00+00') TO ('2024-03-17 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240317 FOR VALUES FROM ('2024-03-17 00:00:00+00') TO ('2024-03-18 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240318 FOR VALUES FROM ('2024-03-18 00:00:00+00') TO ('2024-03-19 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240319 FOR VALUES FROM ('2024-03-19 00:00:00+00') TO ('2024-03-20 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240320 FOR VALUES FROM ('2024-03-20 00:00:00+00') TO ('2024-03-21 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240321 FOR VALUES FROM ('2024-03-21 00:00:00+00') TO ('2024-03-22 00:00:00+00');
ALTER TABLE ONLY lambda_inbox.inbox_by_time ATTACH PARTITION lambda_inbox.inbox_by_time_20240322 FOR VALUES FROM ('2024-03-22 00:00:00+00') TO ('2024-03-23 00:00:00+00');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:07.0886+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:07.098425+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:07.107254+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'p-1', '2024-03-15 10:53:20+00', '2024-03-15 12:00:07.143283+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'Müller''s 7', '2024-03-14 10:53:20+00', '2024-03-15 12:00:07.171677+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901');
INSERT INTO lambda_inbox.inbox VALUES ('payments', 'payment-id', 'b4e0c7d2-61af-4c39-9e58-0a7d3f21c6bb', '2024-03-13 10:53:20+00', '2024-03-15 12:00:07.173925+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_by_time_20240310 VALUES ('payments', 'sqs', '31f8a6de-0c47-4b92-b7e5-68d9c0a4f213', '2024-03-10 19:46:40+00', '2024-03-15 12:00:07.240466+00', 'processed', '\x0157704e6bd745a76ad94bf0e397c5cffeb506024b127ebda95bedab43f8f8cbe7', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e902');
INSERT INTO lambda_inbox.inbox_by_time_20240314 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e901', '2024-03-14 10:53:20+00', '2024-03-15 12:00:07.235724+00', 'processed', '\x01c9ecf5e54c7b3f2640ecca21f96d4c3625a2b7935104f41c5ede29935a9e52c9', NULL);
INSERT INTO lambda_inbox.inbox_by_time_20240315 VALUES ('payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e900', '2024-03-15 10:53:20+00', '2024-03-15 12:00:07.220133+00', 'processed', '\x01f7da016cde4c468441213960fb00c4eb4c8e14313c0e5c6e03d8a90ab64c5016', NULL);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:07.109645+00', '2ebfeb6f-b80f-4926-8911-04df607aa5e0', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:07.199671+00', '4c2b7ea3-cecf-4c21-8cfc-063058bf3b85', 'payments', 'payment-id', 'p-4', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.inbox_failure VALUES ('2024-03-15 12:00:07.292624+00', 'b282e74c-4dfe-4d66-be2f-8af95cb7dc10', 'payments', 'sqs', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', '7c1e52a0-93bd-4f06-8a41-d2f0b6c5e903', 'failed', NULL, 'the card was declined', 1);
INSERT INTO lambda_inbox.migration VALUES (1, 'inbox', '2024-03-15 12:00:06.158641+00', true, '\xefadb3240c995721476bb05ac4f61f6157577509f013f2541ec22077665b6ec1db8a118439c4776d073fbec46c07242a', 29529914);
INSERT INTO lambda_inbox.migration VALUES (2, 'inbox failure', '2024-03-15 12:00:06.196249+00', true, '\xf6ae6653c5b2c24e6ffce02a7a6bb9ec9c4821281274ef1c36538703e2f2326422579256d95bf1d7524d9838b7e5fae0', 15226681);
ALTER TABLE ONLY lambda_inbox.inbox_by_time
    ADD CONSTRAINT inbox_by_time_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240229
    ADD CONSTRAINT inbox_by_time_20240229_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240301
    ADD CONSTRAINT inbox_by_time_20240301_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240302
    ADD CONSTRAINT inbox_by_time_20240302_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240303
    ADD CONSTRAINT inbox_by_time_20240303_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240304
    ADD CONSTRAINT inbox_by_time_20240304_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240305
    ADD CONSTRAINT inbox_by_time_20240305_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240306
    ADD CONSTRAINT inbox_by_time_20240306_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240307
    ADD CONSTRAINT inbox_by_time_20240307_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240308
    ADD CONSTRAINT inbox_by_time_20240308_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240309
    ADD CONSTRAINT inbox_by_time_20240309_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240310
    ADD CONSTRAINT inbox_by_time_20240310_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240311
    ADD CONSTRAINT inbox_by_time_20240311_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240312
    ADD CONSTRAINT inbox_by_time_20240312_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240313
    ADD CONSTRAINT inbox_by_time_20240313_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240314
    ADD CONSTRAINT inbox_by_time_20240314_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240315
    ADD CONSTRAINT inbox_by_time_20240315_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240316
    ADD CONSTRAINT inbox_by_time_20240316_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240317
    ADD CONSTRAINT inbox_by_time_20240317_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240318
    ADD CONSTRAINT inbox_by_time_20240318_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240319
    ADD CONSTRAINT inbox_by_time_20240319_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240320
    ADD CONSTRAINT inbox_by_time_20240320_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240321
    ADD CONSTRAINT inbox_by_time_20240321_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_by_time_20240322
    ADD CONSTRAINT inbox_by_time_20240322_pkey PRIMARY KEY (sent_at, consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.inbox_failure
    ADD CONSTRAINT inbox_failure_pkey PRIMARY KEY (failed_at, id);
ALTER TABLE ONLY lambda_inbox.inbox
    ADD CONSTRAINT inbox_pkey PRIMARY KEY (consumer, source, message_id);
ALTER TABLE ONLY lambda_inbox.migration
    ADD CONSTRAINT migration_pkey PRIMARY KEY (version);
CREATE INDEX inbox_processed_at ON lambda_inbox.inbox USING btree (consumer, processed_at);
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240229_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240301_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240302_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240303_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240304_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240305_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240306_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240307_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240308_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240309_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240310_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240311_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240312_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240313_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240314_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240315_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240316_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240317_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240318_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240319_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240320_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240321_pkey;
ALTER INDEX lambda_inbox.inbox_by_time_pkey ATTACH PARTITION lambda_inbox.inbox_by_time_20240322_pkey;
