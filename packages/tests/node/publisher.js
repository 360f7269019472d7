'use strict';

// A consumer that publishes what each message's body lists, and then ends as the body says. It takes an event from each line of
// standard input, and answers in a line. An event with `outside` publishes in a transaction that is no handler's.

const { createInterface } = require('node:readline');
const { SNS, SNSClient } = require('@aws-sdk/client-sns');
const { SQS, SQSClient } = require('@aws-sdk/client-sqs');
const { Permanent, RetryAfter, createInbox } = require('lambda-inbox');
const clock = require('./still-clock');

const [name, options] = process.argv.slice(2);
const { services, pause } = JSON.parse(options);
const url = process.env.DATABASE_URL;

function withPg() {
  const db = new (require('pg').Pool)({ connectionString: url });
  const transaction = async (work) => {
    const client = await db.connect();
    await client.query('BEGIN');
    await work(client).then(() => client.query('COMMIT'), () => client.query('ROLLBACK'));
    client.release();
  };
  return { db, transaction, clients: { sqs: new SQSClient(), sns: new SNSClient() } };
}

function withKnex() {
  const db = require('knex')({ client: 'pg', connection: url });
  const transaction = (work) => db.transaction(work).catch(() => {});
  return { db, transaction, clients: { sqs: new SQS({ endpoint: process.env.AWS_ENDPOINT_URL }), sns: new SNS() } };
}

const { db, transaction, clients } = name === 'pg' ? withPg() : withKnex();
const senders = Object.fromEntries(services.map((service) => [service, clients[service]]));
const inbox = createInbox('orders', db, { ...senders, retryPauseMaxSeconds: pause });

/** Values that JSON lacks. */
const RICH = { large: 12345678901234567890n, at: new Date(0), tags: new Set(['a']), by: new Map([['half', 'a\ud800']]) };

async function publish(tx, plan) {
  for (const [destination, body, given] of plan.publish ?? []) {
    const camel = Object.entries(given ?? {}).map(([key, value]) => [key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()), value]);
    await inbox.publish(tx, destination, body === 'rich' ? RICH : body === 'NaN' ? [NaN] : body, Object.fromEntries(camel));
  }
}

function end(plan) {
  if (plan.ends === 'fails') throw new Error('the card was declined');
  if (plan.ends === 'poison') throw new Permanent('there is no such card');
  if (typeof plan.ends === 'number') throw new Error('the bank is busy', { cause: new RetryAfter(plan.ends) });
}

const handler = inbox.handler(async ({ body }, tx) => {
  await publish(tx, body);
  end(body);
});

async function outside(plan) {
  await transaction(async (tx) => {
    await publish(tx, plan);
    // Another request of a web server may do this at any time.
    await inbox.send();
    end(plan);
  });
  await inbox.send();
  return { batchItemFailures: [] };
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const { event } = delivery;
    const response = await clock.invoke(delivery, (context) => (event.outside ? outside(event.outside) : handler(event, context)));
    answer(`${JSON.stringify(response)}\n`);
  }
  process.exit();
}

// The log goes to standard error, where the tests read it.
const answer = process.stdout.write.bind(process.stdout);
process.stdout.write = process.stderr.write.bind(process.stderr);
main();
