INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint)
SELECT 'payments', '/id', lambda_inbox.stored_id(id::text), '\x00' FROM processed_messages
ON CONFLICT DO NOTHING;
