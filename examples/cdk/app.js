// The consumer of examples/payments with its database, as a CDK app. docs/guide/deploying.md#with-cdk explains the construct.
//
// LAMBDA_INBOX_FUNCTIONS names another folder with payments.zip. For x86_64, its path must contain "x86_64".

const fs = require('node:fs');
const path = require('node:path');
const cdk = require('aws-cdk-lib');
const ec2 = require('aws-cdk-lib/aws-ec2');
const iam = require('aws-cdk-lib/aws-iam');
const lambda = require('aws-cdk-lib/aws-lambda');
const rds = require('aws-cdk-lib/aws-rds');
const sns = require('aws-cdk-lib/aws-sns');
const sqs = require('aws-cdk-lib/aws-sqs');
const { InboxConsumer } = require('lambda-inbox/cdk');

const ZIPS = process.env.LAMBDA_INBOX_FUNCTIONS ?? path.join(__dirname, '../../target/functions/arm64');
const ROLE = 'lambda_inbox_consumer';
const SCRIPTS = ['schema', 'grants', 'accounts'].map((name) => fs.readFileSync(path.join(__dirname, `../payments/${name}.sql`), 'utf8'));

const app = new cdk.App();

// This stack must outlive the consumers. Its private subnets have a NAT gateway, so handlers reach SQS and other services.
const lasting = new cdk.Stack(app, 'payments-database', { terminationProtection: true });
const vpc = new ec2.Vpc(lasting, 'Vpc', { maxAzs: 2, natGateways: 1 });
const database = new rds.DatabaseInstance(lasting, 'Instance', {
  engine: rds.DatabaseInstanceEngine.postgres({ version: rds.PostgresEngineVersion.VER_17 }),
  instanceType: ec2.InstanceType.of(ec2.InstanceClass.T4G, ec2.InstanceSize.SMALL),
  vpc,
  databaseName: 'inbox',
  credentials: rds.Credentials.fromGeneratedSecret('lambda_inbox_owner'),
  iamAuthentication: true,
  storageEncrypted: true,
  // Without a standby, a failed volume loses about five minutes of commits, whose messages SQS has already deleted.
  multiAz: true,
  // A failed statement, or the row that an error quotes, can contain a message's body.
  parameters: { log_min_error_statement: 'panic', log_error_verbosity: 'terse' },
  backupRetention: cdk.Duration.days(7),
  deletionProtection: true,
  removalPolicy: cdk.RemovalPolicy.SNAPSHOT,
});
database.secret?.applyRemovalPolicy(cdk.RemovalPolicy.RETAIN);
const functions = new ec2.SecurityGroup(lasting, 'Functions', { vpc });
database.connections.allowDefaultPortFrom(functions);

const stack = new cdk.Stack(app, 'payments');
// If a queue does not name its size, CloudFormation may lower it to 256 KiB in an update.
const both = { enforceSSL: true, maxMessageSizeBytes: 1024 * 1024, removalPolicy: cdk.RemovalPolicy.RETAIN };
const deadLetters = new sqs.Queue(stack, 'DeadLetters', { ...both, retentionPeriod: cdk.Duration.days(14) });
// The console's redrive gives each message a new ID, which is this consumer's key. `inboxctl redrive` keeps the key.
deadLetters.addToResourcePolicy(
  new iam.PolicyStatement({
    effect: iam.Effect.DENY,
    principals: [new iam.AnyPrincipal()],
    actions: ['sqs:StartMessageMoveTask'],
    resources: [deadLetters.queueArn],
  }),
);
const queue = new sqs.Queue(stack, 'Queue', {
  ...both,
  retentionPeriod: cdk.Duration.days(4),
  visibilityTimeout: cdk.Duration.seconds(190),
  // With the consumer's growing pauses, an outage of half a day makes no dead letters.
  deadLetterQueue: { queue: deadLetters, maxReceiveCount: 22 },
});
const payments = new lambda.Function(stack, 'payments', {
  runtime: lambda.Runtime.PROVIDED_AL2023,
  architecture: ZIPS.includes('x86_64') ? lambda.Architecture.X86_64 : lambda.Architecture.ARM_64,
  handler: 'bootstrap',
  code: lambda.Code.fromAsset(path.join(ZIPS, 'payments.zip')),
  memorySize: 256,
  timeout: cdk.Duration.seconds(30),
  vpc,
  securityGroups: [functions],
  environment: {
    LAMBDA_INBOX_DB_HOST: database.dbInstanceEndpointAddress,
    LAMBDA_INBOX_DB_NAME: 'inbox',
    LAMBDA_INBOX_DB_USER: ROLE,
    LAMBDA_INBOX_DB_AUTH: 'iam',
    LAMBDA_INBOX_RETRY_PAUSE_MAX_S: '3600',
    LAMBDA_INBOX_SEND_OUTBOX: 'on',
  },
});
database.grantConnect(payments, ROLE);

// Subscribe to this topic.
const alarmTopic = new sns.Topic(stack, 'Alarms');
new InboxConsumer(stack, 'Inbox', {
  function: payments,
  consumer: 'payments',
  queue,
  database,
  databaseRoles: [ROLE],
  sql: SCRIPTS.join('\n'),
  alarmTopic,
});

new cdk.CfnOutput(stack, 'QueueUrl', { value: queue.queueUrl });
