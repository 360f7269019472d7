# A private RDS for PostgreSQL database and its VPC. They are a separate stack because they must outlive the consumers that use them.
#
# If you already have a database, you do not need this stack. To deploy or delete it, see lambda-inbox's docs/guide/tutorial.md#6-create-a-database.
# An account on AWS's free plan needs DatabaseClass=db.t3.micro, DatabaseBackupDays=1 and DatabaseMultiAz=false.
#
# The database is named inbox. Pass this stack's outputs to a generated project:
#
#   Output            SAM parameter       cdk.json          Terraform's database
#   DatabaseHost      DatabaseHost        host              host
#   OwnerSecretArn    DatabaseSecretArn   secretArn         secret_arn
#   SubnetIds         SubnetIds                             subnet_ids
#   VpcId                                 vpcId
#   SecurityGroupId   SecurityGroupIds    securityGroupId   security_group_ids
#
# Generated projects log in with a secret, so they cannot use OwnerLogin=iam, DatabaseProxy=true, or Aurora's express configuration, which
# has no password. To reach SNS without InternetAccess, copy the ConsumerSqsEndpoint resource and replace sqs with sns.
#
# If deletion fails because the VPC is in use, try again in 30 minutes. Lambda takes a while to release its network interfaces.
AWSTemplateFormatVersion: "2010-09-09"
Description: A private RDS for PostgreSQL database and its VPC, for use with lambda-inbox

Metadata:
  cfn-lint:
    config:
      # Both rules check default values, but an empty default means "none" in this template.
      ignore_checks: [W1030, W1033]

Parameters:
  DatabaseClass:
    Type: String
    Default: db.t4g.small
    AllowedPattern: ^db\.[a-z0-9]+\.[a-z0-9]+$
    Description: The database's instance class. A micro class does not have enough spare memory for IAM authentication.
    ConstraintDescription: must be an RDS class such as db.t3.micro
  DatabaseVersion:
    Type: String
    Default: "17"
    AllowedPattern: ^(14|15|16|17|18)(\.[0-9]+)?$
    Description: The PostgreSQL version. Standard support for 14 ends on 28 February 2027, after which RDS charges for extended support.
    ConstraintDescription: must be 14 to 18, with or without a minor version
  DatabaseStorage:
    Type: Number
    MinValue: 20
    MaxValue: 6000
    Default: 20
    Description: The initial storage in GiB. It grows automatically when it is nearly full, up to about ten times this size.
    ConstraintDescription: must be from 20 to 6000 GiB
  DatabaseBackupDays:
    Type: Number
    MinValue: 1
    MaxValue: 35
    Default: 7
    Description: The number of days that RDS keeps backups. Accounts on the AWS free plan must use 1.
    ConstraintDescription: must be from 1 to 35 days
  DatabaseMultiAz:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "true"
    Description: >-
      Whether to run the database and the Secrets Manager endpoint in a second Availability Zone as well. This doubles their cost.
      Without a standby, a failed volume loses about five minutes of commits, whose messages SQS has already deleted.
  DatabaseProxy:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: >-
      Whether the consumer connects through RDS Proxy. A proxy helps if many execution environments compete for connections, but it does
      not make anything faster. It is billed per database vCPU. Consumers start using it at their next deployment. Before you remove it,
      redeploy them with the database's own endpoint as their Database parameter.
  ProxyZoneIds:
    Type: String
    Default: ""
    AllowedPattern: ^(?!.*(use1-az3|usw1-az2))(([a-z0-9]+-az[0-9]+),(?!\3$)[a-z0-9]+-az[0-9]+)?$
    Description: >-
      Two Availability Zones in which to create separate subnets for the proxy. Required if one of your account's first two zones is
      use1-az3 or usw1-az2, where RDS Proxy is not available. You cannot change this value while the proxy exists.
    ConstraintDescription: must be the ids of two different zones, such as use1-az1,use1-az2, and neither use1-az3 nor usw1-az2
  OwnerLogin:
    Type: String
    AllowedValues: [secret, iam]
    Default: secret
    Description: >-
      How the master user logs in. With iam, there is no password and no Secrets Manager endpoint, which saves about 7 dollars a month.
      Choose before the first deployment. Generated projects, the CDK construct and the Terraform module require secret.
  SqsEndpoint:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether to add a VPC endpoint for SQS. The outbox and retry backoff need it. It costs about 15 dollars a month.
  InternetAccess:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: >-
      Whether handlers can reach the internet, for example to call a payment provider, and therefore all AWS services. This costs more
      than the database.
  VpcCidr:
    Type: String
    Default: 10.0.0.0/16
    AllowedPattern: ^([0-9]{1,3}\.){3}[0-9]{1,3}/(1[6-9]|2[0-3])$
    Description: The CIDR block of the new VPC.
    ConstraintDescription: must be a CIDR block such as 10.0.0.0/16, from /16 to /23
  VpcId:
    Type: String
    Default: ""
    AllowedPattern: ^(vpc-[0-9a-f]{8,17})?$
    Description: An existing VPC for the database. Leave this empty to create a new one.
    ConstraintDescription: must be a VPC ID such as vpc-0123456789abcdef0
  SubnetIds:
    Type: String
    Default: ""
    AllowedPattern: ^(subnet-[0-9a-f]{8,17}(,subnet-[0-9a-f]{8,17})+)?$
    Description: >-
      A comma-separated list of two or more private subnets of that VPC, in different Availability Zones. If you use a proxy, none of
      them can be in use1-az3 or usw1-az2.
    ConstraintDescription: must be two or more subnet IDs such as subnet-0123456789abcdef0, separated by commas without spaces

