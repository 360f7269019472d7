-- Rarer queries for docs/guide/operating.md. Copy the one that you need, and run it as the tables' owner. Write your own consumer's
-- name, schema and table, and inbox_by_time if the layout is time-ordered.

-- Which message made this booking? `inboxctl explain` takes this id.
SELECT i.message_id FROM payment p JOIN lambda_inbox.inbox i ON i.consumer = 'payments' AND i.processed_at = p.booked_at
WHERE p.payment_id = '<payment>';

-- Was this dead letter booked? Ask by the `key` of its log line. If its outcome is `mismatch`, the row is another message's.
SELECT * FROM lambda_inbox.inbox WHERE consumer = 'payments' AND message_id = '<its key>';

-- After a redrive, once both queues are empty: which of the ids that --dry-run printed have no key? Only if keys are MessageIds.
SELECT id FROM unnest(ARRAY['<id>', '<id>']) AS id
WHERE NOT EXISTS (SELECT FROM lambda_inbox.inbox WHERE consumer = 'payments' AND message_id = id);

-- After WeakIdsAlarm: the messages that were booked under their MessageId. Those with an envelope or from an outbox have that as
-- their source. Compare them with the producer's list: a resend is booked twice, and a FIFO queue drops an equal deduplication id.
SELECT * FROM lambda_inbox.inbox WHERE consumer = 'payments' AND source = 'sqs';

-- After `inboxctl outbox --resend-to`: each id that the sender has sent must be a key in the receiver's database.
SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox WHERE destination = '<ARN>' AND status = 'sent';
SELECT message_id FROM lambda_inbox.inbox WHERE source = 'outbox';

-- After a restore of a sender, once its producers have resent everything: which keys of the receiver does the sender's outbox lack?
-- The message behind each has not run again, or has published under a new id, and then the receiver has booked it twice. With psql,
-- run the first line in the sender's database before its prune deletes the rows, and the others in the receiver's. If the receiver
-- has further senders, copy their ids too.
\copy (SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox) TO 'published.tsv'
CREATE TEMPORARY TABLE published (id text);
\copy published FROM 'published.tsv'
SELECT message_id, processed_at FROM lambda_inbox.inbox WHERE consumer = 'payments' AND source = 'outbox'
AND processed_at > '<the time of the backup>' AND NOT EXISTS (SELECT FROM published WHERE id = message_id);

-- Two functions under one name. Every key is at risk but the MessageId of a message that comes from no outbox.
--
-- Who did the work? A function's log names each duplicate that it skipped, at the level INFO. If this is the MessageId in
-- that line, the function has done the work itself: do not forget the key. Otherwise the other function has, or the producer has sent
-- the event twice. Ask the producer, and check your balances.
SELECT transport_message_id FROM lambda_inbox.inbox WHERE consumer = 'payments' AND message_id = '<its key>';

-- Accepting a shared name covers only the functions that have run so far. A further one is reported again.
--
-- End the warning now, after a function was renamed or replaced. There is no warning if one function reads all queues of the other,
-- nor for Node and Python without AWS_LAMBDA_FUNCTION_NAME or with a `query` that lacks autocommit.
DELETE FROM lambda_inbox.inbox_reader WHERE consumer = 'payments' AND function_name = '<the function>';

-- Copy keys from another instance, such as a restored one, with psql. Copy only keys whose effects this database has: any other
-- key makes the inbox skip work that was never done here. Run the first line there, and the others here.
\copy (SELECT * FROM lambda_inbox.inbox) TO 'keys.tsv'
CREATE TEMPORARY TABLE copied (LIKE lambda_inbox.inbox);
\copy copied FROM 'keys.tsv'
INSERT INTO lambda_inbox.inbox SELECT * FROM copied ON CONFLICT DO NOTHING;
