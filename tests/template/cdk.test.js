'use strict';

// The construct on the functions, sources and databases that teams have. test_cdk.py installs CDK and runs this file.

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { after, test } = require('node:test');
const { compileFunction } = require('node:vm');
const cdk = require('aws-cdk-lib');
const { Template } = require('aws-cdk-lib/assertions');
const { AwsSolutionsChecks } = require('cdk-nag');
const { DynamoDBInboxConsumer, InboxConsumer } = require('lambda-inbox/cdk');
const { marked } = require('../manual/marked');

const { aws_dynamodb: dynamodb, aws_ec2: ec2, aws_iam: iam, aws_kinesis: kinesis, aws_kms: kms, aws_lambda: lambda } = cdk;
const { aws_lambda_event_sources: sources, aws_rds: rds, aws_secretsmanager: secrets, aws_sns: sns, aws_sqs: sqs } = cdk;
const { days, seconds } = cdk.Duration;

const env = { account: '111122223333', region: 'eu-central-1' };
const arn = (service, name, account = env.account) => `arn:aws:${service}:${env.region}:${account}:${name}`;
const MAPPING = 'AWS::Lambda::EventSourceMapping';
const TABLES = 'Custom::LambdaInboxTables';
const AURORA = rds.DatabaseClusterEngine.auroraPostgres({ version: rds.AuroraPostgresEngineVersion.of('17.4', '17') });

const scratch = fs.mkdtempSync(path.join(os.tmpdir(), 'lambda-inbox-cdk-'));
after(() => fs.rmSync(scratch, { recursive: true }));

function newStack({ bundles = false } = {}) {
  const context = bundles ? {} : { 'aws:cdk:bundling-stacks': [] };
  return new cdk.Stack(new cdk.App({ outdir: fs.mkdtempSync(`${scratch}/`), context, stackTraces: false }), 'Shop', { env });
}

const idIn = (scope, name) => `${name}${scope.node.children.length}`;
const otherStack = (stack, id) => new cdk.Stack(stack.node.root, id, { env });
const parameter = (stack) => new cdk.CfnParameter(stack, idIn(stack, 'Parameter'), { type: 'Number' }).valueAsNumber;

function newFunction(stack, props) {
  const code = { runtime: lambda.Runtime.PYTHON_3_12, handler: 'index.handler', code: lambda.Code.fromInline('pass') };
  return new lambda.Function(stack, idIn(stack, 'Function'), { ...code, timeout: seconds(30), ...props });
}

function newQueue(stack, { maxReceiveCount = 21, ...props } = {}) {
  const queue = new sqs.Queue(stack, idIn(stack, 'Dead'), { fifo: props.fifo, retentionPeriod: days(14) });
  return new sqs.Queue(stack, idIn(stack, 'Queue'), { visibilityTimeout: seconds(190), deadLetterQueue: { queue, maxReceiveCount }, ...props });
}

const newInstance = (stack, vpc, props) =>
  new rds.DatabaseInstance(stack, 'Database', { engine: rds.DatabaseInstanceEngine.POSTGRES, vpc, databaseName: 'shop', ...props });

/** A consumer without findings, but for the props that are given. */
function consume(stack, props = {}, id = idIn(stack, 'Inbox')) {
  return new InboxConsumer(stack, id, {
    consumer: 'payments',
    function: props.function ?? newFunction(stack),
    queue: props.queue ?? (props.stream || props.table ? undefined : newQueue(stack)),
    database: secrets.Secret.fromSecretCompleteArn(stack, idIn(stack, 'Secret'), arn('secretsmanager', 'secret:shop-AbC123')),
    alarmTopic: sns.Topic.fromTopicArn(stack, idIn(stack, 'Topic'), arn('sns', 'alarms')),
    ...props,
  });
}

/** `Template` refuses resources that depend on each other in a circle. */
function synthesise(inbox) {
  const stack = cdk.Stack.of(inbox);
  const { Resources } = Template.fromStack(stack).toJSON();
  const idOf = (construct) => stack.resolve((construct.node.defaultChild ?? construct).logicalId);
  const warnings = inbox.node.findAll().flatMap(({ node }) => node.metadata).filter(({ type }) => type === 'aws:cdk:warning').map(({ data }) => data);
  return {
    idOf,
    of: (construct) => Resources[idOf(construct)],
    all: (type) => Object.values(Resources).filter(({ Type }) => Type === type).map(({ Properties }) => Properties),
    prune: inbox.pruneFunction && Resources[idOf(inbox.pruneFunction)].Properties.Environment.Variables,
    warnings: warnings.join('\n'),
    codes: warnings.map((text) => /lambda-inbox:([\w-]+)\]/.exec(text)?.[1] ?? text).sort(),
  };
}

const actionsOf = (policy) => policy.Properties.PolicyDocument.Statement.flatMap(({ Action }) => Action);

test('four props are enough, and the name that is guessed is told', () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc');
  const [payments, database] = [newFunction(stack, { vpc }), newInstance(stack, vpc)];
  const inbox = new InboxConsumer(stack, 'Payments', { function: payments, queue: newQueue(stack), database, alarmTopic: new sns.Topic(stack, 'Topic') });
  const { codes, prune, of, idOf, all } = synthesise(inbox);

  assert.deepEqual(codes, ['consumer-assumed']);
  assert.deepEqual([prune.LAMBDA_INBOX_PRUNE_CONSUMERS, prune.LAMBDA_INBOX_DB_NAME], ['payments', 'shop']);
  assert.deepEqual(of(inbox.migrateFunction).Properties.VpcConfig.SubnetIds, of(payments).Properties.VpcConfig.SubnetIds);
  assert.deepEqual([all('AWS::EC2::SecurityGroupIngress')[0].SourceSecurityGroupId], of(inbox.migrateFunction).Properties.VpcConfig.SecurityGroupIds);
  for (const waiting of [payments, inbox.mapping, inbox.pruneFunction]) assert.ok(of(waiting).DependsOn.includes(idOf(inbox.tables)));
  for (const needed of [/^Database[\dA-F]+$/m, /DefaultRoute/, /from.*SecurityGroup/, /MigrateRoleDefaultPolicy/]) {
    assert.match([...of(inbox.tables).DependsOn, ...of(inbox.migrateFunction).DependsOn].join('\n'), needed);
  }
  assert.deepEqual(of(payments).Properties.Environment.Variables, { LAMBDA_INBOX_FAILURE_LOG: 'on', LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: 'on' });
});

