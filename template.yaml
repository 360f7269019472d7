# An SQS consumer that writes each message to Postgres exactly once.
#
#   Queue --> ConsumerFunction --> Postgres      PruneFunction     deletes old keys every hour
#     |                                          MigrateFunction   creates and upgrades the tables
#     +--> DeadLetterQueue                       OperateFunction   runs inboxctl's commands, and sends the outbox
#
# Deploy it with `make deploy ARGS="AlarmTopicArn=arn:aws:sns:..."`, which also creates the database from database.yaml.
# docs/guide/deploying.md#the-full-template explains how to use your own consumer or database, and how to delete everything.
# For a project of your own, or for a stream or broker, run `inboxctl init`.
#
# The queues and functions come first. Logs, roles, alarms, the dashboard and the parameters follow.
# Never rename a logical ID, because CloudFormation would create a second queue or mapping.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A Lambda consumer that writes each message to Postgres exactly once

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    Architectures: [!Ref Architecture]
    MemorySize: 256
    LoggingConfig:
      LogFormat: JSON
      ApplicationLogLevel: INFO
    VpcConfig: !If
      - InVpc
      - SubnetIds: !Split [",", !Ref SubnetIds]
        SecurityGroupIds: [!Ref SecurityGroupId]
      - !Ref AWS::NoValue
    Environment:
      Variables:
        LAMBDA_INBOX_SCHEMA: !Ref InboxSchema
        DATABASE_URL: !If [HasUrl, !Ref DatabaseUrl, !Ref AWS::NoValue]
        # Database is "host[:port][/name][,proxy]". Appending the default before a split makes a part optional.
        LAMBDA_INBOX_DB_HOST: &Host !If
          - OnRds
          - !Select [0, !Split [":", &HostAndPort !Select [0, !Split ["/", &Address !Select [0, !Split [",", !Ref Database]]]]]]
          - !Ref AWS::NoValue
        LAMBDA_INBOX_DB_PORT: &Port !If [OnRds, !Select [1, !Split [":", !Sub ["${Host}:5432", { Host: *HostAndPort }]]], !Ref AWS::NoValue]
        LAMBDA_INBOX_DB_NAME: !If [OnRds, !Select [1, !Split ["/", !Sub ["${Address}/inbox", { Address: *Address }]]], !Ref AWS::NoValue]
        LAMBDA_INBOX_DB_AUTH: !If [OnRds, iam, !Ref AWS::NoValue]

