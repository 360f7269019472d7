-- The SQL for docs/guide/repairs.md, docs/guide/operating.md and docs/runbooks, which name each block by its title. Follow the steps
-- there, because most blocks are only safe while the consumer is paused.
--
-- Copy the statements that you need into psql, as the tables' owner. Replace the consumer name payments, the table payment, the schema
-- lambda_inbox and the placeholders with your own. With the time-ordered layout, replace the table inbox with inbox_by_time.
--
-- These two lines stop psql if it is given the whole file, whose last blocks uninstall the inbox.
\echo 'Nothing was run. Copy the block that you need from this file.'
\quit

-- ## Long-running transactions
-- Run this as an administrator, or with pg_read_all_stats and pg_signal_backend. Look for a transaction that is older than the
-- function's timeout, and whose tables include the blocked one, which is inbox if the outcome is `busy`. If waits_for has a pid,
-- follow the chain to its end.
SELECT pid, now() - xact_start AS age, usename, application_name, client_addr, state, wait_event, query, pg_blocking_pids(pid) AS waits_for,
       array(SELECT DISTINCT relname FROM pg_locks JOIN pg_class ON oid = relation
             WHERE pid = a.pid AND relkind IN ('r', 'p') AND mode <> 'AccessShareLock') AS tables
FROM pg_stat_activity a WHERE xact_start < now() - interval '10 s' ORDER BY xact_start;

-- ## Audit
-- These queries assume that payment.id holds the message's key, as in a generated SQS project. If IDs are only unique within a scope,
-- compare that too. If Rust's handlers use one flush and the server crashed, also check your exports for rows that the crash undid.
--
-- If your table doesn't store the key, match rows by transaction in the last two queries. Use i.processed_at = p.created_at if that
-- column is set by the database's now(), or i.xmin = p.xmin for rows that were never updated or written under a savepoint (so never
-- with `join`). Neither is reliable if a handler wrote outside its transaction, if you use a bulk handler, or if keys were restored or
-- copied. In those cases, rely on the producer's records.
--
-- Processed twice. If there is only one key, the doctor detects the usual causes, which are Citus and foreign tables.
SELECT id FROM payment GROUP BY 1 HAVING count(*) > 1;
-- Processed without a key. stored_id() writes a UUID in lower case, as the inbox does.
SELECT * FROM payment p WHERE NOT EXISTS
  (SELECT FROM lambda_inbox.inbox i WHERE consumer = 'payments' AND i.message_id = lambda_inbox.stored_id(p.id::text));
-- A key without an effect.
SELECT * FROM lambda_inbox.inbox i WHERE consumer = 'payments' AND status = 'processed'
  AND processed_at > now() - interval '2 days' AND NOT EXISTS (SELECT FROM payment p WHERE i.message_id = lambda_inbox.stored_id(p.id::text));

-- ## Find the key behind a row
-- To have a later service process a message's publications again, undo their effects and forget their keys there too.
-- This query needs a column that is set by the database's now(). With a bulk handler, it returns every key in the set, so only forget the
-- one for this effect.
SELECT i.message_id FROM payment p JOIN lambda_inbox.inbox i ON i.consumer = 'payments' AND i.processed_at = p.created_at
WHERE p.id = 'p-1';

-- ## Check a redrive
-- Once both queues are empty, this lists the MessageIds of the dry run that have no key. It only works if your key is the MessageId.
SELECT id FROM unnest(ARRAY['MESSAGE_ID', 'MESSAGE_ID']) AS id
WHERE NOT EXISTS (SELECT FROM lambda_inbox.inbox WHERE consumer = 'payments' AND message_id = id);

-- ## Weak IDs
-- Lists the messages that were processed under the ID that AWS assigned. For messages from SNS, EventBridge or an outbox, replace sqs
-- with sns, eventbridge or outbox.
SELECT message_id, processed_at FROM lambda_inbox.inbox WHERE consumer = 'payments' AND source = 'sqs';