test('the function keeps its own settings', () => {
  const stack = newStack();
  const payments = newFunction(stack, { environment: { LAMBDA_INBOX_FAILURE_LOG: 'off' } });
  const inbox = consume(stack, { function: payments });

  assert.equal(synthesise(inbox).of(payments).Properties.Environment.Variables.LAMBDA_INBOX_FAILURE_LOG, 'off');
});

/** Without an expected value, the construct must refuse the mapping in `Refunds`. */
function assertDeclares(inbox, consumer, expected, label) {
  const declared = () => synthesise(inbox).of(consumer).Properties.Environment.Variables.LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES;
  if (expected) assert.equal(declared(), expected, label);
  else assert.throws(declared, /Refunds\S* lacks ReportBatchItemFailures and may invoke the function/, label);
}

test("a mapping without the flag counts wherever the app has it, unless it is another function's", () => {
  for (const [targetOf, expected] of [
    [(payments) => payments, undefined],
    [(payments) => payments.addAlias('live'), undefined],
    [(payments) => lambda.Function.fromFunctionName(payments.stack, 'Imported', 'payments'), undefined],
    [(payments) => newFunction(payments.stack), 'on'],
    [(payments) => newFunction(payments.stack).addAlias('live'), 'on'],
  ]) {
    const stack = newStack();
    const payments = newFunction(stack, { functionName: 'payments' });
    const inbox = consume(stack, { function: payments });
    new lambda.EventSourceMapping(otherStack(stack, 'Refunds'), 'Mapping', { target: targetOf(payments), eventSourceArn: arn('sqs', 'refunds') });
    assertDeclares(inbox, payments, expected, `${targetOf}`);
  }
});

test('a mapping without the flag is recognized in any form, and named in the error', () => {
  const eventSourceArn = arn('sqs', 'refunds');
  const mapping = (stack, functionName, props) => new lambda.CfnEventSourceMapping(stack, 'Refunds', { functionName, eventSourceArn, ...props });
  const plain = (stack, properties) => new cdk.CfnResource(stack, 'Refunds', { type: MAPPING, properties: { EventSourceArn: eventSourceArn, ...properties } });
  const flag = ['ReportBatchItemFailures'];
  for (const [add, expected] of [
    [(stack, name) => mapping(stack, name, { functionResponseTypes: [] }), undefined],
    [(stack, name) => mapping(stack, name, { functionResponseTypes: flag }).addPropertyDeletionOverride('FunctionResponseTypes'), undefined],
    [(stack, name) => mapping(stack, name, { startingPosition: cdk.Aws.NO_VALUE }), undefined],
    [(stack, name) => mapping(stack, name, { startingPosition: new cdk.CfnParameter(stack, 'Position').valueAsString }), 'on'],
    [(stack, name) => mapping(stack, name, { functionResponseTypes: cdk.Lazy.list({ produce: () => flag }) }), 'on'],
    [(stack, name) => plain(stack, { FunctionName: name }), undefined],
    [(stack, name) => plain(stack, { FunctionName: name, FunctionResponseTypes: flag }), 'on'],
    [(stack, name) => mapping(stack, name).addPropertyOverride('FunctionResponseTypes', flag), 'on'],
    [(stack) => mapping(stack, new lambda.CfnFunction(stack, 'Other', { code: { zipFile: 'pass' }, role: 'role' }).ref), 'on'],
  ]) {
    const stack = newStack();
    const payments = newFunction(stack);
    const inbox = consume(stack, { function: payments });
    add(stack, payments.functionName);
    assertDeclares(inbox, payments, expected, `${add}`);
  }
});

