'use strict';

// A warm function of the package in the folder that the argument names. For each line of input, it handles a message that makes one call.

const { createRequire } = require('node:module');
const { createInterface } = require('node:readline');
const { Pool } = require('pg');

const fromPackage = createRequire(`${process.argv[2]}/package.json`);
const { createInbox } = fromPackage('lambda-inbox');
const { deliver } = fromPackage('lambda-inbox/testing');

const inbox = createInbox('payments', new Pool({ connectionString: process.env.DATABASE_URL }));
let value;
const handler = inbox.handler(async ({ body }) => {
  value = await inbox.once(body.name ?? 'report', { id: body.id }, () => body.answer, { id: body.id, ...body.options });
});

createInterface({ input: process.stdin }).on('line', async (line) => {
  const [{ outcome, reason }] = await deliver(handler, JSON.parse(line));
  console.log(JSON.stringify({ delivered: outcome, reason, value }));
});
