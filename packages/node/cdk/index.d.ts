import type { CfnResource, Duration } from 'aws-cdk-lib';
import type { CfnAlarm } from 'aws-cdk-lib/aws-cloudwatch';
import type { ITable } from 'aws-cdk-lib/aws-dynamodb';
import type { ISecurityGroup, IVpc, SubnetSelection } from 'aws-cdk-lib/aws-ec2';
import type { IGrantable } from 'aws-cdk-lib/aws-iam';
import type { IStream } from 'aws-cdk-lib/aws-kinesis';
import type { IKey } from 'aws-cdk-lib/aws-kms';
import type { EventSourceMapping, EventSourceMappingOptions, Function, IFunction } from 'aws-cdk-lib/aws-lambda';
import type { IDatabaseCluster, IDatabaseInstance } from 'aws-cdk-lib/aws-rds';
import type { ISecret } from 'aws-cdk-lib/aws-secretsmanager';
import type { ITopic } from 'aws-cdk-lib/aws-sns';
import type { IQueue } from 'aws-cdk-lib/aws-sqs';
import { Construct } from 'constructs';

export type MappingOptions = Omit<EventSourceMappingOptions, 'eventSourceArn' | 'reportBatchItemFailures' | 'tumblingWindow'>;

export type Destination = IQueue | (ITopic & { readonly masterKey?: IKey });

export interface InboxConsumerProps {
  /** Your function in any language, or its alias. It logs in to the database by itself, and we do not change its variables. */
  readonly function: IFunction;
  /** The name that the function's code gives its inbox. Only keys of this name are pruned. The default is the construct's id in lower case, with a warning. */
  readonly consumer?: string;

  /** The source. Give one of `queue`, `stream` and `table`. */
  readonly queue?: IQueue;
  /** The dead-letter queue of an imported queue, for its alarm and for redrives. */
  readonly deadLetterQueue?: IQueue;
  readonly stream?: IStream;
  /** A DynamoDB table that has a stream. */
  readonly table?: ITable;
  /** Options of the mapping, such as `batchSize` and `maxConcurrency`, which are both 10 by default. */
  readonly mapping?: MappingOptions;

  /** How long keys are kept. The default is 28 days, or `sourceRetention` if that is longer. */
  readonly retention?: Duration;
  /**
   * How long the source can deliver a message again. The default is a stream's retention, or a queue's plus 14 days for dead letters.
   * If the app does not show a retention, we take the longest that AWS allows.
   */
  readonly sourceRetention?: Duration;

  /** An RDS instance or cluster, or a secret with `host`, `port`, `dbname`, `username` and `password`. Its user owns the tables. */
  readonly database: IDatabaseInstance | IDatabaseCluster | ISecret;
  /** The secret of the tables' owner, if it is not the database's own. An imported instance needs it. */
  readonly secret?: ISecret;
  /** The default is the database that the instance, the cluster or the secret names. */
  readonly databaseName?: string;
  /** The same as the function's LAMBDA_INBOX_SCHEMA. The default is `lambda_inbox`. */
  readonly schema?: string;
  /** If the function does not log in as the owner, its role. The migration creates it if needed, and grants it the inbox. */
  readonly databaseRoles?: string[];
  /**
   * Your own script, which runs after our migrations. It runs again whenever it or they change, so it must be repeatable.
   * It is in the function's code, so put no password into it. If it has tokens, it is in the template instead, and the function
   * then runs the SQL of any event.
   */
  readonly sql?: string;

  /**
   * Whether `migrateFunction` also runs the script of an event, `{"sql": "..."}`. Whoever may invoke the function can then run SQL as the
   * owner of the tables. The default is false, unless `sql` has tokens.
   */
  readonly sqlFromEvent?: boolean;

  /** The network of our functions. By default they run in the subnets of your function. */
  readonly vpc?: IVpc;
  readonly vpcSubnets?: SubnetSelection;
  /** Groups that the database lets in. By default we create one and open the database to it, or use those of your function. */
  readonly securityGroups?: ISecurityGroup[];
  /** More variables for our functions, such as LAMBDA_INBOX_DB_TLS or LAMBDA_INBOX_OUTBOX_RETENTION. */
  readonly environment?: Record<string, string>;

  /** The queues and topics that handlers publish to. A schedule then sends what is left in the outbox, every minute. */
  readonly publishTo?: Destination[];
  /** Without it, the alarms only show in the console. If the app gives it a policy or a key, we let CloudWatch use them. */
  readonly alarmTopic?: ITopic;
  /** The path of `lambda-inbox-operate-arm64.zip` or `lambda-inbox-operate-x86_64.zip`. It adds the function that answers `inboxctl`. */
  readonly operateZip?: string;
  /** The codes of findings that you accept, such as `no-dead-letter-queue`. A retention that is too short cannot be accepted. */
  readonly accept?: string[];
}

/**
 * Connects a function to its source, creates the inbox's tables before the first message, and adds the prune and the alarms.
 * Synth fails if a setting would lose messages or book them twice. The app needs the package `pg` or `postgres`.
 */
export class InboxConsumer extends Construct {
  constructor(scope: Construct, id: string, props: InboxConsumerProps);
  readonly consumer: string;
  readonly mapping: EventSourceMapping;
  /** The migration. Let other resources depend on it if they need the tables. */
  readonly tables: CfnResource;
  readonly migrateFunction: Function;
  readonly pruneFunction: Function;
  readonly operateFunction?: Function;
  /** By name, such as `DeadLetters` or `OldestMessage`. */
  readonly alarms: Record<string, CfnAlarm>;
  /** Lets a function read the owner's secret, whichever key encrypts it. Call it if your function logs in with that secret. */
  grantSecret(reader: IGrantable): void;
}

export interface DynamoDBInboxConsumerProps
  extends Pick<InboxConsumerProps, 'deadLetterQueue' | 'mapping' | 'retention' | 'sourceRetention' | 'alarmTopic' | 'accept'> {
  /** Your function in any language, or its alias. It gets the variables LAMBDA_INBOX_DYNAMODB_TABLE and LAMBDA_INBOX_RETENTION. */
  readonly function: IFunction;
  /** The source, standard or FIFO. */
  readonly queue: IQueue;
  /** The tables in the handler's writes. The function may write to them only within a transaction. Grant its reads yourself. */
  readonly writeTo?: ITable[];
  /** A table of keys that you have. By default the construct makes one, which stays if the stack is deleted. */
  readonly keyTable?: ITable;
}

/**
 * For a function whose keys and effects are in DynamoDB. Connects it to its queue, and adds the table of keys, the rights and the alarms.
 * Synth fails if a setting would lose messages or book them twice.
 */
export class DynamoDBInboxConsumer extends Construct {
  constructor(scope: Construct, id: string, props: DynamoDBInboxConsumerProps);
  readonly keyTable: ITable;
  readonly mapping: EventSourceMapping;
  /** By name, such as `DeadLetters` or `OldestMessage`. */
  readonly alarms: Record<string, CfnAlarm>;
}
