# The stack test deploys this before template.yaml.
Resources:
  Secret:
    Type: AWS::SecretsManager::Secret
    Properties:
      SecretString: test-key

Outputs:
  SecretArn:
    Value: !Ref Secret
