'use strict';

// Checks the deployment when the app is complete. The rules for queues, and their codes, are those of `inboxctl doctor`.

const { isDeepStrictEqual } = require('node:util');
const { Annotations } = require('aws-cdk-lib');
const { CfnDBInstance } = require('aws-cdk-lib/aws-rds');
const { isInAnotherAccount } = require('./alarms');
const { defaults, rights } = require('./alarms-and-rights.json');
const { mayBeTheSame, schemaOf } = require('./database');
const { network, wayToDynamoDB } = require('./network-checks');
const { known, numberOf, propertyOf, resourceOf, unqualified, variablesOf } = require('./resource');
const { show } = require('./retention');
const { DAY, queueRetention, visibilityTimeout } = require('./source');
const { topicKey } = require('./topic');
const { batchItemFailures } = require('./variables');

/** @import { Construct } from 'constructs' */

/**
 * @typedef {object} Deployment
 * @property {import('./source.js').Props} props
 * @property {import('./source.js').Source} source
 * @property {import('./retention.js').Retention} retention
 * @property {Construct} mapping
 * @property {Record<string, string>} [variables] What the function must have on DynamoDB.
 */

/** @typedef {Deployment & { props: import('./index.js').InboxConsumerProps, name: string, database: import('./database.js').Database }} OnPostgres */

/**
 * An error without a code cannot be accepted.
 * @typedef {{ error: string, code?: Code } | { warning: string, code: Code } | { unknown: string }} Finding
 * @typedef {typeof CODES[number]} Code
 * @typedef {(deployment: Deployment, scope: Construct) => Iterable<Finding>} Rule
 * @typedef {(deployment: OnPostgres, scope: Construct) => Iterable<Finding>} PostgresRule
 */

/** The findings that the prop `accept` may name. */
const CODES = /** @type {const} */ ([
  'consumer-assumed', 'database-assumed', 'retention-assumed', 'shared-name', 'other-schema', 'other-database', 'time-ordered',
  'rights-not-granted', 'database-unreachable', 'no-way-out', 'no-alarm-topic', 'metrics-dropped', 'queue-not-watched', 'dead-letters-not-watched',
  'visibility-too-short', 'visibility-short', 'no-dead-letter-queue', 'few-receives', 'deleted-before-dead-letter', 'polls-throttled', 'not-checked',
  'alarm-topic-closed', 'no-iam-login', 'fifo-group-overtaken',
]);

/** AWS advises so many receives, and so many of the function's timeouts as the visibility timeout. */
const RECEIVES_ADVISED = 5;
const TIMEOUTS_ADVISED = 6;
const VISIBILITY_MAX = 12 * 3600;

/** @type {WeakMap<Construct, OnPostgres>} */
const deployments = new WeakMap();

/** @type {(construct: string, props: Deployment['props'], allowed: string[]) => void} */
function checkCommonProps(construct, props, allowed) {
  for (const name in props) {
    if (!allowed.includes(name)) throw new TypeError(`${construct} has no prop "${name}"; the valid props are ${allowed.join(', ')}`);
  }
  if (!props?.function?.functionArn) throw new TypeError(`${construct} needs the prop function: a Lambda function, or its alias`);
  for (const code of [props.accept ?? []].flat()) {
    if (!CODES.some((it) => it === code)) throw new TypeError(`accept has the unknown code "${code}"; the codes are ${CODES.join(', ')}`);
  }
}

/** @type {(scope: Construct, deployment: OnPostgres) => void} */
function check(scope, deployment) {
  deployments.set(scope, deployment);
  scope.node.addValidation({ validate: () => report(scope, deployment, [names, sameName, sameTables, privateDatabase, roleLogin, network]) });
}

/** @type {(scope: Construct, deployment: Deployment) => void} */
function checkOnDynamoDB(scope, deployment) {
  scope.node.addValidation({ validate: () => report(scope, deployment, [sameVariables, wayToDynamoDB]) });
}

/**
 * Adds the warnings to the construct, and returns the errors.
 * @type {<D extends Deployment>(scope: Construct, deployment: D, ofStore: ((deployment: D, scope: Construct) => Iterable<Finding>)[]) => string[]}
 */
