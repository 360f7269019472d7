# A private RDS Postgres with its network: what must outlive the consumers that use it.
#
# If you have a database, you do not need this stack. lambda-inbox's docs/guide/first-deployment.md says how to deploy and delete it.
# An account on AWS's free plan needs DatabaseClass=db.t4g.micro and DatabaseBackupDays=1.
#
# If deleting it fails because the network is in use, try again after half an hour: Lambda keeps its network interfaces for a while.
AWSTemplateFormatVersion: "2010-09-09"
Description: A private Postgres for lambda-inbox, and the network around it

Metadata:
  cfn-lint:
    config:
      # Both look at defaults, and an empty default is how a parameter here says "none".
      ignore_checks: [W1030, W1033]

Parameters:
  DatabaseClass:
    Type: String
    Default: db.t4g.small
    AllowedPattern: ^db\.[a-z0-9]+\.[a-z0-9]+$
    Description: Class of a new database. Logging in by IAM needs memory that a micro class does not have to spare.
    ConstraintDescription: must be an RDS class such as db.t4g.micro
  DatabaseVersion:
    Type: String
    Default: "17"
    AllowedPattern: ^(14|15|16|17|18)(\.[0-9]+)?$
    Description: >-
      PostgreSQL version of a new database. Standard support for 14 ends on 28 February 2027; after that RDS bills extended support.
    ConstraintDescription: must be 14 to 18, with or without a minor version
  DatabaseStorage:
    Type: Number
    MinValue: 20
    MaxValue: 6000
    Default: 20
    Description: Storage in GiB. When it is nearly full, it grows by itself, up to ten times this size or so.
    ConstraintDescription: must be from 20 to 6000 GiB
  DatabaseBackupDays:
    Type: Number
    MinValue: 1
    MaxValue: 35
    Default: 7
    Description: For how many days RDS keeps backups. An account on AWS's free plan takes only 1.
    ConstraintDescription: must be from 1 to 35 days
  DatabaseMultiAz:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether a new database and the endpoint of Secrets Manager are in a second zone too, for twice the price.
  DatabaseProxy:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: >-
      Whether the consumer reaches a new database through RDS Proxy. It helps where many environments are
      short of connections, and makes nothing faster. It is billed for each vCPU of the database. Consumers use it from their next
      deployment on. Before you remove it, deploy them with the database's own address as their Database.
  ProxyZoneIds:
    Type: String
    Default: ""
    AllowedPattern: ^(?!.*(use1-az3|usw1-az2))(([a-z0-9]+-az[0-9]+),(?!\3$)[a-z0-9]+-az[0-9]+)?$
    Description: >-
      Two zones in which the proxy gets subnets of its own. Needed if one of your account's first two zones is use1-az3 or usw1-az2,
      which have no RDS Proxy. It cannot change while the proxy exists.
    ConstraintDescription: must be the ids of two different zones, such as use1-az1,use1-az2, and neither use1-az3 nor usw1-az2
  OwnerLogin:
    Type: String
    AllowedValues: [secret, iam]
    Default: secret
    Description: >-
      How the master user of a new database logs in. With iam there is no password, and no endpoint of Secrets Manager to pay for
      (about 7 dollars a month). Choose before the first deployment. The projects of init, the CDK construct and the Terraform module need secret.
  SqsEndpoint:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether the new network has a way to SQS. It costs about 15 dollars a month, and the outbox and the redrive need it.
  InternetAccess:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether handlers reach the internet, such as a card service, and with it all of AWS. Costs more than the database.
  VpcCidr:
    Type: String
    Default: 10.0.0.0/16
    AllowedPattern: ^([0-9]{1,3}\.){3}[0-9]{1,3}/(1[6-9]|2[0-3])$
    Description: Addresses of a new network.
    ConstraintDescription: must be a block such as 10.0.0.0/16, from /16 to /23
  VpcId:
    Type: String
    Default: ""
    AllowedPattern: ^(vpc-[0-9a-f]{8,17})?$
    Description: A network that exists, for the database. Empty for a new one.
    ConstraintDescription: must be a network such as vpc-0123456789abcdef0
  SubnetIds:
    Type: String
    Default: ""
    AllowedPattern: ^(subnet-[0-9a-f]{8,17}(,subnet-[0-9a-f]{8,17})+)?$
    Description: >-
      Two or more private subnets of that network, in different zones, with commas in between. With a proxy, none may be in use1-az3
      or usw1-az2.
    ConstraintDescription: must be two or more subnets such as subnet-0123456789abcdef0, with commas and no spaces

