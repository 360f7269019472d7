# Stands in for what other stacks own during a stack test: a queue, an SSM parameter, a secret and an export.
#
#   lambda-inbox-localstack --before before.yaml COMMAND
Parameters:
  DatabaseUrl: { Type: String }
Resources:
  Orders:
    Type: AWS::SQS::Queue
    Properties: { VisibilityTimeout: 190 }
  Level:
    Type: AWS::SSM::Parameter
    Properties: { Name: /shop/level, Type: String, Value: info }
  Login:
    Type: AWS::SecretsManager::Secret
    Properties: { Name: shop/database, SecretString: !Ref DatabaseUrl }
Outputs:
  OrdersArn:
    Value: !GetAtt Orders.Arn
    Export: { Name: shop-orders }
