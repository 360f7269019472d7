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

/** CDK's options for an event source mapping, except those that the construct controls. */
export type MappingOptions = Omit<EventSourceMappingOptions, 'eventSourceArn' | 'reportBatchItemFailures' | 'tumblingWindow'>;

/** A queue or topic that handlers publish to through the outbox. */
export type Destination = IQueue | (ITopic & { readonly masterKey?: IKey });

export interface InboxConsumerProps {
  /**
   * Your Lambda function, in any language, or one of its aliases. The construct does not give it access to the database. It sets
   * `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES` and `LAMBDA_INBOX_FAILURE_LOG` to `on`, unless the function has them. If the function
   * is imported, set them yourself. Synthesis fails if another SQS mapping of the function lacks `ReportBatchItemFailures`.
   */
  readonly function: IFunction;
  /**
   * The consumer name that your handler passes to its inbox. The two must match, because only this consumer's keys are pruned.
   * @default - the construct ID in lower case, with a warning
   */
  readonly consumer?: string;

  /**
   * The SQS queue to read, standard or FIFO. Set exactly one of `queue`, `stream` and `table`. If you import an encrypted queue, import
   * its KMS key with it (`Queue.fromQueueAttributes`), so that the construct can grant `kms:Decrypt`. It does not change the key's
   * policy, which must let the account's IAM policies grant access, as it does by default.
   */
  readonly queue?: IQueue;
  /**
   * The dead-letter queue of an imported queue, used for its alarm.
   * @default - the dead-letter queue of `queue`, if your app defines it
   */
  readonly deadLetterQueue?: IQueue;
  /** The Kinesis stream to read. The construct adds an S3 bucket for records that Lambda discards. */
  readonly stream?: IStream;
  /** The DynamoDB table whose stream to read. The construct adds an S3 bucket for records that Lambda discards. */
  readonly table?: ITable;
  /**
   * Options for the event source mapping. A FIFO queue allows a `batchSize` of at most 10, unless you set `provisionedPollerConfig`.
   * Changing a stream's `startingPosition` replaces the mapping.
   * @default - `batchSize` is 10, or 1 on a FIFO queue. For a queue, `maxConcurrency` is 10, and a larger batch gets a one-second
   * `maxBatchingWindow`. A stream starts at its oldest record.
   */
  readonly mapping?: MappingOptions;
  /**
   * Retries a poison or mismatched message after this many seconds, so that it reaches the dead-letter queue sooner and without the rest
   * of its FIFO group. It sets the function's `LAMBDA_INBOX_POISON_RETRY_S`. The function needs a network route to SQS, and in Node and
   * Python its inbox needs the `sqs` option. Use it with a `maxReceiveCount` of 22, also on a FIFO queue.
   * @default - such a message is retried after the visibility timeout
   */
  readonly poisonRetrySeconds?: number;

  /**
   * How long keys are kept. It must be known at synth time, and at least as long as `sourceRetention`. Constructs that share a consumer
   * name must use the same value, which synth can check only within one app.
   * @default - 28 days, or `sourceRetention` if that is longer. On a FIFO queue, the queue's retention is added to `sourceRetention`,
   * which allows for one redrive.
   */
  readonly retention?: Duration;
  /**
   * How long the source can redeliver a message. If you increase an imported stream's retention later, increase this too.
   * @default - a queue's retention plus 14 days in the dead-letter queue, a Kinesis stream's retention, or one day for a table.
   * If the retention is unknown at synth time, the AWS maximum: 28 days for a queue, and 365 days, with a warning, for a stream.
   */
  readonly sourceRetention?: Duration;

