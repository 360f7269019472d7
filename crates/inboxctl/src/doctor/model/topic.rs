//! An SNS topic that receives alarm notifications.

use super::declaration::Declaration;
use serde_json::{Value, json};

#[derive(Clone, Debug, Default)]
pub(crate) struct Topic {
    pub(crate) declaration: Declaration,
    pub(crate) name: String,
    /// The ID, alias or ARN of the KMS key that encrypts the topic.
    pub(crate) kms_key: Option<String>,
    /// The policy of the KMS key. Null unless the key is in a template or plan.
    pub(crate) key_policy: Value,
    /// The topic's access policies, each as JSON or as a string that contains JSON. A topic has
    /// only one policy, but if a file sets several, any of them may take effect.
    pub(crate) policies: Vec<Value>,
    /// The topic's ARN. Empty unless the topic was read from an account.
    pub(crate) arn: String,
    /// The number of confirmed subscriptions. It is unknown for a topic in a file, because
    /// subscriptions can be created elsewhere.
    pub(crate) subscriptions: Option<u64>,
    /// Whether SNS has reported that the topic does not exist.
    pub(crate) is_missing: bool,
}

impl Topic {
    pub(crate) fn has_aws_managed_key(&self) -> bool {
        self.kms_key
            .iter()
            .any(|key| key.ends_with("alias/aws/sns"))
    }
}

/// Returns a stand-in for KMS's default key policy. It has no statements, because the default
/// policy grants access only to the account and not to any service.
///
/// Source: AWS KMS Developer Guide, "Default key policy".
pub(crate) fn default_key_policy() -> Value {
    json!({ "Statement": [] })
}
