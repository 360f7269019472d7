# This copy is for reading. It is the template.yaml that `init` writes for Rust, SQS and Postgres.
# `init` also writes the files that it refers to: see docs/guide/tutorial.md.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: The payments consumer, which writes each message to Postgres exactly once

Parameters:
  DatabaseHost:
    Type: String
    Description: The host name of your Postgres server, without the port
    MinLength: 1
  DatabaseName:
    Type: String
    Description: The name of an existing database in which to create the tables
    MinLength: 1
  DatabaseSecretArn:
    Type: String
    Description: A secret with username and password fields, such as the one that RDS creates. This user will own the tables.
    AllowedPattern: arn:.+:secret:.+-[A-Za-z0-9]{6}
    ConstraintDescription: must be the secret's full ARN, including the final hyphen and six characters
  SubnetIds:
    Type: CommaDelimitedList
    Default: ""
    Description: If the database is in a VPC, a comma-separated list of subnets with access to Secrets Manager and S3
  SecurityGroupIds:
    Type: CommaDelimitedList
    Default: ""
    Description: If you set SubnetIds, a security group that can reach the database
  PublishTo:
    Type: String
    Default: ""
    Description: If your handler publishes messages, a comma-separated list of the ARNs of those queues and topics
    AllowedPattern: (arn:[^:]+:(sqs|sns):[^,* ]+(,arn:[^:]+:(sqs|sns):[^,* ]+)*)?
    ConstraintDescription: must be ARNs of SQS queues and SNS topics, separated by commas without spaces
  AlarmTopicArn:
    Type: String
    Default: ""
    Description: The SNS topic for alarms, or none to deploy without notifications
    AllowedPattern: (arn:.+:sns:.+|none)?
    ConstraintDescription: must be the ARN of an SNS topic, or none

Rules:
  AlarmsNeedAChoice:
    Assertions:
      - Assert: !Not [!Equals [!Ref AlarmTopicArn, ""]]
        AssertDescription: Set AlarmTopicArn to the ARN of an SNS topic, or to none to deploy without alarm notifications.

Conditions:
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  InVpc: !Not [!Equals [!Join ["", !Ref SubnetIds], ""]]

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    Architectures: [arm64]
    MemorySize: 256
    LoggingConfig:
      LogFormat: JSON
      LogGroup: !Ref Logs
    VpcConfig:
      SubnetIds: !If [InVpc, !Ref SubnetIds, []]
      SecurityGroupIds: !If [InVpc, !Ref SecurityGroupIds, []]
    Environment:
      Variables:
        LAMBDA_INBOX_DB_HOST: !Ref DatabaseHost
        LAMBDA_INBOX_DB_PORT: "5432"
        LAMBDA_INBOX_DB_NAME: !Ref DatabaseName
        LAMBDA_INBOX_DB_SECRET_ARN: !Ref DatabaseSecretArn