-- ## Record a call
-- Marks a call as done. If the result isn't a string, write its JSON, and replace 'text' with 'json'. The new record matches any request.
-- This never overwrites a result. If the call is already done, use lambda_inbox.replace_result('ATTEMPT', 'THE_RESULT', true) instead,
-- and add kind => 'json' for JSON.
--
-- Name the message's key, so that its retry must reach the call. The key's scope is in the column source of the consumer's other keys.
-- For a call without an `id`, the ID that `inboxctl calls not-done` prints has both parts, as in key:THE_SCOPE#order-7, where the scope
-- has %23 for # and %25 for %. If the handler passes an `id`, put it in place of the first NULL in both statements.
-- test: restore-record-call
BEGIN;
SELECT lambda_inbox.begin_call('payments', 'charge', NULL, gen_random_uuid(), 0, NULL,
  message_source => 'THE_SCOPE', message_id => 'order-7');
COMMIT;
SELECT lambda_inbox.end_call('payments', 'charge', NULL, gen_random_uuid(), convert_to('THE_RESULT', 'UTF8'), 'text',
  message_source => 'THE_SCOPE', message_id => 'order-7');

-- ## Delete a call
-- The next delivery makes the call again, so the service acts again. Take the call's name and ID from `inboxctl explain KEY`. Unless
-- the handler passes an `id`, the ID looks like key:THE_SCOPE#order-7.
-- test: reprocess-delete-call
DELETE FROM lambda_inbox.inbox_call WHERE consumer = 'payments' AND name = 'charge' AND id = 'THE_CALL_ID';

-- ## Forget a replaced function
-- Clears the warning about a shared name after a function was replaced or renamed. It would otherwise continue for up to a week.
-- Duplicates of that function's messages are then acknowledged again.
-- There is no warning if one function reads all queues of the other, nor in Node and Python without AWS_LAMBDA_FUNCTION_NAME or with a
-- `query` that lacks autocommit. On DynamoDB, the warnings stop when the old function does.
DELETE FROM lambda_inbox.inbox_reader WHERE consumer = 'payments' AND function_name = 'THE_OLD_FUNCTION';

-- ## Accept a shared name
-- Use this if the functions do the same work. Any further function is still reported. DynamoDB has no such setting, so have one
-- function read both queues there.
UPDATE lambda_inbox.inbox_reader SET is_accepted = true WHERE consumer = 'payments';

-- ## Accept inboxes on demand
-- If a function creates inboxes as it runs, such as one per tenant, each new name is reported although nothing was renamed. Don't copy
-- any keys, or one tenant's messages are skipped as duplicates of another's. This stops the reports for that function and queue,
-- including those of real renames. UPDATE 0 means that the function's name is wrong.
-- test: accept-inboxes-on-demand
UPDATE lambda_inbox.inbox_reader SET first_seen = 'epoch' WHERE function_name = 'THE_FUNCTION';

-- ## Accept an idle consumer
-- Replace refunds with your prune's consumer name, and then run the prune again.
-- test: accept-idle-consumer
INSERT INTO lambda_inbox.inbox_reader (consumer, function_name, queue, first_seen, last_seen, is_accepted)
VALUES ('refunds', 'idle', 'idle', 'epoch', 'epoch', true) ON CONFLICT DO NOTHING;

-- ## Which function did the work?
-- Use this for duplicates that a release before 0.3 skipped under a shared name. Every key was at risk, except the MessageId of a
-- message that comes from no outbox. List the duplicates that one function skipped by searching its log for `skipped`, over the
-- whole period. They are only logged at the INFO level.
-- If this query returns the message ID in a key's log entry, the function did the work itself, so keep the key. Otherwise, either the
-- other function processed it or the producer sent it twice, so check with the producer.
--
-- This only works on SQS, because on a stream both functions see the same IDs. Don't compare timestamps or xmin instead, which would
-- also list completed work.
SELECT transport_message_id FROM lambda_inbox.inbox WHERE consumer = 'payments' AND message_id = 'order-7';

