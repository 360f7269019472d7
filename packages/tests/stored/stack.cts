// A stack with each construct and each kind of source. It writes its resources to resources.json.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { App, Duration, Stack } from 'aws-cdk-lib/core';
import { AttributeType, StreamViewType, Table } from 'aws-cdk-lib/aws-dynamodb';
import { SecurityGroup, SubnetType, Vpc } from 'aws-cdk-lib/aws-ec2';
import { Stream } from 'aws-cdk-lib/aws-kinesis';
import { Code, Function, Runtime } from 'aws-cdk-lib/aws-lambda';
import { DatabaseInstance, DatabaseInstanceEngine } from 'aws-cdk-lib/aws-rds';
import { Secret } from 'aws-cdk-lib/aws-secretsmanager';
import { Topic } from 'aws-cdk-lib/aws-sns';
import { Queue } from 'aws-cdk-lib/aws-sqs';
import { DynamoDBInboxConsumer, InboxConsumer } from 'lambda-inbox/cdk';
import type { Destination, DynamoDBInboxConsumerProps, InboxConsumerProps, MappingOptions } from 'lambda-inbox/cdk';

const app = new App({ outdir: 'out', stackTraces: false });
const stack = new Stack(app, 'Shop');
const vpc = new Vpc(stack, 'Network');
const secret = new Secret(stack, 'Secret');
const alarmTopic = new Topic(stack, 'Alarms');
const mapping: MappingOptions = { batchSize: 5, maxConcurrency: 4 };
const publishTo: Destination[] = [new Queue(stack, 'Invoices'), new Topic(stack, 'News')];
const partitionKey = { name: 'id', type: AttributeType.STRING };
const table = new Table(stack, 'Accounts', { partitionKey, stream: StreamViewType.NEW_IMAGE });
const operateZip = 'lambda-inbox-operate-arm64.zip';
// An archive without files.
writeFileSync(operateZip, 'PK\x05\x06'.padEnd(22, '\0'));

function newFunction(id: string): Function {
  const code = { runtime: Runtime.PYTHON_3_13, handler: 'index.handler', code: Code.fromInline('pass') };
  return new Function(stack, `${id}Function`, { ...code, timeout: Duration.seconds(30), vpc });
}

function newQueue(id: string): Queue {
  const queue = new Queue(stack, `${id}Dead`, { retentionPeriod: Duration.days(14) });
  return new Queue(stack, `${id}Queue`, { visibilityTimeout: Duration.seconds(190), deadLetterQueue: { queue, maxReceiveCount: 21 } });
}

const props: InboxConsumerProps = {
  function: newFunction('Payments'),
  consumer: 'payments',
  queue: newQueue('Payments'),
  mapping,
  retention: Duration.days(30),
  sourceRetention: Duration.days(20),
  database: new DatabaseInstance(stack, 'Database', { engine: DatabaseInstanceEngine.POSTGRES, vpc }),
  secret,
  databaseName: 'shop',
  schema: 'lambda_inbox',
  databaseRoles: ['payments'],
  sql: 'CREATE TABLE IF NOT EXISTS booking (what text)',
  environment: { LAMBDA_INBOX_OUTBOX_RETENTION: '8d' },
  publishTo,
  alarmTopic,
  operateZip,
};
const inbox = new InboxConsumer(stack, 'OnQueue', props);
inbox.grantSecret(props.function);
assert.equal(inbox.consumer, 'payments');
assert.ok(inbox.mapping.eventSourceMappingId && inbox.tables.ref && inbox.alarms.DeadLetters.attrArn && inbox.alarms.OldestMessage.attrArn);
assert.ok(inbox.migrateFunction.functionArn && inbox.pruneFunction.functionArn && inbox.operateFunction?.functionArn);

const securityGroups = [new SecurityGroup(stack, 'Clients', { vpc })];
const shared = { database: secret, alarmTopic, vpc, vpcSubnets: { subnetType: SubnetType.PRIVATE_WITH_EGRESS }, securityGroups };
new InboxConsumer(stack, 'OnStream', {
  ...shared,
  consumer: 'clicks',
  function: newFunction('Clicks'),
  stream: new Stream(stack, 'Clicks'),
});
new InboxConsumer(stack, 'OnTable', { ...shared, consumer: 'changes', function: newFunction('Changes'), table });

const onDynamoDB: DynamoDBInboxConsumerProps = { function: newFunction('Points'), queue: newQueue('Points'), writeTo: [table], alarmTopic };
const { keyTable } = new DynamoDBInboxConsumer(stack, 'OnDynamoDB', onDynamoDB);
new DynamoDBInboxConsumer(stack, 'OnImported', {
  function: newFunction('Stars'),
  queue: Queue.fromQueueArn(stack, 'Stars', 'arn:aws:sqs:eu-central-1:111122223333:stars'),
  deadLetterQueue: Queue.fromQueueArn(stack, 'StarsDead', 'arn:aws:sqs:eu-central-1:111122223333:stars-dead'),
  keyTable,
  alarmTopic,
  accept: ['no-dead-letter-queue'],
});

writeFileSync('resources.json', JSON.stringify(app.synth().getStackByName('Shop').template.Resources));
