'use strict';

// The function of a case. Each line of standard input has an event, its deadline, and a plan for each message. See function.py.

const { writeSync } = require('node:fs');
const { createInterface } = require('node:readline');
const { createInbox, exactlyOnce, onceOnRedis } = require('lambda-inbox');
const inboxClients = require('../../node/inbox-clients');
const { ownTransactions, redisClient } = require('./clients');
const { perform } = require('./perform');

const { form, client: name, url, pool, concurrency, notes, writes_outside: writesOutside } = JSON.parse(process.argv[2]);
const QUEUE = 'arn:aws:sqs:eu-central-1:123456789012:next';

const tell = (note) => writeSync(notes, `${JSON.stringify({ ...note, at: Date.now() / 1000 })}\n`);
let invocation;
let answers = 0;

/** Call it as soon as the handler is called, because a later invocation has other plans. */
function runOf(text) {
  const [name] = text.match(/message-\d+/);
  const run = [invocation.number, name];
  return { ...invocation.plans[name], name, note: (what) => tell({ run, what }) };
}

const forms = {
  async own() {
    const { query, transaction } = await ownTransactions(name, url, pool);
    const handler = (record, claim) => {
      const run = runOf(record.body);
      return transaction((sql) => claim(sql).then(() => perform(run, { sql })));
    };
    return exactlyOnce('hostile', query, handler, { concurrency });
  },

  async createInbox() {
    const client = await inboxClients[name](url, pool);
    const inbox = createInbox('hostile', client.db, { ...client.options, concurrency });
    return inbox.handler((message, tx) =>
      perform(runOf(message.text), { sql: (text) => client.run(tx, text), publish: (body) => inbox.publish(tx, QUEUE, body) }),
    );
  },

  async bulk() {
    const client = await inboxClients[name](url, pool);
    const inbox = createInbox('hostile', client.db, { ...client.options, concurrency });
    return inbox.bulkHandler(async (messages, tx) => {
      for (const [message, run] of messages.map((it) => [it, runOf(it.text)])) {
        await perform(run, { message, sql: (text) => client.run(tx, text), publish: (body) => inbox.publish(tx, QUEUE, body, { causedBy: message }) });
      }
    });
  },

  redis: async () => onceOnRedis('hostile', await redisClient(name, url), (record) => perform(runOf(record.body), {}), { concurrency }),

  async dynamodb() {
    const { createDynamoDBInbox } = require('lambda-inbox/dynamodb');
    const { client, table, handle } = require('./writes').onDynamoDB(name, url, writesOutside);
    let runs = 0;
    return createDynamoDBInbox('hostile', client, { table, concurrency }).handler((message) => {
      const [run, answered] = [++runs, answers];
      // Nothing tells a handler of its stop. But it was stopped if the function has answered, or another handler has its only lane.
      return handle(runOf(message.text), () => answers > answered || (concurrency === 1 && runs > run));
    });
  },
};

async function main() {
  const handler = await forms[form]();
  tell({});
  for await (const line of createInterface({ input: process.stdin })) {
    const { event, ends } = (invocation = JSON.parse(line));
    try {
      tell({ response: await handler(event, { getRemainingTimeInMillis: () => Math.round(1000 * ends - Date.now()) }) });
    } catch (error) {
      console.error(`the invocation has failed: ${error}`);
      tell({ error: true });
    }
    answers++;
  }
  process.exit();
}

main();