  /**
   * An RDS instance or cluster (not its proxy), or a secret with `host`, `port`, `dbname`, `username` and `password`. The helper functions
   * (migrate, prune and operate) log in with that secret, and its user owns the tables.
   */
  readonly database: IDatabaseInstance | IDatabaseCluster | ISecret;
  /**
   * The secret of the user that owns the tables. Required for an imported instance or cluster.
   * @default - the secret of `database`
   */
  readonly secret?: ISecret;
  /**
   * The database in which to create the tables.
   * @default - the database that the instance, cluster or secret specifies. If an instance or cluster has none, `postgres`, with a warning.
   */
  readonly databaseName?: string;
  /**
   * The schema of the inbox tables. It must match your function's `LAMBDA_INBOX_SCHEMA`.
   * @default 'lambda_inbox'
   */
  readonly schema?: string;
  /**
   * The database roles that your function logs in with, if it does not use the owner's. The migration grants them access to the inbox
   * tables, and creates missing roles for IAM authentication. To create a role, the owner needs `CREATEROLE`, and on PostgreSQL 16 or later
   * it must be the RDS master user.
   * @default - none
   */
  readonly databaseRoles?: string[];
  /**
   * An SQL script for your own tables, which runs after the inbox migrations. It must be idempotent, because it runs again whenever the
   * script or the migrations change. Do not include passwords: the script is stored in the migrate function's code, and the values of any CDK
   * tokens in its environment, which Lambda limits to 4 KB. With `sqlFromEvent`, a script with tokens is sent in the event instead.
   * @default - none
   */
  readonly sql?: string;
  /**
   * Whether `migrateFunction` also runs a script passed in its event, as `{"sql": "..."}`. Anyone who can invoke the function can then run
   * any SQL as the owner of the tables.
   * @default false
   */
  readonly sqlFromEvent?: boolean;

  /**
   * The VPC for the helper functions. Its subnets need access to Secrets Manager and S3.
   * @default - the same network as your function. If your function is not in a VPC, the helper functions cannot reach a private database.
   */
  readonly vpc?: IVpc;
  /**
   * The subnets for the helper functions.
   * @default - your function's subnets, or CDK's default selection if you set `vpc`
   */
  readonly vpcSubnets?: SubnetSelection;
  /**
   * The security groups for the helper functions. The database must accept connections from them.
   * @default - a new group with access to the database if your app defines the database, and otherwise your function's groups
   */
  readonly securityGroups?: ISecurityGroup[];
  /**
   * Additional environment variables for the helper functions, such as `LAMBDA_INBOX_DB_TLS` or `LAMBDA_INBOX_OUTBOX_RETENTION`. Variables
   * that a prop controls, such as `LAMBDA_INBOX_RETENTION`, are rejected.
   * @default - none
   */
  readonly environment?: Record<string, string>;

  /**
   * The queues and topics that your handler publishes to through the outbox. Your function gets permission to send to them, and the prune
   * function sends any remaining messages every minute. If you only have an ARN, import it with `Queue.fromQueueArn` or `Topic.fromTopicArn`.
   * The deployment fails if the network has no route to them. To send after each batch, set your function's `LAMBDA_INBOX_SEND_OUTBOX`
   * to `on`.
   * @default - none
   */
  readonly publishTo?: Destination[];
  /**
   * The SNS topic that the alarms notify. If your app defines a policy or a KMS key for the topic, the construct grants CloudWatch access.
   * @default - synth fails, unless you choose no notifications with `accept: ['no-alarm-topic']`
   */
  readonly alarmTopic?: ITopic;
  /**
   * The path to `lambda-inbox-operate-arm64.zip` or `lambda-inbox-operate-x86_64.zip`. It adds the function through which `inboxctl` reaches
   * a private database.
   * @default - no operate function
   */
  readonly operateZip?: string;
  /**
   * The codes of synth errors and warnings to suppress, such as `no-dead-letter-queue`. You cannot suppress a retention that is too short.
   * @default - none
   */
  readonly accept?: string[];
}

