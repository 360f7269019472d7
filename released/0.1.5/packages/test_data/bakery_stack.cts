// A stack with and without the prop sqlFromEvent. It writes the code and the handler of each migrate function to functions.json.

import { writeFileSync } from 'node:fs';
import { App, Duration, Stack } from 'aws-cdk-lib/core';
import { CfnFunction, Code, Function, Runtime } from 'aws-cdk-lib/aws-lambda';
import { Secret } from 'aws-cdk-lib/aws-secretsmanager';
import { Topic } from 'aws-cdk-lib/aws-sns';
import { Queue } from 'aws-cdk-lib/aws-sqs';
import { InboxConsumer } from 'lambda-inbox/cdk';
import type { InboxConsumerProps } from 'lambda-inbox/cdk';

const app = new App({ outdir: 'out', stackTraces: false, context: { 'aws:cdk:enable-asset-metadata': true } });
const stack = new Stack(app, 'Bakery');
const shared = { database: new Secret(stack, 'Secret'), alarmTopic: new Topic(stack, 'Alarms') };

function migrateFunctionOf(id: string, props: Pick<InboxConsumerProps, 'sqlFromEvent'>) {
  const code = { runtime: Runtime.PYTHON_3_13, handler: 'index.handler', code: Code.fromInline('pass') };
  const deadLetterQueue = { queue: new Queue(stack, `${id}Dead`, { retentionPeriod: Duration.days(14) }), maxReceiveCount: 21 };
  const inbox = new InboxConsumer(stack, id, {
    ...shared,
    ...props,
    function: new Function(stack, `${id}Function`, { ...code, timeout: Duration.seconds(30) }),
    queue: new Queue(stack, `${id}Queue`, { visibilityTimeout: Duration.seconds(190), deadLetterQueue }),
  });
  const resource = inbox.migrateFunction.node.defaultChild as CfnFunction;
  return { asset: resource.getMetadata('aws:asset:path'), handler: resource.handler };
}

const functions = { enabled: migrateFunctionOf('Enabled', { sqlFromEvent: true }), default: migrateFunctionOf('Default', {}) };
app.synth();
writeFileSync('functions.json', JSON.stringify(functions));
