Parameters:
  DatabaseUrl: { Type: String }
  Route: { Type: String }
Resources:
  Tickets:
    Type: AWS::SQS::Queue
    Properties: { VisibilityTimeout: 360 }
  RouteName:
    Type: AWS::SSM::Parameter
    Properties: { Name: /ferry/route, Type: String, Value: !Ref Route }
  Login:
    Type: AWS::SecretsManager::Secret
    Properties: { Name: ferry/database, SecretString: !Ref DatabaseUrl }
Outputs:
  TicketsArn:
    Value: !GetAtt Tickets.Arn
    Export: { Name: ferry-tickets }
