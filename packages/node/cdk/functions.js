'use strict';

// The functions that the construct brings, each with its own role and log group.

const { Duration, RemovalPolicy } = require('aws-cdk-lib');
const events = require('aws-cdk-lib/aws-events');
const { LambdaFunction } = require('aws-cdk-lib/aws-events-targets');
const iam = require('aws-cdk-lib/aws-iam');
const lambda = require('aws-cdk-lib/aws-lambda');
const { LogGroup } = require('aws-cdk-lib/aws-logs');
const { defaults } = require('./alarms-and-rights.json');
const { grantRunning } = require('./rights');

/** @import { Construct } from 'constructs' */

/** @typedef {Pick<lambda.FunctionProps, 'code' | 'runtime' | 'handler' | 'architecture'>} Code */

/** @type {(code: lambda.Code, name: 'migrate' | 'prune') => Code} */
function nodeCode(code, name) {
  return {
    code,
    // Older releases of CDK have no constant for it.
    runtime: new lambda.Runtime('nodejs24.x', lambda.RuntimeFamily.NODEJS),
    handler: `index.${name}`,
  };
}

/** @type {(zip: string) => Code} */
function zipCode(zip) {
  const processor = /(x86_64|arm64)\.zip$/.exec(zip)?.[1];
  if (!processor) throw new TypeError('operateZip must be the path of lambda-inbox-operate-arm64.zip or lambda-inbox-operate-x86_64.zip');
  const architecture = processor === 'arm64' ? lambda.Architecture.ARM_64 : lambda.Architecture.X86_64;
  return { code: lambda.Code.fromAsset(zip), runtime: lambda.Runtime.PROVIDED_AL2023, handler: 'bootstrap', architecture };
}

/**
 * @param {Construct} scope
 * @param {string} id
 * @param {import('./database.js').Database} database
 * @param {Code} code
 * @param {number} seconds The timeout.
 * @param {Record<string, string | undefined>} variables Those without a value are left out.
 */
function addFunction(scope, id, database, code, seconds, variables) {
  // The rollback of a first deployment must leave the log that says why it failed. The next attempt's group gets another name.
  const removalPolicy = id === 'Migrate' ? RemovalPolicy.RETAIN : RemovalPolicy.DESTROY;
  const logGroup = new LogGroup(scope, `${id}Logs`, { retention: defaults.logRetentionDays, removalPolicy });
  const role = new iam.Role(scope, `${id}Role`, { assumedBy: new iam.ServicePrincipal('lambda.amazonaws.com') });
  grantRunning(role, logGroup, database);
  const environment = Object.entries({ ...database.variables, ...variables }).filter(([, value]) => value);
  const added = new lambda.Function(scope, id, {
    ...code,
    role,
    logGroup,
    timeout: Duration.seconds(seconds),
    memorySize: defaults.memory,
    environment: /** @type {Record<string, string>} */ (Object.fromEntries(environment)),
  });
  // The prop vpc would not do, because the consumer's function tells only the ids of its subnets and groups.
  /** @type {lambda.CfnFunction} */ (added.node.defaultChild).vpcConfig = database.vpcConfig;
  return added;
}

/** @type {(prune: lambda.Function, options: { relays: boolean }) => void} */
function addSchedule(prune, { relays }) {
  // The next run is the retry. Lambda would run a failed call twice more.
  prune.configureAsyncInvoke({ retryAttempts: 0, maxEventAge: relays ? Duration.minutes(1) : Duration.hours(1) });
  addRule(prune, 'Schedule', defaults.pruneSchedule, {});
  if (relays) addRule(prune, 'Relay', defaults.relaySchedule, { relay: {} });
}

/** @type {(target: lambda.Function, id: string, rate: string, input: object) => void} */
function addRule(target, id, rate, input) {
  const event = events.RuleTargetInput.fromObject(input);
  new events.Rule(target, id, { schedule: events.Schedule.expression(rate), targets: [new LambdaFunction(target, { event })] });
}

module.exports = { addFunction, addSchedule, nodeCode, zipCode };
