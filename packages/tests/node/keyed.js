'use strict';

// The handlers of stored/test_released_keys.py.

const { createInbox } = require('lambda-inbox');
const { Pool } = require('pg');

const pool = new Pool({ connectionString: process.env.DATABASE_URL });

const printingKey = (options) =>
  createInbox('payments', pool, options).handler(({ key, idempotencyKey }) => {
    console.log(JSON.stringify([key.source, key.id, idempotencyKey]));
  });
const unwrapping = (key) => printingKey({ unwrap: ['sns', 'eventBridge'], key });

exports.by_message = unwrapping({ id: 'message', ignoringAttributes: true });
exports.by_scope = unwrapping({ pointer: '/id', scopeAt: '/kind' });
exports.by_attribute = unwrapping({ attribute: 'ref', scope: 'refs' });
exports.by_sns = unwrapping({ id: 'sns' });
exports.by_event = unwrapping({ id: 'eventBridge', replaysRunAgain: true });
exports.by_deduplication = unwrapping({ id: 'deduplication', assertedUnique: true });
exports.by_function = unwrapping({ scope: 'own', from: ({ body, attributes }) => `${body.id}+${attributes.ref}` });
exports.by_source = printingKey({ json: false });
exports.by_header = printingKey({ json: false, attribute: 'ref' });
exports.comparing = printingKey({ key: '/id', mayDiffer: ['/at'] });

const inbox = createInbox('payments', pool, { json: false });
const INVOICES = 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo';
exports.publishing = inbox.handler((message, tx) => inbox.publish(tx, INVOICES, message.body, { group: 'shop' }));