Resources:
  Queue:
    Type: AWS::SQS::Queue
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VisibilityTimeout: 190 # At least six times the consumer's Timeout.
      MessageRetentionPeriod: 345600 # 4 days
      MaximumMessageSize: 1048576
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt DeadLetters.Arn
        # Keep maxReceiveCount even. If it is odd, healthy messages can move to the DLQ without a final attempt.
        maxReceiveCount: 22 # Enough to survive a one-hour outage without moving messages to the DLQ.

  DeadLetters:
    Type: AWS::SQS::Queue
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      MessageRetentionPeriod: 1209600 # 14 days
      MaximumMessageSize: 1048576

  Consumer:
    Type: AWS::Serverless::Function
    DependsOn: Tables # Deploys new code only after its migration has run.
    Properties:
      CodeUri: target/lambda/payments
      # If you increase the timeout, also increase the marked evaluation periods in alarms.yaml.
      Timeout: 30
      Environment:
        Variables:
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" # Declares the mapping's setting. Without it, no message is processed.
          # Lets `inboxctl verify` send a test message, which never reaches your handler.
          LAMBDA_INBOX_PROBES: "on"
          LAMBDA_INBOX_FAILURE_LOG: "on" # Stores your handler's errors for 30 days, so that inboxctl can explain a failure.
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue] # Sends published messages after each batch.
          PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue] # For your handler to read.
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]
        - Statement:
            - Effect: Allow
              Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
              Resource: !GetAtt Queue.Arn

  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      FunctionName: !Ref Consumer
      EventSourceArn: !GetAtt Queue.Arn
      BatchSize: 10
      FunctionResponseTypes: [ReportBatchItemFailures] # Lambda deletes failed messages if you remove this but keep its variable.
      ScalingConfig:
        MaximumConcurrency: 10 # Each invocation holds connections to the database.

  # Creates and upgrades the inbox tables, and runs schema.sql.
  Migrate:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: target/lambda/migrate
      Timeout: 300
      AutoPublishAlias: live
      Policies: [!Ref DatabaseAccess]
      Environment:
        Variables:
          # Fails the deployment if the network has no route to these destinations.
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]

  Tables:
    Type: Custom::LambdaInboxTables
    Metadata:
      # LocalStack rejects !Ref for the function's version, and cfn-lint doesn't know that SAM also resolves it in !Sub.
      cfn-lint: { config: { ignore_checks: [E1019] } }
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt Migrate.Arn
      ServiceTimeout: 600
      # If you change the port or set LAMBDA_INBOX_SCHEMA, add the new value here.
      RunsAgainIfChanged: [!Sub "${Migrate.Version}", !Ref DatabaseHost, !Ref DatabaseName, !Ref PublishTo]

  # Deletes this consumer's old keys. A message that arrives after its key was deleted is processed again.
  Prune:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: target/lambda/prune
      Timeout: 300
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]
      Environment:
        Variables:
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_CONSUMERS: "payments" # Must match the consumer name in your handler.
          LAMBDA_INBOX_RETENTION: &KeyRetention 28d
          LAMBDA_INBOX_SOURCE_RETENTION: 18d # The combined retention of the queue and its DLQ.
      EventInvokeConfig:
        MaximumRetryAttempts: 0 # The next scheduled run serves as the retry.
      Events:
        Hourly:
          Type: Schedule
          Properties:
            Schedule: rate(1 hour)
        Relay: # Sends any published messages that the consumer has left in the outbox.
          Type: Schedule
          Properties:
            Schedule: rate(1 minute)
            State: !If [Publishes, ENABLED, DISABLED]
            Input: '{"relay": {}}'

  # Runs `inboxctl` commands for someone who can't reach the database.
  OperateFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: target/lambda/operate
      Timeout: 900
      Environment:
        Variables:
          LAMBDA_INBOX_PRUNE_CONSUMERS: "payments"
          LAMBDA_INBOX_RETENTION: *KeyRetention
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]

  OutboxAccess:
    Type: AWS::IAM::ManagedPolicy
    Condition: Publishes
    Properties:
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [sqs:SendMessage, sns:Publish]
            Resource: !Split [",", !Ref PublishTo]

  DatabaseAccess:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: secretsmanager:GetSecretValue
            Resource: !Ref DatabaseSecretArn
          - Effect: Allow
            Action: kms:Decrypt
            Resource: "*"
            Condition:
              StringEquals:
                kms:ViaService: !Sub secretsmanager.${AWS::Region}.${AWS::URLSuffix}
                kms:EncryptionContext:SecretARN: !Ref DatabaseSecretArn
          - Effect: Deny # Lambda needs these permissions to attach to the VPC, but your code does not.
            Action: ["ec2:*NetworkInterface*", "ec2:*PrivateIpAddresses"]
            Resource: "*"
            Condition:
              "Null":
                lambda:SourceFunctionArn: "false"

  Logs:
    Type: AWS::Logs::LogGroup
    # Retained so that you can still read why a migration failed after a rollback. The next attempt creates a new log group.
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      RetentionInDays: 30

  Alarms:
    Type: AWS::Serverless::Application
    Properties:
      Location: alarms.yaml
      Parameters:
        TopicArn: !Ref AlarmTopicArn
        Consumer: !Ref Consumer
        Prune: !Ref Prune
        Relay: !If [Publishes, "true", "false"]
        Queue: !GetAtt Queue.QueueName
        DeadLetters: !GetAtt DeadLetters.QueueName

# The commands in lambda-inbox's docs/guide/operating.md use these names.
Outputs:
  QueueUrl:
    Value: !Ref Queue
  DeadLetterQueueUrl:
    Value: !Ref DeadLetters
  VerifyCommand:
    Description: Run this command to verify the deployment
    Value: !Sub inboxctl verify ${Consumer} --prune ${Prune} --function ${OperateFunction}
  ConsumerName:
    Value: "payments"
  ConsumerFunctionName:
    Value: !Ref Consumer
  MigrateFunctionName:
    Value: !Ref Migrate
  PruneFunctionName:
    Value: !Ref Prune
  OperateFunctionName:
    Value: !Ref OperateFunction
