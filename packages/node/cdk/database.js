'use strict';

// How our functions find the database, and from which network.

const { Aspects, CfnResource } = require('aws-cdk-lib');
const ec2 = require('aws-cdk-lib/aws-ec2');
const { Dependable } = require('constructs');
const { propertyOf, resourceOf, unqualified } = require('./resource');

/** @import { Construct, IDependable } from 'constructs' */
/** @import { InboxConsumerProps } from './index.js' */

/**
 * @typedef {object} Network
 * @property {ec2.IVpc} [vpc]
 * @property {{ subnetIds: string[], securityGroupIds: string[] }} [vpcConfig]
 * @property {IDependable[]} prerequisites What must exist before the migration can run.
 */

/**
 * `place` has what tells one inbox from another, and no password. `variables` has all settings of the connection.
 * @typedef {Network & { secret: import('aws-cdk-lib/aws-secretsmanager').ISecret, isNameAssumed: boolean, place: object, variables: Record<string, string | undefined> }} Database
 */

/** @type {(scope: Construct, props: InboxConsumerProps) => Database} */
function databaseOf(scope, props) {
  const database = /** @type {any} */ (props.database);
  // A secret that RDS manages has only a user and a password.
  const endpoint = database?.clusterEndpoint ?? database?.instanceEndpoint;
  if (!endpoint && !database?.secretArn) {
    throw new TypeError('InboxConsumer needs the prop database: an RDS instance or cluster (not its proxy), or a secret that contains the host');
  }
  const engine = database.engine?.engineType;
  if (engine && !engine.includes('postgres')) {
    throw new TypeError(`${database.node.path} runs ${engine}, but the inbox needs Postgres: set the prop database to a PostgreSQL instance or cluster`);
  }
  const secret = props.secret ?? (endpoint ? database.secret : database);
  if (!secret) throw new TypeError(`${database.node.path} has no secret: set the prop secret to the secret of the user that owns the tables`);
  if (!secret.secretFullArn && /-[a-z\d]{6}$/i.test(secret.secretArn)) {
    throw new TypeError(`Secrets Manager would mistake the end of the name ${secret.secretName} for an ARN suffix: import it with Secret.fromSecretCompleteArn`);
  }

  const name = props.databaseName ?? propertyOf(database, 'DbName') ?? propertyOf(database, 'DatabaseName');
  // If the database is imported, its secret has to name it.
  const isNameAssumed = Boolean(!name && endpoint && resourceOf(database));
  const place = {
    LAMBDA_INBOX_DB_SECRET_ARN: secret.secretArn,
    LAMBDA_INBOX_DB_HOST: endpoint?.hostname,
    LAMBDA_INBOX_DB_PORT: endpoint && String(endpoint.port),
    LAMBDA_INBOX_DB_NAME: isNameAssumed ? 'postgres' : name,
    LAMBDA_INBOX_SCHEMA: props.schema,
  };
  const network = networkOf(scope, props, database);
  const whereabouts = Object.entries(props.environment ?? {}).filter(([name]) => name in place);
  return {
    ...network,
    secret,
    isNameAssumed,
    place: { ...place, ...Object.fromEntries(whereabouts) },
    variables: { ...place, ...props.environment },
    prerequisites: [database, secret, ...network.prerequisites],
  };
}

/** @type {(scope: Construct, props: InboxConsumerProps, database: { vpc?: ec2.IVpc, connections?: ec2.Connections }) => Network} */
function networkOf(scope, props, database) {
  const consumer = unqualified(props.function);
  const borrowed = /** @type {any} */ (resourceOf(consumer))?.vpcConfig;
  const isPublic = resourceOf(consumer) && !borrowed;
  const vpc = props.vpc ?? (isPublic ? undefined : database.vpc);
  if (!vpc) {
    if (props.vpcSubnets || props.securityGroups) throw new TypeError('vpcSubnets and securityGroups need the prop vpc');
    // A function in a VPC depends on its subnets' routes.
    return { vpcConfig: borrowed, prerequisites: borrowed ? consumer.node.dependencies : [] };
  }

  const subnetIds = borrowed && !props.vpc && !props.vpcSubnets ? borrowed.subnetIds : vpc.selectSubnets(props.vpcSubnets).subnetIds;
  const groups = props.securityGroups ?? addSecurityGroup(scope, vpc, database.connections);
  const securityGroupIds = groups?.map((group) => group.securityGroupId) ?? borrowed?.securityGroupIds;
  if (!securityGroupIds) throw new TypeError('the construct cannot tell which security groups can reach the database: set securityGroups');
  return { vpc, vpcConfig: { subnetIds, securityGroupIds }, prerequisites: [vpc, ...(groups ?? []), ...(database.connections?.securityGroups ?? [])] };
}

