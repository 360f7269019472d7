'use strict';

// A consumer on Redis. Each line of standard input sets up a new client and inbox, or is an event, as for consumer.js. The event null
// closes the client. The effect is a line in the file SENT, and a message's body says what else its handler does.

const { appendFileSync, existsSync, writeFileSync } = require('node:fs');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { onceOnRedis, Permanent } = require('lambda-inbox');
const clock = require('./still-clock');

// The tests read the log from standard error.
console.info = console.error;

let url, SENT, client, consume;

/** The handlers that wait for the test. */
let waiting = [];

const clients = {
  redis: () => require('redis').createClient({ url }),
  'redis with bytes': () => clients.redis().withTypeMapping({ [require('redis').RESP_TYPES.BLOB_STRING]: Buffer }),
  'redis cluster': () => require('redis').createCluster({ rootNodes: [{ url }] }),
  ioredis: () => new (require('ioredis').Redis)(url),
  'ioredis cluster': () => new (require('ioredis').Cluster)([url]),
  iovalkey: () => new (require('iovalkey').Redis)(url),
};

async function waitForTest(file) {
  while (!existsSync(file)) await sleep(10);
  console.error('a handler has stopped waiting');
}

async function send({ messageId, body }, idempotencyKey) {
  appendFileSync(SENT, `${JSON.stringify([messageId, idempotencyKey])}\n`);
  if (body === 'fails') throw new Error('the mailbox is full');
  if (body === 'is poison') throw new Permanent('there is no such mailbox');
  if (body === 'returns an error') return new Error('the mailbox is full');
  if (body === 'dies') process.kill(process.pid, 'SIGKILL');
  if (body.startsWith('{')) JSON.parse(body);
  if (body.startsWith('takes')) await clock.sleep(1000 * body.split(' ')[1]);
  if (body.startsWith('hangs')) await clock.hang();
  if (body === 'waits') {
    waiting.push(waitForTest(`${SENT}.go`));
    await clock.passWhile(waiting.at(-1));
  }
  if (body === 'wakes the others') {
    writeFileSync(`${SENT}.go`, '');
    await clock.stopWhile(Promise.all(waiting));
    // The clock moves only after Redis has answered their marks.
    await clock.sleep(500);
  }
}

async function setUp({ name, options, variables }) {
  ({ REDIS_URL: url, SENT } = Object.assign(process.env, variables));
  clock.reset();
  waiting = [];
  client = clients[name]().on('error', () => {});
  const evaluate = client.eval.bind(client);
  client.eval = (...args) => clock.stopWhile(evaluate(...args));
  if (name.startsWith('redis')) await Promise.race([client.connect().catch(() => {}), name === 'redis' ? 0 : sleep(10_000)]);
  const handler = (record, key) => (record.body === 'not awaited' ? void send(record, key) : send(record, key));
  consume = onceOnRedis('mail', client, handler, options);
}

async function main() {
  clock.listenForQueryTimeouts();
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const { setup, event } = delivery;
    if (setup) {
      await setUp(setup);
      continue;
    }
    if (!event) await (client.destroy ? client.destroy() : client.disconnect());
    const printOutcome = (id, outcome, reason = '') => console.error(`outcome: ${outcome} ${reason}`);
    const response = await clock
      .invoke(delivery, (context) => consume(event, process.env.LOGS_OUTCOMES ? context : { ...context, printOutcome }))
      .catch((error) => ({ error: error.message }));
    process.stdout.write(`${JSON.stringify(response)}\n`);
  }
  process.exit();
}

main();