test("the function's own variable is refused if one of its mappings lacks the flag", () => {
  for (const [value, targetOf, refused] of [
    ['on', (payments) => payments, true],
    ['True', (payments) => payments.addAlias('live'), true],
    ['on', (payments) => newFunction(payments.stack), false],
    ['on', (payments) => lambda.Function.fromFunctionName(payments.stack, 'Imported', 'refunds'), false],
  ]) {
    const stack = newStack();
    const payments = newFunction(stack, { environment: { LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: value } });
    const inbox = consume(stack, { function: payments });
    new lambda.EventSourceMapping(stack, 'Refunds', { target: targetOf(payments), eventSourceArn: arn('sqs', 'refunds') });
    if (refused) assert.throws(() => synthesise(inbox), /Shop\/Refunds.* would delete that queue's failed messages/);
    else assert.doesNotMatch(synthesise(inbox).warnings, /lacks ReportBatchItemFailures/);
  }
});

test('a function that disables the variable is refused', () => {
  const stack = newStack();
  const inbox = consume(stack, { function: newFunction(stack, { environment: { LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: 'Off' } }) });
  assert.throws(() => synthesise(inbox), /would process no message. Remove that variable/);
});

test('the function, the stream and the database may each be in another stack', () => {
  const stack = newStack();
  const [data, code] = [otherStack(stack, 'Data'), otherStack(stack, 'Code')];
  const vpc = new ec2.Vpc(data, 'Vpc');
  const database = new rds.DatabaseCluster(data, 'Cluster', { engine: AURORA, vpc, writer: rds.ClusterInstance.serverlessV2('Writer') });
  const stream = new kinesis.Stream(stack, 'Stream', { encryptionKey: new kms.Key(stack, 'Key') });
  const inbox = consume(stack, { function: newFunction(code, { vpc }), stream, database });
  const { codes, prune, of } = synthesise(inbox);

  assert.deepEqual([codes, prune.LAMBDA_INBOX_DB_NAME], [['database-assumed'], 'postgres']);
  assert.ok(of(inbox.mapping));
  assert.ok(actionsOf(of(inbox.node.findChild('ConsumerRights'))).includes('kms:Decrypt'));
});

test("with only a secret, our functions use the consumer's network", () => {
  const stack = newStack();
  const payments = newFunction(stack, { vpc: new ec2.Vpc(stack, 'Vpc') });
  const inbox = consume(stack, { function: payments });
  const { of, warnings } = synthesise(inbox);
  assert.deepEqual(of(inbox.pruneFunction).Properties.VpcConfig, of(payments).Properties.VpcConfig);
  assert.match(warnings, /Not checked.*can reach S3/);
});

test('the migration waits for the writer, its rule and the endpoints, whenever the app adds them', () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc');
  const database = new rds.DatabaseCluster(stack, 'Cluster', { engine: AURORA, vpc, writer: rds.ClusterInstance.serverlessV2('Writer') });
  const payments = newFunction(stack, { vpc });
  const inbox = consume(stack, { function: payments, database: database.secret });
  database.connections.allowDefaultPortFrom(payments);
  vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 });
  new ec2.InterfaceVpcEndpoint(stack, 'Secrets', { vpc, service: ec2.InterfaceVpcEndpointAwsService.SECRETS_MANAGER });
  // Waiting for this one would be a circle.
  const invoke = new iam.PolicyStatement({ principals: [new iam.AnyPrincipal()], actions: ['lambda:*'], resources: [payments.functionArn] });
  vpc.addInterfaceEndpoint('Lambda', { service: ec2.InterfaceVpcEndpointAwsService.LAMBDA }).addToPolicy(invoke);

  const { DependsOn } = synthesise(inbox).of(inbox.tables);
  for (const needed of [/^ClusterWriter/m, /^ClusterSecurityGroupfrom/m, /^VpcS3/m, /^Secrets/m]) assert.match(DependsOn.join('\n'), needed);
});

test('another client of the database can wait for the tables', () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc');
  const [reports, database] = [newFunction(stack, { vpc }), newInstance(stack, vpc)];
  database.connections.allowDefaultPortFrom(reports);
  const inbox = consume(stack, { function: newFunction(stack, { vpc }), database });
  reports.node.addDependency(inbox.tables);
  assert.ok(synthesise(inbox).of(reports).DependsOn);
});

test('a log level that drops the metrics is told', () => {
  const stack = newStack();
  const payments = newFunction(stack, { loggingFormat: lambda.LoggingFormat.JSON, applicationLogLevelV2: lambda.ApplicationLogLevel.WARN });
  assert.deepEqual(synthesise(consume(stack, { function: payments })).codes, ['metrics-dropped']);
});

test('a function in no VPC is told if its database is private', () => {
  const writer = rds.ClusterInstance.serverlessV2('Writer');
  const newCluster = (stack, vpc, props) => new rds.DatabaseCluster(stack, 'Cluster', { engine: AURORA, vpc, writer, defaultDatabaseName: 'shop', ...props });
  for (const newDatabase of [newInstance, newCluster]) {
    for (const [subnetType, codes] of [[ec2.SubnetType.PRIVATE_WITH_EGRESS, ['database-unreachable']], [ec2.SubnetType.PUBLIC, []]]) {
      const stack = newStack();
      const database = newDatabase(stack, new ec2.Vpc(stack, 'Vpc'), { vpcSubnets: { subnetType } });
      assert.deepEqual(synthesise(consume(stack, { database })).codes, codes);
    }
  }
});

test('subnets without a way out are told', () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc', { subnetConfiguration: [{ name: 'Inner', subnetType: ec2.SubnetType.PRIVATE_ISOLATED }] });
  vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 });
  assert.match(synthesise(consume(stack, { vpc, function: newFunction(stack, { vpc }) })).warnings, /no endpoint for secretsmanager,/);
});

test('an alias gets the messages, and its function the alarms and the checks', () => {
  const stack = newStack();
  const payments = newFunction(stack, { timeout: seconds(60) });
  const inbox = consume(stack, { function: payments.addAlias('live') });
  const { of, idOf, codes } = synthesise(inbox);
  assert.match(JSON.stringify(of(inbox.mapping).Properties.FunctionName), /:live/);
  assert.deepEqual(of(inbox.alarms.Failures).Properties.Dimensions[0].Value, { Ref: idOf(payments) });
  assert.deepEqual(codes, ['visibility-short']);
});

test('what is imported is named as not checked', () => {
  const stack = newStack();
  const live = arn('lambda', 'function:payments:live');
  const queue = sqs.Queue.fromQueueArn(stack, 'Queue', arn('sqs', 'payments'));
  const inbox = consume(stack, { function: lambda.Function.fromFunctionArn(stack, 'Function', live), queue });
  const { of, codes, warnings } = synthesise(inbox);

  assert.deepEqual(codes, ['dead-letters-not-watched', 'not-checked', 'rights-not-granted']);
  assert.match(warnings, /Not checked.*schema.*visibility timeout.*maxReceiveCount/);
  assert.equal(of(inbox.mapping).Properties.FunctionName, live);
  assert.equal(of(inbox.alarms.Failures).Properties.Dimensions[0].Value, 'payments');
});

test('a role that cannot be changed is told', () => {
  const stack = newStack();
  const role = iam.Role.fromRoleArn(stack, 'Role', `arn:aws:iam::${env.account}:role/payments`, { mutable: false });
  assert.match(synthesise(consume(stack, { function: newFunction(stack, { role }) })).warnings, /Grant it sqs:ReceiveMessage/);
});

test("another account's queue gets no alarm that could never ring", () => {
  const stack = newStack();
  const inbox = consume(stack, { queue: sqs.Queue.fromQueueArn(stack, 'Queue', arn('sqs', 'payments', '444455556666')) });
  assert.ok(synthesise(inbox).codes.includes('queue-not-watched'));
  assert.equal(inbox.alarms.OldestMessage, undefined);
});

