'use strict';

// The handler for the dumps' calls.json. The call returns the order's `result`, or has an unknown outcome if that is null.

const { createInbox } = require('lambda-inbox');
const { Pool } = require('pg');

const inbox = createInbox('payments', new Pool({ connectionString: process.env.DATABASE_URL }));

exports.handler = inbox.handler(async ({ body: order }, tx) => {
  const charge = () => {
    console.log('calling the card service');
    if (order.result === null) throw new Error('the response was lost');
    return order.result;
  };
  const result = await inbox.once('charge', { id: order.id }, charge, { id: order.id });
  await tx.query('INSERT INTO charge VALUES ($1, $2)', [order.id, result]);
});

// For results.json. The call returns the order's `result`, repeated `times` times in a text or in a JSON list.
exports.reports = inbox.handler(async ({ body: { id, result, times, json } }, tx) => {
  const buy = () => {
    console.log('calling the credit bureau');
    return json ? Array(times).fill(result) : result.repeat(times);
  };
  const report = await inbox.once('report', { id }, buy, { id, json });
  await tx.query('INSERT INTO charge VALUES ($1, $2)', [id, JSON.stringify(report)]);
});
