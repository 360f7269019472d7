'use strict';

// Connects the source to the consumer's function.

const { Duration, Names, RemovalPolicy, Stack } = require('aws-cdk-lib');
const lambda = require('aws-cdk-lib/aws-lambda');
const s3 = require('aws-cdk-lib/aws-s3');
const { defaults } = require('./alarms-and-rights.json');
const { known, resourceOf } = require('./resource');
const { grantDiscarding } = require('./rights');
const { declareBatchItemFailures } = require('./variables');

/** @import { Policy } from 'aws-cdk-lib/aws-iam' */
/** @import { Construct } from 'constructs' */
/** @import { MappingOptions } from './index.js' */
/** @import { Props, Source } from './source.js' */

/** A larger batch needs a batching window, which a FIFO queue has only in provisioned mode. */
const SMALL_BATCH = 10;

/** @type {(scope: Construct, props: Props, source: Source, rights: Policy) => lambda.EventSourceMapping} */
function addMapping(scope, { function: target, mapping: options = {} }, source, rights) {
  // The mapping gets the place and the id that `addEventSource` would give it, so CloudFormation updates a mapping that is deployed.
  // It would create a new one before it deletes the old, and Lambda refuses a second for the same source and function.
  const id = `${source.eventSource}:${Names.nodeUniqueId(source.construct.node)}`;
  if (target.node.tryFindChild(id)) {
    throw new Error(`${target.node.path} already reads ${source.construct.node.path}: remove that event source, and pass its options as the prop mapping`);
  }
  const given = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
  const mapping = new lambda.EventSourceMapping(Stack.of(target) === Stack.of(scope) ? target : scope, id, {
    // On a FIFO queue, a failing message would take the rest of its group's batch to the dead-letter queue.
    batchSize: source.kind === 'fifo' ? defaults.fifoBatchSize : defaults.batchSize,
    ...(source.queue ? queueDefaults(source, options) : streamDefaults(scope, source, options, rights)),
    ...given,
    target,
    eventSourceArn: source.arn,
    // Without it Lambda does not read the response, and deletes what failed.
    reportBatchItemFailures: true,
  });
  if (source.queue) declareBatchItemFailures(target);
  const resource = /** @type {lambda.CfnEventSourceMapping} */ (mapping.node.defaultChild);
  // The name of an imported function lacks the alias that its ARN may have.
  if (!resourceOf(target)) resource.functionName = target.functionArn;
  // Two alarms need these metrics. Older releases of CDK have no prop for them.
  if (!source.queue && !options.metricsConfig) resource.addPropertyOverride('MetricsConfig', { Metrics: ['EventCount'] });
  mapping.node.addDependency(rights);
  return mapping;
}

/** @type {(source: Source, options: MappingOptions) => MappingOptions} */
function queueDefaults({ kind }, { batchSize, maxBatchingWindow, provisionedPollerConfig }) {
  const isLarge = (known(batchSize) ?? 0) > SMALL_BATCH;
  if (kind === 'fifo' && !provisionedPollerConfig && (isLarge || maxBatchingWindow)) {
    throw new TypeError(`a FIFO queue allows a batchSize of ${SMALL_BATCH} at most and no maxBatchingWindow, unless you set provisionedPollerConfig`);
  }
  return {
    maxBatchingWindow: isLarge ? Duration.seconds(1) : undefined,
    // Lambda refuses both together.
    maxConcurrency: provisionedPollerConfig ? undefined : defaults.maximumConcurrency,
  };
}

/**
 * The limits are for a record that kills the process before the inbox can park it. lambda-inbox's deploy/README.md explains each.
 * @type {(scope: Construct, source: Source, options: MappingOptions, rights: Policy) => MappingOptions}
 */
function streamDefaults(scope, { kind }, { onFailure, startingPositionTimestamp }, rights) {
  return {
    startingPosition: startingPositionTimestamp ? lambda.StartingPosition.AT_TIMESTAMP : lambda.StartingPosition.TRIM_HORIZON,
    bisectBatchOnError: true,
    retryAttempts: defaults.maximumRetryAttempts,
    maxRecordAge: kind === 'dynamodb' ? Duration.seconds(defaults.dynamodbMaximumRecordAge) : undefined,
    onFailure: onFailure ?? addBucket(scope, rights),
  };
}

/**
 * Of all destinations of a stream, only S3 gets the records themselves.
 * @type {(scope: Construct, rights: Policy) => lambda.IEventSourceDlq}
 */
function addBucket(scope, rights) {
  const bucket = new s3.Bucket(scope, 'DiscardedRecords', {
    encryption: s3.BucketEncryption.S3_MANAGED,
    blockPublicAccess: s3.BlockPublicAccess.BLOCK_ALL,
    enforceSSL: true,
    removalPolicy: RemovalPolicy.RETAIN_ON_UPDATE_OR_DELETE,
  });
  grantDiscarding(rights, bucket);
  return { bind: () => ({ destination: bucket.bucketArn }) };
}

module.exports = { addMapping };
