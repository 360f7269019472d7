// Functions that publish to the queue in QUEUE and to the topic in TOPIC.

import { SNSClient } from '@aws-sdk/client-sns';
import { SQSClient } from '@aws-sdk/client-sqs';
import { createInbox, RetryAfter } from 'lambda-inbox';
import { order, pool } from './market.cjs';

const { QUEUE = '', TOPIC = '' } = process.env;
const inbox = createInbox('payments', pool, { schema: order, sqs: new SQSClient(), sns: new SNSClient(), retryPauseMaxSeconds: 900 });

export const one = inbox.handler(async (message, tx) => {
  await inbox.publish(tx, QUEUE, message.body.id, { attributes: { kind: 'invoice' }, delaySeconds: 0, maximumMessageSize: 262_144 });
  if (message.body.id === 'fails') throw new RetryAfter(60, 'not now');
});

export const many = inbox.bulkHandler(async (messages, tx) => {
  for (const message of messages) await inbox.publish(tx, QUEUE, message.body.id, { causedBy: message });
});

export async function own(body: object): Promise<string> {
  const tx = await pool.connect();
  await tx.query('BEGIN');
  const id = await inbox.publish(tx, TOPIC, body, { freshId: true });
  await tx.query('COMMIT');
  tx.release();
  await inbox.send();
  return id;
}
