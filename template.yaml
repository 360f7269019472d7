# A consumer with its inbox in Postgres: functions, roles, alarms, dashboard, and a new queue or the source that you have.
#
#   make deploy        see docs/reference/deployment.md
#
# For a project of your own, `init --tool sam` writes a much shorter template; see docs/guide/deploy-with-sam.md. After you change an
# alarm, a permission or a default here, run `make generate`.
#
# What must outlive this stack is in database.yaml, or yours. Logical ids never change: a renamed one would make a second queue
# or mapping beside the first.
#
# For X-Ray, add Tracing: Active to the Globals, and AWSXRayDaemonWriteAccess to each role. A PermissionsBoundary goes into each role
# and each ScheduleV2. For a key of your own, give the queues a KmsMasterKeyId instead of SqsManagedSseEnabled. If a source has such a
# key, the roles of consumer and operate need kms:Decrypt on it, and for a queue they and its producers kms:GenerateDataKey too.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A Lambda consumer that writes each message to Postgres exactly once

Metadata:
  cfn-lint:
    config:
      # Both look at defaults, and an empty default is how a parameter here says "none".
      ignore_checks: [W1030, W1033]
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: { default: Consumer }
        Parameters: [SourceQueue, FunctionTimeout, BatchSize, MaximumConcurrency, ProvisionedPollers, Architecture, Runtime]
      - Label: { default: "Database and network: outputs of database.yaml, or yours" }
        Parameters: [Database, OwnerSecretArn, SubnetIds, SecurityGroupId, DatabaseUrl, InboxSchema]
      - Label: { default: Other services }
        Parameters: [ReachesSqs, PoisonRetrySeconds, PublishTo, AlarmTopicArn]