/**
 * Undefined if we cannot open the database to a new group.
 * @type {(scope: Construct, vpc: ec2.IVpc, database?: ec2.Connections) => ec2.ISecurityGroup[] | undefined}
 */
function addSecurityGroup(scope, vpc, database) {
  if (!database?.defaultPort || !database.securityGroups.length) return undefined;
  const ours = new ec2.SecurityGroup(scope, 'SecurityGroup', { vpc });
  // With `true`, CDK puts the rule into our stack, so the database's stack does not depend on ours.
  for (const group of database.securityGroups) group.addIngressRule(ours, database.defaultPort, 'lambda-inbox', true);
  return [ours];
}

/**
 * Lets the migration wait for its database and the way there. It does not wait for the rules of other clients, because those may
 * wait for the tables.
 * @type {(tables: CfnResource, database: Database) => void}
 */
function waitFor(tables, { prerequisites, vpcConfig }) {
  const parts = prerequisites.flatMap((it) => Dependable.of(it).dependencyRoots).flatMap((it) => it.node.findAll());
  tables.node.addDependency(...parts.filter((it) => CfnResource.isCfnResource(it) && !clientOf(it)));

  // A secret does not show its instance, and the app may add rules and endpoints later. An aspect sees the whole stack.
  /** @param {unknown} value */
  const textOf = (value) => JSON.stringify(tables.stack.resolve(value));
  /** @param {CfnResource} it */
  const isNeeded = (it) => {
    if (it instanceof ec2.CfnVPCEndpoint) return /\.(s3|secretsmanager|sqs|sns)"/.test(textOf(it.serviceName));
    if (clientOf(it)) return textOf(vpcConfig?.securityGroupIds ?? []).includes(textOf(clientOf(it)));
    return it.cfnResourceType === 'AWS::RDS::DBInstance';
  };
  Aspects.of(tables.stack).add({
    visit(it) {
      if (CfnResource.isCfnResource(it) && it.stack === tables.stack && isNeeded(it)) tables.node.addDependency(it);
    },
  });
}

/**
 * If the resource is a rule, the security group that it lets connect.
 * @type {(resource: CfnResource) => string | undefined}
 */
function clientOf(resource) {
  if (resource instanceof ec2.CfnSecurityGroupIngress) return resource.sourceSecurityGroupId;
  return resource instanceof ec2.CfnSecurityGroupEgress ? resource.groupId : undefined;
}

/** @type {(variables: Database['variables']) => string} */
const schemaOf = (variables) => variables.LAMBDA_INBOX_SCHEMA || 'lambda_inbox';

/**
 * Whether two constructs may keep their keys in one table.
 * @type {(one: Database, other: Database) => boolean}
 */
function mayBeTheSame({ variables: one }, { variables: other }) {
  /** @param {string} name */
  const agree = (name) => one[name] && one[name] === other[name];
  const namesDiffer = one.LAMBDA_INBOX_DB_NAME && other.LAMBDA_INBOX_DB_NAME && !agree('LAMBDA_INBOX_DB_NAME');
  return ['LAMBDA_INBOX_DB_SECRET_ARN', 'LAMBDA_INBOX_DB_HOST'].some(agree) && !namesDiffer && schemaOf(one) === schemaOf(other);
}

module.exports = { databaseOf, mayBeTheSame, schemaOf, waitFor };
