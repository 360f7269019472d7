//! Amazon Resource Names.
//!
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference-arns.html>

/// The parts of `arn:partition:service:region:account:resource`. Any of them may be empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arn<'a> {
    /// Such as `aws` or `aws-cn`.
    pub partition: &'a str,
    /// Such as `sqs`.
    pub service: &'a str,
    /// Such as `eu-central-1`.
    pub region: &'a str,
    /// The account's number.
    pub account: &'a str,
    /// All the rest. It may have colons too.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    /// `None` if the text is no ARN.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.strip_prefix("arn:")?.splitn(5, ':');
        Some(Self {
            partition: parts.next()?,
            service: parts.next()?,
            region: parts.next()?,
            account: parts.next()?,
            resource: parts.next()?,
        })
    }
}