Parameters:
  # A queue of another account must be in this region, and let the roles of consumer and operate in. Options of other sources:
  #   retention  how long it can deliver a record again. With ask, the prune asks Kinesis, and needs a way there.
  #   from       in seconds since 1970.
  #   group      STACK-TOPIC by default. Only one mapping can have it.
  #   secret     for SCRAM-512, unless login names another way. Without one, Lambda logs in to MSK by IAM.
  #   network    from where Lambda reaches the private brokers of your own Kafka, which needs this or a secret.
  # docs/guide/deploying.md says what a broker's network needs, and which changes need a new mapping.
  # We do not use Kafka's queue mode. It gives a record up after five deliveries, so a short outage would lose records.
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
      by a comma. For Kinesis, DynamoDB, Kafka and Amazon MQ, see docs/reference/deployment.md, "Another source".
    ConstraintDescription: >-
      must be standard, fifo, or the ARNs of one or two queues, separated by a comma without a space; or another source with its options
      in the order shown in docs/reference/deployment.md, "Another source", such as STREAM_ARN,retention=7d or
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
    MinValue: 1
    MaxValue: 10000
    Default: 10
    Description: The maximum number of messages per invocation. A FIFO queue allows up to 10, unless you set ProvisionedPollers.
    ConstraintDescription: must be from 1 to 10000
  MaximumConcurrency:
    Type: Number
    MinValue: 2
    MaxValue: 1000
    Default: 10
    Description: >-
      The maximum number of concurrent invocations for SQS. Other sources can run one per shard. Each invocation uses two database
      connections.
    ConstraintDescription: >-
      must be from 2 to 1000, the range that Lambda allows; to process one message at a time, use a FIFO queue with a single message
      group
  # A rule can neither compare numbers nor look into SourceQueue, so only Lambda refuses more than 2000 for Kafka.
  ProvisionedPollers:
    Type: Number
    MinValue: 0
    MaxValue: 10000
    Default: 0
    Description: >-
      The maximum number of pollers in Lambda's provisioned mode, or 0 for the default mode. MaximumConcurrency does not apply in
      provisioned mode. For SQS, each poller runs up to ten invocations, and you always pay for at least two pollers. For Kafka, the
      maximum is 2000, each poller runs up to five invocations, and you always pay for at least one event poller unit. To disable
      provisioned mode later, see docs/reference/deployment.md.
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
    Description: The consumer's runtime. If you change the default, you must supply your own code. See docs/guide/node-and-python.md.

  Database:
    Type: String
    Default: ""
    AllowedPattern: ^([A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*(:[0-9]+)?(/[a-z][a-z0-9_]{0,62})?(,[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*)?)?$
    Description: >-
      The endpoint of an RDS instance or cluster. Append :port/database unless they are 5432 and inbox. To connect the consumer through
      RDS Proxy, append a comma and the proxy's endpoint. Remove that endpoint again before you delete the proxy.
    ConstraintDescription: must be host, host:port or host:port/database, with or without a comma and a proxy's host
  # The secret is JSON with username and password. An owner of the schema needs no CREATE on the database. Before PostgreSQL 16,
  # CREATEROLE will do in place of the master user. From 15 on, the example's tables need CREATE on the schema public.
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
      an outage of half a day. If they cannot, the outbox is never sent and the stack cannot redrive messages.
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
    AllowedPattern: ^(arn:aws[a-z-]*:sns:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+)?$
    Description: The SNS topic that the alarms notify. Without a topic, alarms are only visible in CloudWatch.
    ConstraintDescription: must be the ARN of an SNS topic

Rules:
  FifoHasSmallBatches:
    RuleCondition: !And [!Equals [!Ref SourceQueue, fifo], !Equals [!Ref ProvisionedPollers, "0"]]
    Assertions:
      - Assert:
          # It has no short form.
          Fn::Contains: [["1", "2", "3", "4", "5", "6", "7", "8", "9", "10"], !Ref BatchSize]
        AssertDescription: >-
          A FIFO queue delivers 10 messages at most per batch. Set BatchSize to a value from 1 to 10, or set ProvisionedPollers.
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
  # The functions would reach no database elsewhere. We assume that a rule may use AWS::Region, because cfn-lint accepts it.
  KnownRegion:
    RuleCondition: !Not [!Equals [!Ref Database, ""]]
    Assertions:
      - Assert:
          # It has no short form.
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
  # By the function's timeout: six times that, at least three minutes, and ten seconds for the window in which the poller gathers a
  # batch. CloudFormation cannot multiply.
  # Source: AWS Lambda Developer Guide, "Creating and configuring an Amazon SQS event source mapping".
  VisibilityTimeout:
    "10": { Seconds: 190 }
    "30": { Seconds: 190 }
    "60": { Seconds: 370 }
    "120": { Seconds: 730 }
    "300": { Seconds: 1810 }
    "900": { Seconds: 5410 }
    "1800": { Seconds: 10810 }
  # By the function's timeout: how many periods of five minutes an alarm looks back. A message that fails alone fails once in each
  # visibility timeout, so they cover three of those. If each pause is longer than the one before, half an hour at least.
  # If a queue of yours has a longer visibility timeout, raise these, or no alarm may see such a message.
  AlarmPeriods:
    "10": { Even: 3, Growing: 6 }
    "30": { Even: 3, Growing: 6 }
    "60": { Even: 4, Growing: 6 }
    "120": { Even: 8, Growing: 8 }
    "300": { Even: 19, Growing: 19 }
    "900": { Even: 55, Growing: 55 }
    "1800": { Even: 109, Growing: 109 }

Conditions:
  IsStandard: !Equals [!Select [0, !Split [",", !Ref SourceQueue]], standard]
  IsFifo: !Equals [!Ref SourceQueue, fifo]
  MakesQueue: !Or [!Condition IsStandard, !Condition IsFifo]
  IsSqs: !Or [!Condition MakesQueue, !Equals [&Service !Select [2, !Split [":", !Sub "${SourceQueue}::"]], sqs]]
  # The second ARN; empty if there is only one.
  HasDeadLetters: !Or
    - !Condition MakesQueue
    - !And [!Condition IsSqs, !Not [!Equals [!Select [1, !Split [",", !Sub "${SourceQueue},"]], ""]]]
  # A queue's metrics are in its own account. An alarm here would always say OK.
  WatchesQueue: !Or
    - !Condition MakesQueue
    - !And [!Condition IsSqs, !Equals [!Select [4, !Split [":", !Sub "${SourceQueue}::::"]], !Ref AWS::AccountId]]
  WatchesDeadLetters: !And [!Condition WatchesQueue, !Condition HasDeadLetters]
  LacksQueueAlarms: !And [!Condition IsSqs, !Not [!Condition WatchesQueue]]
  IsProvisioned: !Not [!Equals [!Ref ProvisionedPollers, 0]]
  HasSmallBatches: !Or [!Equals [!Ref BatchSize, 1], !Equals [!Ref BatchSize, 2], !Equals [!Ref BatchSize, 3], !Equals [!Ref BatchSize, 4], !Equals [!Ref BatchSize, 5], !Equals [!Ref BatchSize, 6], !Equals [!Ref BatchSize, 7], !Equals [!Ref BatchSize, 8], !Equals [!Ref BatchSize, 9], !Equals [!Ref BatchSize, 10]]
  HasUrl: !Not [!Equals [!Ref DatabaseUrl, ""]]
  OnRds: !Not [!Condition HasUrl]
  OwnerByIam: !And [!Condition OnRds, !Equals [!Select [2, !Split [":", !Sub "${OwnerSecretArn}::"]], rds-db]]
  OwnerBySecret: !And [!Condition OnRds, !Not [!Condition OwnerByIam]]
  # The second host; empty if there is only one.
  HasProxy: !Not [!Equals [!Select [1, !Split [",", !Sub "${Database},"]], ""]]
  InVpc: !Not [!Equals [!Ref SubnetIds, ""]]
  CallsSqs: !Equals [!Ref ReachesSqs, "true"]
  CallsItsQueue: !And [!Condition CallsSqs, !Condition IsSqs]
  RetriesPoison: !And [!Condition CallsItsQueue, !Not [!Equals [!Ref PoisonRetrySeconds, "0"]]]
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  HasAlarmTopic: !Not [!Equals [!Ref AlarmTopicArn, ""]]

  # Other sources. To read an option of SourceQueue, we append ",name=default", and take what follows the first ",name=".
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
  # Queues, if you have none. Two pairs, because a queue cannot become a FIFO queue. Whatever becomes of the stack, their messages
  # stay. Each names its MaximumMessageSize, because CloudFormation may otherwise lower it to 256 KiB in an update.

  Queue:
    Type: AWS::SQS::Queue
    Condition: IsStandard
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VisibilityTimeout: !FindInMap [VisibilityTimeout, !Ref FunctionTimeout, Seconds]
      MessageRetentionPeriod: 345600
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
      MessageRetentionPeriod: 1209600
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
      MessageRetentionPeriod: 345600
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
      MessageRetentionPeriod: 1209600
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true

  # The consumer.

  ConsumerFunction:
    Type: AWS::Serverless::Function
    # No message before there are tables.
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
          # Add your own variables here.
          # A message that hangs leaves the others a way.
          LAMBDA_INBOX_CONNECTIONS: "2"
          # Lambda polls at full speed in an outage too. Only longer pauses save receives.
          LAMBDA_INBOX_RETRY_PAUSE_MAX_S: !If [CallsItsQueue, "3600", !Ref AWS::NoValue]
          LAMBDA_INBOX_POISON_RETRY_S: !If [RetriesPoison, !Ref PoisonRetrySeconds, !Ref AWS::NoValue]
          # A record that fails holds up its shard or queue for so long. Keep it below what MaximumRetryAttempts lasts.
          LAMBDA_INBOX_PARK_AFTER_S: !If [IsOtherSource, "300", !Ref AWS::NoValue]
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue]
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: !If [HasProxy, !Select [1, !Split [",", !Sub "${Database},"]], &Host !If [OnRds, !Select [0, !Split [":", !Select [0, !Split ["/", !Select [0, !Split [",", !Ref Database]]]]]], !Ref AWS::NoValue]]
          # A proxy always listens at this one.
          LAMBDA_INBOX_DB_PORT: !If [HasProxy, "5432", &Port !If [OnRds, !Select [1, !Split [":", !Sub ["${Host}:5432", { Host: !Select [0, !Split ["/", !Select [0, !Split [",", !Ref Database]]]] }]]], !Ref AWS::NoValue]]
          LAMBDA_INBOX_DB_NAME: &Name !If [OnRds, !Select [1, !Split ["/", !Sub ["${Address}/inbox", { Address: !Select [0, !Split [",", !Ref Database]] }]]], !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_POOLED: !If [HasProxy, "on", "off"]
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments
  # The mappings are no Events of the function, because those cannot have a condition.
  ConsumerFunctionMessages:
    Type: AWS::Lambda::EventSourceMapping
    Condition: IsSqs
    Properties:
      FunctionName: !Ref ConsumerFunction
      EventSourceArn: &QueueArn !If [IsFifo, !GetAtt FifoQueue.Arn, !If [IsStandard, !GetAtt Queue.Arn, !Select [0, !Split [",", !Ref SourceQueue]]]]
      BatchSize: !Ref BatchSize
      # More than ten messages need one.
      MaximumBatchingWindowInSeconds: !If [HasSmallBatches, !Ref AWS::NoValue, 1]
      # Without it Lambda does not read the response, and deletes what failed.
      FunctionResponseTypes: [ReportBatchItemFailures]
      # Lambda refuses both together.
      ScalingConfig: !If [IsProvisioned, !Ref AWS::NoValue, { MaximumConcurrency: !Ref MaximumConcurrency }]
      ProvisionedPollerConfig: !If [IsProvisioned, { MinimumPollers: 2, MaximumPollers: !Ref ProvisionedPollers }, !Ref AWS::NoValue]
  ConsumerFunctionRecords:
    Type: AWS::Lambda::EventSourceMapping
    Condition: IsOtherSource
    Properties:
      FunctionName: !Ref ConsumerFunction
      EventSourceArn: !If [IsOwnKafka, !Ref AWS::NoValue, &SourceArn !Select [0, !Split [",", !Ref SourceQueue]]]
      SelfManagedEventSource: !If
        - IsOwnKafka
        - Endpoints:
            KafkaBootstrapServers: !Split [",", !Select [0, !Split [",topic=", !Ref SourceQueue]]]
        - !Ref AWS::NoValue
      Topics: !If [IsKafka, [*Topic], !Ref AWS::NoValue]
      Queues: !If [IsMq, [&BrokerQueue !Select [0, !Split [",", !Select [1, !Split [",queue=", !Sub "${SourceQueue},queue="]]]]], !Ref AWS::NoValue]
      # Lambda's own name for the group is not known before, so no policy could name it.
      AmazonManagedKafkaEventSourceConfig: !If [IsMsk, { ConsumerGroupId: &Group !If [HasGroupOption, *GroupOption, !Join ["-", [!Ref AWS::StackName, *Topic]]] }, !Ref AWS::NoValue]
      SelfManagedKafkaEventSourceConfig: !If [IsOwnKafka, { ConsumerGroupId: *Group }, !Ref AWS::NoValue]
      SourceAccessConfigurations: !If
        - HasSourceAccess
        - - !If
            - HasSourceSecret
            - Type: !If [IsMq, BASIC_AUTH, !Select [0, !Split [",", !Select [1, !Split [",login=", !Sub "${SourceQueue},login=SASL_SCRAM_512_AUTH"]]]]]
              URI: *SourceSecret
            - !Ref AWS::NoValue
          - !If [HasVirtualHost, { Type: VIRTUAL_HOST, URI: *VirtualHost }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SUBNET, URI: !Join [":", [subnet, !Select [0, *BrokerNetwork]]] }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SUBNET, URI: !Join [":", [subnet, !Select [1, *BrokerNetwork]]] }, !Ref AWS::NoValue]
          - !If [HasNetworkOption, { Type: VPC_SECURITY_GROUP, URI: !Join [":", [security_group, !Select [2, *BrokerNetwork]]] }, !Ref AWS::NoValue]
        - !Ref AWS::NoValue
      BatchSize: !Ref BatchSize
      # LATEST can skip records while the mapping is created or updated.
      StartingPosition: !If [IsMq, !Ref AWS::NoValue, !If [HasStartTime, AT_TIMESTAMP, TRIM_HORIZON]]
      StartingPositionTimestamp: !If [HasStartTime, *StartTime, !Ref AWS::NoValue]
      ProvisionedPollerConfig: !If [IsProvisionedKafka, { MinimumPollers: 1, MaximumPollers: !Ref ProvisionedPollers }, !Ref AWS::NoValue]
      # These four are for a record that kills the process before the inbox can park it. Without bisecting, a limit or a destination would discard whole batches.
      BisectBatchOnFunctionError: !If [CanBisect, true, !Ref AWS::NoValue]
      # AWS names no pause between retries. At one a second, these outlast parking and a failover. Slow ones can take days.
      MaximumRetryAttempts: !If [CanBisect, 1000, !Ref AWS::NoValue]
      # A record that expires reaches no bucket, so give it up after 23 of DynamoDB's 24 hours. Other sources can keep records longer.
      # A new mapping gives up the oldest hour of a stream in this way too.
      MaximumRecordAgeInSeconds: !If [IsDynamoDb, 82800, !Ref AWS::NoValue]
      DestinationConfig: !If [CanBisect, { OnFailure: { Destination: !GetAtt DiscardedRecords.Arn } }, !Ref AWS::NoValue]
      MetricsConfig: !If [CanBisect, { Metrics: [EventCount] }, !Ref AWS::NoValue]
  # Of all destinations of a stream, only S3 gets the records themselves.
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
  ConsumerLogs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: 30
  ConsumerRole:
    Type: AWS::IAM::Role
    Metadata:
      # A test demands a reason for every "*".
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
                # Lambda needs these, the function does not.
                - Effect: Deny
                  Action: *NetworkActions
                  Resource: "*"
                  Condition:
                    "Null":
                      lambda:SourceFunctionArn: "false"
          - !Ref AWS::NoValue

  # Old keys.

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
          LAMBDA_INBOX_RETENTION: &KeyRetention !Select [0, !Split [",", !Select [1, !Split [",keys=", !Sub "${SourceQueue},keys=28d"]]]]
          # How long messages can come back at most: 4 days in a FIFO queue of this stack, and then 14 as dead letters, whose clock
          # starts over. All of that counts for a message that was processed at once, because its delete may have been lost.
          LAMBDA_INBOX_QUEUE_RETENTION: !If [IsSqs, 18d, !Ref AWS::NoValue]
          LAMBDA_INBOX_SOURCE_RETENTION: !If [DeclaresRetention, *SourceRetention, !Ref AWS::NoValue]
          LAMBDA_INBOX_STREAMS: !If [NamesStream, *SourceArn, !Ref AWS::NoValue]
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: *Host
          LAMBDA_INBOX_DB_PORT: *Port
          LAMBDA_INBOX_DB_NAME: *Name
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]
      # The next run is the retry. Lambda would run a failed call twice more, whatever the schedule's RetryPolicy says.
      EventInvokeConfig:
        MaximumEventAgeInSeconds: 3600
        MaximumRetryAttempts: 0
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            # At least every twelve hours, or PruneNotFinishedAlarm rings.
            ScheduleExpression: rate(1 hour)
            # SAM's own name is the same in every stack, of which an account takes one.
            OmitName: true
            RetryPolicy:
              MaximumEventAgeInSeconds: 3600
              MaximumRetryAttempts: 2
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: lambda-inbox-prune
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

  # It does what people ask for by hand: inboxctl calls it, because it can reach the database. With a way to SQS it also sends
  # what is in the outbox.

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
          # To say whether keys are older than they should be.
          LAMBDA_INBOX_RETENTION: *KeyRetention
          DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_HOST: *Host
          LAMBDA_INBOX_DB_PORT: *Port
          LAMBDA_INBOX_DB_NAME: *Name
          # It reads and forgets keys, and sends the outbox, which the prune's role may.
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
        - !If
          - CallsItsQueue
          - PolicyName: queues
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - !If
                  - HasDeadLetters
                  - Effect: Allow
                    Action:
                      - sqs:ReceiveMessage
                      - sqs:DeleteMessage
                      - sqs:ChangeMessageVisibility
                      - sqs:GetQueueAttributes
                      - sqs:GetQueueUrl
                    Resource: !If [IsFifo, !GetAtt FifoDeadLetterQueue.Arn, !If [IsStandard, !GetAtt DeadLetterQueue.Arn, !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]
                  - !Ref AWS::NoValue
                - Effect: Allow
                  Action: [sqs:SendMessage, sqs:GetQueueUrl]
                  Resource: *QueueArn
          - !Ref AWS::NoValue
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

  # The tables, and the database roles of consumer and prune: made and upgraded by every deployment that brings
  # a new build. The consumer's own tables too, which its binary knows.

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
          LAMBDA_INBOX_DB_USER: !If [OwnerByIam, !Select [1, !Split ["/", !Sub "${OwnerSecretArn}/"]], !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OwnerByIam, iam, !Ref AWS::NoValue]
          LAMBDA_INBOX_CONSUMER_ROLES: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_ROLE: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          # Behind a proxy a consumer can set no timeouts for its session; the role has them.
          LAMBDA_INBOX_CONSUMER_POOLED: !If [HasProxy, !Sub "${FunctionTimeout}s", "off"]
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments-migrate
  # To delete the tables, run DROP SCHEMA lambda_inbox CASCADE, or what InboxSchema says.
  Tables:
    Type: Custom::LambdaInboxTables
    Metadata:
      # LocalStack rejects !Ref for the function's version, and cfn-lint doesn't know that SAM also resolves it in !Sub.
      cfn-lint: { config: { ignore_checks: [E1019] } }
    # The function does nothing on a deletion. If it cannot start, it could not say that either.
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt MigrateFunction.Arn
      ServiceTimeout: 600
      # A new build of the function makes CloudFormation call it again.
      Build: !Sub "${MigrateFunction.Version}"
      # Another database has no tables yet: a change here has them made before the consumer goes there. Not DatabaseUrl, whose
      # password everybody would see who may see the stack.
      Database: [!Ref Database, !Ref InboxSchema]
      # The consumer's role differs where it comes through a proxy.
      Pooled: !If [HasProxy, !Ref FunctionTimeout, "off"]
  MigrateLogs:
    Type: AWS::Logs::LogGroup
    # A rollback must leave the log that says why the migration failed. The next attempt's group gets another name.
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
                # Whatever key the secret is encrypted under, for nothing but that secret.
                - Effect: Allow
                  Action: kms:Decrypt
                  Resource: "*"
                  Condition:
                    StringEquals:
                      kms:ViaService: !Sub secretsmanager.${AWS::Region}.${AWS::URLSuffix}
                      kms:EncryptionContext:SecretARN: !Ref OwnerSecretArn
          - !Ref AWS::NoValue
        - !If [InVpc, *NetworkPolicy, !Ref AWS::NoValue]

  # Alarms. All metrics of the inbox have the dimension "function_name", whatever the consumer is called.

  # On a standard queue the metric leaves out messages that were received three times. FailuresAlarm and ConsumerErrorsAlarm see those.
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
          Value: !If [IsFifo, !GetAtt FifoQueue.QueueName, !If [IsStandard, !GetAtt Queue.QueueName, !Select [5, !Split [":", !Select [0, !Split [",", !Ref SourceQueue]]]]]]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 5
      Threshold: 900
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: &AlarmActions !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]
      OKActions: *AlarmActions
  # Not NumberOfMessagesSent: it does not count what a redrive policy moves.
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
          Value: !If [IsFifo, !GetAtt FifoDeadLetterQueue.QueueName, !If [IsStandard, !GetAtt DeadLetterQueue.QueueName, !Select [5, !Split [":", !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]]]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions
  # One for each counter, and no sum of them: a counter that has never counted anything is no metric yet, and
  # a sum with it has no value.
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
        The consumer received a message that can never be processed. Its log shows the message and the reason. See "Poison and
        mismatched messages" in docs/guide/operating.md.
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
      # A process asks only every ten minutes, and only if it gets a batch. So one warning keeps the alarm on for a day.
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
  # The consumer does not run, so neither its log nor its own metrics show this.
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
  # Missing data counts: then no run gets through.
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
  # Half a day to a day without a run that finished: it fails, is refused, does not keep up, or does not run at
  # all, which is why missing data counts. CloudWatch looks at older points before it counts missing ones, hence
  # the range; and right after creation, with no points at all, it may ring once.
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

  # Alarms of the other sources.
  # Source: AWS Lambda Developer Guide, "Types of metrics for Lambda functions".

  # The prune reads the table inbox_parked for these two. They keep their state until its next run.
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
  # An empty poll publishes 0, and a mapping that has stopped publishes nothing. Only these mappings have the metric.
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
  # The cluster reports the lag of a group without members too, but not before the group has an offset. Fit the threshold to your traffic.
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
  # A broker's ARN does not name its engine, and either instance of ActiveMQ may be the active one. So we add up all three.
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
  # In milliseconds.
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
  # Fit the threshold to your traffic.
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
      # All regions of an account share their dashboards.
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
    Description: The function that runs inboxctl commands. With ReachesSqs, it also sends the outbox and redrives messages.
    Value: !Ref OperateFunction
  SchemaVersion:
    Description: The schema version of the inbox tables
    Value: !GetAtt Tables.VersionAfter