/**
 * Connects a Lambda function to its event source, creates the inbox tables before the first message arrives, and adds a prune function and
 * alarms. Synth fails if a setting could lose messages or process them twice. Your CDK app must have `pg` or `postgres` installed.
 *
 * Synth cannot check imported resources or parameters, so also run `inboxctl doctor` on the deployed function. Add one construct for each
 * source.
 *
 * A function in another stack cannot wait for the migration, so when you upgrade, deploy the construct's stack first with `--exclusively`.
 * An existing mapping keeps its logical ID only if the construct is in the function's stack. Otherwise, Lambda rejects the second mapping.
 *
 * For cdk-nag, the construct suppresses `IAM5`, `L1`, `S1` and `DDB3` on its own resources, with the reasons in their metadata. So `IAM5`
 * also misses any wildcard permission that you grant to the migrate, prune or operate function.
 *
 * @example
 * ```ts
 * import { InboxConsumer } from 'lambda-inbox/cdk';
 *
 * const inbox = new InboxConsumer(this, 'Payments', { function: payments, consumer: 'payments', queue, database, alarmTopic });
 * inbox.grantSecret(payments); // Only if your function logs in with the database's own secret.
 * ```
 */
export class InboxConsumer extends Construct {
  constructor(scope: Construct, id: string, props: InboxConsumerProps);
  /** The consumer name whose keys are pruned. */
  readonly consumer: string;
  /** The event source mapping, with `ReportBatchItemFailures` enabled. */
  readonly mapping: EventSourceMapping;
  /** The custom resource that runs the migration. Add a dependency on it to any resource that needs the tables. */
  readonly tables: CfnResource;
  /** The function that creates and upgrades the tables. */
  readonly migrateFunction: Function;
  /** The function that deletes old keys every hour. */
  readonly pruneFunction: Function;
  /** The function to pass to `inboxctl --function`, if you set `operateZip`. */
  readonly operateFunction?: Function;
  /** The alarms by name, such as `DeadLetters` or `OldestMessage`. */
  readonly alarms: Record<string, CfnAlarm>;
  /** Grants permission to read and decrypt the owner's secret. Call it if your function logs in with that secret. */
  grantSecret(reader: IGrantable): void;
}

export interface DynamoDBInboxConsumerProps
  extends Pick<
    InboxConsumerProps,
    'deadLetterQueue' | 'mapping' | 'poisonRetrySeconds' | 'retention' | 'sourceRetention' | 'alarmTopic' | 'accept'
  > {
  /**
   * Your Lambda function, in any language, or one of its aliases. The construct sets its `LAMBDA_INBOX_DYNAMODB_TABLE`,
   * `LAMBDA_INBOX_RETENTION` and `LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES` variables. If the function is imported, set them yourself.
   */
  readonly function: IFunction;
  /** The SQS queue to read, standard or FIFO. Streams are not supported. */
  readonly queue: IQueue;
  /**
   * The tables that your handler writes to. The function can write to them only inside a transaction. To allow reads, call `grantReadData`.
   * Avoid `grantReadWriteData`, which also allows writes outside a transaction.
   * @default - none
   */
  readonly writeTo?: ITable[];
  /**
   * An existing key table. Required if the function is imported or in another stack. To add a second queue to the same function, pass the
   * first construct's `keyTable` to the second.
   * @default - a new on-demand table with a TTL and point-in-time recovery, which is retained if you delete the stack
   */
  readonly keyTable?: ITable;
}

/**
 * The construct for a function that stores its keys and writes in DynamoDB. It connects the function to its queue, and adds the key table,
 * IAM permissions and alarms. Synth fails if a setting could lose messages or process them twice.
 *
 * If you rename or move the construct, CDK creates a new, empty key table. To keep your keys, pass the old table as `keyTable`.
 *
 * @example
 * ```ts
 * import { DynamoDBInboxConsumer } from 'lambda-inbox/cdk';
 *
 * const inbox = new DynamoDBInboxConsumer(this, 'Payments', { function: payments, queue, writeTo: [accounts], alarmTopic });
 * ```
 */
export class DynamoDBInboxConsumer extends Construct {
  constructor(scope: Construct, id: string, props: DynamoDBInboxConsumerProps);
  /** The table that stores the keys. */
  readonly keyTable: ITable;
  /** The event source mapping, with `ReportBatchItemFailures` enabled. */
  readonly mapping: EventSourceMapping;
  /** The alarms by name, such as `DeadLetters` or `OldestMessage`. */
  readonly alarms: Record<string, CfnAlarm>;
}
