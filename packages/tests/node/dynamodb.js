'use strict';

// Functions on DynamoDB, which take events as inbox.js does. A handler adds 1 to the counter of its message.

const { createInterface } = require('node:readline');
const { DynamoDB, DynamoDBClient } = require('@aws-sdk/client-dynamodb');
const { DynamoDBDocument, DynamoDBDocumentClient } = require('@aws-sdk/lib-dynamodb');
const { Permanent, RetryAfter } = require('lambda-inbox');
const { createDynamoDBInbox } = require('lambda-inbox/dynamodb');
const { deliverWithFailure } = require('lambda-inbox/testing');
const clock = require('./still-clock');

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);

const clients = {
  typed: () => new DynamoDB(),
  plain: () => DynamoDBDocument.from(new DynamoDBClient()),
  bare: () => new DynamoDBClient(),
  'bare document': () => DynamoDBDocumentClient.from(new DynamoDBClient()),
};

/** Each of them lets a handler return. */
const sleepers = [];
const shared = [{}];

function add(id, isTyped, amount = 1) {
  const values = { Key: { id: isTyped ? { S: id } : id }, ExpressionAttributeValues: { ':n': isTyped ? { N: '1' } : amount } };
  return { Update: { TableName: 'effects', UpdateExpression: 'ADD n :n', ...values } };
}

function handle({ id, body }, isTyped, client) {
  print({ ran: id });
  const write = add(id, isTyped);
  const acts = {
    fails: () => Promise.reject(new Error('the card was declined')),
    'is poison': () => Promise.reject(new Permanent('there is no such currency')),
    'asks for a pause': () => Promise.reject(new RetryAfter(1)),
    waits: () => new Promise((resolve) => sleepers.push(() => resolve([write]))),
    hangs() {
      // The package sets the timer of a turn after it has called the handler.
      setImmediate(clock.endWait);
      return acts.waits();
    },
    wakes() {
      for (const wake of sleepers.splice(0)) wake();
      return [write];
    },
    'fills in a shared object': () => Object.assign(shared, [Object.assign(shared[0], write)]),
    'adds a write late'() {
      const writes = [write];
      const late = body.isSoon ? new Promise(process.nextTick) : new Promise((resolve) => sleepers.push(resolve));
      late.then(() => writes.push(add(`${id} late`, isTyped))).catch(() => print({ ran: 'its catch' }));
      return writes;
    },
    'fills a shared list again'() {
      shared.length = 0;
      shared.push(write);
      return shared;
    },
    'adds its amount': () => [add(id, isTyped, body.amount)],
    'misspells its condition': () => [{ Update: { ...write.Update, conditionExpression: 'attribute_exists(id)' } }],
    reads: () => client[isTyped ? 'getItem' : 'get']({ TableName: body.table, Key: write.Update.Key }).then(() => [write]),
    returns: () => body.value,
    'forgets an await': () => [write, Promise.resolve(write)],
    'writes many': () => [write, ...Array.from({ length: body.count - 1 }, (_, place) => add(`${id} ${place}`, isTyped))],
    'has a false condition': () => [write, { Update: { ...add(`${id} 2`, isTyped).Update, ConditionExpression: 'attribute_exists(id)' } }],
    'has a wrong value': () => [add(id, false, 4242e30)],
  };
  return body.does ? acts[body.does]() : [write];
}

function create({ client, consumer, variables = {}, options: { schema, sqs, ...options } }) {
  if (schema) options.schema = (body) => ({ does: body.act.trim() });
  if (sqs) Object.assign(options, { sqs: new (require('@aws-sdk/client-sqs').SQS)({ endpoint: sqs }), retryPauseMaxSeconds: 100 });
  Object.assign(process.env, variables);
  try {
    const dynamodb = clients[client]();
    const inbox = createDynamoDBInbox(consumer, dynamodb, options);
    return inbox.handler((message) => handle(message, client === 'typed', dynamodb));
  } finally {
    for (const name in variables) delete process.env[name];
  }
}

async function main() {
  const functions = {};
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const { setup, event } = delivery;
    try {
      const handler = (functions[JSON.stringify(setup)] ??= create(setup));
      if (setup.form === 'test') print({ answer: (await deliverWithFailure(handler, event)).map(({ outcome }) => outcome) });
      else print({ answer: event ? await clock.invoke(delivery, (context) => handler(event, context)) : {} });
    } catch (error) {
      print({ answer: { error: `${error}` } });
    }
  }
  process.exit();
}

main();
