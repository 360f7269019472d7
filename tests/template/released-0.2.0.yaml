# A Lambda consumer with its inbox in Postgres. Deploy it with `make deploy`, as described below. The database is your own,
# or comes from database.yaml. For your own project, `init --tool sam` generates a much shorter template.
#
# With the default SourceQueue, the stack is a plain SQS consumer. Search for "Resources:" to find these, in this order:
#
#   Queue, DeadLetterQueue      the queue, and the dead-letter queue (DLQ) for messages that keep failing
#   ConsumerFunction            runs the handler, and stores each message's key in the same transaction
#   ConsumerFunctionMessages    the event source mapping from the queue to the consumer
#   PruneFunction               deletes old keys every hour
#   MigrateFunction, Tables     create and upgrade the tables, which docs/reference/schema.md describes
#   OperateFunction             runs commands for the inboxctl CLI, and sends the messages that handlers publish (the outbox)
#
# Every stack also has a log group and a role for each function, alarms and a dashboard, which come last. ConsumerFunctionRecords and
# DiscardedRecords are only for streams and brokers.
#
# Keys are kept for 28 days. For 60, set KeyRetentionDays=60. For 14, set KeyRetentionDays=14 and DeadLetterRetentionDays=10, which
# deletes DLQ messages that are older than 10 days.
#
# Deploying
# You need Rust, Cargo Lambda (1.9.2 or later for arm64), the SAM CLI, the AWS CLI and a paid AWS account. `make deploy` builds the
# functions first, and shows the monthly cost before it creates the database. ARGS has this file's parameters, and DATABASE has those of
# database.yaml. Deploy later changes with `sam build && sam deploy`, without --guided.
#
#   DATABASE="SqsEndpoint=true" make deploy ARGS="AlarmTopicArn=arn:aws:sns:..."
#   aws sqs send-message --queue-url QUEUE_URL --message-body '{"payment_id":"p-1","from":"till","to":"shop-1","amount":100}'
#
# Your own consumer
# Replace the Binary and CodeUri of payments and payments-migrate. Your crate needs the aws feature, and panic = "unwind" in its release
# profile. Copy payments-migrate from examples/payments, and make it create your tables and grant lambda_inbox_consumer access to them. If
# another tool creates your tables, set Binary: lambda-inbox-migrate and keep its CodeUri. For Node and Python, see examples/deployments.md.
# A second consumer on the same database needs its own schema:
#
#   STACK=invoices DATABASE_STACK=lambda-inbox-database make deploy ARGS="InboxSchema=invoices AlarmTopicArn=..."
#
# An existing database
# Replace payments-migrate first, because it would create the example's tables, and enable IAM authentication on the database. Then run
# these commands instead of `make deploy`. For a database outside RDS, pass only DatabaseUrl, AlarmTopicArn and ReachesSqs=true.
#
#   sam build && scripts/package --check .aws-sam/build
#   sam deploy --parameter-overrides Database=HOST:5432/shop OwnerSecretArn=... SubnetIds=... SecurityGroupId=... AlarmTopicArn=...
#
# Another source
# Before you switch to an existing queue, drain the old one, and stop any other consumer. The stack cannot monitor a queue in another
# account, or the backlog and DLQ of Amazon MQ, so create those alarms yourself. SourceQueue also accepts these, with options in this order:
#
#   Kinesis     STREAM_ARN,retention=7d[,from=SECONDS]
#   DynamoDB    STREAM_ARN
#   MSK         CLUSTER_ARN,topic=NAME,retention=14d[,group=NAME][,secret=ARN[,login=..]]
#   Kafka       HOST:PORT[,..],topic=NAME,retention=14d[,group=NAME][,secret=ARN[,login=..]][,network=SUBNET,SUBNET,SECURITY_GROUP]
#   Amazon MQ   BROKER_ARN,queue=NAME,retention=14d,secret=ARN[,vhost=NAME]
#
# - retention is how long the source can redeliver a record. With retention=ask, the prune reads it from Kinesis, which it must be able to
#   reach. Give a Kinesis stream a week, because a record that expires before it is processed is lost.
# - from is the time at which the mapping starts, in Unix seconds. group is the Kafka consumer group, STACK-TOPIC by default, which only one
#   mapping can use. To replace a consumer, pass the time at which it finished or its group, and keep that option in later deployments.
# - secret makes Lambda log in with SCRAM-512 on Kafka. Without it, MSK uses IAM. login selects CLIENT_CERTIFICATE_TLS_AUTH instead, or on
#   self-managed Kafka BASIC_AUTH or SASL_SCRAM_256_AUTH. network is where Lambda reaches private brokers from.
# - A final keys option, as in standard,keys=100d, overrides KeyRetentionDays. If it is the longer of the two, keep it whenever you change
#   SourceQueue, or the next prune deletes the older keys.
# - The rules cannot check these options. If keys are kept for less than the source's retention, the stack deploys but every prune fails, so
#   first run `inboxctl doctor template.yaml --parameter SourceQueue=...`, and fix the parameter rather than the variable.
#
# Changing the mapping
# To replace a broker's mapping, deploy with SourceQueue=standard ProvisionedPollers=0 (and your keys option), then deploy the new settings,
# and delete the two queues that the first step created. We assume that CloudFormation does not disable provisioned mode. To disable it for
# SQS, run this command, and then deploy with ProvisionedPollers=0 BatchSize=0:
#
#   aws lambda update-event-source-mapping --uuid MAPPING_ID --provisioned-poller-config '{}' \
#     --batch-size 10 --maximum-batching-window-in-seconds 0
#
# A restore, or a deleted stack
# scripts/restore restores the database and points the consumer to it, without a proxy. Resume the consumer only if its `use` command
# succeeds. To recreate a deleted stack, pass the output of `scripts/deleted-stack STACK` as --parameter-overrides to both the build and
# `sam deploy`, and append DatabaseUrl if you use it. After either, stop using `make deploy`, which may choose another database or schema.
#
# Deletion
# `sam delete` removes the consumer, and retains its tables, its queues and the migration's log. Messages left in the queues eventually
# expire. To delete the database and keep a final snapshot, run:
#
#   id=$(aws cloudformation describe-stack-resource --stack-name lambda-inbox-database --logical-resource-id Database \
#     --query StackResourceDetail.PhysicalResourceId --output text)
#   aws rds modify-db-instance --db-instance-identifier "$id" --no-deletion-protection
#   aws cloudformation update-termination-protection --no-enable-termination-protection --stack-name lambda-inbox-database
#   sam delete --stack-name lambda-inbox-database
#
# If you edit this file:
# - Never rename a logical ID, because CloudFormation would create a second queue or mapping.
# - Run `make generate` after you change an alarm, a permission or a default.
# - For X-Ray, add Tracing: Active to Globals, and AWSXRayDaemonWriteAccess to each role.
# - Add any PermissionsBoundary to each role and each ScheduleV2.
# - For your own KMS key, replace the queues' SqsManagedSseEnabled with KmsMasterKeyId. ConsumerRole needs kms:Decrypt on the key of
#   any source. For a queue, the producers and whoever redrives messages also need kms:GenerateDataKey.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A Lambda consumer that writes each message to Postgres exactly once

Metadata:
  cfn-lint:
    config:
      # Both rules check default values, but an empty default means "none" in this template.
      ignore_checks: [W1030, W1033]
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: { default: Consumer }
        Parameters: [SourceQueue, FunctionTimeout, BatchSize, MaximumConcurrency, ProvisionedPollers, Architecture, Runtime]
      - Label: { default: Retention }
        Parameters: [KeyRetentionDays, DeadLetterRetentionDays]
      - Label: { default: "Database and network: outputs of database.yaml, or yours" }
        Parameters: [Database, OwnerSecretArn, SubnetIds, SecurityGroupId, DatabaseUrl, InboxSchema]
      - Label: { default: Other services }
        Parameters: [ReachesSqs, PoisonRetrySeconds, PublishTo, AlarmTopicArn]