Resources:
  # The consumer runs the handler, and stores each message's key in the same transaction.
  ConsumerFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables # The tables must exist before the first message arrives.
    Properties:
      CodeUri: .
      Runtime: !Ref Runtime
      Handler: index.handler
      Timeout: !Ref FunctionTimeout
      Role: !GetAtt ConsumerRole.Arn
      LoggingConfig:
        LogGroup: !Ref ConsumerLogs
      Environment:
        Variables:
          # Declares the mapping's ReportBatchItemFailures. Without it, the function processes no message.
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on"
          # Stores handlers' errors for 30 days, so that inboxctl can say why a message is in the DLQ.
          LAMBDA_INBOX_FAILURE_LOG: "on"
          # Lets `inboxctl verify` send a test message, which never reaches the handler.
          LAMBDA_INBOX_PROBES: "on"
          # Enables backoff. Lambda keeps polling during an outage, so messages would otherwise soon reach maxReceiveCount.
          LAMBDA_INBOX_RETRY_PAUSE_MAX_S: !If [CallsSqs, "3600", !Ref AWS::NoValue]
          LAMBDA_INBOX_POISON_RETRY_S: !If [RetriesPoison, !Ref PoisonRetrySeconds, !Ref AWS::NoValue]
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          # Only the consumer uses RDS Proxy, which always listens on 5432.
          LAMBDA_INBOX_DB_HOST: !If [HasProxy, &Proxy !Select [1, !Split [",", !Sub "${Database},"]], *Host]
          LAMBDA_INBOX_DB_PORT: !If [HasProxy, "5432", *Port]
          LAMBDA_INBOX_DB_POOLED: !If [HasProxy, "on", "off"]
          # Add your own variables here.
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments

  ConsumerFunctionMessages:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      FunctionName: !Ref ConsumerFunction
      EventSourceArn: &QueueArn !If
        - IsFifo
        - !GetAtt FifoQueue.Arn
        - !If [IsStandard, !GetAtt Queue.Arn, &GivenQueue !Select [0, !Split [",", !Ref SourceQueue]]]
      # Keep this together with LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES, or Lambda deletes the failed messages.
      FunctionResponseTypes: [ReportBatchItemFailures]
      BatchSize: !If [HasBatchSize, !Ref BatchSize, !If [ReadsFifo, 1, 10]]
      MaximumBatchingWindowInSeconds: !If [NeedsWindow, 1, !Ref AWS::NoValue]
      # Lambda does not allow MaximumConcurrency in provisioned mode.
      ScalingConfig: !If [IsProvisioned, !Ref AWS::NoValue, { MaximumConcurrency: !Ref MaximumConcurrency }]
      ProvisionedPollerConfig: !If [IsProvisioned, { MinimumPollers: 2, MaximumPollers: !Ref ProvisionedPollers }, !Ref AWS::NoValue]

  # The stack creates the standard pair of queues, the FIFO pair or neither, and retains them if it is deleted.
  Queue:
    Type: AWS::SQS::Queue
    Condition: IsStandard
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VisibilityTimeout: !FindInMap [ByTimeout, !Ref FunctionTimeout, VisibilityTimeout]
      MessageRetentionPeriod: 345600 # 4 days
      MaximumMessageSize: 1048576 # CloudFormation may otherwise lower it to 256 KiB in an update.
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
      VisibilityTimeout: !FindInMap [FifoByTimeout, !Ref FunctionTimeout, VisibilityTimeout]
      MessageRetentionPeriod: 1209600 # 14 days, because messages wait behind a failing one. Lowering it deletes older messages.
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt FifoDeadLetterQueue.Arn
        maxReceiveCount: !If [KeepsOrder, !FindInMap [FifoByTimeout, !Ref FunctionTimeout, Receives], 22]

  FifoDeadLetterQueue:
    Type: AWS::SQS::Queue
    Condition: IsFifo
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      MessageRetentionPeriod: !If [HasShortDlqRetention, 864000, 1209600]
      MaximumMessageSize: 1048576
      SqsManagedSseEnabled: true

  # The console's redrive gives each message a new ID, which is this consumer's key, so a committed message would be processed
  # again. `inboxctl redrive` keeps the key. A queue has only one policy, so add your own statements here.
  DeadLetterQueuePolicy:
    Type: AWS::SQS::QueuePolicy
    Condition: MakesQueue
    Properties:
      Queues: [&OwnDlqUrl !If [IsFifo, !Ref FifoDeadLetterQueue, !Ref DeadLetterQueue]]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: UseInboxctlRedrive
            Effect: Deny
            Principal: "*"
            Action: sqs:StartMessageMoveTask
            Resource: !If [IsFifo, !GetAtt FifoDeadLetterQueue.Arn, !GetAtt DeadLetterQueue.Arn]

  # The prune deletes expired keys, failure log entries after 30 days, and sent outbox messages after 7 days.
  PruneFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: .
      Timeout: 300
      Role: !GetAtt PruneRole.Arn
      LoggingConfig:
        LogGroup: !Ref PruneLogs
      Environment:
        Variables:
          LAMBDA_INBOX_RETENTION: &KeyRetention !If [HasKeyRetention, !Sub "${KeyRetentionDays}d", !If [ReadsFifo, 42d, 28d]]
          # A message's time in the queue plus its time in the DLQ. The prune refuses to run if keys are kept for less time.
          # An existing queue's retention is unknown here, so the KeysOutliveOtherQueues rule requires 28 days.
          LAMBDA_INBOX_SOURCE_RETENTION: !If [ReadsFifo, 28d, !If [HasShortDlqRetention, 14d, 18d]]
          # If another deployment uses this schema too, list this stack's consumers instead.
          LAMBDA_INBOX_PRUNE_CONSUMERS: "*"
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
      # The next scheduled run serves as the retry. By default, Lambda retries twice, regardless of the schedule's RetryPolicy.
      EventInvokeConfig: { MaximumEventAgeInSeconds: 3600, MaximumRetryAttempts: 0 }
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            ScheduleExpression: rate(1 hour) # At least every 12 hours, or PruneNotFinishedAlarm fires.
            OmitName: true # SAM's default name is the same in every stack, so a second stack would fail to deploy.
            RetryPolicy: { MaximumEventAgeInSeconds: 3600, MaximumRetryAttempts: 2 }
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: lambda-inbox-prune

  # The migration creates and upgrades the inbox's tables, the consumer's own tables and the database roles.
  MigrateFunction:
    Type: AWS::Serverless::Function
    Properties:
      Description: Creates and upgrades the tables and the database roles
      AutoPublishAlias: live # Publishes a version for each new build.
      CodeUri: .
      Timeout: 300
      Role: !GetAtt MigrateRole.Arn
      LoggingConfig:
        LogGroup: !Ref MigrateLogs
      Environment:
        Variables:
          # The owner logs in with a secret, or with IAM as the user after the "/" in its ARN.
          LAMBDA_INBOX_DB_SECRET_ARN: !If [OwnerBySecret, !Ref OwnerSecretArn, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_AUTH: !If [OwnerByIam, iam, !Ref AWS::NoValue]
          LAMBDA_INBOX_DB_USER: !If [OwnerByIam, !Select [1, !Split ["/", !Sub "${OwnerSecretArn}/"]], !Ref AWS::NoValue]
          LAMBDA_INBOX_CONSUMER_ROLES: !If [OnRds, !Sub "${InboxSchema}_consumer", !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_ROLE: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
          # A consumer cannot set session timeouts through a proxy, so the migration sets them on its database role.
          LAMBDA_INBOX_CONSUMER_POOLED: !If [HasProxy, !Sub "${FunctionTimeout}s", "off"]
          # Fails the deployment if the network has no route to these destinations.
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments-migrate

  # Runs the migration whenever one of its properties changes. Deleting the stack keeps the tables.
  Tables:
    Type: Custom::LambdaInboxTables
    Metadata:
      # LocalStack rejects !Ref for the function's version, and cfn-lint doesn't know that SAM also resolves it in !Sub.
      cfn-lint: { config: { ignore_checks: [E1019] } }
    DeletionPolicy: Retain # A Delete request would block the deletion if the function could not start.
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt MigrateFunction.Arn
      ServiceTimeout: 600
      Build: !Sub "${MigrateFunction.Version}"
      # DatabaseUrl is omitted, because anyone who can view the stack would see its password.
      Database: [!Ref Database, !Ref InboxSchema]
      Pooled: !If [HasProxy, !Ref FunctionTimeout, "off"]
      PublishTo: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]

  # Runs inboxctl's commands inside the VPC. If ReachesSqs is true, it also sends the outbox every minute.
  OperateFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: .
      Timeout: 900
      Role: !GetAtt OperateRole.Arn
      LoggingConfig:
        LogGroup: !Ref OperateLogs
      Environment:
        Variables:
          # Lets `inboxctl doctor` report keys that should have been pruned.
          LAMBDA_INBOX_RETENTION: *KeyRetention
          # The prune's database role has the privileges to read and delete keys, and to send the outbox.
          LAMBDA_INBOX_DB_USER: !If [OnRds, !Sub "${InboxSchema}_prune", !Ref AWS::NoValue]
      EventInvokeConfig: { MaximumEventAgeInSeconds: 60, MaximumRetryAttempts: 0 }
      Events:
        Outbox:
          Type: ScheduleV2
          Properties:
            ScheduleExpression: rate(1 minute)
            State: !If [CallsSqs, ENABLED, DISABLED]
            Input: '{"relay": {}}'
            OmitName: true
            RetryPolicy: { MaximumEventAgeInSeconds: 60, MaximumRetryAttempts: 0 }
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: lambda-inbox-operate

  # ---- A log group and a role for each function ----

  ConsumerLogs: &LogGroup
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      RetentionInDays: 30
  PruneLogs: *LogGroup
  OperateLogs: *LogGroup
  # Retained, so that you can see why a migration failed after the rollback. The next attempt creates a new log group.
  MigrateLogs:
    Type: AWS::Logs::LogGroup
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      RetentionInDays: 30

  ConsumerRole:
    Type: AWS::IAM::Role
    # The reason for each "*" in the roles' policies.
    Metadata: &Wildcards
      Wildcards:
        database: The instance or proxy changes after a restore. The user's name belongs to this stack.
        key: The secret's KMS key is unknown here, and the condition allows it only for that secret.
        network: Network interfaces have no name before Lambda creates them. The function's own code is denied these actions.
    Properties:
      AssumeRolePolicyDocument: &AssumedByLambda
        Version: "2012-10-17"
        Statement:
          - { Effect: Allow, Action: sts:AssumeRole, Principal: { Service: lambda.amazonaws.com } }
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: &WriteLogs [logs:CreateLogStream, logs:PutLogEvents], Resource: !GetAtt ConsumerLogs.Arn }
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
        - &OutboxPolicy !If
          - Publishes
          - PolicyName: outbox
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - { Effect: Allow, Action: [sqs:SendMessage, sns:Publish], Resource: !Split [",", !Ref PublishTo] }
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
        - &NetworkPolicy !If
          - InVpc
          - PolicyName: network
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
                  Condition: { "Null": { lambda:SourceFunctionArn: "false" } }
          - !Ref AWS::NoValue

  PruneRole:
    Type: AWS::IAM::Role
    Metadata: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: *WriteLogs, Resource: !GetAtt PruneLogs.Arn }
        - &PruneLoginPolicy !If
          - OnRds
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - Effect: Allow
                  Action: rds-db:connect
                  Resource: !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:*/${InboxSchema}_prune
          - !Ref AWS::NoValue
        - *NetworkPolicy

  OperateRole:
    Type: AWS::IAM::Role
    Metadata: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: *WriteLogs, Resource: !GetAtt OperateLogs.Arn }
        - *OutboxPolicy
        - *PruneLoginPolicy
        - *NetworkPolicy

  MigrateRole:
    Type: AWS::IAM::Role
    Metadata: *Wildcards
    Properties:
      AssumeRolePolicyDocument: *AssumedByLambda
      Policies:
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - { Effect: Allow, Action: *WriteLogs, Resource: !GetAtt MigrateLogs.Arn }
        - !If
          - OwnerByIam
          - PolicyName: database
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - { Effect: Allow, Action: rds-db:connect, Resource: !Ref OwnerSecretArn }
          - !Ref AWS::NoValue
        - !If
          - OwnerBySecret
          - PolicyName: secret
            PolicyDocument:
              Version: "2012-10-17"
              Statement:
                - { Effect: Allow, Action: secretsmanager:GetSecretValue, Resource: !Ref OwnerSecretArn }
                - Effect: Allow
                  Action: kms:Decrypt
                  Resource: "*"
                  Condition:
                    StringEquals:
                      kms:ViaService: !Sub secretsmanager.${AWS::Region}.${AWS::URLSuffix}
                      kms:EncryptionContext:SecretARN: !Ref OwnerSecretArn
          - !Ref AWS::NoValue
        - *NetworkPolicy

  # ---- Alarms. They select the inbox's metrics by function name, so they work with any consumer name. ----

  # On a standard queue, this metric excludes messages that were received three times. FailuresAlarm and ConsumerErrorsAlarm cover those.
  # Source: Amazon SQS Developer Guide, "Available CloudWatch metrics". That page doesn't say whether a FIFO queue excludes them too. If
  # it doesn't, this alarm fires about 20 minutes after a group is blocked.
  OldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: WatchesQueue
    Properties:
      AlarmDescription: >-
        The oldest message has been waiting too long. The consumer is paused or cannot keep up, or a FIFO message group is blocked. See
        "Messages wait too long" in docs/guide/operating.md. On a FIFO queue, start with "A FIFO group is blocked" on that page.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions:
        - Name: QueueName
          Value: &QueueName !If
            - IsFifo
            - !GetAtt FifoQueue.QueueName
            - !If [IsStandard, !GetAtt Queue.QueueName, &GivenQueueName !Select [5, !Split [":", *GivenQueue]]]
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
          Value: &DlqName !If
            - IsFifo
            - !GetAtt FifoDeadLetterQueue.QueueName
            - !If
              - IsStandard
              - !GetAtt DeadLetterQueue.QueueName
              - &GivenDlqName !Select [5, !Split [":", &GivenDlq !Select [1, !Split [",", !Sub "${SourceQueue},"]]]]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions

  # Each counter has its own alarm, because a metric does not exist until it is first written, and a sum that includes it has no value.
  #
  # On a FIFO queue, a blocked group fires this alarm at its third failure, without relying on SQS's age metric. With backoff, the
  # retry delays grow to an hour, so the alarm evaluates at least 40 periods, which hold three such failures even if each attempt takes
  # five minutes. Without backoff the window stays short, because in a long one, unrelated failures add up and hide a blocked group.
  FailuresAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Messages are failing repeatedly. The consumer's log shows each message and the reason. With a long function timeout, or with
        backoff on a FIFO queue, this alarm stays in the ALARM state for hours after the last failure, and does not fire again for new
        failures during that time. See "Messages keep failing" in docs/guide/operating.md. On a FIFO queue, start with "A FIFO group is
        blocked" on that page.
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.failed
      Dimensions: &Consumer [{ Name: function_name, Value: !Ref ConsumerFunction }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: !If
        - CallsSqs
        - !If
          - ReadsFifo
          - !FindInMap [FifoByTimeout, !Ref FunctionTimeout, PeriodsWithBackoff]
          - !FindInMap [ByTimeout, !Ref FunctionTimeout, PeriodsWithBackoff]
        - &Periods !If
          - ReadsFifo
          - !FindInMap [FifoByTimeout, !Ref FunctionTimeout, Periods]
          - !FindInMap [ByTimeout, !Ref FunctionTimeout, Periods]
      DatapointsToAlarm: !If [ReadsFifo, 3, !If [CallsSqs, 2, 3]]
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
        writes, so disable the event source mapping now. Writes can also be repeated if the consumer connects through a proxy.
        See "A handler breaks its transaction" in docs/guide/operating.md.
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
        neither processes the events that the other received first, so those events fail or are skipped. If the name has changed, the
        new name has no keys, so duplicates are processed again. See "Two functions under one name" in docs/guide/operating.md.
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
        See "Invocations fail" in docs/guide/operating.md.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Ref ConsumerFunction }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: *Periods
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
      Dimensions: [{ Name: FunctionName, Value: !Ref ConsumerFunction }]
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
      Dimensions: [{ Name: function_name, Value: !Ref OperateFunction }]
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
      Dimensions: [{ Name: function_name, Value: !Ref PruneFunction }]
      Statistic: Maximum
      Period: 21600
      EvaluationPeriods: 2
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: *AlarmActions
      OKActions: *AlarmActions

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
                  "title": "Queue", "region": "${AWS::Region}", "stat": "Maximum", "period": 60,
                  "metrics": [
                    ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", "${QueueName}"],
                    ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", "${DeadLetterQueueName}"],
                    ["AWS/SQS", "ApproximateAgeOfOldestMessage", "QueueName", "${QueueName}", {"yAxis": "right"}]
                  ]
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
        - QueueName: *QueueName
          DeadLetterQueueName: !If [HasDeadLetters, *DlqName, none]

