// A stack that passes the prop poisonRetrySeconds to both constructs.

import { App, Duration, Stack } from 'aws-cdk-lib/core';
import { Code, Function, Runtime } from 'aws-cdk-lib/aws-lambda';
import { Secret } from 'aws-cdk-lib/aws-secretsmanager';
import { Topic } from 'aws-cdk-lib/aws-sns';
import { Queue } from 'aws-cdk-lib/aws-sqs';
import { DynamoDBInboxConsumer, InboxConsumer } from 'lambda-inbox/cdk';

const app = new App({ outdir: 'out', stackTraces: false });
const stack = new Stack(app, 'Dairy');
const alarmTopic = new Topic(stack, 'Alarms');

function propsOf(name: string) {
  const code = { runtime: Runtime.PYTHON_3_13, handler: 'index.handler', code: Code.fromInline('pass') };
  const deadLetterQueue = { queue: new Queue(stack, `${name}Dead`, { retentionPeriod: Duration.days(14) }), maxReceiveCount: 22 };
  return {
    alarmTopic,
    function: new Function(stack, `${name}Function`, { ...code, functionName: name, timeout: Duration.seconds(30) }),
    queue: new Queue(stack, `${name}Queue`, { visibilityTimeout: Duration.seconds(190), deadLetterQueue }),
  };
}

new InboxConsumer(stack, 'OnPostgres', { ...propsOf('milk'), database: new Secret(stack, 'Secret'), poisonRetrySeconds: 3 });
new DynamoDBInboxConsumer(stack, 'OnDynamoDB', { ...propsOf('cream'), poisonRetrySeconds: 5 });
app.synth();
