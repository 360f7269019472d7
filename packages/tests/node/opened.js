'use strict';

// Inboxes on the clients of inbox-clients.js, in the database of forms.js.

const assert = require('node:assert/strict');
const { mock } = require('node:test');
const { createInbox } = require('lambda-inbox');
const { batchOf, sqsEvent } = require('lambda-inbox/testing');
const { Query } = require('pg');
const { shop } = require('./forms');
const clients = require('./inbox-clients');

const optionsOfClients = new WeakMap();

const inboxOn = (db, options) => createInbox('create-inbox', db, { logger: console, ...optionsOfClients.get(db), ...options });
const orders = (...ids) => batchOf(...ids.map((id) => sqsEvent({ id })));
const insert = (id) => `INSERT INTO booking VALUES ('${id}')`;

/** The client is closed after the test. */
async function open(t, name, max = 3) {
  const client = await clients[name](shop.database.url, max);
  optionsOfClients.set(client.db, client.options);
  const db = client.db.$client ?? client.db.$pool ?? client.db;
  t.after(() => (db.$disconnect ?? db.destroy ?? db.end ?? db.close).call(db));
  return client;
}

/** Delivers one message and then ten, and returns how many queries node-postgres has sent for the ten. */
async function roundTripsOfTen(handler) {
  await handler(orders('warm'));
  // pg-promise may have its own copy of node-postgres.
  const paths = [require.resolve('pg-promise')];
  const classes = new Set([Query, require(require.resolve('pg', { paths })).Query]);
  const submits = [...classes].map(({ prototype }) => mock.method(prototype, 'submit').mock);
  const response = await handler(orders(...'0123456789'));
  const count = submits.reduce((sum, submit) => sum + submit.callCount(), 0);
  for (const submit of submits) submit.restore();
  assert.deepEqual(response.batchItemFailures, [], shop.logged);
  return count;
}

module.exports = { inboxOn, insert, open, orders, roundTripsOfTen };
