// Takes an order from SNS, saves it once, and asks the next service for its payment.

import { SQSClient } from '@aws-sdk/client-sqs';
import { drizzle } from 'drizzle-orm/node-postgres';
import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import { OrderPlaced, orders } from './schema.js';

export const db = drizzle(new Pool(databaseConfig()));
const inbox = createInbox('orders', db, {
  unwrap: ['sns'],
  key: '/order/id',
  schema: OrderPlaced,
  sqs: new SQSClient(),
});

export const handler = inbox.handler(async (message, tx) => {
  const { id, customer, amount } = message.body.order;
  await tx.insert(orders).values({ id, customer, amount });
  const payment = { payment_id: id, from: customer, to: 'shop', amount };
  await inbox.publish(tx, process.env.PAYMENTS_QUEUE!, payment);
});