-- ## Messages that ran under both names
-- Replace payments with the old name, and billing with the new one.
SELECT source, message_id FROM lambda_inbox.inbox WHERE consumer IN ('payments', 'billing')
GROUP BY 1, 2 HAVING count(DISTINCT processed_at) > 1;

-- ## Copy the keys to a new name
-- Replace payments with the old name, and receipts with the new one.
-- test: rename-copy-keys
INSERT INTO lambda_inbox.inbox (consumer, source, message_id, sent_at, processed_at, status, fingerprint, transport_message_id)
SELECT 'receipts', source, message_id, sent_at, processed_at, status, fingerprint, transport_message_id
FROM lambda_inbox.inbox WHERE consumer = 'payments' ON CONFLICT DO NOTHING;
SELECT lambda_inbox.note_prune('receipts', NULL, pruned_until) FROM lambda_inbox.inbox_retention WHERE consumer = 'payments';

-- ## Copy the calls to a new name
-- Without this, `once` repeats its calls under the new name. Replace payments with the old name, and billing with the new one.
-- First resolve any unknown outcomes, because a check that repeats a request would send a new idempotency key.
-- test: rename-copy-calls
INSERT INTO lambda_inbox.inbox_call
SELECT 'billing', name, id, gen_random_uuid(), started_at, check_after_seconds, result, used_at, result_kind, scope,
  request_hash, message_source, message_id, has_written, NULL, may_skip, block_reason, linked_id
FROM lambda_inbox.inbox_call WHERE consumer = 'payments' ON CONFLICT DO NOTHING;
SELECT lambda_inbox.note_caller('billing');

-- ## Retire the old name
-- Replace billing with the new name. If the UPDATE moves any parked records, check whether later records of their groups overtook them.
UPDATE lambda_inbox.inbox_parked SET consumer = 'billing' WHERE consumer = 'payments' AND status <> 'failing';
DELETE FROM lambda_inbox.inbox_parked WHERE consumer = 'payments' AND status = 'failing';
DELETE FROM lambda_inbox.inbox_reader WHERE consumer = 'payments';

-- ## Add a tenant to a call's ID
-- Replace the consumer name shipping and the call name label.
-- test: calls-add-tenant
DO $$ BEGIN
  CREATE TEMP VIEW calls AS SELECT * FROM lambda_inbox.inbox_call
    WHERE consumer = 'shipping' AND name = 'label' AND (id NOT LIKE 'key:%#%' OR linked_id <> '');
  ASSERT NOT EXISTS (SELECT FROM calls WHERE scope IS NULL), 'some records have no scope';
  ASSERT EXISTS (SELECT FROM calls WHERE NOT starts_with(coalesce(linked_id, id), scope || '/')), 'the IDs already have their scope';
  UPDATE calls SET id = CASE WHEN linked_id IS NULL THEN scope || '/' || id ELSE id END, linked_id = scope || '/' || linked_id;
  DROP VIEW calls;
  UPDATE lambda_inbox.inbox_call AS link SET linked_id = c.id FROM lambda_inbox.inbox_call AS c
  WHERE (link.consumer, link.name, link.scope, c.consumer, c.name) = ('shipping', '', 'label', 'shipping', 'label')
    AND c.id = c.scope || '/' || link.linked_id;
END $$;

-- ## Redirect unsent messages
-- Both destinations must be of the same type: queue or topic, and standard or FIFO. The messages keep the IDs that were computed for
-- the wrong address. So if their handlers run again after a restore, the receiver processes them twice, unless its key is from the body.
-- test: outbox-redirect
SELECT destination, count(*) FROM lambda_inbox.outbox WHERE done_at IS NULL GROUP BY 1;
UPDATE lambda_inbox.outbox SET destination = 'RIGHT_ARN' WHERE destination = 'WRONG_ARN' AND done_at IS NULL;

