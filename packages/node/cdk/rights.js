'use strict';

// Grants the actions of alarms-and-rights.json. CDK's own grants allow more, such as deleting from the bucket.

const { Names, Stack } = require('aws-cdk-lib');
const iam = require('aws-cdk-lib/aws-iam');
const { rights } = require('./alarms-and-rights.json');

/** @import { ITable } from 'aws-cdk-lib/aws-dynamodb' */
/** @import { Construct } from 'constructs' */
/** @import { Destination } from './index.js' */
/** @import { Source } from './source.js' */

/** What a sender needs of the key of an encrypted queue or topic. */
const SENDER_KEY_ACTIONS = ['kms:Decrypt', 'kms:GenerateDataKey'];

/** Source: Amazon DynamoDB Developer Guide, "Using IAM with DynamoDB transactions". */
const IN_TRANSACTION = { 'ForAnyValue:StringEquals': { 'dynamodb:EnclosingOperation': ['TransactWriteItems'] } };

/**
 * The policy is ours and not the role's own, so the function's stack never depends on the construct's.
 * @type {(scope: Construct, consumer: import('aws-cdk-lib/aws-lambda').IFunction, source: Source, publishTo: Destination[]) => iam.Policy}
 */
function addConsumerRights(scope, consumer, source, publishTo) {
  // Two stacks may attach a policy to one role, and equal names would overwrite each other.
  const policy = new iam.Policy(scope, 'ConsumerRights', { policyName: Names.uniqueId(scope).slice(-128) });
  allow(policy, [...rights.source[source.kind], ...(source.queue ? rights.retryPause : [])], [source.arn]);
  allowKey(policy, source.key, ['kms:Decrypt']);
  grantSending(policy, publishTo);
  consumer.role?.attachInlinePolicy(policy);
  return policy;
}

/** @type {(policy: iam.Policy, table: ITable) => void} */
function grantKeys(policy, table) {
  allow(policy, rights.readKeys, [table.tableArn]);
  grantWriting(policy, table, rights.writeKeys);
}

/** @type {(policy: iam.Policy, table: ITable) => void} */
function grantEffects(policy, table) {
  allow(policy, rights.checkEffects, [table.tableArn]);
  grantWriting(policy, table, rights.writeEffects);
}

/** @type {(policy: iam.Policy, table: ITable, actions: string[]) => void} */
function grantWriting(policy, table, actions) {
  allow(policy, actions, [table.tableArn], IN_TRANSACTION);
  allowKey(policy, table.encryptionKey, ['kms:Decrypt']);
}

/** @type {(policy: iam.Policy, bucket: import('aws-cdk-lib/aws-s3').IBucket) => void} */
function grantDiscarding(policy, bucket) {
  // If the bucket is deleted, another account could take its name.
  const isOurs = { StringEquals: { 's3:ResourceAccount': Stack.of(bucket).account } };
  allow(policy, rights.discardedRecords, [bucket.bucketArn, bucket.arnForObjects('*')], isOurs);
}

/**
 * What each of our functions needs to start, log and log in.
 * @type {(role: iam.Role, logs: import('aws-cdk-lib/aws-logs').ILogGroup, database: import('./database.js').Database) => void}
 */
function grantRunning(role, logs, { secret, vpcConfig }) {
  allow(role, rights.logs, [logs.logGroupArn]);
  grantSecret(role, secret);
  if (!vpcConfig) return;
  allow(role, rights.network, ['*']);
  // Lambda needs these, the function's code does not.
  const conditions = { Null: { 'lambda:SourceFunctionArn': 'false' } };
  role.addToPolicy(new iam.PolicyStatement({ effect: iam.Effect.DENY, actions: rights.network, resources: ['*'], conditions }));
}

/** @type {(reader: iam.IGrantable, secret: import('aws-cdk-lib/aws-secretsmanager').ISecret) => void} */
function grantSecret(reader, secret) {
  const arn = secret.secretFullArn ?? `${secret.secretArn}-??????`;
  allow(reader, rights.secret, [arn]);
  // An imported secret does not tell its key.
  allow(reader, rights.secretKey, ['*'], { StringLike: { 'kms:ViaService': 'secretsmanager.*', 'kms:EncryptionContext:SecretARN': arn } });
}

/** @type {(sender: iam.IGrantable, destinations: Destination[]) => void} */
function grantSending(sender, destinations) {
  if (destinations.length) allow(sender, rights.outbox, destinations.map(arnOf));
  for (const it of destinations) allowKey(sender, 'queueArn' in it ? it.encryptionMasterKey : it.masterKey, SENDER_KEY_ACTIONS);
}

/** @type {(destination: Destination) => string} */
function arnOf(destination) {
  const { queueArn, topicArn } = /** @type {any} */ (destination);
  if (!queueArn && !topicArn) throw new TypeError('publishTo must contain SQS queues and SNS topics; if you have an ARN, import it first, for example with Queue.fromQueueArn');
  return queueArn ?? topicArn;
}

/** @type {(grantee: iam.IGrantable, key: import('aws-cdk-lib/aws-kms').IKey | undefined, actions: string[]) => void} */
function allowKey(grantee, key, actions) {
  if (!key) return;
  // IAM does not accept an alias as a resource.
  if ('aliasName' in key) allow(grantee, actions, ['*'], { 'ForAnyValue:StringEquals': { 'kms:ResourceAliases': key.aliasName } });
  else allow(grantee, actions, [key.keyArn]);
}

/** @type {(grantee: iam.IGrantable, actions: string[], resources: string[], conditions?: Record<string, object>) => void} */
function allow(grantee, actions, resources, conditions) {
  grantee.grantPrincipal.addToPrincipalPolicy(new iam.PolicyStatement({ actions, resources, conditions }));
}

module.exports = { addConsumerRights, arnOf, grantDiscarding, grantEffects, grantKeys, grantRunning, grantSecret, grantSending };