const EVENT_SOURCES = {
  queue: [newQueue, (it) => new sources.SqsEventSource(it)],
  stream: [(stack) => new kinesis.Stream(stack, 'Stream'), (it) => new sources.KinesisEventSource(it, { startingPosition: 'TRIM_HORIZON' })],
  table: [newTable, (it) => new sources.DynamoEventSource(it, { startingPosition: 'TRIM_HORIZON' })],
};

function newTable(stack, stream = dynamodb.StreamViewType.NEW_IMAGE) {
  return new dynamodb.Table(stack, 'Table', { partitionKey: { name: 'id', type: dynamodb.AttributeType.STRING }, stream: stream ?? undefined });
}

for (const [prop, [newSource, eventSource]] of Object.entries(EVENT_SOURCES)) {
  test(`the deployed mapping of a ${prop} is updated, and not replaced`, () => {
    const [before, now] = [newStack(), newStack()];
    const old = { function: newFunction(before), [prop]: newSource(before) };
    old.function.addEventSource(eventSource(old[prop]));
    const inbox = consume(now, { function: newFunction(now), [prop]: newSource(now) });

    assert.deepEqual(Object.keys(Template.fromStack(before).findResources(MAPPING)), [synthesise(inbox).idOf(inbox.mapping)]);
    assert.throws(() => consume(before, old), /already reads .*: remove that event source/);
  });
}

/** The source, and then for how long keys are kept and for how long it can deliver again. */
const RETENTIONS = {
  'a queue': [(stack) => ({ queue: newQueue(stack) }), '28d', '18d'],
  'a FIFO queue of 14 days': [(stack) => ({ queue: newQueue(stack, { fifo: true, retentionPeriod: days(14) }) }), '42d', '28d'],
  'a FIFO queue of 4 days': [(stack) => ({ queue: newQueue(stack, { fifo: true }) }), '28d', '18d'],
  'an imported FIFO queue': [(stack) => ({ queue: sqs.Queue.fromQueueArn(stack, 'Queue', arn('sqs', 'payments.fifo')) }), '42d', '28d'],
  'a queue with a parameter': [(stack) => ({ queue: newQueue(stack, { retentionPeriod: seconds(parameter(stack)) }) }), '28d', '28d'],
  'an imported queue': [(stack) => ({ queue: sqs.Queue.fromQueueArn(stack, 'Queue', cdk.Fn.importValue('queue')) }), '28d', '28d'],
  'a stream of 90 days': [(stack) => ({ stream: new kinesis.Stream(stack, 'Stream', { retentionPeriod: days(90) }) }), '90d', '90d'],
  'an imported stream': [(stack) => ({ stream: kinesis.Stream.fromStreamArn(stack, 'Stream', arn('kinesis', 'stream/a')) }), '365d', '365d'],
  'an imported stream of a week': [
    (stack) => ({ stream: kinesis.Stream.fromStreamArn(stack, 'Stream', arn('kinesis', 'stream/a')), sourceRetention: days(7) }),
    ...['28d', '7d'],
  ],
  'a table': [(stack) => ({ table: newTable(stack), retention: cdk.Duration.hours(36) }), '36h', '1d'],
};

for (const [name, [props, ...expected]] of Object.entries(RETENTIONS)) {
  test(`keys outlive ${name}`, () => {
    const stack = newStack();
    const { prune } = synthesise(consume(stack, props(stack)));
    assert.deepEqual([prune.LAMBDA_INBOX_RETENTION, prune.LAMBDA_INBOX_SOURCE_RETENTION], expected);
  });
}

test('a retention that the app overrides later counts', () => {
  const stack = newStack();
  const stream = new kinesis.Stream(stack, 'Stream');
  const inbox = consume(stack, { stream });
  stream.node.defaultChild.addPropertyOverride('RetentionPeriodHours', 2400);
  assert.equal(synthesise(inbox).prune.LAMBDA_INBOX_RETENTION, '100d');
});

