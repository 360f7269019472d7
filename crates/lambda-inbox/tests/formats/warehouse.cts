// The functions with which `fill` publishes with a traceparent, stores records and prunes.

import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { createInbox, Permanent } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { pruneHandler } from 'lambda-inbox/functions';
import { Pool } from 'pg';

const INVOICES = 'arn:aws:sqs:eu-central-1:111122223333:invoices.fifo';

const provider = new NodeTracerProvider();
provider.register();
const tracer = provider.getTracer('warehouse');
const inbox = createInbox('payments', new Pool(databaseConfig()), { tracer, json: false, partitionOrder: false });

export const traced = inbox.handler(async (message, tx) => {
  if (message.body.includes('poison')) throw new Permanent('never');
  await tx.query('INSERT INTO booking VALUES ($1)', [message.body]);
  await inbox.publish(tx, INVOICES, message.body, { group: 'shop' });
});

export const prune = pruneHandler({ consumers: ['payments'], retention: '28d', sourceRetention: '18d' });
