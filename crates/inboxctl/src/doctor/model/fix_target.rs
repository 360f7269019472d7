//! The tool that manages a resource, which determines the syntax of a suggested fix.

/// Identifies where a fix for a resource must be applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum FixTarget {
    /// A deployed resource. Holds the start of the AWS CLI command that updates it, and most fixes
    /// append their own arguments.
    Account(String),
    /// A resource in a SAM or CloudFormation template. Holds the key path to its properties.
    Template(Vec<String>),
    /// A construct in a CDK app. Holds the construct path.
    Cdk(String),
    /// A Terraform resource. Holds its address without instance keys, such as
    /// `module.shop.aws_sqs_queue.orders`.
    Terraform(String),
    /// A resource that SAM generates for `SqsSubscription`, and that cannot be configured directly.
    SqsSubscription,
    /// The doctor does not know where the resource is configured.
    #[default]
    Unknown,
}