Outputs:
  QueueUrl:
    Description: The URL that producers send messages to
    Value: !If
      - MakesQueue
      - !If [IsFifo, !Ref FifoQueue, !Ref Queue]
      - !Sub
        - https://sqs.${AWS::Region}.${AWS::URLSuffix}/${Account}/${Name}
        - { Account: !Select [4, !Split [":", *GivenQueue]], Name: *GivenQueueName }
  QueueArn:
    Description: The queue's ARN, for use in producers' IAM policies
    Value: *QueueArn
  DeadLetterQueueUrl:
    Condition: HasDeadLetters
    Description: The URL of the dead-letter queue
    Value: !If
      - MakesQueue
      - *OwnDlqUrl
      - !Sub
        - https://sqs.${AWS::Region}.${AWS::URLSuffix}/${Account}/${Name}
        - { Account: !Select [4, !Split [":", *GivenDlq]], Name: *GivenDlqName }
  DeadLetterQueueArn:
    Condition: HasDeadLetters
    Description: The ARN of the dead-letter queue
    Value: !If [IsFifo, !GetAtt FifoDeadLetterQueue.Arn, !If [IsStandard, !GetAtt DeadLetterQueue.Arn, *GivenDlq]]
  MissingAlarms:
    Condition: LacksQueueAlarms
    Description: The queue and its metrics are in another account, so create these alarms there. See docs/guide/deploying.md.
    Value: OldestMessageAlarm,DeadLettersAlarm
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

