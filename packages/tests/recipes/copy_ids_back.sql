INSERT INTO processed_messages (id)
SELECT message_id FROM lambda_inbox.inbox WHERE consumer = 'payments' AND source = '/id'
ON CONFLICT DO NOTHING;
