AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A billing service that charges each customer's balance exactly once

Parameters:
  ProviderUrl:
    Type: String
    Description: The base URL of the payment provider's API
    AllowedPattern: https://[^@?#]+|http://127\.0\.0\.1:[0-9]+
    ConstraintDescription: must start with https://, and have no credentials or query string
  ProviderSecretArn:
    Type: String
    Description: A secret whose whole text is the provider's API key
    AllowedPattern: arn:.+:secret:.+-[A-Za-z0-9]{6}
    ConstraintDescription: must be the secret's full ARN, including the final hyphen and six characters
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
    Description: If the database is in a VPC, a comma-separated list of subnets with access to the provider, Secrets Manager, S3 and SQS
  SecurityGroupIds:
    Type: CommaDelimitedList
    Default: ""
    Description: If you set SubnetIds, a security group that can reach the database and port 443
  FifoPriority:
    Type: String
    Default: order
    Description: Keep order, with which a failing message blocks its group for four days. Only the stack test uses progress.
    AllowedValues: [order, progress]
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
  KeepsOrder: !Equals [!Ref FifoPriority, order]
  InVpc: !Not [!Equals [!Join ["", !Ref SubnetIds], ""]]

Resources:
  Queue:
    Type: AWS::SQS::Queue
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      VisibilityTimeout: 360 # At least six times the consumer's Timeout. If you increase it, lower maxReceiveCount in proportion.
      MessageRetentionPeriod: 1209600 # 14 days, because messages wait behind a failing one.
      MaximumMessageSize: 1048576
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt DeadLetters.Arn
        # Keep maxReceiveCount even. If it is odd, healthy messages can move to the DLQ without a final attempt.
        maxReceiveCount: !If [KeepsOrder, 1000, 22] # 1,000 receives take just over four days.

  DeadLetters:
    Type: AWS::SQS::Queue
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      MessageRetentionPeriod: 1209600 # 14 days
      MaximumMessageSize: 1048576

  # The result of each charge, for the service that sends receipts and reminders.
  Results:
    Type: AWS::SQS::Queue
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      FifoQueue: true
      MessageRetentionPeriod: 1209600 # 14 days

  # This function depends on the outputs of Inbox, so its new code is deployed only after the migration has run.
  Consumer:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: target/lambda/billing
      Handler: bootstrap
      Runtime: provided.al2023
      Architectures: [&Architecture arm64]
      MemorySize: 256
      # At least four times the provider's timeout in src/provider.rs.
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
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" # Confirms that Mapping has ReportBatchItemFailures. Without this variable, no message is processed.
          # Lets `inboxctl verify` send a test message, which never reaches your handler.
          LAMBDA_INBOX_PROBES: "on"
          LAMBDA_INBOX_FAILURE_LOG: "on" # Stores your handler's errors for 30 days, so that inboxctl can explain a failure.
          LAMBDA_INBOX_SEND_OUTBOX: "on" # Sends published messages after each batch.
          RESULTS_QUEUE: !GetAtt Results.Arn
          PROVIDER_URL: !Ref ProviderUrl
          PROVIDER_SECRET_ARN: !Ref ProviderSecretArn
      Policies:
        - !GetAtt Inbox.Outputs.DatabaseAccess
        - !GetAtt Inbox.Outputs.OutboxAccess
        - Statement:
            - Effect: Allow
              Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
              Resource: !GetAtt Queue.Arn
            - Effect: Allow # If the secret has a customer managed KMS key, also allow kms:Decrypt.
              Action: secretsmanager:GetSecretValue
              Resource: !Ref ProviderSecretArn

  Mapping:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      FunctionName: !Ref Consumer
      EventSourceArn: !GetAtt Queue.Arn
      BatchSize: 1 # In a larger batch, the later messages of a group follow a failing message to the DLQ.
      FunctionResponseTypes: [ReportBatchItemFailures] # Lambda deletes failed messages if you remove this but keep LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES.
      ScalingConfig:
        MaximumConcurrency: 10 # Each invocation holds connections to the database.

  # The functions that migrate the tables, prune old keys, relay unsent outbox messages and run inboxctl commands.
  Inbox:
    Type: AWS::Serverless::Application
    Properties:
      Location: inbox.yaml
      Parameters:
        ConsumerName: "billing" # Must match the consumer name in your handler.
        KeyRetention: 42d # A message that arrives after its key was deleted is processed again.
        SourceRetention: 28d # The combined retention of the queue and its DLQ. KeyRetention also allows for one redrive.
        DatabaseHost: !Ref DatabaseHost
        DatabasePort: *Port
        DatabaseName: !Ref DatabaseName
        DatabaseSecretArn: !Ref DatabaseSecretArn
        SubnetIds: !Join [",", !Ref SubnetIds]
        SecurityGroupIds: !Join [",", !Ref SecurityGroupIds]
        PublishTo: !GetAtt Results.Arn
        Architecture: *Architecture

  Alarms:
    Type: AWS::Serverless::Application
    Properties:
      Location: alarms.yaml
      Parameters:
        TopicArn: !Ref AlarmTopicArn
        Consumer: !Ref Consumer
        Prune: !GetAtt Inbox.Outputs.PruneFunctionName
        Relay: "true"
        Queue: !GetAtt Queue.QueueName
        DeadLetters: !GetAtt DeadLetters.QueueName

# The commands in lambda-inbox's docs/guide/operating.md use these names.
Outputs:
  QueueUrl:
    Value: !Ref Queue
  DeadLetterQueueUrl:
    Value: !Ref DeadLetters
  ResultsQueueUrl:
    Value: !Ref Results
  ProviderUrl:
    Value: !Ref ProviderUrl
  VerifyCommand:
    Description: Run this command to verify the deployment
    Value: !Sub inboxctl verify ${Consumer} ${Inbox.Outputs.VerifyOptions}
  ConsumerName:
    Value: "billing"
  ConsumerFunctionName:
    Value: !Ref Consumer
  MigrateFunctionName:
    Value: !GetAtt Inbox.Outputs.MigrateFunctionName
  PruneFunctionName:
    Value: !GetAtt Inbox.Outputs.PruneFunctionName
  OperateFunctionName:
    Value: !GetAtt Inbox.Outputs.OperateFunctionName
