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
