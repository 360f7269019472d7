'use strict';

// A consumer with the client that the command line names. It takes an event from each line of standard input, and answers in a
// line. A message's body says what its handler does.

const { createInterface } = require('node:readline');
const { exactlyOnce } = require('lambda-inbox');
const clients = require('./clients');
const clock = require('./still-clock');

const [name, options] = process.argv.slice(2);

function hang() {
  clock.endWait();
  return new Promise(() => {});
}

async function main() {
  const { query, transaction } = await clients[name.replace('powertools', 'pg')](process.env.DATABASE_URL);

  const book = (record, claim) => {
    const what = record.body;
    if (what === 'nothing') return claim.nothing();
    if (what === 'hangs without a connection') return hang();
    return transaction(async (run) => {
      if (what === 'outside') await claim(query);
      else if (what === 'not awaited') claim(run);
      else if (what !== 'forgotten') await claim(run).catch((error) => { if (what !== 'catches') throw error; });
      if (what === 'hangs') await hang();
      if (what === 'locked') await run('UPDATE account SET balance = 1 WHERE id = 2');
      await run('UPDATE account SET balance = balance + 1 WHERE id = 1');
      if (what === 'fails') throw new Error('the card was declined');
      if (what === 'ignores an error') await run('SELECT 1 / 0').catch(() => {});
    });
  };

  let handler = book;
  if (name === 'powertools') {
    const { BatchProcessor, EventType, processPartialResponse } = require('@aws-lambda-powertools/batch');
    const processor = new BatchProcessor(EventType.SQS);
    handler = (record, claim) =>
      processPartialResponse({ Records: [record] }, (one) => book(one, claim), processor);
  }

  const logged = (sql) => {
    console.error('a query');
    return query(sql);
  };

  const consume = exactlyOnce('payments', process.env.LOG_QUERIES ? logged : query, handler, JSON.parse(options ?? '{}'));
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const response = await clock.invoke(delivery, (context) => consume(delivery.event, context));
    process.stdout.write(`${JSON.stringify(response)}\n`);
  }
  process.exit();
}

main();