const REFUSALS = [
  [/visibilityTimeout: Duration.seconds\(360\)/, (it) => ({ function: newFunction(it, { timeout: seconds(60) }), queue: newQueue(it, { visibilityTimeout: undefined }) })],
  [/maxReceiveCount is 2/, (it) => ({ queue: newQueue(it, { maxReceiveCount: 2 }) })],
  [/no dead-letter queue.*accept: \['no-dead-letter-queue'\]/, (it) => ({ queue: newQueue(it, { deadLetterQueue: undefined }) })],
  [/lost before it reaches the dead-letter queue/, (it) => ({ queue: newQueue(it, { retentionPeriod: seconds(3600) }) })],
  [/retention is 7d.* for 18d/, () => ({ retention: days(7) })],
  [/sourceRetention is 4d.* for 18d/, () => ({ sourceRetention: days(4) })],
  [/known at synth/, (it) => ({ retention: days(parameter(it)) })],
  [/uses the schema "shop"/, (it) => ({ function: newFunction(it, { environment: { LAMBDA_INBOX_SCHEMA: 'shop' } }) })],
  [/uses the database shop/, (it) => ({ function: newFunction(it, { environment: { LAMBDA_INBOX_DB_NAME: 'shop' } }), databaseName: 'bank' })],
  [/time-ordered layout/, (it) => ({ function: newFunction(it, { environment: { LAMBDA_INBOX_LAYOUT: 'time-ordered' } }) })],
  [/FIFO queue allows a batchSize of 10/, (it) => ({ queue: newQueue(it, { fifo: true }), mapping: { batchSize: 11 } })],
  [/has no stream/, (it) => ({ table: newTable(it, null) })],
  [/one of the props queue, stream and table/, (it) => ({ table: newTable(it), queue: newQueue(it) })],
  [/fromSecretCompleteArn/, (it) => ({ database: secrets.Secret.fromSecretNameV2(it, 'Named', 'shop-secret') })],
  [/set securityGroups/, (it) => ({ vpc: new ec2.Vpc(it, 'Vpc') })],
  [/needs the prop database/, () => ({ database: 'postgres://127.0.0.1/shop' })],
  [/runs mysql, but the inbox needs Postgres/, (it) => ({ database: newInstance(it, new ec2.Vpc(it, 'Vpc'), { engine: rds.DatabaseInstanceEngine.MYSQL }) })],
  [/sql must be the script itself/, () => ({ sql: 'schema.sql' })],
  [/line 2 of your own SQL.*save the file as UTF-8/, () => ({ sql: Buffer.from("SELECT 1;\nSELECT 'Málaga'", 'latin1').toString() })],
  [/unknown code "no-dlq".*no-dead-letter-queue/, () => ({ accept: ['no-dlq'] })],
  [/consumer's name must be/, () => ({ consumer: 'payments,invoices' })],
  [/poisonRetrySeconds must be a whole number/, () => ({ poisonRetrySeconds: 0.5 })],
  [/poisonRetrySeconds works only with the prop queue/, (stack) => ({ stream: new kinesis.Stream(stack, 'Stream'), poisonRetrySeconds: 1 })],
  [/cannot change an imported function/, (stack) => ({ function: lambda.Function.fromFunctionName(stack, 'Old', 'old'), poisonRetrySeconds: 1 })],
  [/has no prop "keepKeys"/, () => ({ keepKeys: days(100) })],
  [/set the prop retention/, () => ({ environment: { LAMBDA_INBOX_RETENTION: '100d' } })],
];

for (const [error, props] of REFUSALS) {
  test(`synth fails with ${error}`, () => {
    const stack = newStack();
    assert.throws(() => synthesise(consume(stack, props(stack))), error);
  });
}

test('a finding can be accepted', () => {
  const stack = newStack();
  const inbox = consume(stack, { queue: newQueue(stack, { deadLetterQueue: undefined }), accept: ['no-dead-letter-queue'] });
  assert.deepEqual(synthesise(inbox).codes, []);
});

test('a FIFO group that is overtaken within a day gets a warning, unless the app has chosen progress', () => {
  const synthesiseWith = (maxReceiveCount, props) => {
    const stack = newStack();
    return synthesise(consume(stack, { queue: newQueue(stack, { fifo: true, visibilityTimeout: seconds(360), maxReceiveCount }), ...props }));
  };
  const { codes, warnings } = synthesiseWith(239);
  assert.deepEqual(codes, ['fifo-group-overtaken']);
  assert.match(warnings, /maxReceiveCount of 1000, a visibilityTimeout of 360 s/);
  assert.deepEqual(synthesiseWith(240).codes, []);
  assert.deepEqual(synthesiseWith(22, { accept: ['fifo-group-overtaken'] }).codes, []);
  assert.deepEqual(synthesiseWith(22, { poisonRetrySeconds: 1 }).codes, []);
});

test('the names that are guessed can be accepted', () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc');
  const guessed = { consumer: undefined, database: newInstance(stack, vpc, { databaseName: undefined }) };
  const inbox = consume(stack, { ...guessed, function: newFunction(stack, { vpc }), accept: ['consumer-assumed', 'database-assumed'] });
  assert.deepEqual(synthesise(inbox).codes, []);
});

test('two consumers share a stack, and each prunes its own keys', () => {
  const stack = newStack();
  const [payments, invoices] = [consume(stack), consume(stack, { consumer: 'invoices', retention: days(100) })].map(synthesise);
  assert.deepEqual([payments, invoices].map(({ prune }) => prune.LAMBDA_INBOX_PRUNE_CONSUMERS), ['payments', 'invoices']);
  assert.deepEqual([payments.codes, payments.all(TABLES).length], [[], 2]);
});

