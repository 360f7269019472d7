'use strict';

// The twin of redis_consumer.rs for Node, with ioredis.

const { openSync, writeSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Redis } = require('ioredis');
const { onceOnRedis } = require('lambda-inbox');

/** The journal's word for an outcome. */
const WORDS = { processed: 'done', duplicate: 'done', busy: 'busy', unknown: 'unconfirmed' };

const journal = openSync(process.env.JOURNAL, 'a');
const note = (what, number, run) => writeSync(journal, `${what} ${number} ${process.pid} ${run}\n`);
process.on('uncaughtExceptionMonitor', (error) => console.error(`panicked: ${error}`));
let runs = 0;

/** Returns whether the handler is to hang. */
async function work(record, { number, trouble }, run) {
  await sleep(number % 7);
  if (record.messageAttributes.kill) process.kill(process.pid, 'SIGKILL');
  if (!/^(slow|always)-/.test(trouble) && record.attributes.ApproximateReceiveCount !== '1') trouble = null;
  if (trouble !== 'hangs' && trouble !== 'fails') note('effect', number, run);
  if (!trouble) return false;
  note(trouble, number, run);
  if (trouble.startsWith('fails')) throw new Error(trouble);
  if (trouble.startsWith('slow-')) await sleep(Number(trouble.slice('slow-'.length)));
  if (trouble === 'always-blocks') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  return trouble.endsWith('hangs');
}

async function send(record) {
  const [mail, run] = [JSON.parse(record.body), runs++];
  note('begin', mail.number, run);
  // Nothing can stop a handler. One that hangs does nothing any more, so for the journal it has ended.
  const hangs = await work(record, mail, run).finally(() => note('end', mail.number, run));
  if (hangs) await new Promise(() => {});
}

const client = new Redis(process.env.LAMBDA_INBOX_REDIS_URL).on('error', () => {});
const consume = onceOnRedis(process.env.SERVICE, client, send, { key: { pointer: '/number', scope: 'mail' } });

exports.handler = (event, context) => {
  const numberOf = (id) => JSON.parse(event.Records.find(({ messageId }) => messageId === id).body).number;
  return consume(event, { ...context, printOutcome: (id, outcome) => WORDS[outcome] && note(WORDS[outcome], numberOf(id), 0) });
};