function report(scope, deployment, ofStore) {
  const rules = [keys, ...ofStore, role, batchItemFailures, alarms, topicKey, ...(deployment.source.queue ? [visibility, receives, groupOrder, throttling] : [])];
  /** @type {{ code?: string, error?: string, warning?: string, unknown?: string }[]} */
  const findings = rules.flatMap((rule) => [...rule(deployment, scope)]);
  const unknown = findings.flatMap((it) => it.unknown ?? []);
  if (unknown.length) {
    const warning = `Not checked, because these values are unknown at synth time: ${unknown.join('; ')}. After deploying, run \`inboxctl doctor FUNCTION\`.`;
    findings.push({ code: 'not-checked', warning });
  }
  const open = findings.filter(({ code }) => !code || !deployment.props.accept?.includes(code));
  for (const { code, warning } of open) if (warning) Annotations.of(scope).addWarningV2(`lambda-inbox:${code}`, warning);
  return open.flatMap(({ code, error }) => (error ? error + (code ? ` If this is intentional, set accept: ['${code}'].` : '') : []));
}

/** @type {PostgresRule} */
function* names({ props, name, database }) {
  if (!props.consumer) {
    const warning =
      `The prune function will delete old keys for the consumer "${name}", a name derived from the construct ID. If your function uses ` +
      "a different name, its keys are never deleted, and another function's keys may be deleted too early. " +
      "Set the prop consumer to the name in your function's code.";
    yield { code: 'consumer-assumed', warning };
  }
  if (database.isNameAssumed) {
    const warning = `${props.database.node.path} has no database name, so the tables will be created in "postgres". Set the prop databaseName to the database that your function uses.`;
    yield { code: 'database-assumed', warning };
  }
}

/** @type {Rule} */
function* keys({ props, source, retention }) {
  const { least, most } = source.lifetime();
  const { path } = source.construct.node;
  if (retention.source() < least) {
    yield { error: `sourceRetention is ${show(retention.source())}, but ${path} can redeliver a message for ${show(least)}. Increase or remove sourceRetention.` };
  }
  if (retention.keys() < retention.source()) {
    const lower = least < most ? ', or set sourceRetention if you know that the source keeps messages for less time' : '';
    yield {
      error: `retention is ${show(retention.keys())}, but ${path} can redeliver a message for ${show(retention.source())}, so a message could be processed twice. Increase retention${lower}.`,
    };
  }
  if (source.kind === 'kinesis' && least < most && !props.sourceRetention) {
    const warning = `The retention period of ${path} is unknown at synth time, so keys are kept for ${show(retention.keys())}. Set sourceRetention to the stream's retention.`;
    yield { code: 'retention-assumed', warning };
  }
}

/** @type {PostgresRule} */
function* sameName(own, scope) {
  for (const construct of scope.node.root.node.findAll()) {
    const other = deployments.get(construct);
    if (!other || other === own || other.name !== own.name || !mayBeTheSame(other.database, own.database)) continue;
    const both = `${construct.node.path} also uses the consumer name "${own.name}"`;
    if (own.retention.keys() < other.retention.keys()) {
      yield { error: `${both}, and keeps keys for ${show(other.retention.keys())}. This construct's prune function would delete them earlier. Use the same retention for both.` };
    }
    if (unqualified(other.props.function).functionArn !== unqualified(own.props.function).functionArn) {
      yield { code: 'shared-name', warning: `${both}, for a different function. Each function would skip messages that the other has processed. Use a separate name for each.` };
    }
  }
}

/** @type {PostgresRule} */
function* sameTables({ props, database }) {
  const consumer = unqualified(props.function);
  if (!resourceOf(consumer)) return yield { unknown: `whether the function uses the schema ${schemaOf(database.variables)}` };
  const [theirs, ours] = [variablesOf(consumer), consumer.stack.resolve(database.variables)];
  const schemas = [theirs, ours].map((it) => JSON.stringify(schemaOf(it)));
  if (schemas[0] !== schemas[1]) {
    const error = `The function uses the schema ${schemas[0]}, but the tables will be created in ${schemas[1]}. Set its LAMBDA_INBOX_SCHEMA and the prop schema to the same value.`;
    yield { code: 'other-schema', error };
  }
  const names = [theirs, ours].map((it) => it.LAMBDA_INBOX_DB_NAME);
  if (names.every((it) => it && typeof it === 'string') && names[0] !== names[1]) {
    yield { code: 'other-database', error: `The function uses the database ${names[0]}, but the tables will be created in ${names[1]}. Set the prop databaseName.` };
  }
  if (/^time-ordered$/i.test(theirs.LAMBDA_INBOX_LAYOUT)) {
    yield { code: 'time-ordered', error: 'The function uses the time-ordered layout, which only the Rust migrate and prune functions support. Deploy those as well.' };
  }
}