Rules:
  # In any other Region, the functions could not verify the database's certificate.
  KnownRegion:
    Assertions:
      - Assert:
          # Fn::Contains has no short form.
          Fn::Contains:
            - [
              af-south-1, ap-east-1, ap-east-2, ap-northeast-1, ap-northeast-2, ap-northeast-3, ap-south-1,
              ap-south-2, ap-southeast-1, ap-southeast-2, ap-southeast-3, ap-southeast-4, ap-southeast-5,
              ap-southeast-6, ap-southeast-7, ca-central-1, ca-west-1, eu-central-1, eu-central-2, eu-north-1,
              eu-south-1, eu-south-2, eu-west-1, eu-west-2, eu-west-3, il-central-1, me-central-1, me-south-1,
              mx-central-1, sa-east-1, us-east-1, us-east-2, us-west-1, us-west-2,
              ]
            - !Ref AWS::Region
        AssertDescription: The functions do not include the RDS certificates for this Region. See docs/guide/connecting.md, "TLS".
  NetworkThatExists:
    RuleCondition: !Not [!Equals [!Ref VpcId, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref SubnetIds, ""]]
        AssertDescription: An existing VPC needs two or more private subnets. Set SubnetIds.
      - Assert: !And [!Equals [!Ref SqsEndpoint, "false"], !Equals [!Ref InternetAccess, "false"]]
        AssertDescription: >-
          This stack does not add endpoints or gateways to an existing VPC. Set SqsEndpoint and InternetAccess to false.
      - Assert: !Equals [!Ref ProxyZoneIds, ""]
        AssertDescription: In an existing VPC, the proxy uses SubnetIds. Leave ProxyZoneIds empty.

  SubnetsThatExist:
    RuleCondition: !Not [!Equals [!Ref SubnetIds, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref VpcId, ""]]
        AssertDescription: SubnetIds requires the ID of their VPC. Set VpcId.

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
      # Limits what a runaway handler can cost. Appending a zero multiplies the size by ten.
      MaxAllocatedStorage: !Sub ${DatabaseStorage}0
      StorageType: gp3
      # To use your own KMS key, add KmsKeyId before the first deployment. Adding it later replaces the database.
      StorageEncrypted: true
      MultiAZ: !If [IsMultiAz, true, false]
      PubliclyAccessible: false
      DeletionProtection: true
      EnableIAMDatabaseAuthentication: true
      MasterUsername: lambda_inbox_owner
      # RDS generates the password, stores it in Secrets Manager and rotates it automatically.
      ManageMasterUserPassword: !If [HasSecret, true, !Ref AWS::NoValue]
      MasterUserAuthenticationType: !If [HasSecret, !Ref AWS::NoValue, iam-db-auth]
      CACertificateIdentifier: rds-ca-rsa2048-g1
      DBSubnetGroupName: !Ref DatabaseSubnets
      VPCSecurityGroups: [!Ref DatabaseSecurityGroup]
      BackupRetentionPeriod: !Ref DatabaseBackupDays
      CopyTagsToSnapshot: true
      AutoMinorVersionUpgrade: true
      # The log is not exported to CloudWatch, where RDS would create a log group that never expires.
      DBParameterGroupName: !Ref DatabaseParameters
  DatabaseParameters:
    Type: AWS::RDS::DBParameterGroup
    Properties:
      Description: Keeps message bodies out of the log
      Family: !Join ["", [postgres, !Select [0, !Split [".", !Ref DatabaseVersion]]]]
      Parameters:
        # A failed statement, or the row that an error quotes, can contain a message's body.
        log_min_error_statement: panic
        log_error_verbosity: terse
        rds.log_retention_period: "10080" # 7 days, the maximum
  DatabaseSubnets:
    Type: AWS::RDS::DBSubnetGroup
    Properties:
      DBSubnetGroupDescription: !Sub Private subnets of ${AWS::StackName}
      SubnetIds: !If [CreateVpc, [!Ref SubnetA, !Ref SubnetB], !Split [",", !Ref SubnetIds]]

  Proxy:
    Type: AWS::RDS::DBProxy
    Condition: CreateProxy
    Properties:
      # Uses the UUID at the end of the stack's ID, because a stack's name can be too long for a proxy, or contain two hyphens in a row.
      DBProxyName: !Join ["-", [inbox, !Select [2, !Split ["/", !Ref AWS::StackId]]]]
      EngineFamily: POSTGRESQL
      # Uses IAM from the function to the proxy and from the proxy to the database, so no password is stored.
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
        # The remaining connections are for the migration, the prune function and operators.
        MaxConnectionsPercent: 80
        MaxIdleConnectionsPercent: 20
        ConnectionBorrowTimeout: 5
  ProxyRole:
    Type: AWS::IAM::Role
    Condition: CreateProxy
    Properties:
      # There is no aws:SourceAccount condition, because RDS Proxy does not support global condition keys.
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

  # The VPC has two private subnets, and no route to the internet unless you set InternetAccess.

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
      # !Cidr returns the VPC's first three blocks of 128 addresses, for SubnetA, SubnetB and PublicSubnet.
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
  # An existing subnet cannot move to another zone, so the proxy has its own. Each is one half of the VPC's fourth block of 128 addresses.
  ProxySubnetA:
    Type: AWS::EC2::Subnet
    Condition: CreateProxySubnets
    Properties:
      VpcId: !Ref Vpc
      # The appended comma keeps both indexes valid if ProxyZoneIds is empty.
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
  # The migration sends its response to CloudFormation through an S3 URL. Gateway endpoints are free.
  S3Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Condition: CreateVpc
    Properties:
      VpcId: !Ref Vpc
      VpcEndpointType: Gateway
      ServiceName: !Sub com.amazonaws.${AWS::Region}.s3
      RouteTableIds: [!Ref RouteTable]
  # Functions that log in with the secret need this endpoint to open connections. Using one zone halves its cost.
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

  # Outbound-only internet access, for handlers that call other services.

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

  # All functions share one security group, and their IAM roles decide what each can do. The rules are separate resources,
  # because CloudFormation cannot create groups that refer to each other.

  FunctionsSecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Functions that use the database
      VpcId: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
      # Allows HTTPS to VPC endpoints, S3 and any other service that the VPC can reach.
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
      # A rule that matches no traffic replaces the default rule, which allows all outbound traffic.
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
    Description: The database endpoint, followed by the proxy endpoint if there is one
    Value: !If
      - CreateProxy
      - !Join
        - ","
        - - !GetAtt Database.Endpoint.Address
          # Selects the endpoint. The other items only make the output wait for resources that the proxy needs in order to connect.
          - !Select [0, [!GetAtt Proxy.Endpoint, !Ref ProxyTargets, !Ref ProxyToDatabase, !Ref DatabaseFromProxy]]
      - !GetAtt Database.Endpoint.Address
  DatabaseHost:
    Description: The database's own host name, for functions that log in with the secret. The proxy accepts only IAM authentication.
    Value: !GetAtt Database.Endpoint.Address
  VpcId:
    Description: The VPC for the database and the functions
    Value: !If [CreateVpc, !Ref Vpc, !Ref VpcId]
  OwnerSecretArn:
    Description: The secret of the user that owns the tables, or that user's ARN if it logs in with IAM
    Value: !If
      - HasSecret
      - !GetAtt Database.MasterUserSecret.SecretArn
      - !Sub arn:${AWS::Partition}:rds-db:${AWS::Region}:${AWS::AccountId}:dbuser:${Database.DbiResourceId}/lambda_inbox_owner
  SubnetIds:
    Description: The subnets for the functions
    Value: !If [CreateVpc, !Sub "${SubnetA},${SubnetB}", !Ref SubnetIds]
  SecurityGroupId:
    Description: The security group that can reach the database. Use it for the functions, and for your own password rotation functions.
    Value: !Ref FunctionsSecurityGroup
  ReachesSqs:
    # The template cannot tell whether an existing VPC reaches SQS.
    Condition: CreateVpc
    Description: Whether the functions can reach SQS
    Value: !If [ReachesSqs, "true", "false"]