Parameters:
  # A queue in another account must be in this Region, and its policy must allow ConsumerRole. Other sources take options
  # after their address, such as ",retention=7d". See "Another source" above.
  SourceQueue:
    Type: String
    Default: standard
    # In this order: SQS, Kinesis, DynamoDB, MSK, self-managed Kafka, Amazon MQ.
    AllowedPattern: "^(standard(,keys=[1-9][0-9]*d)?|fifo\
      |arn:aws[a-z-]*:sqs:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+([.]fifo)?(,arn:aws[a-z-]*:sqs:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+([.]fifo)?)?\
      |(arn:aws[a-z-]*:kinesis:[a-z0-9-]+:[0-9]{12}:stream/[A-Za-z0-9_.-]+,retention=([1-9][0-9]*d|ask)(,from=[1-9][0-9]{9})?\
      |arn:aws[a-z-]*:dynamodb:[a-z0-9-]+:[0-9]{12}:table/[A-Za-z0-9_.-]+/stream/[0-9T:.-]+\
      |arn:aws[a-z-]*:kafka:[a-z0-9-]+:[0-9]{12}:cluster/[A-Za-z0-9_-]+/[a-z0-9-]+,topic=[A-Za-z0-9_.-]+,retention=[1-9][0-9]*d\
      (,group=[A-Za-z0-9_.-]+)?(,secret=arn:[^, *]+-[A-Za-z0-9]{6}(,login=CLIENT_CERTIFICATE_TLS_AUTH)?)?\
      |([A-Za-z0-9.-]+:[0-9]+,){1,10}topic=[A-Za-z0-9_.-]+,retention=[1-9][0-9]*d(?=.*,secret=|.*,network=)\
      (,group=[A-Za-z0-9_.-]+)?(,secret=arn:[^, *]+-[A-Za-z0-9]{6}(,login=(BASIC|SASL_SCRAM_256|CLIENT_CERTIFICATE_TLS)_AUTH)?)?\
      (,network=subnet-[0-9a-f]+,subnet-[0-9a-f]+,sg-[0-9a-f]+)?\
      |arn:aws[a-z-]*:mq:[a-z0-9-]+:[0-9]{12}:broker:[A-Za-z0-9_~.-]+:b-[0-9a-f-]+,queue=[^, ]+,retention=[1-9][0-9]*d\
      ,secret=arn:[^, *]+-[A-Za-z0-9]{6}(,vhost=[^, ]+)?\
      )(,keys=[1-9][0-9]*d)?)$"
    Description: >-
      Enter standard or fifo to create a queue. To use an existing queue, enter its ARN and the ARN of its dead-letter queue, separated
      by a comma. For Kinesis, DynamoDB, Kafka and Amazon MQ, see "Another source" in the header of template.yaml.
    ConstraintDescription: >-
      must be standard, fifo, or the ARNs of one or two queues, separated by a comma without a space; or another source with its options
      in the order shown under "Another source" in the header of template.yaml, such as STREAM_ARN,retention=7d or
      CLUSTER_ARN,topic=payments,retention=14d; self-managed Kafka also needs secret or network
  FunctionTimeout:
    Type: String
    AllowedValues: ["10", "30", "60", "120", "300", "900", "1800"]
    Default: "30"
    Description: >-
      The consumer's timeout in seconds, which also determines a new queue's visibility timeout. For Kafka and Amazon MQ, the maximum is
      300.
    ConstraintDescription: >-
      must be 10, 30, 60, 120, 300, 900 or 1800 seconds, because the template has a visibility timeout only for these values
  BatchSize:
    Type: Number
    MinValue: 0
    MaxValue: 10000
    Default: 0
    Description: >-
      The maximum number of messages per invocation. The default, 0, means 10, or 1 on a FIFO queue, where a failing message would take
      the rest of its group's batch to the dead-letter queue. A FIFO queue allows up to 10, unless you set ProvisionedPollers.
    ConstraintDescription: must be from 1 to 10000, or 0 for the default
  MaximumConcurrency:
    Type: Number
    MinValue: 2
    MaxValue: 1000
    Default: 10
    Description: >-
      The maximum number of concurrent invocations for SQS. Other sources can run one per shard. By default, each invocation uses one
      database connection.
    ConstraintDescription: >-
      must be from 2 to 1000, the range that Lambda allows; to process one message at a time, use a FIFO queue with a single message
      group
  # Rules cannot compare numbers or parse SourceQueue, so Kafka's limit of 2000 is only enforced by Lambda.
  ProvisionedPollers:
    Type: Number
    MinValue: 0
    MaxValue: 10000
    Default: 0
    Description: >-
      The maximum number of pollers in Lambda's provisioned mode, or 0 for the default mode. MaximumConcurrency does not apply in
      provisioned mode. For SQS, each poller runs up to ten invocations, and you always pay for at least two pollers. For Kafka, the
      maximum is 2000, each poller runs up to five invocations, and you always pay for at least one event poller unit. To disable
      provisioned mode later, see "Changing the mapping" in the header of template.yaml.
    ConstraintDescription: must be 0, or from 2 to 10000; for Kafka, 2000 at most
  Architecture:
    Type: String
    AllowedValues: [arm64, x86_64]
    Default: arm64
    Description: The functions' processor architecture. It must match the code that you deploy.

  Runtime:
    Type: String
    AllowedValues: [provided.al2023, nodejs22.x, nodejs24.x, nodejs26.x, python3.13, python3.14, python3.15]
    Default: provided.al2023
    Description: The consumer's runtime. If you change the default, you must supply your own code. See docs/guide/handlers.md#node-and-python.

  KeyRetentionDays:
    # A Number would allow values such as 14.0, which the rules would not match.
    Type: String
    AllowedPattern: ^(1[4-9]|[2-9][0-9]|[1-9][0-9]{2,4})$
    Default: "28"
    Description: >-
      The number of days that keys are kept. A duplicate that arrives later is processed again. If SourceQueue is standard or fifo, the
      minimum is 18, or 14 if DeadLetterRetentionDays is 10. For fifo, add 4 days if you redrive the dead-letter queue. For any other
      source, use at least 28, and at least its retention= option. A keys= option in SourceQueue overrides this value.
    ConstraintDescription: must be a whole number of days from 14 to 99999, without a unit
  DeadLetterRetentionDays:
    Type: String
    AllowedValues: ["10", "14"]
    Default: "14"
    Description: >-
      The number of days that the dead-letter queue keeps messages, if this stack creates it. WARNING: Lowering this value permanently
      deletes the messages in that queue that are older than 10 days, so redrive them first.
    ConstraintDescription: must be 10 or 14

  Database:
    Type: String
    Default: ""
    AllowedPattern: ^([A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*(:[0-9]+)?(/[a-z][a-z0-9_]{0,62})?(,[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*)?)?$
    Description: >-
      The endpoint of an RDS instance or cluster. Append :port/database unless they are 5432 and inbox. To connect the consumer through
      RDS Proxy, append a comma and the proxy's endpoint. Remove that endpoint again before you delete the proxy.
    ConstraintDescription: must be host, host:port or host:port/database, with or without a comma and a proxy's host
  # The secret is JSON with a username and a password. A user that already owns the schema does not need CREATE on the database. Before
  # PostgreSQL 16, any user with CREATEROLE can replace the master user. From 15 on, the example's tables need CREATE on schema public.
  OwnerSecretArn:
    Type: String
    Default: ""
    AllowedPattern: ^(arn:aws[a-z-]*:secretsmanager:[a-z0-9-]+:[0-9]{12}:secret:.+-[A-Za-z0-9]{6}|arn:aws[a-z-]*:rds-db:[a-z0-9-]+:[0-9]{12}:dbuser:(db|cluster)-[A-Z0-9]+/[A-Za-z0-9_-]+)?$
    Description: >-
      The secret of the database user that owns the tables and runs the migration. If that user logs in with IAM, enter the user's ARN
      instead. The user needs the CREATE privilege on the database. It must also be the RDS master user, unless the consumer and prune
      roles already exist and have rds_iam.
    ConstraintDescription: >-
      must be the full ARN of a Secrets Manager secret, including the final hyphen and six characters, or the ARN of a database user,
      such as arn:aws:rds-db:eu-central-1:111122223333:dbuser:db-ABCDEFGHIJKL01234/postgres
  SubnetIds:
    Type: String
    Default: ""
    AllowedPattern: ^(subnet-[0-9a-f]{8,17}(,subnet-[0-9a-f]{8,17})+)?$
    Description: >-
      A comma-separated list of two or more private subnets in different Availability Zones. The migration needs access to S3 from these
      subnets, and to Secrets Manager if the owner logs in with a secret.
    ConstraintDescription: must be two or more subnet IDs such as subnet-0123456789abcdef0, separated by commas without spaces
  SecurityGroupId:
    Type: String
    Default: ""
    AllowedPattern: ^(sg-[0-9a-f]{8,17})?$
    Description: A security group for the functions. The database must accept connections from it.
    ConstraintDescription: must be a security group such as sg-0123456789abcdef0
  DatabaseUrl:
    Type: String
    NoEcho: true
    Default: ""
    AllowedPattern: ^(postgres(ql)?://.+)?$
    Description: >-
      The URL of a database outside RDS, as an alternative to the database parameters above. Anyone who can view the functions'
      configuration can see the password. After you change the URL, invoke the migrate function manually.
    ConstraintDescription: must be a URL such as postgres://user:password@host:5432/database
  InboxSchema:
    Type: String
    Default: lambda_inbox
    AllowedPattern: ^(?!pg_)[a-z_][a-z0-9_]{0,49}$
    Description: >-
      The schema for the inbox tables, which is also the prefix of the database role names. Stacks that share a database need different
      schemas. If you change the schema, the consumer loses its keys, so redelivered messages are processed again, and messages in the
      old outbox are never sent.
    ConstraintDescription: >-
      must be at most 50 lower-case letters, digits and underscores, beginning with no digit and not with pg_

  ReachesSqs:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: >-
      Whether the functions can reach SQS from their network. If they can, a Rust consumer uses retry backoff, so its messages survive
      an outage of half a day. If they cannot, the outbox is never sent.
  PoisonRetrySeconds:
    Type: String
    AllowedPattern: ^(0|[1-9][0-9]{0,3})$
    Default: "0"
    Description: >-
      Retries a poison or mismatched SQS message after this many seconds, so that it reaches the dead-letter queue sooner and without
      the rest of its FIFO group. With 0, it is retried after the visibility timeout. See "Poison messages" in docs/guide/retries.md.
    ConstraintDescription: must be a whole number of seconds from 0 to 9999
  PublishTo:
    Type: String
    Default: ""
    AllowedPattern: ^(arn:aws[a-z-]*:(sqs|sns):[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_.-]+(,arn:aws[a-z-]*:(sqs|sns):[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_.-]+)*)?$
    Description: A comma-separated list of the ARNs of the queues and topics that handlers publish to through the outbox.
    ConstraintDescription: must be ARNs of SQS queues and SNS topics, separated by commas without spaces
  AlarmTopicArn:
    Type: String
    Default: ""
    AllowedPattern: ^(arn:aws[a-z-]*:sns:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+|none)?$
    Description: The SNS topic that the alarms notify, or none to deploy without notifications.
    ConstraintDescription: must be the ARN of an SNS topic, or none

Rules:
  AlarmsNeedAChoice:
    Assertions:
      - Assert: !Not [!Equals [!Ref AlarmTopicArn, ""]]
        AssertDescription: Set AlarmTopicArn to the ARN of an SNS topic, or to none to deploy without alarm notifications.
  FifoHasSmallBatches:
    RuleCondition: !And [!Equals [!Ref SourceQueue, fifo], !Equals [!Ref ProvisionedPollers, "0"]]
    Assertions:
      - Assert:
          # Fn::Contains has no short form.
          Fn::Contains: [["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10"], !Ref BatchSize]
        AssertDescription: >-
          A FIFO queue delivers 10 messages at most per batch. Set BatchSize to a value from 1 to 10, or set ProvisionedPollers.
  # A key must outlive its message. These two rules list the values, because rules cannot compare numbers.
  KeysOutliveNewQueues:
    RuleCondition:
      Fn::Contains: [["14", "15", "16", "17"], !Ref KeyRetentionDays]
    Assertions:
      - Assert: !Equals [!Ref DeadLetterRetentionDays, "10"]
        AssertDescription: >-
          A message can spend 4 days in the queue and 14 in the dead-letter queue. Set KeyRetentionDays to 18 or more, or set
          DeadLetterRetentionDays to 10, which deletes older messages from the dead-letter queue.
  KeysOutliveExistingQueues:
    RuleCondition:
      Fn::Contains: [["14", "15", "16", "17", "18", "19", "20", "21", "22", "23", "24", "25", "26", "27"], !Ref KeyRetentionDays]
    Assertions:
      - Assert: !Or [!Equals [!Ref SourceQueue, standard], !Equals [!Ref SourceQueue, fifo]]
        AssertDescription: >-
          Set KeyRetentionDays to 28 or more unless SourceQueue is exactly standard or fifo, because an existing queue and its
          dead-letter queue can each keep a message for 14 days. For a stream or broker, use the keys= option to keep keys for less time.
  TwoPollersAtLeast:
    Assertions:
      - Assert: !Not [!Equals [!Ref ProvisionedPollers, "1"]]
        AssertDescription: Provisioned mode needs at least two pollers. Set ProvisionedPollers to 2 or more, or to 0.
  TheOutboxNeedsAWayOut:
    RuleCondition: !Not [!Equals [!Ref PublishTo, ""]]
    Assertions:
      - Assert: !Equals [!Ref ReachesSqs, "true"]
        AssertDescription: PublishTo requires functions that can reach SQS. Set ReachesSqs to true.
  PoisonRetryNeedsSqs:
    RuleCondition: !Not [!Equals [!Ref PoisonRetrySeconds, "0"]]
    Assertions:
      - Assert: !Equals [!Ref ReachesSqs, "true"]
        AssertDescription: PoisonRetrySeconds requires functions that can reach SQS. Set ReachesSqs to true.
  OneDatabase:
    Assertions:
      - Assert: !Or [!Not [!Equals [!Ref Database, ""]], !Not [!Equals [!Ref DatabaseUrl, ""]]]
        AssertDescription: Set Database, which is an output of the database.yaml stack, or set DatabaseUrl.
      - Assert: !Or [!Equals [!Ref Database, ""], !Equals [!Ref DatabaseUrl, ""]]
        AssertDescription: Database and DatabaseUrl are both set. Leave one of them empty.
  # In any other Region, the functions could not verify the database's certificate. AWS::Region in a rule is only tested with cfn-lint.
  # To add a Region, append its certificates to crates/lambda-inbox-connect/certs/rds-ca-bundle.pem, each under a title line like the
  # existing ones, and list it here and in database.yaml.
  KnownRegion:
    RuleCondition: !Not [!Equals [!Ref Database, ""]]
    Assertions:
      - Assert:
          # Fn::Contains has no short form.
          Fn::Contains:
            - [
              af-south-1, ap-east-1, ap-east-2, ap-northeast-1, ap-northeast-2, ap-northeast-3, ap-south-1,
              ap-south-2, ap-southeast-1, ap-southeast-2, ap-southeast-3, ap-southeast-4, ap-southeast-5,
              ap-southeast-6, ap-southeast-7, ca-central-1, ca-west-1, eu-central-1, eu-central-2, eu-north-1,
              eu-south-1, eu-south-2, eu-west-1, eu-west-2, eu-west-3, il-central-1, me-central-1, me-south-1,
              mx-central-1, sa-east-1, us-east-1, us-east-2, us-west-1, us-west-2,
              ]
            - !Ref AWS::Region
        AssertDescription: The functions do not include the RDS certificates for this Region. See docs/guide/connecting.md, "TLS".
  OnRds:
    RuleCondition: !Not [!Equals [!Ref Database, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref OwnerSecretArn, ""]]
        AssertDescription: If you set Database, also set OwnerSecretArn. The migration uses it to log in.
      - Assert: !Not [!Equals [!Ref SubnetIds, ""]]
        AssertDescription: If you set Database, also set SubnetIds to subnets from which the functions can reach it.
      - Assert: !Not [!Equals [!Ref SecurityGroupId, ""]]
        AssertDescription: If you set Database, also set SecurityGroupId to a security group that can reach it.

Mappings:
  # The visibility timeout for each FunctionTimeout: six times the timeout but at least three minutes, plus ten seconds for the batching
  # window. This is a table because CloudFormation cannot multiply.
  # Source: AWS Lambda Developer Guide, "Creating and configuring an Amazon SQS event source mapping".
  VisibilityTimeout:
    "10": { Seconds: 190 }
    "30": { Seconds: 190 }
    "60": { Seconds: 370 }
    "120": { Seconds: 730 }
    "300": { Seconds: 1810 }
    "900": { Seconds: 5410 }
    "1800": { Seconds: 10810 }
  # The number of five-minute periods that the failure alarms evaluate, for each FunctionTimeout. Even is for a fixed retry delay, and
  # covers three visibility timeouts. Growing is for retry backoff, and also covers at least 30 minutes. If your existing queue has a
  # longer visibility timeout, increase these values, or the alarms may miss a single failing message.
  AlarmPeriods:
    "10": { Even: 3, Growing: 6 }
    "30": { Even: 3, Growing: 6 }
    "60": { Even: 4, Growing: 6 }
    "120": { Even: 8, Growing: 8 }
    "300": { Even: 19, Growing: 19 }
    "900": { Even: 55, Growing: 55 }
    "1800": { Even: 109, Growing: 109 }

# CloudFormation can only parse a string with !Split and !Select, and !Select fails if the item is missing. So expressions here and below
# first append separators or a default, as in "${SourceQueue},". Split at ":", an ARN has its service at index 2, its account at 4, and a
# queue's name at 5.
Conditions:
  IsStandard: !Equals [!Select [0, !Split [",", !Ref SourceQueue]], standard]
  IsFifo: !Equals [!Ref SourceQueue, fifo]
  MakesQueue: !Or [!Condition IsStandard, !Condition IsFifo]
  HasShortDlqRetention: !And [!Condition MakesQueue, !Equals [!Ref DeadLetterRetentionDays, "10"]]
  IsSqs: !Or [!Condition MakesQueue, !Equals [&Service !Select [2, !Split [":", !Sub "${SourceQueue}::"]], sqs]]
  # An existing queue's dead-letter queue (DLQ) is the optional second ARN in SourceQueue.
  HasDeadLetters: !Or
    - !Condition MakesQueue
    - !And [!Condition IsSqs, !Not [!Equals [!Select [1, !Split [",", !Sub "${SourceQueue},"]], ""]]]
  # CloudWatch only has a queue's metrics in the queue's own account, so an alarm in another account would never fire.
  WatchesQueue: !Or
    - !Condition MakesQueue
    - !And [!Condition IsSqs, !Equals [!Select [4, !Split [":", !Sub "${SourceQueue}::::"]], !Ref AWS::AccountId]]
  WatchesDeadLetters: !And [!Condition WatchesQueue, !Condition HasDeadLetters]
  LacksQueueAlarms: !And [!Condition IsSqs, !Not [!Condition WatchesQueue]]
  IsProvisioned: !Not [!Equals [!Ref ProvisionedPollers, 0]]
  HasBatchSize: !Not [!Equals [!Ref BatchSize, 0]]
  # A queue's name contains a dot only in the suffix ".fifo".
  ReadsFifo: !Or [!Condition IsFifo, !Not [!Equals [!Select [0, !Split [".fifo", !Ref SourceQueue]], !Ref SourceQueue]]]
  HasSmallBatches: !Or [!Equals [!Ref BatchSize, 1], !Equals [!Ref BatchSize, 2], !Equals [!Ref BatchSize, 3], !Equals [!Ref BatchSize, 4], !Equals [!Ref BatchSize, 5], !Equals [!Ref BatchSize, 6], !Equals [!Ref BatchSize, 7], !Equals [!Ref BatchSize, 8], !Equals [!Ref BatchSize, 9], !Equals [!Ref BatchSize, 10]]
  NeedsWindow: !And [!Condition HasBatchSize, !Not [!Condition HasSmallBatches]]
  HasUrl: !Not [!Equals [!Ref DatabaseUrl, ""]]
  OnRds: !Not [!Condition HasUrl]
  OwnerByIam: !And [!Condition OnRds, !Equals [!Select [2, !Split [":", !Sub "${OwnerSecretArn}::"]], rds-db]]
  OwnerBySecret: !And [!Condition OnRds, !Not [!Condition OwnerByIam]]
  # The proxy's endpoint is the optional second host in Database.
  HasProxy: !Not [!Equals [!Select [1, !Split [",", !Sub "${Database},"]], ""]]
  InVpc: !Not [!Equals [!Ref SubnetIds, ""]]
  CallsSqs: !Equals [!Ref ReachesSqs, "true"]
  CallsItsQueue: !And [!Condition CallsSqs, !Condition IsSqs]
  RetriesPoison: !And [!Condition CallsItsQueue, !Not [!Equals [!Ref PoisonRetrySeconds, "0"]]]
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  HasAlarmTopic: !Not [!Or [!Equals [!Ref AlarmTopicArn, none], !Equals [!Ref AlarmTopicArn, ""]]]

  # Streams and brokers. Each !Select chain reads one option of SourceQueue: it appends ",name=" and a default, and selects the text between
  # the first ",name=" and the next comma. For example, Topic is "orders" for "ARN,topic=orders,retention=7d", and otherwise "".
  IsOtherSource: !Not [!Condition IsSqs]
  IsKinesis: !Equals [*Service, kinesis]
  IsDynamoDb: !Equals [*Service, dynamodb]
  IsMsk: !Equals [*Service, kafka]
  IsMq: !Equals [*Service, mq]
  IsKafka: !Not [!Equals [&Topic !Select [0, !Split [",", !Select [1, !Split [",topic=", !Sub "${SourceQueue},topic="]]]], ""]]
  IsOwnKafka: !And [!Condition IsKafka, !Not [!Condition IsMsk]]
  IsProvisionedKafka: !And [!Condition IsKafka, !Condition IsProvisioned]
  IsStream: !Or [!Condition IsKinesis, !Condition IsDynamoDb]
  CanBisect: !And [!Condition IsOtherSource, !Or [!Condition IsStream, !Condition IsProvisionedKafka]]
  HasSourceSecret: !Not [!Equals [&SourceSecret !Select [0, !Split [",", !Select [1, !Split [",secret=", !Sub "${SourceQueue},secret="]]]], ""]]
  HasGroupOption: !Not [!Equals [&GroupOption !Select [0, !Split [",", !Select [1, !Split [",group=", !Sub "${SourceQueue},group="]]]], ""]]
  HasStartTime: !Not [!Equals [&StartTime !Select [0, !Split [",", !Select [1, !Split [",from=", !Sub "${SourceQueue},from="]]]], ""]]
  HasVirtualHost: !Not [!Equals [&VirtualHost !Select [0, !Split [",", !Select [1, !Split [",vhost=", !Sub "${SourceQueue},vhost="]]]], ""]]
  # BrokerNetwork is a list that starts with two subnets and a security group.
  HasNetworkOption: !Not [!Equals [!Select [0, &BrokerNetwork !Split [",", !Select [1, !Split [",network=", !Sub "${SourceQueue},network=,,"]]]], ""]]
  HasSourceAccess: !Or [!Condition HasSourceSecret, !Condition HasNetworkOption]
  PollsInVpc: !Or [!Condition IsMsk, !Condition IsMq, !Condition HasNetworkOption]
  MskByIam: !And [!Condition IsMsk, !Not [!Condition HasSourceSecret]]
  AsksKinesis: !Equals [&SourceRetention !Select [0, !Split [",", !Select [1, !Split [",retention=", !Sub "${SourceQueue},retention="]]]], ask]
  NamesStream: !Or [!Condition AsksKinesis, !Condition IsDynamoDb]
  DeclaresRetention: !And [!Condition IsOtherSource, !Not [!Condition NamesStream]]

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    Architectures: [!Ref Architecture]

Resources:
  # Queues. The stack creates the standard pair, the FIFO pair or neither, and retains them if it is deleted. MaximumMessageSize is
  # explicit, because CloudFormation may otherwise lower it to 256 KiB in an update.

  Queue:
    Type: AWS::SQS::Queue
    Condition: IsStandard
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VisibilityTimeout: !FindInMap [VisibilityTimeout, !Ref FunctionTimeout, Seconds]
      MessageRetentionPeriod: 345600 # 4 days
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt DeadLetterQueue.Arn
        # With 22 receives, a message survives a one-hour outage. Keep the count even: see "Timeouts" in docs/guide/retries.md.
        maxReceiveCount: 22
  DeadLetterQueue:
    Type: AWS::SQS::Queue
    Condition: IsStandard
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      MessageRetentionPeriod: !If [HasShortDlqRetention, 864000, 1209600] # 10 or 14 days
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true
  FifoQueue:
    Type: AWS::SQS::Queue
    Condition: IsFifo
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      VisibilityTimeout: !FindInMap [VisibilityTimeout, !Ref FunctionTimeout, Seconds]
      MessageRetentionPeriod: 345600 # 4 days
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt FifoDeadLetterQueue.Arn
        # With 22 receives, a message survives a one-hour outage. Keep the count even: see "Timeouts" in docs/guide/retries.md.
        maxReceiveCount: 22
  FifoDeadLetterQueue:
    Type: AWS::SQS::Queue
    Condition: IsFifo
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      MessageRetentionPeriod: !If [HasShortDlqRetention, 864000, 1209600] # 10 or 14 days
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true
  # The console's redrive gives each message a new ID, which is this consumer's key, so a committed message would be processed again.
  # `inboxctl redrive` keeps the key. A queue has only one policy, so add your own statements here.
  DeadLetterQueuePolicy:
    Type: AWS::SQS::QueuePolicy
    Condition: MakesQueue
    Properties:
      Queues: [!If [IsFifo, !Ref FifoDeadLetterQueue, !Ref DeadLetterQueue]]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: UseInboxctlRedrive
            Effect: Deny
            Principal: "*"
            Action: sqs:StartMessageMoveTask
            Resource: !If [IsFifo, !GetAtt FifoDeadLetterQueue.Arn, !GetAtt DeadLetterQueue.Arn]

  # The consumer, and the event source mapping that invokes it with messages from SQS.

  ConsumerFunction:
    Type: AWS::Serverless::Function
    # The tables must exist before the first message arrives.
    DependsOn: Tables
    Properties:
      CodeUri: .
      Runtime: !Ref Runtime
      Handler: index.handler
      Timeout: !Ref FunctionTimeout
      MemorySize: 256
      Role: !GetAtt ConsumerRole.Arn
      LoggingConfig:
        LogFormat: JSON
        ApplicationLogLevel: INFO
        LogGroup: !Ref ConsumerLogs
      VpcConfig: &Network !If
        - InVpc
        - SubnetIds: !Split [",", !Ref SubnetIds]
          SecurityGroupIds: [!Ref SecurityGroupId]
        - !Ref AWS::NoValue
      Environment:
        Variables:
          LAMBDA_INBOX_SCHEMA: !Ref InboxSchema
          LAMBDA_INBOX_PROBES: !If [IsSqs, "on", !Ref AWS::NoValue]
          # Declares the mapping's ReportBatchItemFailures. Without it, one failed message fails the whole invocation.
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: !If [IsSqs, "on", !Ref AWS::NoValue]
          # Stores handlers' errors for 30 days, so that inboxctl can say why a message is in the DLQ.
          LAMBDA_INBOX_FAILURE_LOG: "on"
          # Add your own variables here.
          # Enables retry backoff. Lambda keeps polling during an outage, so messages would otherwise soon reach maxReceiveCount.
          LAMBDA_INBOX_RETRY_PAUSE_MAX_S: !If [CallsItsQueue, "3600", !Ref AWS::NoValue]
          LAMBDA_INBOX_POISON_RETRY_S: !If [RetriesPoison, !Ref PoisonRetrySeconds, !Ref AWS::NoValue]
          # How long a failing record can block its shard or queue. It must be parked before MaximumRetryAttempts is exhausted.
          LAMBDA_INBOX_PARK_AFTER_S: !If [IsOtherSource, "300", !Ref AWS::NoValue]
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue]
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          # Database is "host[:port][/name][,proxy]". The consumer prefers the proxy. Host is the text before the first ",", "/" or ":".
          LAMBDA_INBOX_DB_HOST: !If [HasProxy, !Select [1, !Split [",", !Sub "${Database},"]], &Host !If [OnRds, !Select [0, !Split [":", !Select [0, !Split ["/", !Select [0, !Split [",", !Ref Database]]]]]], !Ref AWS::NoValue]]
          # RDS Proxy always listens on 5432. Port is the text after ":", or 5432.
          LAMBDA_INBOX_DB_PORT: !If [HasProxy, "5432", &Port !If [OnRds, !Select [1, !Split [":", !Sub ["${Host}:5432", { Host: !Select [0, !Split ["/", !Select [0, !Split [",", !Ref Database]]]] }]]], !Ref AWS::NoValue]]
          # Name is the text after "/", or "inbox".
          LAMBDA_INBOX_DB_NAME: &Name !If [OnRds, !Select [1, !Split ["/", !Sub ["${Address}/inbox", { Address: !Select [0, !Split [",", !Ref Database]] }]]], !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_POOLED: !If [HasProxy, "on", "off"]
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments
  # The mappings are separate resources, because a function's Events cannot have a condition.
  ConsumerFunctionMessages:
    Type: AWS::Lambda::EventSourceMapping
    Condition: IsSqs
    Properties:
      FunctionName: !Ref ConsumerFunction
      EventSourceArn: &QueueArn !If [IsFifo, !GetAtt FifoQueue.Arn, !If [IsStandard, !GetAtt Queue.Arn, !Select [0, !Split [",", !Ref SourceQueue]]]]
      BatchSize: !If [HasBatchSize, !Ref BatchSize, !If [ReadsFifo, 1, 10]]
      # Lambda requires a batching window if BatchSize exceeds 10.
      MaximumBatchingWindowInSeconds: !If [NeedsWindow, 1, !Ref AWS::NoValue]
      # Keep this together with LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES, or Lambda deletes the failed messages.
      FunctionResponseTypes: [ReportBatchItemFailures]
      # Lambda does not allow MaximumConcurrency in provisioned mode.
      ScalingConfig: !If [IsProvisioned, !Ref AWS::NoValue, { MaximumConcurrency: !Ref MaximumConcurrency }]
      ProvisionedPollerConfig: !If [IsProvisioned, { MinimumPollers: 2, MaximumPollers: !Ref ProvisionedPollers }, !Ref AWS::NoValue]

  # The prune. Every hour, it deletes expired keys, failure log entries after 30 days, and sent or skipped outbox messages after 7 days.

  PruneFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: .
      Timeout: 300
      MemorySize: 256
      Role: !GetAtt PruneRole.Arn
      LoggingConfig:
        LogFormat: JSON
        ApplicationLogLevel: INFO
        LogGroup: !Ref PruneLogs
      VpcConfig: *Network
      Environment:
        Variables:
          LAMBDA_INBOX_SCHEMA: !Ref InboxSchema
          # Prunes every consumer in InboxSchema. If another deployment uses that schema too, list this stack's consumers instead.
          LAMBDA_INBOX_PRUNE_CONSUMERS: "*"
          # KeyRetentionDays, unless SourceQueue ends with an option such as ",keys=100d". The prune adds a grace period of 12 hours.
          LAMBDA_INBOX_RETENTION: &KeyRetention !Select [0, !Split [",", !Select [1, !Split [",keys=", !Sub "${SourceQueue},keys=${KeyRetentionDays}d"]]]]
          # How long SQS can redeliver a message: its time in the queue plus its time in the DLQ. This applies to a processed message too,
          # because its deletion may have failed. The prune refuses to run if keys are kept for less time.
          # An existing queue's retention is unknown here, so the KeysOutliveExistingQueues rule requires 28 days.
          LAMBDA_INBOX_QUEUE_RETENTION: !If [IsSqs, !If [HasShortDlqRetention, 14d, 18d], !Ref AWS::NoValue]
          LAMBDA_INBOX_SOURCE_RETENTION: !If [DeclaresRetention, *SourceRetention, !Ref AWS::NoValue]
          LAMBDA_INBOX_STREAMS: !If [NamesStream, &SourceArn !Select [0, !Split [",", !Ref SourceQueue]], !Ref AWS::NoValue]
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: *Host
          LAMBDA_INBOX_DB_PORT: *Port
          LAMBDA_INBOX_DB_NAME: *Name
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]
      # The next scheduled run serves as the retry. By default, Lambda retries twice, regardless of the schedule's RetryPolicy.
      EventInvokeConfig:
        MaximumEventAgeInSeconds: 3600
        MaximumRetryAttempts: 0
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            # Run at least every 12 hours, or PruneNotFinishedAlarm fires.
            ScheduleExpression: rate(1 hour)
            # SAM's default name is the same in every stack, so a second stack in the account would fail to deploy.
            OmitName: true
            RetryPolicy:
              MaximumEventAgeInSeconds: 3600
              MaximumRetryAttempts: 2
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: lambda-inbox-prune

  # The migration creates and upgrades the inbox's tables, the consumer's own tables and the database roles. The Tables resource invokes it
  # in every deployment that has a new build.

  MigrateFunction:
    Type: AWS::Serverless::Function
    Properties:
      Description: Creates and upgrades the tables and the database roles
      # Publishes a version for each new build.
      AutoPublishAlias: live
      CodeUri: .
      Timeout: 300
      MemorySize: 256
      Role: !GetAtt MigrateRole.Arn
      LoggingConfig:
        LogFormat: JSON
        ApplicationLogLevel: INFO
        LogGroup: !Ref MigrateLogs
      VpcConfig: *Network
      Environment:
        Variables:
          LAMBDA_INBOX_SCHEMA: !Ref InboxSchema
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: *Host
          LAMBDA_INBOX_DB_PORT: *Port
          LAMBDA_INBOX_DB_NAME: *Name
          LAMBDA_INBOX_DB_SECRET_ARN: !If [OwnerBySecret, !Ref OwnerSecretArn, !Ref AWS::NoValue]
          # The user name is the part of the user's ARN after "/".
          LAMBDA_INBOX_DB_USER: !If [OwnerByIam, !Select [1, !Split ["/", !Sub "${OwnerSecretArn}/"]], !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OwnerByIam, iam, !Ref AWS::NoValue]
          LAMBDA_INBOX_CONSUMER_ROLES: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          # Fails the deployment if the network has no route to these destinations.
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_ROLE: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          # A consumer cannot set session timeouts through a proxy, so the migration sets them on its database role.
          LAMBDA_INBOX_CONSUMER_POOLED: !If [HasProxy, !Sub "${FunctionTimeout}s", "off"]
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments-migrate
  # Deleting the stack keeps the tables. To delete them, run DROP SCHEMA lambda_inbox CASCADE, using your InboxSchema.
  Tables:
    Type: Custom::LambdaInboxTables
    Metadata:
      # LocalStack rejects !Ref for the function's version, and cfn-lint doesn't know that SAM also resolves it in !Sub.
      cfn-lint: { config: { ignore_checks: [E1019] } }
    # Skips the Delete request, which has no effect but would block the deletion if the function could not start.
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt MigrateFunction.Arn
      ServiceTimeout: 600
      # A new build of the function makes CloudFormation call it again.
      Build: !Sub "${MigrateFunction.Version}"
      # Changing either value migrates the new database or schema before the consumer uses it. DatabaseUrl is omitted, because anyone who
      # can view the stack would see its password.
      Database: [!Ref Database, !Ref InboxSchema]
      # Reruns the migration if the timeouts of the consumer's database role must change.
      Pooled: !If [HasProxy, !Ref FunctionTimeout, "off"]
      PublishTo: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]

  # The operate function runs inboxctl's commands inside the VPC. If ReachesSqs is true, it also sends the outbox every minute.

  OperateFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: .
      Timeout: 900
      MemorySize: 256
      Role: !GetAtt OperateRole.Arn
      LoggingConfig:
        LogFormat: JSON
        ApplicationLogLevel: INFO
        LogGroup: !Ref OperateLogs
      VpcConfig: *Network
      Environment:
        Variables:
          LAMBDA_INBOX_SCHEMA: !Ref InboxSchema
          # Lets `inboxctl doctor` report keys that should have been pruned.
          LAMBDA_INBOX_RETENTION: *KeyRetention
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: *Host
          LAMBDA_INBOX_DB_PORT: *Port
          LAMBDA_INBOX_DB_NAME: *Name
          # The prune's database role has the privileges to read and delete keys, and to send the outbox.
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]
      EventInvokeConfig:
        MaximumEventAgeInSeconds: 60
        MaximumRetryAttempts: 0
      Events:
        Outbox:
          Type: ScheduleV2
          Properties:
            ScheduleExpression: rate(1 minute)
            State: !If [CallsSqs, ENABLED, DISABLED]
            Input: '{"relay": {}}'
            OmitName: true
            RetryPolicy:
              MaximumEventAgeInSeconds: 60
              MaximumRetryAttempts: 0
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: lambda-inbox-operate

  # Streams and brokers. An SQS consumer has neither of these two resources.

  # Kafka's queue mode is not used, because it discards a record after five deliveries, so a short outage would lose records.
  ConsumerFunctionRecords:
    Type: AWS::Lambda::EventSourceMapping
    Condition: IsOtherSource
    Properties:
      FunctionName: !Ref ConsumerFunction
      EventSourceArn: !If [IsOwnKafka, !Ref AWS::NoValue, *SourceArn]
      SelfManagedEventSource: !If
        - IsOwnKafka
        - Endpoints:
            # The brokers are listed before the topic option.
            KafkaBootstrapServers: !Split [",", !Select [0, !Split [",topic=", !Ref SourceQueue]]]
        - !Ref AWS::NoValue
      Topics: !If [IsKafka, [*Topic], !Ref AWS::NoValue]
      # The queue option of SourceQueue.
      Queues: !If [IsMq, [&BrokerQueue !Select [0, !Split [",", !Select [1, !Split [",queue=", !Sub "${SourceQueue},queue="]]]]], !Ref AWS::NoValue]
      # The consumer group has an explicit name, so that ConsumerRole can refer to it.
      AmazonManagedKafkaEventSourceConfig: !If [IsMsk, { ConsumerGroupId: &Group !If [HasGroupOption, *GroupOption, !Join ["-", [!Ref AWS::StackName, *Topic]]] }, !Ref AWS::NoValue]
      SelfManagedKafkaEventSourceConfig: !If [IsOwnKafka, { ConsumerGroupId: *Group }, !Ref AWS::NoValue]
      SourceAccessConfigurations: !If
        - HasSourceAccess
        - - !If
            - HasSourceSecret
            # The login option of SourceQueue, which defaults to SCRAM-512.
            - Type: !If [IsMq, BASIC_AUTH, !Select [0, !Split [",", !Select [1, !Split [",login=", !Sub "${SourceQueue},login=SASL_SCRAM_512_AUTH"]]]]]
              URI: *SourceSecret
            - !Ref AWS::NoValue
          - !If [HasVirtualHost, { Type: VIRTUAL_HOST, URI: *VirtualHost }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SUBNET, URI: !Join [":", [subnet, !Select [0, *BrokerNetwork]]] }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SUBNET, URI: !Join [":", [subnet, !Select [1, *BrokerNetwork]]] }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SECURITY_GROUP, URI: !Join [":", [security_group, !Select [2, *BrokerNetwork]]] }, !Ref AWS::NoValue]
        - !Ref AWS::NoValue
      BatchSize: !If [HasBatchSize, !Ref BatchSize, 10]
      # LATEST can skip records while the mapping is created or updated.
      StartingPosition: !If [IsMq, !Ref AWS::NoValue, !If [HasStartTime, AT_TIMESTAMP, TRIM_HORIZON]]
      StartingPositionTimestamp: !If [HasStartTime, *StartTime, !Ref AWS::NoValue]
      ProvisionedPollerConfig: !If [IsProvisionedKafka, { MinimumPollers: 1, MaximumPollers: !Ref ProvisionedPollers }, !Ref AWS::NoValue]
      # The next four settings handle a record that crashes the process before the inbox can park it. Without bisecting, Lambda would
      # discard that record's whole batch.
      BisectBatchOnFunctionError: !If [CanBisect, true, !Ref AWS::NoValue]
      # AWS documents no delay between retries. At one per second, 1000 retries last long enough to park the record, even during a
      # database failover. Slow retries can take days.
      MaximumRetryAttempts: !If [CanBisect, 1000, !Ref AWS::NoValue]
      # An expired record is not saved to the bucket, so discard it after 23 of DynamoDB's 24 hours. As a result, a new mapping also
      # discards the stream's oldest hour. Other sources can retain records for longer.
      MaximumRecordAgeInSeconds: !If [IsDynamoDb, 82800, !Ref AWS::NoValue]
      DestinationConfig: !If [CanBisect, { OnFailure: { Destination: !GetAtt DiscardedRecords.Arn } }, !Ref AWS::NoValue]
      MetricsConfig: !If [CanBisect, { Metrics: [EventCount] }, !Ref AWS::NoValue]
  # S3 is the only failure destination that receives a stream's records rather than just their metadata.
  DiscardedRecords:
    Type: AWS::S3::Bucket
    Condition: CanBisect
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - ServerSideEncryptionByDefault: { SSEAlgorithm: AES256 }
      PublicAccessBlockConfiguration:
        BlockPublicAcls: true
        BlockPublicPolicy: true
        IgnorePublicAcls: true
        RestrictPublicBuckets: true

  # A log group and an IAM role for each function.

  ConsumerLogs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: 30
  ConsumerRole:
    Type: AWS::IAM::Role
    Metadata:
      # The reason for each "*" in the roles' policies.
      Wildcards: &Wildcards
        database: >-
          The instance, the cluster or the proxy; a new one after a restore. The user's name is this stack's own.
        bucket: Lambda names the objects in the bucket for discarded records.
        key: Nobody knows the secret's key, and the condition allows it for that secret alone.
        network: >-
          Lambda makes the network interfaces before they have a name, and EC2 knows no narrower resource for
          describing them. The function's own code is denied all of it.
    Properties:
      AssumeRolePolicyDocument: &AssumedByLambda
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sts:AssumeRole
            Principal:
              Service: lambda.amazonaws.com
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt ConsumerLogs.Arn
        - !If
          - IsSqs
          - PolicyName: queue
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action:
                    - sqs:ReceiveMessage
                    - sqs:DeleteMessage
                    - sqs:GetQueueAttributes
                    - !If [CallsSqs, sqs:ChangeMessageVisibility, !Ref AWS::NoValue]
                  Resource: *QueueArn
          - !Ref AWS::NoValue
        - !If
          - IsKinesis
          - PolicyName: kinesis
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: [kinesis:DescribeStream, kinesis:DescribeStreamSummary, kinesis:GetRecords, kinesis:GetShardIterator, kinesis:ListShards]
                  Resource: *SourceArn
          - !Ref AWS::NoValue
        - !If
          - IsDynamoDb
          - PolicyName: dynamodb
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: [dynamodb:DescribeStream, dynamodb:GetRecords, dynamodb:GetShardIterator]
                  Resource: *SourceArn
          - !Ref AWS::NoValue
        - !If
          - IsMsk
          - PolicyName: msk
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action:
                    - kafka:DescribeClusterV2
                    - kafka:GetBootstrapBrokers
                    - !If [HasSourceSecret, kafka:ListScramSecrets, !Ref AWS::NoValue]
                  Resource: *SourceArn
                - !If
                  - MskByIam
                  - Effect: Allow
                    Action:
                      - kafka-cluster:Connect
                      - kafka-cluster:DescribeClusterDynamicConfiguration
                      - kafka-cluster:DescribeTopic
                      - kafka-cluster:ReadData
                      - kafka-cluster:DescribeGroup
                      - kafka-cluster:AlterGroup
                    Resource:
                      - *SourceArn
                      # The ARNs of the topic and the group are the cluster's ARN with another resource type, followed by their name.
                      - !Join ["/", [!Join [":topic/", !Split [":cluster/", *SourceArn]], *Topic]]
                      - !Join ["/", [!Join [":group/", !Split [":cluster/", *SourceArn]], *Group]]
                  - !Ref AWS::NoValue
          - !Ref AWS::NoValue
        - !If
          - IsMq
          - PolicyName: mq
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: mq:DescribeBroker
                  Resource: *SourceArn
          - !Ref AWS::NoValue
        - !If
          - HasSourceSecret
          - PolicyName: source-secret
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: secretsmanager:GetSecretValue
                  Resource: *SourceSecret
                - Effect: Allow
                  Action: kms:Decrypt
                  Resource: "*"
                  Condition:
                    StringEquals:
                      kms:ViaService: !Sub secretsmanager.${AWS::Region}.${AWS::URLSuffix}
                      kms:EncryptionContext:SecretARN: *SourceSecret
          - !Ref AWS::NoValue
        - !If
          - PollsInVpc
          - PolicyName: source-network
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: &PollerActions
                    - ec2:CreateNetworkInterface
                    - ec2:DeleteNetworkInterface
                    - ec2:DescribeNetworkInterfaces
                    - ec2:DescribeSecurityGroups
                    - ec2:DescribeSubnets
                    - ec2:DescribeVpcs
                  Resource: "*"
                - Effect: Deny
                  Action: *PollerActions
                  Resource: "*"
                  Condition:
                    "Null":
                      lambda:SourceFunctionArn: "false"
          - !Ref AWS::NoValue
        - !If
          - CanBisect
          - PolicyName: discarded-records
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: [s3:ListBucket, s3:PutObject]
                  Resource: [!GetAtt DiscardedRecords.Arn, !Sub "${DiscardedRecords.Arn}/*"]
                  # If the bucket is deleted, another account could take its name.
                  Condition:
                    StringEquals:
                      s3:ResourceAccount: !Ref AWS::AccountId
          - !Ref AWS::NoValue
        - !If
          - Publishes
          - &OutboxPolicy
            PolicyName: outbox
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: [sqs:SendMessage, sns:Publish]
                  Resource: !Split [",", !Ref PublishTo]
          - !Ref AWS::NoValue
        - !If
          - OnRds
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: rds-db:connect
                  Resource: !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:*/${InboxSchema}_consumer
          - !Ref AWS::NoValue
        - !If
          - InVpc
          - &NetworkPolicy
            PolicyName: network
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: &NetworkActions
                    - ec2:CreateNetworkInterface
                    - ec2:DeleteNetworkInterface
                    - ec2:DescribeNetworkInterfaces
                    - ec2:DescribeSubnets
                    - ec2:AssignPrivateIpAddresses
                    - ec2:UnassignPrivateIpAddresses
                  Resource: "*"
                # The Lambda service needs these permissions, but the function's code does not.
                - Effect: Deny
                  Action: *NetworkActions
                  Resource: "*"
                  Condition:
                    "Null":
                      lambda:SourceFunctionArn: "false"
          - !Ref AWS::NoValue
  PruneLogs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: 30
  PruneRole:
    Type: AWS::IAM::Role
    Metadata:
      Wildcards: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt PruneLogs.Arn
        - !If
          - AsksKinesis
          - PolicyName: kinesis
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: kinesis:DescribeStreamSummary
                  Resource: *SourceArn
          - !Ref AWS::NoValue
        - !If
          - OnRds
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: rds-db:connect
                  Resource: !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:*/${InboxSchema}_prune
          - !Ref AWS::NoValue
        - !If [InVpc, *NetworkPolicy, !Ref AWS::NoValue]
  MigrateLogs:
    Type: AWS::Logs::LogGroup
    # Retained, so that you can see why a migration failed after the rollback. The next attempt creates a new log group.
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      RetentionInDays: 30
  MigrateRole:
    Type: AWS::IAM::Role
    Metadata:
      Wildcards: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt MigrateLogs.Arn
        - !If
          - OwnerByIam
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: rds-db:connect
                  Resource: !Ref OwnerSecretArn
          - !Ref AWS::NoValue
        - !If
          - OwnerBySecret
          - PolicyName: secret
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: secretsmanager:GetSecretValue
                  Resource: !Ref OwnerSecretArn
                # Allows any KMS key, but only to decrypt this secret.
                - Effect: Allow
                  Action: kms:Decrypt
                  Resource: "*"
                  Condition:
                    StringEquals:
                      kms:ViaService: !Sub secretsmanager.${AWS::Region}.${AWS::URLSuffix}
                      kms:EncryptionContext:SecretARN: !Ref OwnerSecretArn
          - !Ref AWS::NoValue
        - !If [InVpc, *NetworkPolicy, !Ref AWS::NoValue]
  OperateLogs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: 30
  OperateRole:
    Type: AWS::IAM::Role
    Metadata:
      Wildcards: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt OperateLogs.Arn
        - !If [Publishes, *OutboxPolicy, !Ref AWS::NoValue]
        - !If
          - OnRds
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: rds-db:connect
                  Resource: !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:*/${InboxSchema}_prune
          - !Ref AWS::NoValue
        - !If [InVpc, *NetworkPolicy, !Ref AWS::NoValue]

  # Alarms. They select the inbox's metrics by the "function_name" dimension, so they work with any consumer name.

  # On a standard queue, this metric excludes messages that were received three times. FailuresAlarm and ConsumerErrorsAlarm cover those.
  # Source: Amazon SQS Developer Guide, "Available CloudWatch metrics".
  OldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: WatchesQueue
    Properties:
      AlarmDescription: >-
        The oldest message has been waiting too long. The consumer is paused or cannot keep up, or a FIFO message group is stuck. See
        "Messages wait too long" in docs/guide/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions:
        - Name: QueueName
          # An existing queue's name is the last part of the first ARN in SourceQueue.
          Value: !If [IsFifo, !GetAtt FifoQueue.QueueName, !If [IsStandard, !GetAtt Queue.QueueName, !Select [5, !Split [":", !Select [0, !Split [",", !Ref SourceQueue]]]]]]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 5
      Threshold: 900
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: &AlarmActions !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]
      OKActions: *AlarmActions
  # NumberOfMessagesSent would not work here, because it excludes messages that a redrive policy moves.
  DeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: WatchesDeadLetters
    Properties:
      AlarmDescription: >-
        There are messages in the dead-letter queue. If the consumer uses the default key, do not redrive them from the SQS console,
        because they could be processed twice. See "Messages in the DLQ" in docs/guide/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions:
        - Name: QueueName
          # An existing DLQ's name is the last part of the second ARN in SourceQueue.
          Value: !If [IsFifo, !GetAtt FifoDeadLetterQueue.QueueName, !If [IsStandard, !GetAtt DeadLetterQueue.QueueName, !Select [5, !Split [":", !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]]]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # Each counter has its own alarm, because a metric does not exist until it is first written, and a sum that includes it has no value.
  FailuresAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Messages are failing repeatedly. The consumer's log shows each message and the reason. With a long function timeout, this alarm
        stays in the ALARM state for hours and does not fire again for new failures during that time. See "Messages keep failing" in
        docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.failed
      Dimensions: &Consumer
        - Name: function_name
          Value: !Ref ConsumerFunction
      Statistic: Sum
      Period: 300
      EvaluationPeriods: !If
        - CallsSqs
        - !FindInMap [AlarmPeriods, !Ref FunctionTimeout, Growing]
        - !FindInMap [AlarmPeriods, !Ref FunctionTimeout, Even]
      DatapointsToAlarm: !If [CallsSqs, 2, 3]
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  PoisonAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The consumer received a message that can never be processed, or a call to another service has an unknown outcome and no check.
        Its log shows the message and the reason. See "Poison and mismatched messages" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.poison
      Dimensions: *Consumer
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  UnknownOutcomesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Replies to COMMIT have been getting lost for 15 minutes. The database or the network connection to it is unstable. See "Commits
        are not confirmed" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.unknown
      Dimensions: *Consumer
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 3
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  MismatchesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A message arrived with a known key but a different body. Either a producer is reusing IDs, or the key is not specific enough.
        See "Poison and mismatched messages" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.mismatches
      Dimensions: *Consumer
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  BoundaryViolationsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Messages are failing because of a bug in a handler. If the log contains HAPPENS AGAIN, each delivery repeats the handler's
        writes, so disable the event source mapping now. Writes can also be repeated if the consumer connects through a proxy. On Citus,
        the log may instead report that a setup script is missing. See "A handler breaks its transaction" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.boundary_violations
      Dimensions: *Consumer
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  WeakIdsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A producer is sending IDs that do not uniquely identify its events. Every such message is processed, even if the producer sent
        it twice. See "A producer sends weak IDs" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.weak_ids
      Dimensions: *Consumer
      Statistic: Sum
      Period: 3600
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  SharedNameAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Either another function uses this consumer's name, or this function's consumer name has changed. If two functions share a name,
        each skips the events that the other received first, and that work is never done. If the name has changed, the new name has no
        keys, so duplicates are processed again. See "Two functions under one name" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.shared_names
      Dimensions: *Consumer
      Statistic: Sum
      # The consumer checks at most every ten minutes, and only if it receives a batch, so one warning keeps the alarm active for a day.
      Period: 3600
      EvaluationPeriods: 24
      DatapointsToAlarm: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  OutageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The consumer cannot use the database, and its log shows why. Lambda keeps polling, and every attempt counts toward
        maxReceiveCount. If the outage could last an hour, disable the event source mapping. See "An outage" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.outages
      Dimensions: *Consumer
      Statistic: Sum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  ConsumerErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Entire invocations of the consumer are failing, because the database is unavailable or the function is timing out or crashing.
        For a stream or broker, this alarm also fires when failing records block the records behind them, for example after a bad
        release. See "Invocations fail" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions:
        - Name: FunctionName
          Value: !Ref ConsumerFunction
      Statistic: Sum
      Period: 300
      EvaluationPeriods: !FindInMap [AlarmPeriods, !Ref FunctionTimeout, Even]
      DatapointsToAlarm: 2
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # Lambda drops these invocations, so they appear in neither the consumer's log nor its own metrics.
  # Source: AWS Lambda Developer Guide, "Use Lambda recursive loop detection to prevent infinite loops".
  RecursionAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Lambda has detected a recursive loop and stopped invoking the consumer for that chain of messages. This happens after about 16
        invocations, and other messages in the same batch may fail too. Messages in the loop have a high count after Lineage= in their
        trace header. If the chain is intentional, run aws lambda put-function-recursion-config --function-name CONSUMER
        --recursive-loop Allow, and also set RecursiveLoop in your template. After that, nothing stops an infinite loop. See "Lambda has
        stopped a loop" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: RecursiveInvocationsDropped
      Dimensions:
        - Name: FunctionName
          Value: !Ref ConsumerFunction
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  # Missing data is breaching, because it means that no scheduled run has succeeded.
  OutboxAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: CallsSqs
    Properties:
      AlarmDescription: >-
        A message has been in the outbox for more than ten minutes, or no function is sending the outbox. See "Messages in the outbox"
        in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.outbox.oldest
      Dimensions:
        - Name: function_name
          Value: !Ref OperateFunction
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 2
      Threshold: 600
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # Missing data is breaching, so that the alarm also fires if the prune never runs. That takes 12 to 24 hours, because CloudWatch evaluates
  # older data points first. A new stack has no data points, so the alarm may fire once.
  PruneNotFinishedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        The prune function has not completed a run in the last 12 to 24 hours, or this is a new stack and it has not run yet. Its
        schedule may be disabled, its consumer name may be wrong, or it may be failing or falling behind. If it is running, its log
        shows the reason. See "The prune does not finish" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.prune.finished
      Dimensions:
        - Name: function_name
          Value: !Ref PruneFunction
      Statistic: Maximum
      Period: 21600
      EvaluationPeriods: 2
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions

  # Alarms for streams and brokers.
  # Source: AWS Lambda Developer Guide, "Types of metrics for Lambda functions".

  # The prune computes the metrics of the next two alarms from the inbox_parked table, so they keep their state between its runs.
  ParkedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsOtherSource
    Properties:
      AlarmDescription: >-
        Some records are parked and need manual attention. See "Records are parked or waiting" in docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.prune.parked_records
      Dimensions:
        - Name: function_name
          Value: !Ref PruneFunction
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: ignore
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # Keep the threshold above LAMBDA_INBOX_PARK_AFTER_S.
  WaitingRecordsAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsOtherSource
    Properties:
      AlarmDescription: >-
        A record has been waiting for more than 15 minutes without being processed or parked. See "Records are parked or waiting" in
        docs/guide/operating.md.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.prune.oldest_waiting_record
      Dimensions:
        - Name: function_name
          Value: !Ref PruneFunction
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 900
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: ignore
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # An empty poll publishes 0, and a stopped mapping publishes nothing. Only streams and provisioned Kafka mappings have this metric.
  MappingStoppedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: CanBisect
    Properties:
      AlarmDescription: >-
        Lambda has not polled the source for 30 minutes, or this is a new stack and polling has not started. Unread records are lost
        when the source's retention period ends. See "A mapping that has stopped" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: PolledEventCount
      Dimensions:
        - Name: EventSourceMappingUUID
          Value: !Ref ConsumerFunctionRecords
      Statistic: SampleCount
      Period: 300
      EvaluationPeriods: 6
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # MSK reports a group's lag even if it has no members, but only after its first committed offset. Adjust the threshold to your traffic.
  # Source: Amazon MSK Developer Guide, "Monitor consumer lags".
  GroupLagAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsMsk
    Properties:
      AlarmDescription: >-
        The consumer group has been more than 1000 records behind for 30 minutes, or has not read any records yet. See "A mapping that
        has stopped" in docs/guide/operating.md.
      Namespace: AWS/Kafka
      MetricName: SumOffsetLag
      Dimensions:
        # The cluster's name follows the first "/" in its ARN.
        - { Name: Cluster Name, Value: !Select [1, !Split ["/", !Sub "${SourceQueue}/"]] }
        - { Name: Consumer Group, Value: *Group }
        - { Name: Topic, Value: *Topic }
      Statistic: Minimum
      Period: 300
      EvaluationPeriods: 6
      Threshold: 1000
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # The alarm sums three metrics, because a broker's ARN does not include its engine, and either ActiveMQ instance may be active.
  # Source: Amazon MQ Developer Guide, "Available CloudWatch metrics".
  NoReaderAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsMq
    Properties:
      AlarmDescription: >-
        The broker's queue has had no consumer for 30 minutes. See "A mapping that has stopped" in docs/guide/operating.md.
      Metrics:
        - Id: readers
          Expression: SUM([rabbitmq, activemq1, activemq2])
        - Id: rabbitmq
          ReturnData: false
          MetricStat:
            Stat: Maximum
            Period: 300
            Metric:
              Namespace: AWS/AmazonMQ
              MetricName: ConsumerCount
              Dimensions:
                # The broker's name is at index 6 of its ARN.
                - { Name: Broker, Value: &Broker !Select [6, !Split [":", !Sub "${SourceQueue}::::::"]] }
                - { Name: VirtualHost, Value: !If [HasVirtualHost, *VirtualHost, /] }
                - { Name: Queue, Value: *BrokerQueue }
        - Id: activemq1
          ReturnData: false
          MetricStat:
            Stat: Maximum
            Period: 300
            Metric:
              Namespace: AWS/AmazonMQ
              MetricName: ConsumerCount
              Dimensions:
                - { Name: Broker, Value: !Join ["-", [*Broker, "1"]] }
                - { Name: Queue, Value: *BrokerQueue }
        - Id: activemq2
          ReturnData: false
          MetricStat:
            Stat: Maximum
            Period: 300
            Metric:
              Namespace: AWS/AmazonMQ
              MetricName: ConsumerCount
              Dimensions:
                - { Name: Broker, Value: !Join ["-", [*Broker, "2"]] }
                - { Name: Queue, Value: *BrokerQueue }
      EvaluationPeriods: 6
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # The threshold is in milliseconds.
  IteratorAgeAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsStream
    Properties:
      AlarmDescription: >-
        Records have been waiting for more than 15 minutes. They are lost if the stream's retention period ends before they are read.
        See "A stream falls behind" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: IteratorAge
      Dimensions:
        - Name: FunctionName
          Value: !Ref ConsumerFunction
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 5
      Threshold: 900000
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # Adjust the threshold to your traffic.
  OffsetLagAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: IsKafka
    Properties:
      AlarmDescription: >-
        The consumer has been more than 1000 records behind the topic for 15 minutes. See "A stream falls behind" in
        docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: OffsetLag
      Dimensions:
        - Name: FunctionName
          Value: !Ref ConsumerFunction
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 3
      Threshold: 1000
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  DiscardedRecordsAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: CanBisect
    Properties:
      AlarmDescription: >-
        Lambda discarded a record and saved it in the stack's S3 bucket. See "Discarded records" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: OnFailureDestinationDeliveredEventCount
      Dimensions:
        - Name: EventSourceMappingUUID
          Value: !Ref ConsumerFunctionRecords
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
  DroppedRecordsAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: CanBisect
    Properties:
      AlarmDescription: >-
        Lambda discarded a record and could not save it in the stack's S3 bucket. See "Dropped records" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: DroppedEventCount
      Dimensions:
        - Name: EventSourceMappingUUID
          Value: !Ref ConsumerFunctionRecords
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      # Dashboards are global, so the name includes the Region.
      DashboardName: !Sub ${AWS::StackName}-inbox-${AWS::Region}
      DashboardBody: !Sub
        - |
          {
            "widgets": [
              {
                "type": "metric", "x": 0, "y": 0, "width": 12, "height": 6,
                "properties": {
                  "title": "Throughput: messages processed", "region": "${AWS::Region}", "stat": "Sum", "period": 60,
                  "metrics": [["lambda-inbox", "lambda_inbox.inbox.processed", "function_name", "${ConsumerFunction}"]]
                }
              },
              {
                "type": "metric", "x": 12, "y": 0, "width": 12, "height": 6,
                "properties": {
                  "title": "Duplicates: effects that did not happen twice", "region": "${AWS::Region}", "stat": "Sum", "period": 60,
                  "metrics": [["lambda-inbox", "lambda_inbox.inbox.duplicates", "function_name", "${ConsumerFunction}"]]
                }
              },
              {
                "type": "metric", "x": 0, "y": 6, "width": 12, "height": 6,
                "properties": {
                  "title": "Failures", "region": "${AWS::Region}", "stat": "Sum", "period": 60,
                  "metrics": [
                    ["lambda-inbox", "lambda_inbox.inbox.failed", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.poison", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.unknown", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.mismatches", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.boundary_violations", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.outages", "function_name", "${ConsumerFunction}"],
                    ["AWS/Lambda", "Errors", "FunctionName", "${ConsumerFunction}"]
                  ]
                }
              },
              {
                "type": "metric", "x": 12, "y": 6, "width": 12, "height": 6,
                "properties": {
                  "title": "Busy: claims that waited in vain, and messages that came back untouched", "region": "${AWS::Region}", "stat": "Sum", "period": 60,
                  "metrics": [
                    ["lambda-inbox", "lambda_inbox.inbox.busy", "function_name", "${ConsumerFunction}"],
                    ["lambda-inbox", "lambda_inbox.inbox.not_started", "function_name", "${ConsumerFunction}"]
                  ]
                }
              },
              {
                "type": "metric", "x": 0, "y": 12, "width": 12, "height": 6,
                "properties": {
                  "title": "One message, and its claim: seconds", "region": "${AWS::Region}", "period": 60,
                  "metrics": [
                    ["lambda-inbox", "lambda_inbox.claim.duration", "function_name", "${ConsumerFunction}", {"stat": "p99"}],
                    ["lambda-inbox", "messaging.process.duration", "function_name", "${ConsumerFunction}", {"stat": "p50"}],
                    ["lambda-inbox", "messaging.process.duration", "function_name", "${ConsumerFunction}", {"stat": "p99"}]
                  ]
                }
              },
              {
                "type": "metric", "x": 12, "y": 12, "width": 12, "height": 6,
                "properties": {
                  "title": "${Source}", "region": "${AWS::Region}", "stat": "Maximum", "period": 60,
                  "metrics": [${SourceMetrics}]
                }
              },
              {
                "type": "metric", "x": 0, "y": 18, "width": 12, "height": 6,
                "properties": {
                  "title": "Oldest key: seconds", "region": "${AWS::Region}", "stat": "Maximum", "period": 3600,
                  "metrics": [["lambda-inbox", "lambda_inbox.prune.oldest_key", "function_name", "${PruneFunction}"]]
                }
              },
              {
                "type": "metric", "x": 12, "y": 18, "width": 12, "height": 6,
                "properties": {
                  "title": "Inbox rows: left, pruned, and whether the prune finished", "region": "${AWS::Region}", "period": 3600,
                  "metrics": [
                    ["lambda-inbox", "lambda_inbox.prune.rows_left", "function_name", "${PruneFunction}", {"stat": "Maximum"}],
                    ["lambda-inbox", "lambda_inbox.prune.rows", "function_name", "${PruneFunction}", {"stat": "Sum"}],
                    ["lambda-inbox", "lambda_inbox.prune.finished", "function_name", "${PruneFunction}", {"stat": "Minimum", "yAxis": "right"}]
                  ]
                }
              }
            ]
          }
        - Source: !If [IsSqs, Queue, "Source: how far behind, and parked records"]
          SourceMetrics: !If
            - IsSqs
            - !Sub
              - |
                ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", "${QueueName}"],
                ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", "${DeadLetterQueueName}"],
                ["AWS/SQS", "ApproximateAgeOfOldestMessage", "QueueName", "${QueueName}", {"yAxis": "right"}]
              # The same queue names as in OldestMessageAlarm and DeadLettersAlarm.
              - QueueName: !If [IsFifo, !GetAtt FifoQueue.QueueName, !If [IsStandard, !GetAtt Queue.QueueName, !Select [5, !Split [":", !Select [0, !Split [",", !Ref SourceQueue]]]]]]
                DeadLetterQueueName: !If
                  - HasDeadLetters
                  - !If [IsFifo, !GetAtt FifoDeadLetterQueue.QueueName, !If [IsStandard, !GetAtt DeadLetterQueue.QueueName, !Select [5, !Split [":", !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]]]
                  - none
            - !Sub |
              ["AWS/Lambda", "IteratorAge", "FunctionName", "${ConsumerFunction}"],
              ["AWS/Lambda", "OffsetLag", "FunctionName", "${ConsumerFunction}"],
              ["lambda-inbox", "lambda_inbox.prune.parked_records", "function_name", "${PruneFunction}", {"yAxis": "right"}],
              ["lambda-inbox", "lambda_inbox.inbox.parked", "function_name", "${ConsumerFunction}", {"stat": "Sum", "yAxis": "right"}]

Outputs:
  QueueArn:
    Condition: IsSqs
    Description: The queue's ARN, for use in producers' IAM policies
    Value: !If [IsFifo, !GetAtt FifoQueue.Arn, !If [IsStandard, !GetAtt Queue.Arn, !Select [0, !Split [",", !Ref SourceQueue]]]]
  DeadLetterQueueArn:
    Condition: HasDeadLetters
    Description: The ARN of the dead-letter queue
    Value: !If [IsFifo, !GetAtt FifoDeadLetterQueue.Arn, !If [IsStandard, !GetAtt DeadLetterQueue.Arn, !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]
  QueueUrl:
    Condition: IsSqs
    Description: The URL that producers send messages to
    Value: !If
      - MakesQueue
      - !If [IsFifo, !Ref FifoQueue, !Ref Queue]
      # Builds an existing queue's URL from the account and name in the first ARN of SourceQueue.
      - !Sub
        - https://sqs.${AWS::Region}.${AWS::URLSuffix}/${Account}/${Name}
        - Account: !Select [4, !Split [":", !Select [0, !Split [",", !Ref SourceQueue]]]]
          Name: !Select [5, !Split [":", !Select [0, !Split [",", !Ref SourceQueue]]]]
  DeadLetterQueueUrl:
    Condition: HasDeadLetters
    Description: The URL of the dead-letter queue
    Value: !If
      - MakesQueue
      - !If [IsFifo, !Ref FifoDeadLetterQueue, !Ref DeadLetterQueue]
      # Builds an existing DLQ's URL from the second ARN of SourceQueue.
      - !Sub
        - https://sqs.${AWS::Region}.${AWS::URLSuffix}/${Account}/${Name}
        - Account: !Select [4, !Split [":", !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]
          Name: !Select [5, !Split [":", !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]
  MissingAlarms:
    Condition: LacksQueueAlarms
    Description: The queue and its metrics are in another account, so create these alarms there. See docs/guide/deploying.md.
    Value: OldestMessageAlarm,DeadLettersAlarm
  DiscardedRecordsBucket:
    Condition: CanBisect
    Description: The bucket in which Lambda saves discarded records
    Value: !Ref DiscardedRecords
  ConsumerFunctionName:
    Description: The consumer function
    Value: !Ref ConsumerFunction
  PruneFunctionName:
    Description: The function that deletes old keys. To run it manually, use inboxctl prune.
    Value: !Ref PruneFunction
  MigrateFunctionName:
    Description: The function that creates and upgrades the tables. You can also invoke it manually.
    Value: !Ref MigrateFunction
  OperateFunctionName:
    Description: The function that runs inboxctl commands. With ReachesSqs, it also sends the outbox.
    Value: !Ref OperateFunction
  SchemaVersion:
    Description: The schema version of the inbox tables
    Value: !GetAtt Tables.VersionAfter
