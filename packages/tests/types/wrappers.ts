// Programs that wrap the function, or pass it on.

import type { Context, Handler, KinesisStreamEvent, MSKEvent, SQSEvent, SQSHandler, SQSRecord } from 'aws-lambda';
import { exactlyOnce, type OtherEvent, type SqsRecord } from 'lambda-inbox';

declare const query: (sql: string) => Promise<unknown>;
declare const context: Context;
const consume = exactlyOnce('orders', query, async () => {});
const consumeSqs = exactlyOnce('orders', query, async (_record: SQSRecord) => {});

export const filtering: typeof consume = (event, context) => {
  const Records = event.Records.filter((record) => record.body !== '');
  // @ts-expect-error The records keep their type.
  event.Records[0].bodies;
  return Records.length ? consume({ ...event, Records }, context) : consume(event, context);
};
export const destructuring: typeof consumeSqs = ({ Records }, context) => consumeSqs({ Records: Records.filter((it) => it.md5OfBody) }, context);
export const annotated: typeof consumeSqs = (event: SQSEvent, context) => consumeSqs(event, context);
export const spreading: typeof consume = (...all) => consume(...all);
export const bodies = (event: Parameters<typeof consume>[0]): string[] => event.Records.map((record) => record.body);
export const answer: Awaited<ReturnType<typeof consume>> = { batchItemFailures: [] };

export const narrowing: typeof consume = (event, context) => {
  if ('eventSource' in event) console.log(event.eventSource.toUpperCase());
  if ('lambdaInbox' in event) console.log(event.lambdaInbox === 'parked');
  if ('Records' in event) console.log(event.Records.length);
  return consume(event, context);
};

export const withParked: typeof consume = (_event, context) => consume({ lambdaInbox: 'parked' }, context);
export const forAll: typeof consume = (event: { Records: SqsRecord[] } | OtherEvent, context) => consume(event, context);

declare function traced<E, A>(inner: (event: E, context: Context) => A): (event: E, context: Context) => A;
export const tracedSqs: SQSHandler = traced(consume);
export const tracedKafka: Handler<MSKEvent> = traced(consume);
export const ofAnySource = (event: { Records: SqsRecord[] } | OtherEvent) => consume(event, context);
export const ofSome = (event: SQSEvent | KinesisStreamEvent | MSKEvent) => narrowing(event, context);
export const ofItsOwn = <E extends OtherEvent>(event: E) => consume(event, context);
export const asBefore: (event: { Records: SqsRecord[] } | OtherEvent, context: Context) => unknown = consume;
consume({ lambdaInbox: 'parked' }, context);
consume({ eventSource: 'aws:kafka' }, context);
consume({ Records: [{ kinesis: {} }] }, context);
consume({ Records: [] }, context);
consume(JSON.parse('{}'), context);

declare function chain<E, A>(inner: (event: E, context: Context) => A): { run(event: E, context: Context): A };
declare const kafka: MSKEvent;
declare const sqs: SQSEvent;
chain(consume).run(sqs, context);
chain(consume).run(kafka, context);

// @ts-expect-error The context is still checked.
consume(sqs, {});
