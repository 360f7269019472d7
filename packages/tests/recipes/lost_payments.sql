SELECT message_id FROM lambda_inbox.inbox AS i
WHERE consumer = 'payments' AND NOT EXISTS (SELECT FROM payment WHERE id = i.message_id);
