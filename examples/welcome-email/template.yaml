AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: Sends each user one welcome email through SES

Parameters:
  Sender: { Type: String, Description: An email address that is verified in SES }
  DatabaseHost: { Type: String }
  DatabaseName: { Type: String }
  DatabaseSecretArn: { Type: String, Description: A secret with the username and password of the tables' owner }
  SubnetIds: { Type: CommaDelimitedList, Description: "Subnets with access to Secrets Manager and S3, one per Availability Zone" }
  SecurityGroupIds: { Type: CommaDelimitedList, Description: A security group that can reach the database and port 443 }
  SesEndpointVpcId:
    Type: String
    Description: The subnets' VPC, which gets an endpoint for SES, or none if it already has one or a NAT gateway
    AllowedPattern: vpc-.+|none
  SesUrl: { Type: String, Default: "", Description: The URL of a stand-in for SES. Leave it empty on AWS. }
  AlarmTopicArn: { Type: String, Description: The SNS topic to notify if a message reaches the DLQ }

Conditions:
  CreateSesEndpoint: !Not [!Equals [!Ref SesEndpointVpcId, none]]
  HasSesUrl: !Not [!Equals [!Ref SesUrl, ""]]

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    Architectures: [arm64]
    MemorySize: 256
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
  Queue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 190
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt DeadLetters.Arn
        maxReceiveCount: 22 # Enough for a one-hour outage of SES or the database.

  DeadLetters:
    Type: AWS::SQS::Queue
    Properties:
      MessageRetentionPeriod: 1209600 # 14 days

  DeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetters.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      TreatMissingData: notBreaching
      AlarmActions: [!Ref AlarmTopicArn]

  Consumer:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: target/lambda/welcome-email
      Timeout: 30 # At least four times the SES client's timeout.
      Environment:
        Variables:
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" # Declares the event's FunctionResponseTypes.
          LAMBDA_INBOX_FAILURE_LOG: "on" # Stores the handler's errors for 30 days.
          SENDER: !Ref Sender
          AWS_ENDPOINT_URL_SESV2: !If [HasSesUrl, !Ref SesUrl, !Ref AWS::NoValue]
      Policies:
        - AWSSecretsManagerGetSecretValuePolicy: { SecretArn: !Ref DatabaseSecretArn }
        - Statement:
            - Effect: Allow
              Action: ses:SendEmail
              # SES also checks the sender's domain, its configuration set and, in the sandbox, the recipient.
              Resource: !Sub arn:${AWS::Partition}:ses:${AWS::Region}:${AWS::AccountId}:*
              Condition:
                StringEquals:
                  ses:FromAddress: !Ref Sender
      Events:
        Users:
          Type: SQS
          Properties:
            Queue: !GetAtt Queue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures] # Lambda deletes failed messages if you remove this but keep its variable.
            ScalingConfig: { MaximumConcurrency: 2 } # SES limits the number of emails per second.

  # A function in a VPC has no route to SES without this endpoint or a NAT gateway.
  SesEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: CreateSesEndpoint
    Properties:
      ServiceName: !Sub com.amazonaws.${AWS::Region}.email
      VpcEndpointType: Interface
      PrivateDnsEnabled: true
      VpcId: !Ref SesEndpointVpcId
      SubnetIds: !Ref SubnetIds
      SecurityGroupIds: [!Ref SesEndpointGroup]

  SesEndpointGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: CreateSesEndpoint
    Properties:
      GroupDescription: The endpoint of SES
      VpcId: !Ref SesEndpointVpcId
      SecurityGroupIngress:
        - { IpProtocol: tcp, FromPort: 443, ToPort: 443, SourceSecurityGroupId: !Select [0, !Ref SecurityGroupIds] }

  Migrate:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: target/lambda/welcome-email-migrate
      Timeout: 300
      AutoPublishAlias: live
      Policies:
        - AWSSecretsManagerGetSecretValuePolicy: { SecretArn: !Ref DatabaseSecretArn }

  Tables:
    Type: Custom::LambdaInboxTables
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      ServiceToken: !GetAtt Migrate.Arn
      ServiceTimeout: 600
      RunsAgainIfChanged: [!Ref Migrate.Version, !Ref DatabaseHost, !Ref DatabaseName]

  Prune:
    Type: AWS::Serverless::Function
    DependsOn: Tables
    Properties:
      CodeUri: target/lambda/welcome-email-prune
      Timeout: 300
      Policies:
        - AWSSecretsManagerGetSecretValuePolicy: { SecretArn: !Ref DatabaseSecretArn }
      Environment:
        Variables:
          LAMBDA_INBOX_PRUNE_CONSUMERS: emails
          LAMBDA_INBOX_RETENTION: 28d
          LAMBDA_INBOX_SOURCE_RETENTION: 18d # The combined retention of the queue and its DLQ.
      Events:
        Hourly: { Type: Schedule, Properties: { Schedule: rate(1 hour) } }

Outputs:
  QueueUrl:
    Value: !Ref Queue
  DeadLetterQueueUrl:
    Value: !Ref DeadLetters
  PruneFunctionName:
    Value: !Ref Prune
