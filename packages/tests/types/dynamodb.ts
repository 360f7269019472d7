import { DynamoDB, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocument, DynamoDBDocumentClient } from '@aws-sdk/lib-dynamodb';
import { trace } from '@opentelemetry/api';
import type { SQSHandler } from 'aws-lambda';
import { createDynamoDBInbox } from 'lambda-inbox/dynamodb';
import { z } from 'zod';

const plain = createDynamoDBInbox('a', DynamoDBDocument.from(new DynamoDBClient()), { schema: z.object({ id: z.string() }), retention: '1d' });
const typed = createDynamoDBInbox('a', new DynamoDB(), { json: false, table: 'keys', tracer: trace.getTracer('a') });

export const handler: SQSHandler = plain.handler(async ({ body }) => [{ Put: { TableName: 't', Item: { id: body.id } } }]);
typed.handler(({ body }) => (body ? [{ Delete: { TableName: 't', Key: { id: { S: body } } } }] : []));
plain.handler(async () => [
  { Put: { TableName: 't', Item: { id: 'a' } } },
  { Update: { TableName: 't', Key: { id: 'b' }, UpdateExpression: 'ADD n :n', ExpressionAttributeValues: { ':n': 1 } } },
]);

// @ts-expect-error: it returns no writes.
plain.handler(async () => {});
// @ts-expect-error: a write needs its table.
plain.handler(async () => [{ Put: { Item: {} } }]);
// @ts-expect-error: this client takes typed values.
typed.handler(async () => [{ Put: { TableName: 't', Item: { id: 'a' } } }]);
// @ts-expect-error: it has only `send`.
createDynamoDBInbox('a', DynamoDBDocumentClient.from(new DynamoDBClient()));
// @ts-expect-error: a provider is no tracer.
createDynamoDBInbox('a', new DynamoDB(), { tracer: trace.getTracerProvider() });
// @ts-expect-error: only Postgres has it.
createDynamoDBInbox('a', new DynamoDB(), { failureLog: true });
