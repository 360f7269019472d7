# A template with the features that teams use around their consumers. test_existing.py deploys it.
Transform: [AWS::LanguageExtensions, AWS::Serverless-2016-10-31]
Parameters:
  QueueArn: { Type: String }
  Sites: { Type: CommaDelimitedList, Default: Unused }
  Level: { Type: "AWS::SSM::Parameter::Value<String>", Default: /shop/level }
  Packing: { Type: String, Default: "true" }
Conditions:
  IsPacking: !Equals [!Ref Packing, true]
Mappings:
  Regions:
    us-east-1: { Currency: USD }
Globals:
  Function:
    Runtime: python3.13
    Handler: app.handler
    Timeout: 30
    Layers: [!Ref Common, "arn:aws:lambda:us-east-1:111122223333:layer:Profiler:4"]
Resources:
  Common: { Type: AWS::Serverless::LayerVersion, Properties: { ContentUri: common } }
  Sharing:
    Type: AWS::Lambda::LayerVersionPermission
    Properties: { LayerVersionArn: !Ref Common, Action: "lambda:GetLayerVersion", Principal: "*" }
  Overrides: { Type: AWS::Serverless::LayerVersion, Properties: { ContentUri: overrides } }
  Picker:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: picker
      VpcConfig: { SubnetIds: [!Select [1, !Split [",", !ImportValue subnets]]], SecurityGroupIds: [!ImportValue firewall] }
      AutoPublishAlias: live
      Layers: [!Ref Overrides]
      Policies:
        - DynamoDBCrudPolicy: { TableName: !Ref Shelves }
        - Statement: [{ Effect: Allow, Action: "lambda:InvokeFunction", Resource: !Ref Scanner }]
      Environment:
        Variables:
          CURRENCY: !FindInMap [Regions, !Ref "AWS::Region", Currency]
          LEVELS: !Sub "${Level} {{resolve:ssm:/shop/level:3}}"
          IMPORTED: !ImportValue shop-orders
          CARRIER: !ImportValue carrier-url
          ROLE: !Ref PackerRole
          SHARED_URL: "{{resolve:secretsmanager:shop/database:SecretString}}"
          INSTANCE: !Sub "{{resolve:secretsmanager:${Attached}:SecretString:username}} {{resolve:secretsmanager:${Password}:SecretString:dbname}} ${Instance.Endpoint.Port}"
          BY_ARN: "{{resolve:secretsmanager:arn:aws:secretsmanager:us-east-1:444455556666:secret:shop/database-Zx81Qp}}"
          BY_VERSION: "{{resolve:secretsmanager:shop/database:SecretString:::5f0c1c3e-7a11-4b62-9d30-2c6e8f4a9b17}}"
          ARN_PART: !Select [5, !Split [":", !Ref Scanner]]
          RANGES: !Join [" ", !Cidr [172.20.0.0/16, 2, 8]]
          ESCAPED: !Sub "${!user} ${!stage.name}"
          SCHEMA: !Sub "{{resolve:secretsmanager:${Password}:SecretString:schema}}"
          CLUSTER: !Sub "{{resolve:secretsmanager:${Cluster.MasterUserSecret.SecretArn}:SecretString:dbname}} ${Cluster.Endpoint.Address}"
      Events:
        Orders: { Type: SQS, Properties: { Queue: !Ref QueueArn } }
        Changes: { Type: DynamoDB, Properties: { Stream: !GetAtt Shelves.StreamArn, StartingPosition: LATEST } }
        Web: { Type: Api, Properties: { RestApiId: !Ref Portal, Path: /picks, Method: get } }
  Packer:
    Type: AWS::Serverless::Function
    Condition: IsPacking
    Properties: { FunctionName: packer, Runtime: nodejs24.x, Policies: [!Ref Forwarding] }
  Forwarding:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      PolicyDocument: { Version: "2012-10-17", Statement: [{ Effect: Allow, Action: "sns:Publish", Resource: !ImportValue topic }] }
  Network: { Type: AWS::EC2::VPC, Properties: { CidrBlock: 172.20.0.0/16 } }
  Aisle:
    Type: AWS::EC2::Subnet
    Properties:
      VpcId: !Ref Network
      CidrBlock: !Select [3, !Cidr [!GetAtt Network.CidrBlock, 4, 8]]
      Ipv6CidrBlock: !Select [0, !Cidr [!Select [0, !GetAtt Network.Ipv6CidrBlocks], 1, 64]]
  Fn::ForEach::Sites:
    - Site
    - !Ref Sites
    - ${Site}Queue: { Type: AWS::SQS::Queue }
      ${Site}Worker:
        Type: AWS::Serverless::Function
        Properties:
          FunctionName: !Sub "${AWS::Region}-${Site}"
          Policies: ["arn:aws:iam::444455556666:policy/company"]
          Events:
            Work: { Type: SQS, Properties: { Queue: { Fn::GetAtt: [!Sub "${Site}Queue", Arn] } } }
  Scanner:
    Type: AWS::Lambda::Function
    Properties: { PackageType: Image, Code: { ImageUri: scanner }, Role: !GetAtt PackerRole.Arn }
  ScannerVersion: { Type: AWS::Lambda::Version, Properties: { FunctionName: !Ref Scanner } }
  Scans:
    Type: AWS::S3::Bucket
    Properties: { NotificationConfiguration: { LambdaConfigurations: [{ Event: "s3:ObjectCreated:*", Function: !GetAtt Scanner.Arn }] } }
  ScannerRetries:
    Type: AWS::Logs::SubscriptionFilter
    Properties: { LogGroupName: !Ref Logs, FilterPattern: retry, DestinationArn: !GetAtt Scanner.Arn }
  Logs: { Type: AWS::Logs::LogGroup }
  Restock: { Type: AWS::Serverless::StateMachine, Properties: { DefinitionUri: restock.json, Role: !GetAtt PackerRole.Arn } }
  Shelves: { Type: AWS::Serverless::SimpleTable }
  Portal: { Type: AWS::Serverless::Api, Properties: { StageName: live, DefinitionUri: portal.yaml } }
  Forwarder:
    Type: AWS::Serverless::Application
    Properties:
      Location: { ApplicationId: "arn:aws:serverlessrepo:us-east-1:111122223333:applications/forwarder", SemanticVersion: 1.0.0 }
  Password:
    Type: AWS::SecretsManager::Secret
    Properties: { GenerateSecretString: { SecretStringTemplate: '{"username": "admin", "schema": "stock"}', GenerateStringKey: password } }
  Instance: { Type: AWS::RDS::DBInstance, Properties: { Engine: postgres } }
  Attached:
    Type: AWS::SecretsManager::SecretTargetAttachment
    Properties: { SecretId: !Ref Password, TargetId: !Ref Instance, TargetType: AWS::RDS::DBInstance }
  Cluster: { Type: AWS::RDS::DBCluster, Properties: { Engine: aurora-postgresql, ManageMasterUserPassword: true } }
Outputs:
  EastQueue: { Value: the output wins }
  MigrateFunctionName: { Value: !Ref Picker }
  Stage: { Value: !Ref Portal.Stage }