Parameters:
  # A queue in another account must be in this Region, and its policy must allow ConsumerRole.
  SourceQueue:
    Type: String
    Default: standard
    AllowedPattern: "^(standard|fifo|arn:aws[a-z-]*:sqs:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+([.]fifo)?\
      (,arn:aws[a-z-]*:sqs:[a-z0-9-]+:[0-9]{12}:[A-Za-z0-9_-]+([.]fifo)?)?)$"
    Description: >-
      Enter standard or fifo to create a queue. To use an existing queue, enter its ARN and the ARN of its dead-letter queue, separated
      by a comma. Before you switch queues, drain the old one.
    ConstraintDescription: >-
      must be standard, fifo, or the ARNs of one or two queues, separated by a comma without a space. Replace standard,keys=100d with
      SourceQueue=standard KeyRetentionDays=100. For a stream or broker, keep the template of 0.2.0: see
      docs/upgrading-older-releases.md
  FifoPriority:
    Type: String
    AllowedValues: [order, progress]
    Default: order
    Description: >-
      Applies if SourceQueue is fifo. With order, a failing message blocks its group for four days before it moves to the dead-letter
      queue. With progress, it moves after 22 receives, and its group continues without it. See "FIFO queues" in docs/guide/retries.md.
  FunctionTimeout:
    Type: String
    AllowedValues: ["10", "30", "60", "120", "300", "900", "1800"]
    Default: "30"
    Description: The consumer's timeout in seconds, which also determines a new queue's visibility timeout.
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
    Description: The maximum number of concurrent invocations. By default, each uses one database connection.
    ConstraintDescription: >-
      must be from 2 to 1000, the range that Lambda allows; to process one message at a time, use a FIFO queue with a single message
      group
  ProvisionedPollers:
    Type: Number
    MinValue: 0
    MaxValue: 10000
    Default: 0
    Description: >-
      The maximum number of pollers in Lambda's provisioned mode, or 0 for the default mode. MaximumConcurrency does not apply in
      provisioned mode. Each poller runs up to ten invocations, and you always pay for at least two. To disable provisioned mode later,
      see docs/guide/deploying.md#the-full-template.
    ConstraintDescription: must be 0, or from 2 to 10000
  Architecture:
    Type: String
    AllowedValues: [arm64, x86_64]
    Default: arm64
    Description: The functions' processor architecture. It must match the code that you deploy.

  Runtime:
    Type: String
    AllowedValues: [provided.al2023, nodejs22.x, nodejs24.x, nodejs26.x, python3.13, python3.14, python3.15]
    Default: provided.al2023
    Description: The consumer's runtime. If you change the default, you must supply your own code. See examples/deployments.md.

  KeyRetentionDays:
    # A Number would allow values such as 14.0, which the rules would not match.
    Type: String
    AllowedPattern: ^(1[4-9]|[2-9][0-9]|[1-9][0-9]{2,4})?$
    Default: ""
    Description: >-
      The number of days that keys are kept. A duplicate that arrives later is processed again. If empty, it is 28, or 42 on a FIFO
      queue, which allows for one redrive. If SourceQueue is standard, the minimum is 18, or 14 if DeadLetterRetentionDays is 10.
      Otherwise, the minimum is 28.
    ConstraintDescription: must be a whole number of days from 14 to 99999, without a unit, or empty for the default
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
      the rest of its FIFO group. Use it with FifoPriority=progress. With 0, such a message is retried after the visibility timeout. See
      "Poison messages" in docs/guide/retries.md.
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
  KeysOutliveStandardQueues:
    RuleCondition: !And
      - !Equals [!Ref SourceQueue, standard]
      - Fn::Contains: [["14", "15", "16", "17"], !Ref KeyRetentionDays]
    Assertions:
      - Assert: !Equals [!Ref DeadLetterRetentionDays, "10"]
        AssertDescription: >-
          A message can spend 4 days in the queue and 14 in the dead-letter queue. Set KeyRetentionDays to 18 or more, or set
          DeadLetterRetentionDays to 10, which deletes older messages from the dead-letter queue.
  KeysOutliveOtherQueues:
    RuleCondition:
      Fn::Contains: [["14", "15", "16", "17", "18", "19", "20", "21", "22", "23", "24", "25", "26", "27"], !Ref KeyRetentionDays]
    Assertions:
      - Assert: !Equals [!Ref SourceQueue, standard]
        AssertDescription: >-
          Set KeyRetentionDays to 28 or more unless SourceQueue is standard, because a FIFO or existing queue and its dead-letter queue
          can each keep a message for 14 days. With 42, keys also outlive one redrive of a FIFO queue.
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
  # CloudFormation cannot multiply, so this table has the values that depend on FunctionTimeout.
  # - VisibilityTimeout is six times the timeout but at least three minutes, plus ten seconds for the batching window.
  #   Source: AWS Lambda Developer Guide, "Creating and configuring an Amazon SQS event source mapping".
  # - Periods is how many five-minute periods the failure alarms evaluate, which covers three visibility timeouts, and with backoff at
  #   least 30 minutes. If your existing queue has a longer visibility timeout, increase it, or the alarms may miss a failing message.
  ByTimeout:
    "10": { VisibilityTimeout: 190, Periods: 3, PeriodsWithBackoff: 6 }
    "30": { VisibilityTimeout: 190, Periods: 3, PeriodsWithBackoff: 6 }
    "60": { VisibilityTimeout: 370, Periods: 4, PeriodsWithBackoff: 6 }
    "120": { VisibilityTimeout: 730, Periods: 8, PeriodsWithBackoff: 8 }
    "300": { VisibilityTimeout: 1810, Periods: 19, PeriodsWithBackoff: 19 }
    "900": { VisibilityTimeout: 5410, Periods: 55, PeriodsWithBackoff: 55 }
    "1800": { VisibilityTimeout: 10810, Periods: 109, PeriodsWithBackoff: 109 }
  # On a FIFO queue, Receives times VisibilityTimeout is just over four days. SQS allows 1,000 receives, so the timeout is at least 360.
  # PeriodsWithBackoff is at least 40, which FailuresAlarm explains.
  FifoByTimeout:
    "10": { VisibilityTimeout: 360, Periods: 4, PeriodsWithBackoff: 40, Receives: 1000 }
    "30": { VisibilityTimeout: 360, Periods: 4, PeriodsWithBackoff: 40, Receives: 1000 }
    "60": { VisibilityTimeout: 370, Periods: 4, PeriodsWithBackoff: 40, Receives: 1000 }
    "120": { VisibilityTimeout: 730, Periods: 8, PeriodsWithBackoff: 40, Receives: 500 }
    "300": { VisibilityTimeout: 1810, Periods: 19, PeriodsWithBackoff: 40, Receives: 200 }
    "900": { VisibilityTimeout: 5410, Periods: 55, PeriodsWithBackoff: 55, Receives: 68 }
    "1800": { VisibilityTimeout: 10810, Periods: 109, PeriodsWithBackoff: 109, Receives: 34 }