-- ## Check a resend
-- Run the first query in the sender's database and the second in the receiver's. Every ID from the first must appear in the second.
SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox WHERE destination = 'QUEUE_ARN' AND status = 'sent';
SELECT message_id FROM lambda_inbox.inbox WHERE source = 'outbox';

-- ## Copy the keys from another database
-- Only copy keys whose effects are in the consumer's database, or it will skip work that was never done. Run the first line in the
-- other database, and the rest in the consumer's.
\copy (SELECT * FROM lambda_inbox.inbox) TO 'keys.tsv'
CREATE TEMPORARY TABLE copied (LIKE lambda_inbox.inbox);
\copy copied FROM 'keys.tsv'
INSERT INTO lambda_inbox.inbox SELECT * FROM copied ON CONFLICT DO NOTHING;

-- ## Copy the calls from another database
-- Run this line in the other database, whose schema may be older. The file contains the calls' results, so delete it afterwards.
-- test: restore-export-calls
\copy (SELECT to_jsonb(c) FROM lambda_inbox.inbox_call c) TO 'calls.tsv'

-- Run the rest in the consumer's database, after you have migrated it. It keeps existing results, and updates the calls that had none at
-- the time of the backup. If you have used `inboxctl calls accept` or `done --replace` since then, repeat that.
-- test: restore-load-calls
CREATE TEMPORARY TABLE copied_calls (call jsonb);
\copy copied_calls FROM 'calls.tsv'
INSERT INTO lambda_inbox.inbox_call
SELECT c.* FROM copied_calls, jsonb_populate_record(NULL::lambda_inbox.inbox_call, '{"has_written": false}' || (call - 'reached_by')) c
ON CONFLICT (id, name, consumer) DO UPDATE SET attempt = excluded.attempt, started_at = excluded.started_at,
  check_after_seconds = excluded.check_after_seconds, result = excluded.result, used_at = excluded.used_at,
  result_kind = excluded.result_kind, scope = excluded.scope, request_hash = excluded.request_hash,
  message_source = excluded.message_source, message_id = excluded.message_id, has_written = excluded.has_written,
  may_skip = excluded.may_skip, block_reason = excluded.block_reason, linked_id = excluded.linked_id
WHERE coalesce(inbox_call.result, '') = '' AND excluded.result IS NOT NULL
  OR inbox_call.result IS NULL AND excluded.started_at >= inbox_call.started_at;
SELECT lambda_inbox.note_caller(name) FROM lambda_inbox.consumers_with_calls() AS name;

-- ## Restore the outbox salt
-- Run the first line in the old database or a correct restore, and the second in the new one. A copy that will run alongside the
-- original needs its own salt instead, as docs/guide/outbox.md#a-cloned-database explains.
TABLE lambda_inbox.outbox_salt;
UPDATE lambda_inbox.outbox_salt SET salt = 'THE_OLD_SALT';

-- ## Check the receiver after a restore
-- Once the producers have resent everything, run the first line in the restored database, and add the IDs of any other senders to its
-- file. Run the rest in the receiver's database, with the receiver's consumer name. For each row, either the original message wasn't
-- resent, or it published with a new ID and the receiver processed it twice.
\copy (SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox) TO 'published.tsv'
CREATE TEMPORARY TABLE published (id text);
\copy published FROM 'published.tsv'
SELECT message_id, processed_at FROM lambda_inbox.inbox WHERE consumer = 'payments' AND source = 'outbox'
AND processed_at > '<the time of the backup>' AND NOT EXISTS (SELECT FROM published WHERE id = message_id);

