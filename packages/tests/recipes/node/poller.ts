// Polls SQS outside Lambda, by converting each batch into the event that Lambda would send, so the keys are the same. The `seconds` of
// `poll` replace Lambda's timeout, and apply to the whole batch. After SIGTERM, `poll` finishes its batch and returns, and you should then
// close your pool. In Python, call `poll` from the main thread.
//
// If you write your own poller, request all message attributes and pass the queue's ARN, because keys and FIFO ordering depend on them.
// Only delete the messages that the response does not list, delete nothing if the handler throws, and leave sqs-consumer's
// `alwaysAcknowledge` off. Outside Lambda, the packages write no metrics, and do not detect two applications that share a consumer name.

import { GetQueueAttributesCommand, type Message, SQSClient } from '@aws-sdk/client-sqs';
import type { Response } from 'lambda-inbox';
import { Consumer } from 'sqs-consumer';

type Handler = (event: unknown, context: { getRemainingTimeInMillis(): number }) => Promise<Response>;

function toRecord(message: Message, queueArn?: string) {
  const attributes = Object.entries(message.MessageAttributes ?? {}).map(([name, { DataType, StringValue, BinaryValue }]) => [
    name,
    { dataType: DataType, stringValue: StringValue, binaryValue: BinaryValue && Buffer.from(BinaryValue).toString('base64') },
  ]);
  return {
    eventSource: 'aws:sqs',
    eventSourceARN: queueArn,
    messageId: message.MessageId,
    receiptHandle: message.ReceiptHandle,
    body: message.Body,
    attributes: message.Attributes,
    messageAttributes: Object.fromEntries(attributes),
  };
}

export async function poll(handler: Handler, queueUrl: string, seconds = 30) {
  const sqs = new SQSClient();
  const queue = await sqs.send(new GetQueueAttributesCommand({ QueueUrl: queueUrl, AttributeNames: ['QueueArn'] }));
  const consumer = Consumer.create({
    sqs,
    queueUrl,
    batchSize: 10,
    messageSystemAttributeNames: ['All'],
    messageAttributeNames: ['All'],
    visibilityTimeout: seconds + 30,
    pollingCompleteWaitTimeMs: (seconds + 25) * 1000,
    async handleMessageBatch(messages) {
      const ends = Date.now() + seconds * 1000;
      const Records = messages.map((message) => toRecord(message, queue.Attributes?.QueueArn));
      const { batchItemFailures } = await handler({ Records }, { getRemainingTimeInMillis: () => ends - Date.now() });
      // sqs-consumer deletes the messages that we return.
      return messages.filter(({ MessageId }) => !batchItemFailures.some((it) => it.itemIdentifier === MessageId));
    },
  });
  consumer.on('error', (error) => console.error(error.message));
  process.once('SIGTERM', () => consumer.stop());
  consumer.start();
  await new Promise<void>((resolve) => consumer.once('stopped', () => resolve()));
}
