'use strict';

// Delivers orders through a pooler with each client that test_once_pooler.py names, and prints the outcomes and the number of charges.

const { createInbox } = require('lambda-inbox');
const { batchOf, deliverWithFailure, sqsEvent } = require('lambda-inbox/testing');
const clients = require('./inbox-clients');

async function main() {
  const report = {};
  for (const name of process.argv.slice(2)) {
    const { db, options } = await clients[name](process.env.DATABASE_URL, 3);
    const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
    const inbox = createInbox(name.replaceAll(' ', '-'), db, { ...options, key: '/id', concurrency: 2, logger });
    let charges = 0;
    const handler = inbox.handler(({ body }) => inbox.once('charge', body, () => `charge-${(charges += 1)}`));
    const results = await deliverWithFailure(handler, batchOf(...[1, 2, 3].map((id) => sqsEvent({ id }))));
    report[name] = { outcomes: results.map(({ outcome }) => outcome), charges };
  }
  process.stdout.write(JSON.stringify(report), () => process.exit());
}

main();
