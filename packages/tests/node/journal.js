'use strict';

// Like consumer.js, for sources other than SQS. The handler gives each record to the SQL function `book`, which may refuse it.

const { createInterface } = require('node:readline');
const { exactlyOnce, Permanent } = require('lambda-inbox');
const clients = require('./clients');
const clock = require('./still-clock');

clock.stopForPostgres();

const [name, options] = process.argv.slice(2);

async function main() {
  const { query, transaction } = await clients[name](process.env.DATABASE_URL);

  const book = async (record, claim) => {
    const what = record.bytes?.toString('latin1');
    if (what === 'permanent') throw new Permanent('there is no such currency');
    if (what === 'needs nothing') return claim.nothing();
    if (what === 'hangs') return clock.hang();
    if (what === 'exits') process.exit(1);
    if (what === 'claims late') await clock.sleep(2300);
    if (what === 'is its own cause') {
      const error = new Error('it went wrong');
      throw Object.assign(error, { cause: error });
    }
    if (what === 'has no text') throw Object.create(null);
    if (what?.endsWith('read as text')) JSON.parse(record.body);
    const seen = Buffer.from(JSON.stringify({ ...record, bytes: record.bytes?.toString('hex') ?? null })).toString('hex');
    return transaction(async (run) => {
      await claim(run);
      if (what === 'hangs after its claim') await clock.hang();
      if (what === 'loses its connection') await run('SELECT pg_terminate_backend(pg_backend_pid())');
      if (what === 'has many queries')
        for (const ends = clock.now() + 2500; clock.now() < ends; await clock.sleep(50)) await run('SELECT 1');
      await run(`SELECT book('${seen}')`);
    });
  };

  const consume = exactlyOnce('payments', query, book, JSON.parse(options));
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const answer = await clock.invoke(delivery, (context) => consume(delivery.event, context)).catch((error) => ({ error: `${error}` }));
    process.stdout.write(`${JSON.stringify(answer)}\n`);
  }
  process.exit();
}

main();
