'use strict';

// `lambda-inbox/cdk`: all that a consumer needs around its function. See index.d.ts.

const { CfnResource, Lazy, RemovalPolicy, Stack } = require('aws-cdk-lib');
const { Construct } = require('constructs');
const { checkConsumer } = require('../core/key/key');
const { checkOwnScript } = require('../functions/own-script');
const { addAlarms } = require('./alarms');
const { defaults } = require('./alarms-and-rights.json');
const { codeAsset } = require('./asset');
const { check, checkCommonProps } = require('./checks');
const { databaseOf, waitFor } = require('./database');
const { DynamoDBInboxConsumer } = require('./dynamodb');
const { addFunction, addSchedule, nodeCode, zipCode } = require('./functions');
const { addMapping } = require('./mapping');
const { explainToNag } = require('./nag');
const { addPoisonRetry } = require('./poison-retry');
const { propertyOf, resourceOf, unqualified } = require('./resource');
const { retentionOf, show } = require('./retention');
const { addConsumerRights, arnOf, grantSecret, grantSending } = require('./rights');
const { refuseSecrets, scriptOf } = require('./script');
const { sourceOf } = require('./source');
const { enable } = require('./variables');

/** @import { InboxConsumerProps } from './index.js' */

const PROPS = [
  ...['function', 'consumer', 'queue', 'deadLetterQueue', 'stream', 'table', 'mapping', 'retention', 'sourceRetention'],
  ...['database', 'secret', 'databaseName', 'schema', 'databaseRoles', 'sql', 'sqlFromEvent', 'vpc', 'vpcSubnets', 'securityGroups'],
  ...['environment', 'publishTo', 'alarmTopic', 'operateZip', 'poisonRetrySeconds', 'accept'],
];

/** The variables that follow from a prop. In `environment` they would escape the checks. */
const SET_BY = {
  LAMBDA_INBOX_RETENTION: 'retention',
  LAMBDA_INBOX_SOURCE_RETENTION: 'sourceRetention',
  LAMBDA_INBOX_PRUNE_CONSUMERS: 'consumer',
  LAMBDA_INBOX_PUBLISH_TO: 'publishTo',
  LAMBDA_INBOX_CONSUMER_ROLES: 'databaseRoles',
  LAMBDA_INBOX_DB_SECRET_ARN: 'secret',
  LAMBDA_INBOX_POISON_RETRY_S: 'poisonRetrySeconds',
};

class InboxConsumer extends Construct {
  #secret;

  /**
   * @param {Construct} scope
   * @param {string} id
   * @param {InboxConsumerProps} props
   */
  constructor(scope, id, props) {
    super(scope, id);
    checkProps(props);
    this.consumer = props.consumer ?? id.toLowerCase();
    checkConsumer(this.consumer);
    const source = sourceOf(props);
    const database = databaseOf(this, props);
    this.#secret = database.secret;
    const retention = retentionOf(source, props);
    const { publishTo = [] } = props;
    refuseSecrets(this, props.sql);
    const script = scriptOf(props);
    const asset = codeAsset(script.options);
    const destinations = { LAMBDA_INBOX_PUBLISH_TO: publishTo.map(arnOf).join(',') };

    this.migrateFunction = addFunction(this, 'Migrate', database, nodeCode(asset, 'migrate'), defaults.migrateTimeout, {
      LAMBDA_INBOX_CONSUMER_ROLES: props.databaseRoles?.join(','),
      ...destinations,
      ...script.variables,
    });
    this.tables = addTables(this, this.migrateFunction, database, {
      Roles: props.databaseRoles,
      PublishTo: destinations.LAMBDA_INBOX_PUBLISH_TO || undefined,
      ...script.properties,
    });

    addPoisonRetry(props);
    enable(props.function, 'LAMBDA_INBOX_FAILURE_LOG');
    const rights = addConsumerRights(this, props.function, source, publishTo);
    this.mapping = addMapping(this, props, source, rights);
    this.mapping.node.addDependency(this.tables);
    // New code may need new tables. A function in another stack cannot wait for them, because this stack needs that one.
    const consumer = resourceOf(unqualified(props.function));
    if (consumer?.stack === Stack.of(this)) consumer.node.addDependency(this.tables);

    const keys = {
      LAMBDA_INBOX_PRUNE_CONSUMERS: this.consumer,
      LAMBDA_INBOX_RETENTION: Lazy.uncachedString({ produce: () => show(retention.keys()) }),
    };
    this.pruneFunction = addFunction(this, 'Prune', database, nodeCode(asset, 'prune'), defaults.pruneTimeout, {
      ...keys,
      LAMBDA_INBOX_SOURCE_RETENTION: Lazy.uncachedString({ produce: () => show(retention.source()) }),
      ...destinations,
    });
    this.pruneFunction.node.addDependency(this.tables);
    grantSending(this.pruneFunction, publishTo);
    addSchedule(this.pruneFunction, { relays: publishTo.length > 0 });

    if (props.operateZip) {
      this.operateFunction = addFunction(this, 'Operate', database, zipCode(props.operateZip), defaults.operateTimeout, keys);
      grantSending(this.operateFunction, publishTo);
    }

    this.alarms = addAlarms(this, props, source, { prune: this.pruneFunction, mapping: this.mapping });
    explainToNag(this);
    check(this, { props, name: this.consumer, source, database, retention, mapping: this.mapping });
  }

  /** @param {import('aws-cdk-lib/aws-iam').IGrantable} reader */
  grantSecret(reader) {
    grantSecret(reader, this.#secret);
  }
}

/** @param {InboxConsumerProps} props */
function checkProps(props) {
  checkCommonProps('InboxConsumer', props, PROPS);
  for (const [variable, prop] of Object.entries(SET_BY)) {
    if (props.environment?.[variable]) throw new TypeError(`environment cannot contain ${variable}: set the prop ${prop} instead`);
  }
  if (props.sql && (typeof props.sql !== 'string' || /^\S+\.sql$/i.test(props.sql))) {
    throw new TypeError("sql must be the script itself, not a file name: use sql: readFileSync('schema.sql', 'utf8')");
  }
  if (props.sql) checkOwnScript(props.sql);
}

/**
 * CloudFormation calls the function again whenever one of the properties changes.
 * @type {(scope: Construct, migrate: import('aws-cdk-lib/aws-lambda').Function, database: import('./database.js').Database, properties: object) => CfnResource}
 */
function addTables(scope, migrate, database, properties) {
  const tables = new CfnResource(scope, 'Tables', {
    type: 'Custom::LambdaInboxTables',
    properties: {
      ServiceToken: migrate.functionArn,
      ServiceTimeout: 2 * defaults.migrateTimeout,
      // The key has the hash of the code, and so of the migrations and of the script.
      Build: propertyOf(migrate, 'Code').s3Key,
      Database: database.place,
      ...properties,
    },
  });
  // The function does nothing on a deletion. If it cannot start, it could not say that either.
  tables.applyRemovalPolicy(RemovalPolicy.RETAIN);
  waitFor(tables, database);
  return tables;
}

module.exports = { DynamoDBInboxConsumer, InboxConsumer };
