Transform: AWS::Serverless-2016-10-31
Parameters:
  QueueArn: { Type: String }
Resources:
  Refunds: { Type: AWS::SQS::Queue }
  Fares:
    Type: AWS::Serverless::LayerVersion
    Properties: { ContentUri: layer }
  Cluster:
    Type: AWS::RDS::DBCluster
    Properties: { Engine: aurora-postgresql, ManageMasterUserPassword: true }
  Gate:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.13
      Timeout: 60
      CodeUri: src
      Handler: gate.handler
      Layers: [!Ref Fares]
      Environment:
        Variables:
          ROUTE: "{{resolve:ssm:/ferry/route}}"
          LOGIN: "{{resolve:secretsmanager:ferry/database:SecretString}}"
          IMPORTED: !ImportValue ferry-tickets
          CLUSTER: !Sub "${Cluster.Endpoint.Address} {{resolve:secretsmanager:${Cluster.MasterUserSecret.SecretArn}:SecretString:dbname}}"
      Events:
        Tickets:
          Type: SQS
          Properties: { Queue: !Ref QueueArn, FunctionResponseTypes: [ReportBatchItemFailures] }
Outputs:
  GateFunctionName: { Value: !Ref Gate }