/** @type {Rule} */
function* sameVariables({ props, variables = {} }) {
  const consumer = unqualified(props.function);
  if (!resourceOf(consumer)) {
    return yield { unknown: `whether the function has keyTable as LAMBDA_INBOX_DYNAMODB_TABLE, and LAMBDA_INBOX_RETENTION=${variables.LAMBDA_INBOX_RETENTION}` };
  }
  for (const [name, prop] of [['LAMBDA_INBOX_DYNAMODB_TABLE', 'keyTable'], ['LAMBDA_INBOX_RETENTION', 'retention']]) {
    if (isDeepStrictEqual(variablesOf(consumer)[name], consumer.stack.resolve(variables[name]))) continue;
    yield { error: `The function already has a different ${name}. Pass that value as the prop ${prop} instead, and use the same value in every construct for this function.` };
  }
}

/** @type {Rule} */
function* role({ props, source, variables }, scope) {
  if (/** @type {any} */ (scope.node.findChild('ConsumerRights')).isAttached) return;
  const actions = [...rights.source[source.kind], ...(source.key ? ['kms:Decrypt'] : []), ...(source.queue ? [] : rights.discardedRecords)];
  if (props.publishTo?.length) actions.push(...rights.outbox);
  if (variables) actions.push(...rights.readKeys, ...rights.writeEffects);
  yield { code: 'rights-not-granted', warning: `The construct cannot add permissions to the function's role. Grant it ${actions.join(', ')} yourself.` };
}

/** @type {PostgresRule} */
function* privateDatabase({ props, database }) {
  const instances = props.database.node.findAll().filter((it) => it instanceof CfnDBInstance);
  if (database.vpcConfig || !instances.length || instances.some((it) => it.publiclyAccessible)) return;
  const warning = `${props.database.node.path} is private and the function is not in a VPC, so the consumer, migrate and prune functions cannot connect. Put the function in the database's VPC.`;
  yield { code: 'database-unreachable', warning };
}

/** @type {PostgresRule} */
function* roleLogin({ props }) {
  if (!props.databaseRoles?.length || 'secretArn' in props.database || !resourceOf(props.database)) return;
  // An instance's value is lazy, because grantConnect() sets it.
  if (['EnableIamDatabaseAuthentication', 'EnableIAMDatabaseAuthentication'].some((it) => props.database.stack.resolve(propertyOf(props.database, it)))) return;
  const warning =
    `Roles created by the migration can only log in with IAM authentication, which is disabled on ${props.database.node.path}. Set iamAuthentication: true on it. ` +
    "If the roles in databaseRoles already exist and have passwords, set accept: ['no-iam-login'].";
  yield { code: 'no-iam-login', warning };
}

/** @type {Rule} */
function* alarms({ props, source }, scope) {
  if (!props.alarmTopic) yield { code: 'no-alarm-topic', error: 'The alarms will not notify anyone. Set the prop alarmTopic.' };
  // Lambda takes a line of metrics for one of the level INFO.
  const level = propertyOf(unqualified(props.function), 'LoggingConfig')?.applicationLogLevel;
  if (['WARN', 'ERROR', 'FATAL'].includes(level)) {
    const warning = `At log level ${level}, Lambda drops the inbox's metrics, so their alarms never fire. Set the function's application log level to INFO.`;
    yield { code: 'metrics-dropped', warning };
  }
  if (!source.queue) return;
  if (isInAnotherAccount(scope, source)) {
    yield { code: 'queue-not-watched', warning: 'The queue and its metrics are in another account. Create the OldestMessage and DeadLetters alarms in that account.' };
  } else if (!source.deadLetters && (!resourceOf(source.queue) || propertyOf(source.queue, 'RedrivePolicy'))) {
    yield { code: 'dead-letters-not-watched', warning: 'No alarm monitors the dead-letter queue. Set the prop deadLetterQueue.' };
  }
}

