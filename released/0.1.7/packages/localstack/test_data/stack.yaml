Transform: AWS::Serverless-2016-10-31
Parameters:
  Libraries: { Type: String }
  Login: { Type: String }
  DatabaseUrl: { Type: String }
  DatabaseHost: { Type: String }
  DatabasePort: { Type: String }
  DatabaseName: { Type: String }
  DatabaseSecretArn: { Type: String }
  AlarmTopicArn: { Type: String }
  SubnetIds: { Type: CommaDelimitedList }
  SecurityGroupIds: { Type: CommaDelimitedList }
Globals:
  Function:
    Runtime: python3.13
    Timeout: 60
    Environment:
      Variables:
        LIBRARIES: !Ref Libraries
        # The tool redirects this variable to the test's database.
        DATABASE_URL: postgres://127.0.0.1:9/production
Resources:
  DeadLetters:
    Type: AWS::SQS::Queue
    Properties: { QueueName: burnt.fifo, FifoQueue: true }
  Queue:
    Type: AWS::SQS::Queue
    Properties:
      QueueName: orders.fifo
      FifoQueue: true
      VisibilityTimeout: 360
      RedrivePolicy: { deadLetterTargetArn: !GetAtt DeadLetters.Arn, maxReceiveCount: 3 }
  Consumer:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: dist
      Handler: oven.handler
      Events:
        Orders:
          Type: SQS
          Properties: { Queue: !GetAtt Queue.Arn, FunctionResponseTypes: [ReportBatchItemFailures] }
  Migrate:
    Type: AWS::Serverless::Function
    Properties: { CodeUri: dist, Handler: oven.migrate }
  Tables:
    Type: Custom::LambdaInboxTables
    Properties: { ServiceToken: !GetAtt Migrate.Arn }
  Echo:
    Type: AWS::Serverless::Function
    Properties: { CodeUri: tools/echo, Handler: oven.echo }
Outputs:
  QueueUrl: { Value: !Ref Queue }
  DeadLetterQueueUrl: { Value: !Ref DeadLetters }
  EchoFunctionName: { Value: !Ref Echo }
  Placeholders: { Value: !Ref Login }
  Provided: { Value: !Sub "${DatabaseUrl} ${DatabaseHost} ${DatabasePort} ${DatabaseName} ${DatabaseSecretArn} ${AlarmTopicArn}" }
