'use strict';

// Moves money between accounts, as examples/payments does in Rust. SQS delivers a payment at least once; it is booked exactly
// once.

const { createInbox, Permanent } = require('lambda-inbox');
const { databaseConfig } = require('lambda-inbox/connect');
const { Pool } = require('pg');

const pool = new Pool(databaseConfig());
const inbox = createInbox('payments', pool);

// All that the handler writes through `tx` commits once or not at all.
exports.handler = inbox.handler(async (message, tx) => {
  /** @type {any} */
  let payment = message.body;
  // A DynamoDB stream sends a change of an item. Our items have the payment's JSON in the attribute `body`.
  if (payment?.dynamodb) {
    if (payment.eventName === 'REMOVE') return;
    payment = JSON.parse(payment.dynamodb.NewImage.body.S);
  }
  // No retry mends such a payment. Permanent says so, and a stream then need not wait for it.
  if (['payment_id', 'from', 'to', 'amount'].some((name) => payment?.[name] === undefined)) throw new Permanent('the body is no payment');
  if (!(payment.amount > 0)) throw new Permanent('the amount is not positive');
  const { payment_id, from, to, amount } = payment;

  // Everyone locks in the same order, so that payments in opposite directions cannot deadlock.
  const changes = [[from, -amount], [to, amount]].sort();
  for (const [account, change] of changes) {
    const changed = await tx.query(
      'UPDATE account SET balance = balance + $1 WHERE id = $2 AND balance + $1 >= 0',
      [change, account],
    );
    if (changed.rowCount === 0) throw new Error('an account is not open or does not hold enough');
  }
  await tx.query(
    'INSERT INTO payment (payment_id, from_account, to_account, amount) VALUES ($1, $2, $3, $4)',
    [payment_id, from, to, amount],
  );
});