-- ## Repair a table that was restored alone
-- Run this if the table's owner differs from that of the inbox's other tables.
ALTER TABLE lambda_inbox.inbox OWNER TO THE_OWNER;
-- Run this if `\d lambda_inbox.inbox` shows no primary key.
BEGIN;
LOCK TABLE lambda_inbox.inbox;
ALTER TABLE lambda_inbox.inbox ADD PRIMARY KEY (message_id, source, consumer);
CREATE INDEX ON lambda_inbox.inbox (consumer, processed_at);
COMMIT;
-- If you kept the old table as inbox_old, run this after you have migrated. It recovers the keys that are newer than the dump.
INSERT INTO lambda_inbox.inbox SELECT * FROM lambda_inbox.inbox_old ON CONFLICT DO NOTHING;

-- ## Messages that a move has reordered
-- The doctor's SQL restores the order of whatever is still waiting. But the doctor only reads 4,000 outbox rows, and can't detect the
-- problem once a sequence has caught up by itself. Use the time of the move in both places. No message was lost or duplicated, but ask
-- the receivers to check the order of these groups, and check any groups that had stored records during the move.
SELECT destination, group_id, id FROM lambda_inbox.outbox AS later
WHERE status = 'sent' AND position IS NOT NULL AND published_at > '2026-01-31T02:00:00Z' AND EXISTS (
  SELECT FROM lambda_inbox.outbox WHERE (destination, group_id) = (later.destination, later.group_id)
  AND published_at <= '2026-01-31T02:00:00Z' AND coalesce(done_at, 'infinity') >= later.done_at);

-- ## Find a person's data
-- Put the person's IDs and email addresses into the array. The search only finds whole identifiers as you spell them, and can miss text
-- that is in base64, compressed, in a binary format or not ASCII.
-- test: erase-search
CREATE OR REPLACE FUNCTION pg_temp.unescaped(text) RETURNS text RETURN unistr(regexp_replace(regexp_replace($1,
  '\\+([bfnrt]|[0-3][0-7]{2}|u(?!00[2-7])[[:xdigit:]]{4})', ' ', 'g'), '\\(?!u00[2-7][[:xdigit:]])', '', 'g'));
CREATE OR REPLACE FUNCTION pg_temp.matches(VARIADIC text[]) RETURNS boolean RETURN EXISTS (
  SELECT FROM unnest(ARRAY['ada+shop@example.com', 'order-7']) AS word, array_to_string($1, ' ') AS stored
  WHERE stored || ' ' || pg_temp.unescaped(stored)
    ~* ('(?<![[:alnum:]][._+-]?)' || regexp_replace(word, '\W', '\\\&', 'g') || '(?![._-]?[[:alnum:]])'));
SELECT * FROM lambda_inbox.inbox_call WHERE pg_temp.matches(id, result, message_source, message_id);
SELECT * FROM lambda_inbox.inbox_failure WHERE pg_temp.matches(message_id, group_id, error);
SELECT * FROM lambda_inbox.outbox WHERE pg_temp.matches(group_id, body, attributes::text, error);
SELECT id, consumer, key, content FROM lambda_inbox.inbox_parked, encode(record, 'escape') AS envelope, LATERAL (
  SELECT string_agg(encode(decode(found[1], 'base64'), 'escape'), ' ') AS content
  FROM regexp_matches(envelope, '":"([A-Za-z0-9+/]+={0,2})"', 'g') AS found WHERE length(found[1]) % 4 = 0) AS body_and_headers
WHERE pg_temp.matches(key, reason, envelope, content);

-- ## Erase a person's data
-- Run this in the same session as the search, and repeat the UPDATE for each consumer and call name. The handler must be able to decode
-- the placeholder, so an empty result would make a JSON call fail permanently.
-- test: erase-delete
UPDATE lambda_inbox.inbox_call SET result = '{"id": "erased", "reference": "erased", "status": "erased"}', result_kind = 'json',
  message_source = NULL, message_id = NULL
