'use strict';

// Runs programs with one client, alone or in an inbox. Each line of standard input is a request. See process.py.

const { createInterface } = require('node:readline');
const { caches, events, settled } = require('./background');
const { clients } = require('./clients');
const { Service } = require('./service');

const { mode } = JSON.parse(process.argv[3]);
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const read = () => lines.next().then(({ done, value }) => (done ? process.exit() : JSON.parse(value)));
const tell = (answer) => console.log(`answer ${JSON.stringify(answer)}`);
let fault;

// A service only logs the error of a listener. Alone, that error is a mistake of the generator.
events.on('error', (error) => {
  console.error(error);
  if (mode === 'alone') process.exit(1);
});

/** Returns whether the program must throw. */
async function after(step) {
  if (fault?.after !== step.number) return false;
  const { act } = fault;
  fault = undefined;
  tell('at the fault');
  await read();
  return act === 'throw';
}

/** The function answers with the reason for each message that has failed. */
function inInbox(db, serve) {
  let reasons;
  const note = (...parts) => {
    const { message_id, outcome, reason } = parts.find((it) => typeof it === 'object') ?? {};
    if (outcome) reasons[message_id] = reason ?? outcome;
  };
  const logger = { debug: note, info: note, warn: note, error: note };
  const inbox = require('lambda-inbox').createInbox('services', db, { join: mode === 'joined', strict: mode === 'joined', logger });
  const handler = inbox.handler((message) => serve([message.body]));
  const bulkHandler = inbox.bulkHandler((messages) => serve(messages.map((it) => it.body)));
  return async ({ event, bulk }) => {
    reasons = {};
    const ends = Date.now() + 60_000;
    const { batchItemFailures } = await (bulk ? bulkHandler : handler)(event, { getRemainingTimeInMillis: () => ends - Date.now() });
    return Object.fromEntries(batchItemFailures.map(({ itemIdentifier: id }) => [id, reasons[id] ?? 'nothing was logged']));
  };
}

async function main() {
  const client = await clients[process.argv[2]](process.env.DATABASE_URL);
  const serve = async (bodies) => {
    for (const { owner, cache, steps } of bodies) await new Service({ client, owner, cache, after, mode }).run(steps);
  };
  const answerTo = mode === 'alone' ? ({ bodies }) => serve(bodies) : inInbox(client.pool ?? client.db, serve);
  for (;;) {
    const request = await read();
    fault = request.fault;
    const answer = await answerTo(request);
    await settled();
    // A cut connection would also fail the load of a cache without join.
    if (request.fault?.act === 'cut') caches.clear();
    tell(answer ?? {});
  }
}

main();
