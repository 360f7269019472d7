'use strict';

// A consumer on Redis. Each line of standard input sets up a new client and inbox, or is an event, as for consumer.js. The event null
// closes the client. The effect is a line in the file SENT, and a message's body says what else its handler does.

const { appendFileSync, existsSync } = require('node:fs');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { onceOnRedis } = require('lambda-inbox');

let url, SENT, client, consume;

const clients = {
  redis: () => require('redis').createClient({ url }),
  'redis with bytes': () => clients.redis().withTypeMapping({ [require('redis').RESP_TYPES.BLOB_STRING]: Buffer }),
  'redis cluster': () => require('redis').createCluster({ rootNodes: [{ url }] }),
  ioredis: () => new (require('ioredis').Redis)(url),
  'ioredis cluster': () => new (require('ioredis').Cluster)([url]),
  iovalkey: () => new (require('iovalkey').Redis)(url),
};

async function send({ messageId, body }, idempotencyKey) {
  appendFileSync(SENT, `${JSON.stringify([messageId, idempotencyKey])}\n`);
  if (body === 'fails') throw new Error('the mailbox is full');
  if (body === 'dies') process.kill(process.pid, 'SIGKILL');
  if (body.startsWith('{')) JSON.parse(body);
  if (body.startsWith('takes')) await sleep(1000 * body.split(' ')[1]);
  if (body.startsWith('hangs')) await new Promise(() => {});
  while (body === 'waits' && !existsSync(`${SENT}.go`)) await sleep(10);
}

async function setUp({ name, options, variables }) {
  ({ REDIS_URL: url, SENT } = Object.assign(process.env, variables));
  client = clients[name]().on('error', () => {});
  if (name.startsWith('redis')) await Promise.race([client.connect().catch(() => {}), name === 'redis' ? 0 : sleep(10_000)]);
  const handler = (record, key) => (record.body === 'not awaited' ? void send(record, key) : send(record, key));
  consume = onceOnRedis('mail', client, handler, options);
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const { setup, event, seconds } = JSON.parse(line);
    if (setup) {
      await setUp(setup);
      continue;
    }
    if (!event) await (client.destroy ? client.destroy() : client.disconnect());
    const ends = Date.now() + 1000 * seconds;
    const response = await consume(event, {
      getRemainingTimeInMillis: () => ends - Date.now(),
      printOutcome: (id, outcome) => console.error(`outcome: ${outcome}`),
    }).catch((error) => ({ error: error.message }));
    process.stdout.write(`${JSON.stringify(response)}\n`);
  }
  process.exit();
}

main();
