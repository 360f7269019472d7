'use strict';

// Tells cdk-nag why a rule of its pack AwsSolutions does not apply to one of our resources. The app need not have cdk-nag.

const { CfnResource, Validations } = require('aws-cdk-lib');

/** @type {Record<string, { id: string, reason: string } | undefined>} */
const EXCEPTIONS = {
  'AWS::IAM::Policy': {
    id: 'AwsSolutions-IAM5',
    reason:
      "Lambda's network interfaces have no ARN in advance, and the code is denied them. Conditions limit keys to one secret or alias. " +
      "The other wildcards are a secret's suffix and the objects of one bucket.",
  },
  'AWS::Lambda::Function': { id: 'AwsSolutions-L1', reason: 'Each release of lambda-inbox sets the runtime that it was written for.' },
  'AWS::DynamoDB::Table': { id: 'AwsSolutions-DDB3', reason: 'Point-in-time recovery is on, by an override that cdk-nag does not see.' },
  'AWS::S3::Bucket': {
    id: 'AwsSolutions-S1',
    reason: 'Access logs need a second bucket. If you need them, give a bucket of your own as mapping.onFailure.',
  },
};

/** @param {import('constructs').Construct} scope */
function explainToNag(scope) {
  for (const resource of scope.node.findAll().filter(CfnResource.isCfnResource)) {
    const exception = EXCEPTIONS[resource.cfnResourceType];
    if (!exception) continue;
    // cdk-nag 2 reads the metadata. Version 3 reads the acknowledgement, which older releases of CDK lack.
    resource.addMetadata('cdk_nag', { rules_to_suppress: [exception] });
    Validations?.of(resource).acknowledge?.(exception);
  }
}

module.exports = { explainToNag };
