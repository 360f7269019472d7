SELECT message_id FROM lambda_inbox.inbox AS i
WHERE consumer = 'payments' AND NOT EXISTS (SELECT FROM payment WHERE lambda_inbox.stored_id(id::text) = i.message_id);