/** @type {Rule} */
function* visibility({ props, source, mapping }) {
  const hidden = visibilityTimeout(source.queue);
  const timeout = numberOf(unqualified(props.function), 'Timeout', 3);
  if (hidden === undefined || timeout === undefined) {
    return yield { unknown: `whether the queue's visibility timeout is ${TIMEOUTS_ADVISED} times the function's timeout` };
  }
  const window = numberOf(mapping, 'MaximumBatchingWindowInSeconds') ?? 0;
  const advised = Math.min(TIMEOUTS_ADVISED * timeout + window, VISIBILITY_MAX);
  const text =
    `The queue's visibility timeout is ${hidden} s, and the function's timeout is ${timeout} s. SQS may redeliver a message ` +
    `while the function is still processing it. Set visibilityTimeout: Duration.seconds(${advised}) on the queue.`;
  if (hidden < timeout + window) yield { code: 'visibility-too-short', error: text };
  else if (hidden < advised) yield { code: 'visibility-short', warning: text };
}

/** @type {Rule} */
function* receives({ source: { queue } }) {
  const policy = propertyOf(queue, 'RedrivePolicy');
  if (resourceOf(queue) && !policy) {
    const error =
      'The queue has no dead-letter queue, so a message that keeps failing is lost when it expires. ' +
      `Set deadLetterQueue: { queue, maxReceiveCount: ${defaults.maxReceiveCount} } on the queue.`;
    return yield { code: 'no-dead-letter-queue', error };
  }
  const count = known(policy?.maxReceiveCount);
  if (count === undefined) return yield { unknown: `whether the queue has a dead-letter queue, with a maxReceiveCount of ${RECEIVES_ADVISED} or more` };
  if (count < RECEIVES_ADVISED) {
    const text =
      `maxReceiveCount is ${count}. Lambda sometimes receives a message without invoking the function, so a message can reach ` +
      `the dead-letter queue without a single attempt. Increase maxReceiveCount to ${defaults.maxReceiveCount}.`;
    yield count < 3 ? { code: 'few-receives', error: text } : { code: 'few-receives', warning: text };
  }
  const [hidden, kept] = [visibilityTimeout(queue), queueRetention(queue)];
  if (hidden === undefined || kept === undefined) {
    yield { unknown: 'whether the queue keeps a failing message until it moves to the dead-letter queue' };
  } else if (count * hidden >= kept) {
    const error =
      `The queue keeps messages for ${show(kept)}, but ${count} receives take ${show(count * hidden)}. A failing message would be lost ` +
      'before it reaches the dead-letter queue. Increase retentionPeriod, or lower maxReceiveCount.';
    yield { code: 'deleted-before-dead-letter', error };
  }
}

/**
 * A consumer with the poison retry has chosen progress over order. `receives` reports the values that are unknown.
 * @type {Rule}
 */
function* groupOrder({ props, source: { kind, queue } }) {
  if (kind !== 'fifo' || variablesOf(unqualified(props.function)).LAMBDA_INBOX_POISON_RETRY_S) return;
  const count = known(propertyOf(queue, 'RedrivePolicy')?.maxReceiveCount);
  const hidden = visibilityTimeout(queue);
  if (count === undefined || hidden === undefined || count * hidden >= DAY) return;
  const longer = Math.max(hidden, defaults.fifoVisibilityTimeout);
  const receivesAdvised = 2 * Math.ceil((defaults.fifoMaxReceiveCount * defaults.fifoVisibilityTimeout) / (2 * longer));
  const warning =
    `A failing message moves to the dead-letter queue after ${Math.round((count * hidden) / 60)} minutes, and its FIFO group then continues ` +
    `without it. To keep the order for four days, give the queue a maxReceiveCount of ${receivesAdvised}, a visibilityTimeout of ${longer} s ` +
    "and a retentionPeriod of 14 days. If progress matters more than order, set accept: ['fifo-group-overtaken'].";
  yield { code: 'fifo-group-overtaken', warning };
}

/** @type {Rule} */
function* throttling({ props, mapping }) {
  const reserved = numberOf(unqualified(props.function), 'ReservedConcurrentExecutions');
  const most = known(propertyOf(mapping, 'ScalingConfig')?.maximumConcurrency);
  if (reserved === undefined || most === undefined || most <= reserved) return;
  const warning =
    `The function's reserved concurrency is ${reserved}, but the mapping can run ${most} invocations at once. Each throttled invocation ` +
    'counts toward maxReceiveCount. Reserve more concurrency, or lower mapping.maxConcurrency.';
  yield { code: 'polls-throttled', warning };
}

module.exports = { check, checkCommonProps, checkOnDynamoDB };