# !Select fails if its item is missing, so some expressions first append separators, as in "${SourceQueue},". Split at ":", an ARN has its
# service at index 2, its account at 4, and a queue's name at 5.
Conditions:
  IsStandard: !Equals [!Ref SourceQueue, standard]
  IsFifo: !Equals [!Ref SourceQueue, fifo]
  MakesQueue: !Or [!Condition IsStandard, !Condition IsFifo]
  # A queue's name contains a dot only in the suffix ".fifo".
  ReadsFifo: !Or [!Condition IsFifo, !Not [!Equals [!Select [0, !Split [".fifo", !Ref SourceQueue]], !Ref SourceQueue]]]
  KeepsOrder: !Equals [!Ref FifoPriority, order]
  HasKeyRetention: !Not [!Equals [!Ref KeyRetentionDays, ""]]
  HasDeadLetters: !Or [!Condition MakesQueue, !Not [!Equals [*GivenDlq, ""]]]
  HasShortDlqRetention: !And [!Condition MakesQueue, !Equals [!Ref DeadLetterRetentionDays, "10"]]
  # CloudWatch only has a queue's metrics in the queue's own account, so an alarm in another account would never fire.
  WatchesQueue: !Or [!Condition MakesQueue, !Equals [!Select [4, !Split [":", !Sub "${SourceQueue}::::"]], !Ref AWS::AccountId]]
  WatchesDeadLetters: !And [!Condition WatchesQueue, !Condition HasDeadLetters]
  LacksQueueAlarms: !Not [!Condition WatchesQueue]
  IsProvisioned: !Not [!Equals [!Ref ProvisionedPollers, 0]]
  HasBatchSize: !Not [!Equals [!Ref BatchSize, 0]]
  # Lambda requires a batching window if BatchSize exceeds 10, and conditions cannot compare numbers.
  HasSmallBatches: !Or [
    !Equals [!Ref BatchSize, 1], !Equals [!Ref BatchSize, 2], !Equals [!Ref BatchSize, 3], !Equals [!Ref BatchSize, 4],
    !Equals [!Ref BatchSize, 5], !Equals [!Ref BatchSize, 6], !Equals [!Ref BatchSize, 7], !Equals [!Ref BatchSize, 8],
    !Equals [!Ref BatchSize, 9], !Equals [!Ref BatchSize, 10]]
  NeedsWindow: !And [!Condition HasBatchSize, !Not [!Condition HasSmallBatches]]
  HasUrl: !Not [!Equals [!Ref DatabaseUrl, ""]]
  OnRds: !Not [!Condition HasUrl]
  OwnerByIam: !And [!Condition OnRds, !Equals [!Select [2, !Split [":", !Sub "${OwnerSecretArn}::"]], rds-db]]
  OwnerBySecret: !And [!Condition OnRds, !Not [!Condition OwnerByIam]]
  HasProxy: !Not [!Equals [*Proxy, ""]]
  InVpc: !Not [!Equals [!Ref SubnetIds, ""]]
  CallsSqs: !Equals [!Ref ReachesSqs, "true"]
  RetriesPoison: !And [!Condition CallsSqs, !Not [!Equals [!Ref PoisonRetrySeconds, "0"]]]
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  HasAlarmTopic: !Not [!Or [!Equals [!Ref AlarmTopicArn, none], !Equals [!Ref AlarmTopicArn, ""]]]

Metadata:
  cfn-lint:
    config:
      # Both rules check default values, but an empty default means "none" in this template.
      ignore_checks: [W1030, W1033]
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: { default: Consumer }
        Parameters: [SourceQueue, FifoPriority, FunctionTimeout, BatchSize, MaximumConcurrency, ProvisionedPollers, Architecture, Runtime]
      - Label: { default: Retention }
        Parameters: [KeyRetentionDays, DeadLetterRetentionDays]
      - Label: { default: "Database and network: outputs of database.yaml, or yours" }
        Parameters: [Database, OwnerSecretArn, SubnetIds, SecurityGroupId, DatabaseUrl, InboxSchema]
      - Label: { default: Other services }
        Parameters: [ReachesSqs, PoisonRetrySeconds, PublishTo, AlarmTopicArn]
