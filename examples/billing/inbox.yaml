# The functions that support a consumer: the migration, the prune and relay, and the operate function.
# Your template deploys this file as a nested application and sets its parameters, so you rarely need to edit it.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: The functions that support the billing consumer

Parameters:
  ConsumerName:
    Type: String
    Description: The name that your handler passes to its inbox. Separate the names of several consumers with commas.
    MinLength: 1
  DatabaseHost:
    Type: String
    Description: The host name of your Postgres server, without the port
    MinLength: 1
  DatabasePort:
    Type: String
    Default: "5432"
  DatabaseName:
    Type: String
    Description: The name of an existing database in which to create the tables
    MinLength: 1
  DatabaseSecretArn:
    Type: String
    Description: A secret with username and password fields, such as the one that RDS creates. This user will own the tables.
    AllowedPattern: arn:.+:secret:.+-[A-Za-z0-9]{6}
    ConstraintDescription: must be the secret's full ARN, including the final hyphen and six characters
  Schema:
    Type: String
    Default: lambda_inbox
    Description: The schema of the inbox tables. If you change it, also set your consumer's LAMBDA_INBOX_SCHEMA.
  ConsumerRoles:
    Type: String
    Default: ""
    Description: If your consumer doesn't log in as the tables' owner, a comma-separated list of the database roles that need access
  SubnetIds:
    Type: CommaDelimitedList
    Default: ""
    Description: If the database is in a VPC, a comma-separated list of subnets with access to Secrets Manager and S3
  SecurityGroupIds:
    Type: CommaDelimitedList
    Default: ""
    Description: If you set SubnetIds, a comma-separated list of security groups that can reach the database
  KeyRetention:
    Type: String
    Default: 28d
    Description: How long to keep keys. A message that arrives after its key was deleted is processed again.
  SourceRetention:
    Type: String
    Default: 18d
    Description: How long the source can redeliver a message. For SQS, this is the combined retention of the queue and its DLQ.
  PublishTo:
    Type: String
    Default: ""
    Description: If your handler publishes messages, a comma-separated list of the ARNs of those queues and topics
    AllowedPattern: (arn:[^:]+:(sqs|sns):[^,* ]+(,arn:[^:]+:(sqs|sns):[^,* ]+)*)?
    ConstraintDescription: must be ARNs of SQS queues and SNS topics, separated by commas without spaces
  Architecture:
    Type: String
    Default: arm64
    Description: The architecture that the functions are built for
    AllowedValues: [arm64, x86_64]

Conditions:
  Publishes: !Not [!Equals [!Ref PublishTo, ""]]
  InVpc: !Not [!Equals [!Join ["", !Ref SubnetIds], ""]]
  HasConsumerRoles: !Not [!Equals [!Ref ConsumerRoles, ""]]

Globals:
  Function:
    Runtime: provided.al2023
    Architectures: [!Ref Architecture]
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
        LAMBDA_INBOX_DB_PORT: !Ref DatabasePort
        LAMBDA_INBOX_DB_NAME: !Ref DatabaseName
        LAMBDA_INBOX_DB_SECRET_ARN: !Ref DatabaseSecretArn
        LAMBDA_INBOX_SCHEMA: !Ref Schema

Resources:
  # Creates and upgrades the inbox tables, and runs schema.sql.
  Migrate:
    Type: AWS::Serverless::Function
    Metadata: { SkipBuild: true }
    Properties:
      CodeUri: target/lambda/billing_functions
      Handler: migrate
      Timeout: 300
      AutoPublishAlias: live
      Policies: [!Ref DatabaseAccess]
      Environment:
        Variables:
          LAMBDA_INBOX_CONSUMER_ROLES: !If [HasConsumerRoles, !Ref ConsumerRoles, !Ref AWS::NoValue]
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
      RunsAgainIfChanged:
        - !Sub ${Migrate.Version}
        - !Sub ${DatabaseHost}:${DatabasePort}/${DatabaseName}
        - !Ref Schema
        - !Ref ConsumerRoles
        - !Ref PublishTo

  # Deletes the consumer's old keys.
  Prune:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Metadata: { SkipBuild: true }
    Properties:
      CodeUri: target/lambda/billing_functions
      Handler: prune
      Timeout: 300
      Policies:
        - !Ref DatabaseAccess
        - !If [Publishes, !Ref OutboxAccess, !Ref AWS::NoValue]
      Environment:
        Variables:
          LAMBDA_INBOX_PUBLISH_TO: !If [Publishes, !Ref PublishTo, !Ref AWS::NoValue]
          LAMBDA_INBOX_PRUNE_CONSUMERS: !Ref ConsumerName
          LAMBDA_INBOX_RETENTION: !Ref KeyRetention
          LAMBDA_INBOX_SOURCE_RETENTION: !Ref SourceRetention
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
    Metadata: { SkipBuild: true }
    Properties:
      CodeUri: target/lambda/billing_functions
      Handler: operate
      Timeout: 900
      Environment:
        Variables:
          LAMBDA_INBOX_PRUNE_CONSUMERS: !Ref ConsumerName
          LAMBDA_INBOX_RETENTION: !Ref KeyRetention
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

Outputs:
  DatabaseAccess:
    Description: The policy for a consumer that logs in with DatabaseSecretArn
    Value: !Ref DatabaseAccess
  OutboxAccess:
    Condition: Publishes
    Description: The policy for a consumer that publishes messages
    Value: !Ref OutboxAccess
  LogGroup:
    Value: !Ref Logs
  VerifyOptions:
    Description: The options with which `inboxctl verify` also checks these functions
    Value: !Sub --prune ${Prune} --function ${OperateFunction}
  MigrateFunctionName:
    Value: !Ref Migrate
  PruneFunctionName:
    Value: !Ref Prune
  OperateFunctionName:
    Value: !Ref OperateFunction
