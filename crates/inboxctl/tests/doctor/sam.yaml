# A consumer with nothing wrong. The tests break one setting at a time.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Parameters:
  FunctionTimeout: { Type: Number, Default: 30 }
  MaximumConcurrency: { Type: Number, Default: 10 }
Globals:
  Function:
    Timeout: !Ref FunctionTimeout
    Environment:
      Variables: { LAMBDA_INBOX_SCHEMA: orders }
Resources:
  Orders:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 190
      MessageRetentionPeriod: 345600
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt OrdersDead.Arn
        maxReceiveCount: 21
  OrdersDead:
    Type: AWS::SQS::Queue
    Properties:
      MessageRetentionPeriod: 1209600
  Consumer:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub "${AWS::StackName}-consumer"
      Environment:
        Variables: { LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: "on" }
      Events:
        Messages:
          Type: SQS
          Properties:
            Queue: !GetAtt Orders.Arn
            BatchSize: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
            ScalingConfig: { MaximumConcurrency: !Ref MaximumConcurrency }
  Prune:
    Type: AWS::Serverless::Function
    Properties:
      Environment:
        Variables: { LAMBDA_INBOX_RETENTION: 28d }
  DeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt OrdersDead.QueueName }]
  FailuresAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: lambda-inbox
      MetricName: lambda_inbox.inbox.failed
      Dimensions: [{ Name: function_name, Value: !Ref Consumer }]
