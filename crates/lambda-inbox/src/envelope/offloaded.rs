//! Recognizes and fetches offloaded bodies. A body that is too large for SQS is stored in S3, and
//! the message contains only a pointer to it.
//!
//! Sources: the Amazon SQS Extended Client Libraries for Java (both generations) and Python, which
//! write these pointers.

use crate::source::raw::RawRecord;
use futures_util::FutureExt;
use serde::Deserialize;
use std::collections::HashSet;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;

/// The extended client libraries write a pointer as `[tag, pointer]`, where the tag is one of these
/// class names.
const POINTER_TAGS: [&str; 2] = [
    "com.amazon.sqs.javamessaging.MessageS3Pointer",
    "software.amazon.payloadoffloading.PayloadS3Pointer",
];

/// If a pointer has no tag, the libraries mark the message with one of these attributes instead.
const MARKER_ATTRIBUTES: [&str; 2] = ["ExtendedPayloadSize", "SQSLargePayloadSize"];

/// The location of a body that is stored in S3.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct S3Pointer {
    /// The bucket.
    #[serde(rename = "s3BucketName")]
    pub bucket: String,
    /// The object's key.
    #[serde(rename = "s3Key")]
    pub key: String,
}

/// Parses the body as a pointer to S3. Returns `None` unless the pointer has one of the two known
/// tags, or the message has a marker attribute.
pub(super) fn pointer(body: &str, record: &RawRecord) -> Option<S3Pointer> {
    if !body.contains("s3BucketName") {
        return None;
    }
    if let Ok((tag, pointer)) = serde_json::from_str::<(String, S3Pointer)>(body) {
        return POINTER_TAGS.contains(&tag.as_str()).then_some(pointer);
    }
    // Without a tag, the body counts as a pointer only if the sender has marked the message.
    let is_marked = MARKER_ATTRIBUTES
        .iter()
        .any(|name| record.message_attributes.contains_key(*name));
    is_marked.then(|| serde_json::from_str(body).ok()).flatten()
}

/// The boxed future that [`PayloadResolver::fetch`] returns.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Fetches message bodies that are stored in S3. You can implement it with aws-sdk-s3, which this
/// crate does not depend on.
pub trait PayloadResolver: Send + Sync + 'static {
    /// Fetches one body. It is called before the message's transaction begins, and its future is
    /// dropped shortly before Lambda's deadline.
    ///
    /// # Errors
    /// If it returns an error, the record is reported as failed and SQS redelivers it.
    fn fetch<'a>(
        &'a self,
        pointer: &'a S3Pointer,
    ) -> BoxFuture<'a, Result<String, crate::BoxError>>;
}

/// The user's resolver and its allowlist of buckets. Pointers are untrusted input, so without the
/// allowlist a sender could make the function read any object that its role can access.
#[derive(Clone)]
pub(crate) struct Resolver {
    resolver: Arc<dyn PayloadResolver>,
    buckets: HashSet<String>,
}

impl Resolver {
    pub(crate) fn new(
        buckets: impl IntoIterator<Item = String>,
        resolver: impl PayloadResolver,
    ) -> Self {
        Self {
            resolver: Arc::new(resolver),
            buckets: buckets.into_iter().collect(),
        }
    }

    /// Fetches a body if its bucket is allowed. A panic in the user's resolver becomes an error.
    pub(super) async fn fetch(&self, pointer: &S3Pointer) -> Result<String, ResolveError> {
        if !self.buckets.contains(&pointer.bucket) {
            return Err(ResolveError::Bucket(
                bucket_name_for_log(&pointer.bucket).to_owned(),
            ));
        }
        // The async block ensures that a panic before the first await is caught too.
        let fetch = async { self.resolver.fetch(pointer).await };
        match AssertUnwindSafe(fetch).catch_unwind().await {
            Ok(result) => result.map_err(ResolveError::Fetch),
            Err(_) => Err(ResolveError::Fetch("the payload resolver panicked".into())),
        }
    }
}

/// Returns the bucket name for logging, or a placeholder if it is too long or has characters that
/// S3 does not allow. The check is needed because the sender can put any string into a pointer.
fn bucket_name_for_log(bucket: &str) -> &str {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-');
    match bucket.len() <= 63 && bucket.bytes().all(is_allowed) {
        true => bucket,
        false => "(not a valid name)",
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver")
            .field("buckets", &self.buckets)
            .finish_non_exhaustive()
    }
}

/// The reason why an offloaded body could not be fetched.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResolveError {
    #[error("offloaded payload in bucket {0:?}, which is not on the list of allowed buckets")]
    Bucket(String),
    #[error("offloaded payload could not be fetched")]
    Fetch(#[source] crate::BoxError),
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lambda_events::sqs::{SqsMessage, SqsMessageAttribute};

    /// A producer's own body may look like a pointer without being one.
    #[test]
    fn a_pointer_is_told_by_its_tag_or_its_mark() {
        let object = r#"{"s3BucketName":"big","s3Key":"k"}"#;
        let plain = RawRecord::from(SqsMessage::default());
        for tag in POINTER_TAGS {
            assert!(
                pointer(&format!("[\"{tag}\",{object}]"), &plain).is_some(),
                "{tag}"
            );
        }
        assert_eq!(pointer(&format!("[\"other\",{object}]"), &plain), None);
        assert_eq!(pointer(object, &plain), None);
        let mut marked = RawRecord::from(SqsMessage::default());
        let mark = SqsMessageAttribute::default();
        marked
            .message_attributes
            .insert("ExtendedPayloadSize".into(), mark);
        assert_eq!(
            pointer(object, &marked).map(|p| p.key),
            Some("k".to_owned())
        );
        assert_eq!(pointer(r#"{"note":"s3BucketName"}"#, &marked), None);
    }
}
