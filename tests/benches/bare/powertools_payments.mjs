// The function that `init` generates, written with Powertools' batch processor and idempotency utility.

import { BatchProcessor, EventType, processPartialResponse } from '@aws-lambda-powertools/batch';
import { IdempotencyConfig, makeIdempotent } from '@aws-lambda-powertools/idempotency';
import { DynamoDBPersistenceLayer } from '@aws-lambda-powertools/idempotency/dynamodb';
import { INSERT, Payment, pool } from './payments_base.mjs';

const processor = new BatchProcessor(EventType.SQS);
const config = new IdempotencyConfig({ eventKeyJmesPath: 'id' });

/** @param {{ id: string, account: string, amount: number }} payment */
async function save({ id, account, amount }) {
  await pool.query(INSERT, [id, account, amount]);
}

const saveOnce = makeIdempotent(save, { config, persistenceStore: new DynamoDBPersistenceLayer({ tableName: 'keys' }) });

/** @param {{ body: string }} record */
const handleRecord = (record) => saveOnce(Payment.parse(JSON.parse(record.body)));

/** @type {import('aws-lambda').SQSHandler} */
export const handler = async (event, context) => {
  config.registerLambdaContext(context);
  // The other functions also process one message at a time.
  return processPartialResponse(event, handleRecord, processor, { context, processInParallel: false });
};
