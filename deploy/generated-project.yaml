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

  # Because it uses the outputs of Inbox, new code is deployed only after its migration has run.
  Consumer:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: target/lambda/payments
      Handler: bootstrap
      Runtime: provided.al2023
      Architectures: [&Architecture arm64]
      MemorySize: 256
      Timeout: 30 # If you increase it, also increase the marked evaluation periods in alarms.yaml.
      LoggingConfig:
        LogFormat: JSON
        LogGroup: !GetAtt Inbox.Outputs.LogGroup
      VpcConfig:
        SubnetIds: !If [InVpc, !Ref SubnetIds, []]
        SecurityGroupIds: !If [InVpc, !Ref SecurityGroupIds, []]
      Environment:
        Variables:
          LAMBDA_INBOX_DB_HOST: !Ref DatabaseHost
          LAMBDA_INBOX_DB_PORT: &Port "5432"
          LAMBDA_INBOX_DB_NAME: !Ref DatabaseName
          LAMBDA_INBOX_DB_SECRET_ARN: !Ref DatabaseSecretArn
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" # Declares the mapping's setting. Without it, no message is processed.
          # Lets `inboxctl verify` send a test message, which never reaches your handler.
          LAMBDA_INBOX_PROBES: "on"
          LAMBDA_INBOX_FAILURE_LOG: "on" # Stores your handler's errors for 30 days, so that inboxctl can explain a failure.
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue] # Sends published messages after each batch.
          PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue] # For your handler to read.
      Policies:
        - !GetAtt Inbox.Outputs.DatabaseAccess
        - !If [Publishes, !GetAtt Inbox.Outputs.OutboxAccess, !Ref AWS::NoValue]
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

  # The migration, the prune and relay, and the operate function.
  Inbox:
    Type: AWS::Serverless::Application
    Properties:
      Location: inbox.yaml
      Parameters:
        ConsumerName: "payments" # Must match the consumer name in your handler.
        KeyRetention: 28d # A message that arrives after its key was deleted is processed again.
        SourceRetention: 18d # The combined retention of the queue and its DLQ.
        DatabaseHost: !Ref DatabaseHost
        DatabasePort: *Port
        DatabaseName: !Ref DatabaseName
        DatabaseSecretArn: !Ref DatabaseSecretArn
        SubnetIds: !Join [",", !Ref SubnetIds]
        SecurityGroupIds: !Join [",", !Ref SecurityGroupIds]
        PublishTo: !Ref PublishTo
        Architecture: *Architecture

  Alarms:
    Type: AWS::Serverless::Application
    Properties:
      Location: alarms.yaml
      Parameters:
        TopicArn: !Ref AlarmTopicArn
        Consumer: !Ref Consumer
        Prune: !GetAtt Inbox.Outputs.PruneFunctionName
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
    Value: !Sub inboxctl verify ${Consumer} ${Inbox.Outputs.VerifyOptions}
  ConsumerName:
    Value: "payments"
  ConsumerFunctionName:
    Value: !Ref Consumer
  MigrateFunctionName:
    Value: !GetAtt Inbox.Outputs.MigrateFunctionName
  PruneFunctionName:
    Value: !GetAtt Inbox.Outputs.PruneFunctionName
  OperateFunctionName:
    Value: !GetAtt Inbox.Outputs.OperateFunctionName
