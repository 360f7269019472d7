// Functions on DynamoDB, with plain and with typed values.

import { DynamoDB, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocument } from '@aws-sdk/lib-dynamodb';
import type { SQSHandler } from 'aws-lambda';
import { createDynamoDBInbox } from 'lambda-inbox/dynamodb';

const schema = (body: { amount: number }) => body.amount;
const charge = {
  TableName: process.env.ACCOUNTS,
  UpdateExpression: 'SET balance = balance - :amount',
  ConditionExpression: 'balance >= :amount',
};

export const plain = createDynamoDBInbox('payments', DynamoDBDocument.from(new DynamoDBClient()), { schema }).handler(({ body }) =>
  body ? [{ Update: { ...charge, Key: { id: 'ann' }, ExpressionAttributeValues: { ':amount': body } } }] : [],
);
plain satisfies SQSHandler;

const options = { schema, key: '/id', table: process.env.OTHER_KEYS, retention: '20d', concurrency: 2 };
export const typed = createDynamoDBInbox('payments', new DynamoDB(), options).handler(async ({ body }) => [
  { Update: { ...charge, Key: { id: { S: 'ann' } }, ExpressionAttributeValues: { ':amount': { N: body.toFixed() } } } },
]);