test("one function's two sources must keep its keys equally long", () => {
  const stack = newStack();
  const payments = newFunction(stack);
  const inbox = consume(stack, { function: payments });
  consume(stack, { function: payments, stream: new kinesis.Stream(stack, 'Stream', { retentionPeriod: days(90) }) });
  assert.throws(() => synthesise(inbox), /keeps keys for 90d. This construct's prune function would delete them earlier/);
});

test('the outbox gets its schedule, its alarm and the keys of its destinations', () => {
  const stack = newStack();
  const queue = sqs.Queue.fromQueueAttributes(stack, 'Next', { queueArn: arn('sqs', 'next'), keyArn: arn('kms', 'key/1') });
  const inbox = consume(stack, { publishTo: [queue, sns.Topic.fromTopicArn(stack, 'News', arn('sns', 'news'))] });
  const { prune, all, of, idOf } = synthesise(inbox);

  assert.equal(prune.LAMBDA_INBOX_PUBLISH_TO, `${arn('sqs', 'next')},${arn('sns', 'news')}`);
  assert.deepEqual(all('AWS::Events::Rule').map((it) => [it.ScheduleExpression, it.Targets[0].Input]), [['rate(1 hour)', '{}'], ['rate(1 minute)', '{"relay":{}}']]);
  assert.deepEqual(of(inbox.alarms.Outbox).Properties.Dimensions[0].Value, { Ref: idOf(inbox.pruneFunction) });
  assert.equal(of(inbox.alarms.Outbox).Properties.TreatMissingData, 'breaching');
  for (const policy of [inbox.node.findChild('ConsumerRights'), inbox.pruneFunction.role.node.findChild('DefaultPolicy')]) {
    assert.match(actionsOf(of(policy)).join(), /sqs:SendMessage,sns:Publish,kms:Decrypt,kms:GenerateDataKey/);
  }
});

test('operate runs on the processor of its zip, and has no access to the queues', () => {
  const operateZip = path.join(scratch, 'lambda-inbox-operate-arm64.zip');
  fs.writeFileSync(operateZip, '');
  const inbox = consume(newStack(), { operateZip });
  const { of } = synthesise(inbox);
  assert.deepEqual(of(inbox.operateFunction).Properties.Architectures, ['arm64']);
  assert.doesNotMatch(actionsOf(of(inbox.operateFunction.role.node.findChild('DefaultPolicy'))).join(), /sqs:/);
});

test('the asset has all that its functions load', () => {
  const stack = newStack({ bundles: true });
  const inbox = consume(stack);
  const asset = inbox.migrateFunction.node.findChild('Code');
  const code = path.join(stack.node.root.outdir, asset.assetPath);
  assert.equal(synthesise(inbox).of(inbox.tables).Properties.Build, `${asset.assetHash}.zip`);
  // Nothing listens at this port, so a refusal shows that the driver has run.
  const variables = { DATABASE_URL: 'postgres://owner@127.0.0.1:1/shop' };
  const script = 'require(".").migrate({}, { getRemainingTimeInMillis: () => 3000 }).catch((error) => console.log(error.message))';
  assert.match(execFileSync(process.execPath, ['-e', script], { cwd: code, env: variables, encoding: 'utf8' }), /ECONNREFUSED/);
});

function consumeOnDynamoDB(stack, props) {
  const usual = { function: props.function ?? newFunction(stack), queue: newQueue(stack), accept: ['no-alarm-topic'] };
  return new DynamoDBInboxConsumer(stack, idIn(stack, 'Inbox'), { ...usual, ...props });
}

test('poisonRetrySeconds reaches the function, which may change the visibility timeout', () => {
  for (const construct of [consume, consumeOnDynamoDB]) {
    const stack = newStack();
    const payments = newFunction(stack);
    const inbox = construct(stack, { function: payments.addAlias('live'), poisonRetrySeconds: 3 });
    const { of } = synthesise(inbox);
    assert.equal(of(payments).Properties.Environment.Variables.LAMBDA_INBOX_POISON_RETRY_S, '3');
    assert.ok(actionsOf(of(inbox.node.findChild('ConsumerRights'))).includes('sqs:ChangeMessageVisibility'));
  }
});

test('on DynamoDB, two queues of one function share a table that stays, and no other function is needed', () => {
  const stack = newStack();
  const payments = newFunction(stack);
  const inbox = consumeOnDynamoDB(stack, { function: payments.addAlias('live'), writeTo: [dynamodb.Table.fromTableName(stack, 'Accounts', 'accounts')] });
  consumeOnDynamoDB(stack, { function: payments, keyTable: inbox.keyTable });
  payments.addEnvironment('LATER', 'yes');
  const { codes, of, idOf, all } = synthesise(inbox);

  assert.deepEqual([codes, all('AWS::Lambda::Function').length, all('AWS::DynamoDB::Table').length], [[], 1, 1]);
  const variables = { LAMBDA_INBOX_DYNAMODB_TABLE: { Ref: idOf(inbox.keyTable) }, LAMBDA_INBOX_RETENTION: '28d', LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: 'on', LATER: 'yes' };
  assert.deepEqual(of(payments).Properties.Environment.Variables, variables);
  const { DeletionPolicy, Properties: table } = of(inbox.keyTable);
  assert.deepEqual([DeletionPolicy, table.TimeToLiveSpecification], ['RetainExceptOnCreate', { AttributeName: 'expires_at', Enabled: true }]);
  assert.ok(table.PointInTimeRecoverySpecification.PointInTimeRecoveryEnabled);
  const always = of(inbox.node.findChild('ConsumerRights')).Properties.PolicyDocument.Statement.filter((it) => !it.Condition);
  assert.deepEqual(JSON.stringify(always.map((it) => it.Action)).match(/dynamodb:\w+/g), ['dynamodb:BatchGetItem', 'dynamodb:ConditionCheckItem']);
  assert.deepEqual(['Outage', 'SharedName', 'PruneNotFinished'].filter((name) => inbox.alarms[name]), ['Outage', 'SharedName']);
});

test('on DynamoDB, a function that is imported or in another stack takes a table that exists', () => {
  const stack = newStack();
  const keyTable = new dynamodb.Table(otherStack(stack, 'Data'), 'Keys', { partitionKey: { name: 'id', type: 'S' } });
  const functions = [newFunction(otherStack(stack, 'Code')), lambda.Function.fromFunctionName(stack, 'Imported', 'payments')];
  const [elsewhere, imported] = functions.map((it) => consumeOnDynamoDB(stack, { function: it, keyTable })).map(synthesise);
  assert.deepEqual(elsewhere.codes, []);
  assert.match(imported.warnings, /dynamodb:BatchGetItem[^]*LAMBDA_INBOX_RETENTION=28d/);
});

test('on DynamoDB, what cannot work is refused by its name', () => {
  for (const [error, props] of [
    [/not a Kinesis stream/, (stack) => ({ stream: new kinesis.Stream(stack, 'Stream') })],
    [/no outbox/, (stack) => ({ publishTo: [newQueue(stack)] })],
    [/no prop "sql"/, () => ({ sql: 'SELECT 1' })],
    [/Table.fromTableName/, () => ({ writeTo: ['accounts'] })],
    [/retention is 17d.*18d/, () => ({ retention: days(17) })],
    [/set the prop keyTable/, (stack) => ({ function: newFunction(otherStack(stack, 'Code')) })],
    [/a different LAMBDA_INBOX_DYNAMODB_TABLE/, (stack) => ({ function: newFunction(stack, { environment: { LAMBDA_INBOX_DYNAMODB_TABLE: 'old' } }) })],
    [/a different LAMBDA_INBOX_RETENTION/, (stack) => ({ function: newFunction(stack, { environment: { LAMBDA_INBOX_RETENTION: '1d' } }) })],
  ]) {
    const stack = newStack();
    assert.throws(() => synthesise(consumeOnDynamoDB(stack, props(stack))), error);
  }
});

/** Synthesises each TypeScript example in the text, and returns the codes of its warnings. */
function findingsOfExamples(text) {
  return [...text.matchAll(/```ts\nimport (.*?) from (.*?);(.*?)```/gs)].map(([, names, from, code]) => {
    const stack = newStack();
    const vpc = new ec2.Vpc(stack, 'Vpc');
    const given = {
      require,
      payments: newFunction(stack, { vpc }),
      queue: newQueue(stack),
      database: newInstance(stack, vpc),
      accounts: dynamodb.Table.fromTableName(stack, 'Accounts', 'accounts'),
      alarmTopic: new sns.Topic(stack, 'Topic'),
    };
    const add = compileFunction(`const ${names} = require(${from}); ${code}\nreturn inbox;`, Object.keys(given));
    return synthesise(add.apply(stack, Object.values(given))).codes;
  });
}

test('the lines of the guide synthesise without a finding', () => {
  const page = [marked('cdk-postgres'), marked('cdk-dynamodb')].map((code) => '```ts\n' + code + '```').join('\n');
  assert.deepEqual(findingsOfExamples(page), [[], []]);
});

test('the examples in index.d.ts synthesise without a finding', () => {
  const types = fs.readFileSync(path.join(__dirname, '../../packages/node/cdk/index.d.ts'), 'utf8');
  assert.deepEqual(findingsOfExamples(types.replace(/^ \* ?/gm, '')), [[], []]);
});

const forCloudWatch = ({ Statement }) => Statement.filter((it) => it.Principal.Service === 'cloudwatch.amazonaws.com').map((it) => [it.Action, it.Condition]);
const FROM_OUR_ACCOUNT = { StringEquals: { 'aws:SourceAccount': env.account } };

test('CloudWatch may publish to a topic that enforces TLS and has a key, also in another stack', () => {
  for (const named of [(key) => key, (key) => key.addAlias('pager')]) {
    const stack = newStack();
    const shared = otherStack(stack, 'Shared');
    const alarmTopic = new sns.Topic(shared, 'Pager', { enforceSSL: true, masterKey: named(new kms.Key(shared, 'Key')) });
    consumeOnDynamoDB(stack, { alarmTopic });
    assert.deepEqual(synthesise(consume(stack, { alarmTopic })).codes, []);
    const { all } = synthesise(alarmTopic);
    assert.deepEqual(forCloudWatch(all('AWS::SNS::TopicPolicy')[0].PolicyDocument), [['sns:Publish', FROM_OUR_ACCOUNT]]);
    assert.deepEqual(forCloudWatch(all('AWS::KMS::Key')[0].KeyPolicy), [[['kms:Decrypt', 'kms:GenerateDataKey*'], FROM_OUR_ACCOUNT]]);
  }
});

test('a topic keeps its default policy, and one that the app adds later lets CloudWatch in', () => {
  const stack = newStack();
  const topics = ['Plain', 'Later'].map((id) => new sns.Topic(stack, id));
  const [inbox] = topics.map((alarmTopic) => consumeOnDynamoDB(stack, { alarmTopic }));
  topics[1].grantPublish(new iam.ServicePrincipal('events.amazonaws.com'));
  assert.deepEqual(synthesise(inbox).all('AWS::SNS::TopicPolicy').map((it) => forCloudWatch(it.PolicyDocument).length), [1]);
});

test("a topic's key that we cannot open is told", () => {
  for (const [alias, code] of [['alias/aws/sns', 'alarm-topic-closed'], ['alias/team', 'not-checked']]) {
    const stack = newStack();
    const alarmTopic = new sns.Topic(stack, 'Pager', { masterKey: kms.Alias.fromAliasName(stack, 'Key', alias) });
    assert.deepEqual(synthesise(consume(stack, { alarmTopic })).codes, [code]);
  }
});

test('closed subnets without an endpoint for DynamoDB are told', () => {
  for (const [service, codes] of [['S3', ['no-way-out']], ['DYNAMODB', []]]) {
    const stack = newStack();
    const vpc = new ec2.Vpc(stack, 'Vpc', { natGateways: 0 });
    vpc.addGatewayEndpoint('Way', { service: ec2.GatewayVpcEndpointAwsService[service] });
    assert.deepEqual(synthesise(consumeOnDynamoDB(stack, { function: newFunction(stack, { vpc }) })).codes, codes);
  }
});

test('an endpoint that lets only the consumer in is told, and both fixes work', () => {
  for (const [open, shares, codes] of [[false, false, ['no-way-out']], [true, false, []], [false, true, []]]) {
    const stack = newStack();
    const vpc = new ec2.Vpc(stack, 'Vpc');
    const payments = newFunction(stack, { vpc });
    vpc.addInterfaceEndpoint('Secrets', { service: ec2.InterfaceVpcEndpointAwsService.SECRETS_MANAGER, open }).connections.allowDefaultPortFrom(payments);
    const securityGroups = shares ? payments.connections.securityGroups : undefined;
    assert.deepEqual(synthesise(consume(stack, { function: payments, database: newInstance(stack, vpc), securityGroups })).codes, codes);
  }
});

test('a new role that could not log in is told', () => {
  for (const [iamAuthentication, codes] of [[undefined, ['no-iam-login']], [true, []]]) {
    const stack = newStack();
    const vpc = new ec2.Vpc(stack, 'Vpc');
    const database = newInstance(stack, vpc, { iamAuthentication });
    assert.deepEqual(synthesise(consume(stack, { function: newFunction(stack, { vpc }), database, databaseRoles: ['till'] })).codes, codes);
  }
});

test("the migration's log outlives a rollback, and has no name that a second attempt would need", () => {
  const inbox = consume(newStack());
  const { DeletionPolicy, Properties } = synthesise(inbox).of(inbox.migrateFunction.logGroup);
  assert.deepEqual([DeletionPolicy, Properties], ['Retain', { RetentionInDays: 30 }]);
});

test("each script is in its own function's code, which gets the values of tokens from its environment", () => {
  const stack = newStack({ bundles: true });
  const [name, limit] = [cdk.Aws.STACK_NAME, parameter(stack)];
  const inboxes = ['SELECT 1', 'SELECT 2', `SELECT '${name}', "\${a}", ${limit}, '${name}'`].map((sql) => consume(stack, { sql }));
  const { of } = synthesise(inboxes[0]);
  const found = inboxes.map(({ migrateFunction, tables }) => {
    const entry = fs.readFileSync(path.join(stack.node.root.outdir, migrateFunction.node.findChild('Code').assetPath, 'index.js'), 'utf8');
    const variables = Object.entries(of(migrateFunction).Properties.Environment.Variables);
    const env = Object.fromEntries(variables.map(([variable, value]) => [variable, /StackName/.test(value.Ref) ? 'shop' : '7']));
    const options = compileFunction(`return ${/migrateHandler\((.*)\)/.exec(entry)[1]}`, ['process'])({ env });
    assert.ok(!options.sqlFromEvent && !('Sql' in of(tables).Properties));
    return options.sql;
  });
  assert.deepEqual(found, ['SELECT 1', 'SELECT 2', `SELECT 'shop', "\${a}", 7, 'shop'`]);
  assert.equal(new Set(inboxes.map(({ tables }) => of(tables).Properties.Build)).size, 3);
  assert.deepEqual(of(inboxes[2].tables).Properties.SqlValues[0], { Ref: 'AWS::StackName' });
});

test('a script with a secret is refused', () => {
  for (const secretOf of [
    (stack) => new secrets.Secret(otherStack(stack, 'Logins'), 'Reports').secretValue.unsafeUnwrap(),
    () => cdk.SecretValue.ssmSecure('reports').unsafeUnwrap(),
    () => '{{resolve:secretsmanager:reports}}',
    (stack) => new cdk.CfnParameter(stack, 'Password', { noEcho: true }).valueAsString,
  ]) {
    const stack = newStack();
    const inbox = consume(stack, { sql: `CREATE ROLE reports PASSWORD '${secretOf(stack)}'` });
    assert.throws(() => synthesise(inbox), /sql contains a secret/, `${secretOf}`);
  }
  const parent = newStack();
  const password = new cdk.CfnParameter(parent, 'Password', { noEcho: true }).valueAsString;
  const nested = consume(new cdk.NestedStack(parent, 'Nested'), { sql: `CREATE ROLE reports PASSWORD '${password}'` });
  assert.throws(() => synthesise(nested), /sql contains a secret/);
});

test('a FIFO queue gets batches of one, and the alarms need a topic or an explicit choice', () => {
  const stack = newStack();
  const inbox = consume(stack, { queue: newQueue(stack, { fifo: true }), alarmTopic: undefined, accept: ['no-alarm-topic'] });
  assert.equal(synthesise(inbox).of(inbox.mapping).Properties.BatchSize, 1);
  assert.throws(() => synthesise(consume(newStack(), { alarmTopic: undefined })), /Set the prop alarmTopic.*accept: \['no-alarm-topic'\]/);
});

test('on a FIFO queue, only backoff makes the alarm for failures look further back', () => {
  const stack = newStack();
  const backoff = (delayMax) => ({ LAMBDA_INBOX_RETRY_PAUSE_MAX_S: delayMax });
  const inboxes = [[360, {}], [360, backoff('3600')], [360, backoff('7200')], [6000, backoff('3600')]].map(([timeout, environment]) =>
    consume(stack, { function: newFunction(stack, { environment }), queue: newQueue(stack, { fifo: true, visibilityTimeout: seconds(timeout) }) }),
  );
  const { of } = synthesise(inboxes[0]);
  const windows = (name) => inboxes.map(({ alarms }) => of(alarms[name]).Properties).map((it) => `${it.DatapointsToAlarm} of ${it.EvaluationPeriods}`);
  assert.deepEqual(windows('Failures'), ['3 of 4', '3 of 40', '3 of 76', '3 of 60']);
  assert.deepEqual(windows('ConsumerErrors'), ['2 of 4', '2 of 4', '2 of 4', '2 of 60']);
});

test('the prop sqlFromEvent lets the migrate function run the script of an event', () => {
  const stack = newStack({ bundles: true });
  const inbox = consume(stack, { sql: 'SELECT 1', sqlFromEvent: true });
  synthesise(inbox);
  const entry = path.join(stack.node.root.outdir, inbox.migrateFunction.node.findChild('Code').assetPath, 'index.js');
  assert.match(fs.readFileSync(entry, 'utf8'), /migrateHandler\({"sql":"SELECT 1","sqlFromEvent":true}\)/);
  const withTokens = consume(newStack(), { sql: `SELECT '${cdk.Aws.STACK_NAME}'`, sqlFromEvent: true });
  assert.ok(synthesise(withTokens).of(withTokens.tables).Properties.Sql);
});

test("cdk-nag finds nothing in the constructs, and still checks the app's own resources", () => {
  const stack = newStack();
  const vpc = new ec2.Vpc(stack, 'Vpc');
  const operateZip = path.join(scratch, 'nag-arm64.zip');
  fs.writeFileSync(operateZip, 'zip');
  const inboxes = [
    consume(stack, { function: newFunction(stack, { vpc }), database: newInstance(stack, vpc), publishTo: [newQueue(stack)], operateZip }),
    consume(stack, { consumer: 'clicks', stream: new kinesis.Stream(stack, 'Stream') }),
    consumeOnDynamoDB(stack, { writeTo: [dynamodb.Table.fromTableName(stack, 'Accounts', 'accounts')] }),
  ];
  synthesise(inboxes[0]);
  const findingsIn = (scope) => new AwsSolutionsChecks().validateScope(scope).violations;
  assert.deepEqual(inboxes.flatMap(findingsIn).map((it) => JSON.stringify(it)), []);
  assert.ok(findingsIn(stack).some(({ ruleName }) => ruleName === 'AwsSolutions-L1'));
});