Rules:
  # The functions would reach no database elsewhere.
  KnownRegion:
    Assertions:
      - Assert:
          # It has no short form.
          Fn::Contains:
            - [
              af-south-1, ap-east-1, ap-east-2, ap-northeast-1, ap-northeast-2, ap-northeast-3, ap-south-1,
              ap-south-2, ap-southeast-1, ap-southeast-2, ap-southeast-3, ap-southeast-4, ap-southeast-5,
              ap-southeast-6, ap-southeast-7, ca-central-1, ca-west-1, eu-central-1, eu-central-2, eu-north-1,
              eu-south-1, eu-south-2, eu-west-1, eu-west-2, eu-west-3, il-central-1, me-central-1, me-south-1,
              mx-central-1, sa-east-1, us-east-1, us-east-2, us-west-1, us-west-2,
              ]
            - !Ref AWS::Region
        AssertDescription: The functions do not know the certificates of RDS in this region. See docs/guide/connecting.md, "TLS".
  NetworkThatExists:
    RuleCondition: !Not [!Equals [!Ref VpcId, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref SubnetIds, ""]]
        AssertDescription: With VpcId, name two or more of its private subnets. Set SubnetIds.
      - Assert: !And [!Equals [!Ref SqsEndpoint, "false"], !Equals [!Ref InternetAccess, "false"]]
        AssertDescription: A network that exists has its own ways out. Set SqsEndpoint and InternetAccess to false.
      - Assert: !Equals [!Ref ProxyZoneIds, ""]
        AssertDescription: In a network that exists, the proxy is in SubnetIds. Leave ProxyZoneIds empty.

  SubnetsThatExist:
    RuleCondition: !Not [!Equals [!Ref SubnetIds, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref VpcId, ""]]
        AssertDescription: With SubnetIds, say in which network they are. Set VpcId.

Conditions:
  CreateVpc: !Equals [!Ref VpcId, ""]
  CreateProxy: !Equals [!Ref DatabaseProxy, "true"]
  CreateProxySubnets: !And [!Condition CreateVpc, !Condition CreateProxy, !Not [!Equals [!Ref ProxyZoneIds, ""]]]
  HasSecret: !Equals [!Ref OwnerLogin, secret]
  CreateSecretsEndpoint: !And [!Condition CreateVpc, !Condition HasSecret]
  IsMultiAz: !Equals [!Ref DatabaseMultiAz, "true"]
  CreateSqsEndpoint: !Equals [!Ref SqsEndpoint, "true"]
  CreateInternetAccess: !Equals [!Ref InternetAccess, "true"]
  ReachesSqs: !Or [!Condition CreateSqsEndpoint, !Condition CreateInternetAccess]

