# An existing SAM stack after the steps in docs/guide/deploying.md#with-sam. Its own resources are Orders, OrdersQueue and OrdersDlq, and
# its consumer name is "orders". It needs alarms.yaml and the folder operate/ from a generated project.
#
# src/ contains the handler (app.py), the migrate and prune handlers (operations.py), and requirements.txt. For Node, change Runtime.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31

Parameters:
  DatabaseHost:
    Type: String
  DatabaseName:
    Type: String
  DatabaseSecretArn:
    Type: String
  SubnetIds:
    Type: CommaDelimitedList
  SecurityGroupIds:
    Type: CommaDelimitedList
  Operate:
    Type: String
    Default: none
    AllowedValues: [none, arm64, x86_64]
  PublishTo:
    Type: String
    Default: ""
    Description: If your handler publishes messages, a comma-separated list of the ARNs of those queues and topics
    AllowedPattern: (arn:[^:]+:(sqs|sns):[^,* ]+(,arn:[^:]+:(sqs|sns):[^,* ]+)*)?
    ConstraintDescription: must be ARNs of SQS queues and SNS topics, separated by commas without spaces
  AlarmTopicArn:
    Type: String
    Description: The SNS topic for alarms, or none to deploy without notifications

Conditions:
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  HasOperate: !Not [!Equals [!Ref Operate, none]]
  OperateIsX86: !Equals [!Ref Operate, x86_64]

# Here, all functions connect in the same way. If your stack has others, put these settings in each of the four functions instead.
Globals:
  Function:
    Runtime: python3.13
    CodeUri: src
    MemorySize: 256
    LoggingConfig:
      LogFormat: JSON
      LogGroup: !Ref Logs
    VpcConfig:
      SubnetIds: !Ref SubnetIds
      SecurityGroupIds: !Ref SecurityGroupIds
    Environment:
      Variables:
        LAMBDA_INBOX_DB_HOST: !Ref DatabaseHost
        LAMBDA_INBOX_DB_PORT: "5432"
        LAMBDA_INBOX_DB_NAME: !Ref DatabaseName
        LAMBDA_INBOX_DB_SECRET_ARN: !Ref DatabaseSecretArn

Resources:
  # Your own resources. Check each line that has a comment.

  OrdersQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 190 # At least six times the function's Timeout, and at least three minutes.
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt OrdersDlq.Arn
        maxReceiveCount: 22 # Enough to survive a one-hour outage.

  OrdersDlq:
    Type: AWS::SQS::Queue
    Properties:
      MessageRetentionPeriod: 1209600 # 14 days

  Orders:
    Type: AWS::Serverless::Function
    DependsOn: Tables # Deploys new code only after its migration has run.
    Properties:
      Handler: app.handler
      Timeout: 30
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]
      Environment:
        Variables:
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" # Declares the event's FunctionResponseTypes.
          LAMBDA_INBOX_FAILURE_LOG: "on" # Stores the handler's errors for 30 days.
          LAMBDA_INBOX_SEND_OUTBOX: !If [Publishes, "on", !Ref AWS::NoValue] # Sends published messages after each batch.
          PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue] # For your handler to read.
          LAMBDA_INBOX_PROBES: "on"
      Events:
        Messages:
          Type: SQS
          Properties:
            Queue: !GetAtt OrdersQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures] # Lambda deletes failed messages if you remove this but keep its variable.
            ScalingConfig:
              MaximumConcurrency: 10 # Each invocation holds connections to the database.

  # The rest comes from the generated template.

  Migrate:
    Type: AWS::Serverless::Function
    Properties:
      Handler: operations.migrate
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
      RunsAgainIfChanged: [!Sub "${Migrate.Version}", !Ref DatabaseHost, !Ref DatabaseName, !Ref PublishTo]

  Prune:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      Handler: operations.prune
      Timeout: 300
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]
      Environment:
        Variables:
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_CONSUMERS: "orders" # Must match the consumer name in your handler.
          LAMBDA_INBOX_RETENTION: &KeyRetention 28d
          LAMBDA_INBOX_SOURCE_RETENTION: 18d # The combined retention of the queue and its DLQ.
      EventInvokeConfig:
        MaximumRetryAttempts: 0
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

  OperateFunction:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Condition: HasOperate
    Metadata:
      SkipBuild: true
    Properties:
      CodeUri: operate
      Runtime: provided.al2023
      Handler: bootstrap
      Architectures: !If [OperateIsX86, [x86_64], [arm64]]
      Timeout: 900
      Environment:
        Variables:
          LAMBDA_INBOX_PRUNE_CONSUMERS: "orders"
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
          - Effect: Deny
            Action: ["ec2:*NetworkInterface*", "ec2:*PrivateIpAddresses"]
            Resource: "*"
            Condition:
              "Null":
                lambda:SourceFunctionArn: "false"

  Logs:
    Type: AWS::Logs::LogGroup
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
        Consumer: !Ref Orders
        Prune: !Ref Prune
        Relay: !If [Publishes, "true", "false"]
        Queue: !GetAtt OrdersQueue.QueueName
        DeadLetters: !GetAtt OrdersDlq.QueueName

Outputs:
  QueueUrl:
    Value: !Ref OrdersQueue
  DeadLetterQueueUrl:
    Value: !Ref OrdersDlq
  VerifyCommand:
    Value: !If
      - HasOperate
      - !Sub inboxctl verify ${Orders} --prune ${Prune} --function ${OperateFunction}
      - !Sub inboxctl verify ${Orders} --prune ${Prune}
  ConsumerName:
    Value: "orders"
  ConsumerFunctionName:
    Value: !Ref Orders
  MigrateFunctionName:
    Value: !Ref Migrate
  PruneFunctionName:
    Value: !Ref Prune
  OperateFunctionName:
    Condition: HasOperate
    Value: !Ref OperateFunction
