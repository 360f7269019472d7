INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint)
SELECT 'payments', '/id', id, '\x00' FROM processed_messages
ON CONFLICT DO NOTHING;