WHERE consumer = 'payments' AND name = 'charge' AND result IS NOT NULL AND pg_temp.matches(id, result, message_source, message_id);
DELETE FROM lambda_inbox.inbox_failure WHERE pg_temp.matches(message_id, group_id, error);
DELETE FROM lambda_inbox.outbox WHERE done_at IS NOT NULL AND pg_temp.matches(group_id, body, attributes::text, error);

-- ## Drop the schema
-- This uninstalls the inbox for every consumer in the schema, and deletes their keys.
-- test: remove-schema
BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL plpgsql.check_asserts = on; SET LOCAL row_security = off;
DO $$ BEGIN
  LOCK lambda_inbox.outbox, lambda_inbox.inbox_parked, lambda_inbox.inbox_call;
  ASSERT NOT EXISTS (SELECT FROM lambda_inbox.outbox WHERE done_at IS NULL), 'the outbox has unsent messages';
  ASSERT NOT EXISTS (SELECT FROM lambda_inbox.inbox_parked), 'records are parked';
  ASSERT NOT EXISTS (SELECT FROM lambda_inbox.inbox_call WHERE result IS NULL), 'calls have an unknown outcome';
  ASSERT NOT EXISTS (SELECT FROM pg_proc WHERE concat(prosrc, proconfig) ~* '\mlambda_inbox\M'
    AND pronamespace <> 'lambda_inbox'::regnamespace), 'one of your functions uses the schema';
  SET LOCAL search_path = lambda_inbox;
  DROP TABLE IF EXISTS inbox, inbox_by_time, inbox_call, inbox_failure, inbox_parked, inbox_reader, inbox_retention,
    inbox_two_phase, migration, outbox, outbox_salt;
  DROP SEQUENCE IF EXISTS inbox_callers, inbox_flush, outbox_position;
  DROP FUNCTION IF EXISTS accept_call, accept_calls, begin_call, begin_prune, blocking_calls, call_prefix, calls_of_message,
    check_call_privilege, check_consumer, check_prune, check_source_retention, claim, claim_message, claim_set, commit_in_two_phases,
    consumers_with_calls, default_call_id, delete_in_slices, delete_results, end_call, end_prune, failed_before, find_earlier_calls,
    find_unsent, flush, flush_published, former_name, gauges_of_stopped_prune, has_committed, has_earlier_calls, is_first_row_of_a_claim,
    is_group_waiting, judge_record, lane_of, last_commit, let_only_the_inbox_commit, limit_statement_time, lock_call, lock_call_header,
    lock_unsent, log_failed_attempt, log_failure, look_up, look_up_set, mark_skipped_calls, may_delete_keys, may_have_calls,
    may_prune_now, members_of, next_outbox_position, note_caller, note_prune, note_reader, note_record, note_sent, oldest_keys,
    open_transactions, other_readers, outbox_backlog, outbox_id, parked_backlog, place_published, prove, prove_without_calls, prune,
    prune_batch, prune_figures, prune_log, prune_turns, publish, publish_again, publish_for, reach_call, readable, refuse_duplicates,
    refuse_other_commits, release_records, replace_result, resolve_call, seconds_of, session_waits, shared_names, source_of, stop_retry,
    stored_id, take_from, take_records, undo_call, unknown_calls, unreached_calls, waiting_in, waiting_sources, watch_locks,
    why_unsendable;
  -- Only schema versions before 33 have these.
  DROP FUNCTION IF EXISTS find_attempt, prune_calls, prune_results;
  DROP SCHEMA lambda_inbox;
END $$;
COMMIT;

-- ## Drop the roles
-- Name only roles that nothing but the inbox used. You become the owner of their objects.
-- test: remove-roles
DO $$ BEGIN
  GRANT lambda_inbox_consumer, lambda_inbox_prune TO CURRENT_USER;
  REASSIGN OWNED BY lambda_inbox_consumer, lambda_inbox_prune TO CURRENT_USER;
  DROP OWNED BY lambda_inbox_consumer, lambda_inbox_prune;
  DROP ROLE lambda_inbox_consumer, lambda_inbox_prune;
END $$;