Resources:
  # The database.

  Database:
    Type: AWS::RDS::DBInstance
    DeletionPolicy: Snapshot
    UpdateReplacePolicy: Snapshot
    Properties:
      Engine: postgres
      EngineVersion: !Ref DatabaseVersion
      DBInstanceClass: !Ref DatabaseClass
      DBName: inbox
      AllocatedStorage: !Ref DatabaseStorage
      # A handler that writes without end must not cost without end. Ten times the size, by a zero at its end.
      MaxAllocatedStorage: !Sub ${DatabaseStorage}0
      StorageType: gp3
      # For a key of your own, add KmsKeyId before the first deployment. Later it would make a new database.
      StorageEncrypted: true
      MultiAZ: !If [IsMultiAz, true, false]
      PubliclyAccessible: false
      DeletionProtection: true
      EnableIAMDatabaseAuthentication: true
      MasterUsername: lambda_inbox_owner
      # RDS makes the password, keeps it in Secrets Manager and rotates it by itself.
      ManageMasterUserPassword: !If [HasSecret, true, !Ref AWS::NoValue]
      MasterUserAuthenticationType: !If [HasSecret, !Ref AWS::NoValue, iam-db-auth]
      CACertificateIdentifier: rds-ca-rsa2048-g1
      DBSubnetGroupName: !Ref DatabaseSubnets
      VPCSecurityGroups: [!Ref DatabaseSecurityGroup]
      BackupRetentionPeriod: !Ref DatabaseBackupDays
      CopyTagsToSnapshot: true
      AutoMinorVersionUpgrade: true
      EnableCloudwatchLogsExports: [postgresql]
  DatabaseSubnets:
    Type: AWS::RDS::DBSubnetGroup
    Properties:
      DBSubnetGroupDescription: !Sub Private subnets of ${AWS::StackName}
      SubnetIds: !If [CreateVpc, [!Ref SubnetA, !Ref SubnetB], !Split [",", !Ref SubnetIds]]

  Proxy:
    Type: AWS::RDS::DBProxy
    Condition: CreateProxy
    Properties:
      # A stack's name may be longer than a proxy's, or have two hyphens in a row.
      DBProxyName: !Join ["-", [inbox, !Select [2, !Split ["/", !Ref AWS::StackId]]]]
      EngineFamily: POSTGRESQL
      # From function to proxy and from proxy to database, so that no password is kept anywhere.
      DefaultAuthScheme: IAM_AUTH
      RequireTLS: true
      IdleClientTimeout: 1800
      RoleArn: !GetAtt ProxyRole.Arn
      VpcSubnetIds: !If
        - CreateProxySubnets
        - [!Ref ProxySubnetA, !Ref ProxySubnetB]
        - !If [CreateVpc, [!Ref SubnetA, !Ref SubnetB], !Split [",", !Ref SubnetIds]]
      VpcSecurityGroupIds: [!Ref ProxySecurityGroup]
  ProxyTargets:
    Type: AWS::RDS::DBProxyTargetGroup
    Condition: CreateProxy
    Properties:
      DBProxyName: !Ref Proxy
      TargetGroupName: default
      DBInstanceIdentifiers: [!Ref Database]
      ConnectionPoolConfigurationInfo:
        # The rest is for migration, prune and people.
        MaxConnectionsPercent: 80
        MaxIdleConnectionsPercent: 20
        ConnectionBorrowTimeout: 5
  ProxyRole:
    Type: AWS::IAM::Role
    Condition: CreateProxy
    Properties:
      # No aws:SourceAccount: RDS Proxy supports no global condition keys.
      # Source: Amazon RDS User Guide, "Quotas and limitations for RDS Proxy".
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sts:AssumeRole
            Principal:
              Service: rds.amazonaws.com
      Policies:
        - PolicyName: database
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: rds-db:connect
                Resource: !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Database.DbiResourceId}/*_consumer

  # The network: two private subnets. Unless a parameter says so, nothing leads to or from the internet.

  Vpc:
    Type: AWS::EC2::VPC
    Condition: CreateVpc
    Properties:
      CidrBlock: !Ref VpcCidr
      EnableDnsSupport: true
      EnableDnsHostnames: true
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  SubnetA:
    Type: AWS::EC2::Subnet
    Condition: CreateVpc
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [0, !GetAZs ""]
      CidrBlock: !Select [0, !Cidr [!Ref VpcCidr, 3, 7]]
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  SubnetB:
    Type: AWS::EC2::Subnet
    Condition: CreateVpc
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [1, !GetAZs ""]
      CidrBlock: !Select [1, !Cidr [!Ref VpcCidr, 3, 7]]
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  # A subnet cannot move to another zone, so the proxy gets two more. They share the fourth block of 128 addresses.
  ProxySubnetA:
    Type: AWS::EC2::Subnet
    Condition: CreateProxySubnets
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZoneId: !Select [0, !Split [",", !Sub "${ProxyZoneIds},"]]
      CidrBlock: !Select [6, !Cidr [!Ref VpcCidr, 8, 6]]
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  ProxySubnetB:
    Type: AWS::EC2::Subnet
    Condition: CreateProxySubnets
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZoneId: !Select [1, !Split [",", !Sub "${ProxyZoneIds},"]]
      CidrBlock: !Select [7, !Cidr [!Ref VpcCidr, 8, 6]]
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  RouteTable:
    Type: AWS::EC2::RouteTable
    Condition: CreateVpc
    Properties:
      VpcId: !Ref Vpc
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  RouteTableOfSubnetA:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: CreateVpc
    Properties:
      RouteTableId: !Ref RouteTable
      SubnetId: !Ref SubnetA
  RouteTableOfSubnetB:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: CreateVpc
    Properties:
      RouteTableId: !Ref RouteTable
      SubnetId: !Ref SubnetB
  # CloudFormation takes the migration's answer at a URL of S3. A gateway costs nothing.
  S3Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: CreateVpc
    Properties:
      VpcId: !Ref Vpc
      VpcEndpointType: Gateway
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      RouteTableIds: [!Ref RouteTable]
  # Each function that logs in with the secret needs it for new connections. One zone costs half.
  SecretsManagerEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: CreateSecretsEndpoint
    Properties:
      VpcId: !Ref Vpc
      VpcEndpointType: Interface
      ServiceName: !Sub com.amazonaws.${AWS::Region}.secretsmanager
      PrivateDnsEnabled: true
      SubnetIds: !If [IsMultiAz, [!Ref SubnetA, !Ref SubnetB], [!Ref SubnetA]]
      SecurityGroupIds: [!Ref EndpointSecurityGroup]
  ConsumerSqsEndpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: CreateSqsEndpoint
    Properties:
      VpcId: !Ref Vpc
      VpcEndpointType: Interface
      ServiceName: !Sub com.amazonaws.${AWS::Region}.sqs
      PrivateDnsEnabled: true
      SubnetIds: [!Ref SubnetA, !Ref SubnetB]
      SecurityGroupIds: [!Ref EndpointSecurityGroup]

  # The way to the internet, for handlers that call other services. Nothing comes in by it.

  InternetGateway:
    Type: AWS::EC2::InternetGateway
    Condition: CreateInternetAccess
    Properties:
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  InternetGatewayOfVpc:
    Type: AWS::EC2::VPCGatewayAttachment
    Condition: CreateInternetAccess
    Properties:
      VpcId: !Ref Vpc
      InternetGatewayId: !Ref InternetGateway
  PublicSubnet:
    Type: AWS::EC2::Subnet
    Condition: CreateInternetAccess
    Properties:
      VpcId: !Ref Vpc
      AvailabilityZone: !Select [0, !GetAZs ""]
      CidrBlock: !Select [2, !Cidr [!Ref VpcCidr, 3, 7]]
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  PublicRouteTable:
    Type: AWS::EC2::RouteTable
    Condition: CreateInternetAccess
    Properties:
      VpcId: !Ref Vpc
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  PublicRouteTableOfSubnet:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Condition: CreateInternetAccess
    Properties:
      RouteTableId: !Ref PublicRouteTable
      SubnetId: !Ref PublicSubnet
  PublicRoute:
    Type: AWS::EC2::Route
    Condition: CreateInternetAccess
    DependsOn: InternetGatewayOfVpc
    Properties:
      RouteTableId: !Ref PublicRouteTable
      DestinationCidrBlock: 0.0.0.0/0
      GatewayId: !Ref InternetGateway
  NatAddress:
    Type: AWS::EC2::EIP
    Condition: CreateInternetAccess
    DependsOn: InternetGatewayOfVpc
    Properties:
      Domain: vpc
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  NatGateway:
    Type: AWS::EC2::NatGateway
    Condition: CreateInternetAccess
    Properties:
      AllocationId: !GetAtt NatAddress.AllocationId
      SubnetId: !Ref PublicSubnet
      Tags: [{ Key: Name, Value: !Ref AWS::StackName }]
  RouteToInternet:
    Type: AWS::EC2::Route
    Condition: CreateInternetAccess
    Properties:
      RouteTableId: !Ref RouteTable
      DestinationCidrBlock: 0.0.0.0/0
      NatGatewayId: !Ref NatGateway

  # Who may talk to whom. All functions share one group; what each may do is decided by its role. Rules are resources of their
  # own, because groups that name each other in a circle cannot be created.

  FunctionsSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Functions that use the database
      VpcId: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
      # To endpoints, S3 and other services: as far as the network has a way there.
      SecurityGroupEgress:
        - IpProtocol: tcp
          FromPort: 443
          ToPort: 443
          CidrIp: 0.0.0.0/0
          Description: HTTPS
  DatabaseSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: The database
      VpcId: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
      # One rule that leads nowhere, in place of the default, which leads everywhere.
      SecurityGroupEgress: [{ IpProtocol: icmp, FromPort: 252, ToPort: 86, CidrIp: 255.255.255.255/32 }]
  ProxySecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: CreateProxy
    Properties:
      GroupDescription: The proxy of the database
      VpcId: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
      SecurityGroupEgress: [{ IpProtocol: icmp, FromPort: 252, ToPort: 86, CidrIp: 255.255.255.255/32 }]
  EndpointSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Condition: CreateVpc
    Properties:
      GroupDescription: The endpoints of Secrets Manager and SQS
      VpcId: !Ref Vpc
      SecurityGroupEgress: [{ IpProtocol: icmp, FromPort: 252, ToPort: 86, CidrIp: 255.255.255.255/32 }]
  FunctionsToDatabase:
    Type: AWS::EC2::SecurityGroupEgress
    Properties:
      GroupId: !Ref FunctionsSecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      DestinationSecurityGroupId: !Ref DatabaseSecurityGroup
      Description: PostgreSQL
  DatabaseFromFunctions:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      GroupId: !Ref DatabaseSecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      SourceSecurityGroupId: !Ref FunctionsSecurityGroup
      Description: Functions
  FunctionsToProxy:
    Type: AWS::EC2::SecurityGroupEgress
    Condition: CreateProxy
    Properties:
      GroupId: !Ref FunctionsSecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      DestinationSecurityGroupId: !Ref ProxySecurityGroup
      Description: PostgreSQL
  ProxyFromFunctions:
    Type: AWS::EC2::SecurityGroupIngress
    Condition: CreateProxy
    Properties:
      GroupId: !Ref ProxySecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      SourceSecurityGroupId: !Ref FunctionsSecurityGroup
      Description: Functions
  ProxyToDatabase:
    Type: AWS::EC2::SecurityGroupEgress
    Condition: CreateProxy
    Properties:
      GroupId: !Ref ProxySecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      DestinationSecurityGroupId: !Ref DatabaseSecurityGroup
      Description: PostgreSQL
  DatabaseFromProxy:
    Type: AWS::EC2::SecurityGroupIngress
    Condition: CreateProxy
    Properties:
      GroupId: !Ref DatabaseSecurityGroup
      IpProtocol: tcp
      FromPort: 5432
      ToPort: 5432
      SourceSecurityGroupId: !Ref ProxySecurityGroup
      Description: The proxy
  EndpointsFromFunctions:
    Type: AWS::EC2::SecurityGroupIngress
    Condition: CreateVpc
    Properties:
      GroupId: !Ref EndpointSecurityGroup
      IpProtocol: tcp
      FromPort: 443
      ToPort: 443
      SourceSecurityGroupId: !Ref FunctionsSecurityGroup
      Description: Functions

Outputs:
  Database:
    Description: Endpoint of the database, and of the proxy if there is one
    Value: !If
      - CreateProxy
      - !Join
        - ","
        - - !GetAtt Database.Endpoint.Address
          # Only when it can serve: until there are targets and a way in and out, every invocation would fail.
          - !Select [0, [!GetAtt Proxy.Endpoint, !Ref ProxyTargets, !Ref ProxyToDatabase, !Ref DatabaseFromProxy]]
      - !GetAtt Database.Endpoint.Address
  DatabaseHost:
    Description: The host name of the database itself, for functions that log in with the secret. The proxy takes only logins by IAM.
    Value: !GetAtt Database.Endpoint.Address
  VpcId:
    Description: The network of the database and the functions
    Value: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
  OwnerSecretArn:
    Description: The secret with the password of the user that owns the tables, or that user's own ARN if it logs in by IAM
    Value: !If
      - HasSecret
      - !GetAtt Database.MasterUserSecret.SecretArn
      - !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Database.DbiResourceId}/lambda_inbox_owner
  SubnetIds:
    Description: Where the functions are
    Value: !If [CreateVpc, !Sub "${SubnetA},${SubnetB}", !Ref SubnetIds]
  SecurityGroupId:
    Description: The functions' security group, which the database lets in; also for functions that rotate passwords of yours
    Value: !Ref FunctionsSecurityGroup
  ReachesSqs:
    # In a network that exists, only you know.
    Condition: CreateVpc
    Description: Whether the functions have a way to SQS
    Value: !If [ReachesSqs, "true", "false"]
