import { BatchProcessor, EventType, processPartialResponse } from '@aws-lambda-powertools/batch';
import { IdempotencyConfig, makeIdempotent } from '@aws-lambda-powertools/idempotency';
import { DynamoDBPersistenceLayer } from '@aws-lambda-powertools/idempotency/dynamodb';
import type { Context, SQSEvent, SQSRecord } from 'aws-lambda';
import { createInbox } from 'lambda-inbox';
import { pay, Payment, pool } from './payments';

const persistenceStore = new DynamoDBPersistenceLayer({ tableName: process.env.IDEMPOTENCY_TABLE! });
const config = new IdempotencyConfig({ eventKeyJmesPath: 'powertools_json(body).id' });
const processor = new BatchProcessor(EventType.SQS);

const inbox = createInbox('payments', pool, { key: '/id', schema: Payment });
const inboxHandler = inbox.handler(({ body }, tx) => pay(body, tx));

const processRecord = makeIdempotent(
  async (record: SQSRecord, context: Context) => {
    const { batchItemFailures } = await inboxHandler({ Records: [record] }, context);
    if (batchItemFailures.length) throw new Error('the message has not committed');
  },
  { persistenceStore, config },
);

export const handler = async (event: SQSEvent, context: Context) => {
  config.registerLambdaContext(context);
  return processPartialResponse(event, processRecord, processor, { context, processInParallel: false });
};

const payOnce = makeIdempotent((record: { body: string }, tx: Parameters<typeof pay>[1]) => pay(JSON.parse(record.body), tx), {
  persistenceStore,
  config,
});

/** The function before the switch. */
export const old = async (event: SQSEvent, context: Context) => {
  config.registerLambdaContext(context);
  return processPartialResponse(event, (record: SQSRecord) => payOnce(record, pool), processor, { context });
};

/** This one loses messages. */
export const inside = inbox.handler(({ record }, tx) => payOnce(record, tx));
