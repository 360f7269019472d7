'use strict';

// Inboxes on the clients of short-clients.js, in the database of forms.js.

const { createInbox } = require('lambda-inbox');
const { batchOf, sqsEvent } = require('lambda-inbox/testing');
const { shop } = require('./forms');
const clients = require('./short-clients');

const inboxOn = (db, options) => createInbox('short', db, { logger: console, ...options });
const orders = (...ids) => batchOf(...ids.map((id) => sqsEvent({ id })));
const insert = (id) => `INSERT INTO booking VALUES ('${id}')`;

/** The client is closed after the test. */
async function open(t, name, max = 3) {
  const client = await clients[name](shop.database.url, max);
  const db = client.db.$client ?? client.db.$pool ?? client.db;
  t.after(() => (db.$disconnect ?? db.destroy ?? db.end ?? db.close).call(db));
  return client;
}

module.exports = { inboxOn, insert, open, orders };
