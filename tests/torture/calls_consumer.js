'use strict';

// The twin of calls_consumer.rs for Node, with node-postgres.

const { connect } = require('node:net');
const { text } = require('node:stream/consumers');
const { NotDone, createInbox } = require('lambda-inbox');
const { Pool } = require('pg');

const { CHECK, CHECK_AFTER_SECONDS, DATABASE_URL, PATHS, PROVIDER_PORT, SERVICE, SETUP, WRITER } = process.env;
const INSERT = `INSERT INTO entry (service, writer, number, account, amount, key, answers)
  VALUES ($1, $2, $3, $4, $5, $6, $7)`;

const ignore = () => {};
// Standard error is for the lines that the torture counts.
const logger = { debug: ignore, info: ignore, warn: console.log, error: console.log };
process.on('uncaughtExceptionMonitor', (error) => console.error(`panicked: ${error}`));

/** Sends a request to the provider, whose protocol is described in src/calls/provider.rs. */
async function ask(request, json) {
  const socket = connect(Number(PROVIDER_PORT), '127.0.0.1');
  socket.write(`${request}\n`);
  const answer = await text(socket);
  if (answer === '') throw new Error('the provider did not answer');
  if (answer === 'refused' || answer === 'none') throw new NotDone(answer);
  return json ? JSON.parse(answer) : answer;
}

const concurrency = SETUP.endsWith('two') ? 2 : 1;
const pool = new Pool({ connectionString: DATABASE_URL, max: concurrency + 1 });
pool.on('error', ignore).on('connect', (client) => client.on('error', ignore));
const inbox = createInbox(SERVICE, pool, { concurrency, logger });

function callOnce(name, number, { json, id = number }) {
  const since = Date.now();
  return inbox.once(name, { number }, () => ask(`make ${name} ${number} ${since}`, json), {
    id,
    check: CHECK ? () => ask(`find ${name} ${number}`, json) : undefined,
    checkAfterSeconds: Number(CHECK_AFTER_SECONDS),
  });
}

async function makeUsualCalls(number) {
  const charge = await callOnce('charge', number, { json: false });
  const [invoice, receipt] = await Promise.all(['invoice', 'receipt'].map((name) => callOnce(name, number, { json: true })));
  return { charge, invoice, receipt };
}

/** See src/calls/paths.rs. */
async function followPlan(steps, number) {
  const answers = {};
  for (const step of steps) {
    for (const name of step) {
      answers[name] = await callOnce(name, number, { json: true, id: `${number}/${name}` }).catch(ignore);
      if (answers[name]) break;
    }
  }
  return answers;
}

exports.handler = inbox.handler(async (message, tx) => {
  const { number, account, amount, trouble } = JSON.parse(message.text);
  const plan = PATHS && (await ask(`plan ${number}`, true));
  const answers = JSON.stringify(await (plan ? followPlan(plan, number) : makeUsualCalls(number)));
  try {
    await tx.query(INSERT, [SERVICE, WRITER, number, account, amount, message.key.id, answers]);
  } catch (error) {
    if (error.code === '40P01') console.error('handler-deadlocks');
    throw error;
  }
  if (trouble && message.receiveCount <= 3) {
    console.error(trouble);
    throw new Error('the handler failed after its call');
  }
});
