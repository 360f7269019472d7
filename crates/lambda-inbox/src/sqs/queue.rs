//! A queue handle, with a method for each SQS action that the inbox uses.

use super::attributes::{Attributes, QueueConfig};
use super::client::{client, text, url};
use crate::address::{Address, host_and_path, name_of};
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Builder;
use aws_sdk_sqs::error::{BoxError, SdkError};
use aws_sdk_sqs::operation::get_queue_attributes::GetQueueAttributesError;
use aws_sdk_sqs::operation::get_queue_url::GetQueueUrlError;
use aws_sdk_sqs::operation::send_message_batch::{SendMessageBatchError, SendMessageBatchOutput};
use aws_sdk_sqs::types::{
    BatchResultErrorEntry, ChangeMessageVisibilityBatchRequestEntry as VisibilityEntry,
    DeleteMessageBatchRequestEntry as DeleteEntry, Message, MessageSystemAttributeName,
    QueueAttributeName, SendMessageBatchRequestEntry as SendEntry,
};
use futures_util::{FutureExt, StreamExt, stream};
use lambda_inbox_connect::aws;
use lambda_inbox_connect::facts::ENTRIES_MAX;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

/// The maximum number of concurrent requests when changing visibility timeouts. A Lambda batch can
/// have 10,000 messages, and each request covers only ten.
const CONCURRENT_REQUESTS_MAX: usize = 8;

/// The minimum visibility timeout of a message that a polling process is working on. A shorter one
/// could expire while SQS is briefly unreachable.
#[cfg(feature = "poll")]
const PROCESSING_VISIBILITY_MIN: Duration = Duration::from_secs(30);

/// How long a queue's configuration is cached. The time is short, because operators may raise the
/// retention period during an outage.
const CONFIG_CACHE_TTL: Duration = Duration::from_secs(300);

/// A cache of an inbox's source queues, keyed by ARN. Most functions have only one.
#[derive(Default)]
pub(crate) struct QueueCache(Mutex<HashMap<Arc<str>, Arc<Queue>>>);

/// An SQS queue, with the client for its region.
pub struct Queue {
    client: Client,
    pub url: String,
    /// The cached configuration, and when it was fetched.
    config: tokio::sync::Mutex<Option<(SystemTime, QueueConfig)>>,
}

impl QueueCache {
    /// Returns the handle for the queue with this ARN, and creates the handle on first use. Fails
    /// if `arn` is not the ARN of a queue.
    pub(crate) fn queue(&self, arn: &Arc<str>) -> Result<Arc<Queue>, BoxError> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = queues.get(arn) {
            return Ok(Arc::clone(queue));
        }
        let address = Address::parse(arn).filter(|address| address.is_queue);
        let address = address.ok_or_else(|| format!("{arn:?} is not the ARN of a queue"))?;
        let queue = Arc::new(Queue::new(&address));
        queues.insert(Arc::clone(arn), Arc::clone(&queue));
        Ok(queue)
    }
}

impl Queue {
    /// Creates a queue handle without sending a request, so that a consumer does not need the
    /// `sqs:GetQueueUrl` permission.
    pub(crate) fn new(address: &Address) -> Self {
        Self {
            client: client(&address.region),
            url: url(address),
            config: None.into(),
        }
    }

    /// Finds a queue by its URL, name or ARN. A URL is used unchanged, and a name or an ARN is
    /// resolved with `GetQueueUrl`.
    pub async fn find(queue: &str, region: &str) -> Result<Self, SdkError<GetQueueUrlError>> {
        Self::find_with(client(region), queue).await
    }

    /// Like [`Self::find`], with the caller's own client.
    pub async fn find_with(
        client: Client,
        queue: &str,
    ) -> Result<Self, SdkError<GetQueueUrlError>> {
        let config = None.into();
        let mut url = queue.to_owned();
        if host_and_path(queue).is_none() {
            let owner = queue.rsplit(':').nth(1).map(str::to_owned);
            let request = client.get_queue_url().queue_name(name_of(queue));
            let request = request.set_queue_owner_aws_account_id(owner);
            url = request.send().await?.queue_url.unwrap_or_default();
        }
        Ok(Self {
            client,
            url,
            config,
        })
    }

    pub fn name(&self) -> &str {
        name_of(&self.url)
    }

    pub fn is_fifo(&self) -> bool {
        self.url.ends_with(".fifo")
    }

    /// Fetches all attributes of the queue.
    pub async fn attributes(&self) -> Result<Attributes, SdkError<GetQueueAttributesError>> {
        let request = self.client.get_queue_attributes().queue_url(&self.url);
        let request = request.attribute_names(QueueAttributeName::All);
        let attributes = request.send().await?.attributes.into_iter().flatten();
        let attributes = attributes.map(|(name, value)| (name.as_str().to_owned(), value));
        Ok(Attributes::new(&attributes.collect()))
    }

    /// Replaces the queue's redrive policy with this JSON.
    pub async fn set_redrive_policy(&self, policy: &str) -> Result<(), String> {
        let request = self.client.set_queue_attributes().queue_url(&self.url);
        let request = request.attributes(QueueAttributeName::RedrivePolicy, policy);
        request.send().await.map(drop).map_err(|error| text(&error))
    }

    /// Returns the queue's configuration, which is fetched on first use and cached for a few
    /// minutes.
    pub(crate) async fn config(&self) -> Result<QueueConfig, BoxError> {
        let mut cached = self.config.lock().await;
        if let Some((fetched_at, config)) = *cached
            && fetched_at.elapsed().is_ok_and(|age| age < CONFIG_CACHE_TTL)
        {
            return Ok(config);
        }
        let attributes = self.attributes().await.map_err(|error| text(&error))?;
        let visibility_timeout = attributes.visibility_timeout;
        let config = QueueConfig {
            visibility_timeout: visibility_timeout
                .ok_or("SQS did not return the queue's visibility timeout")?,
            retention: attributes.retention,
            receives_max: attributes.receives_max,
        };
        *cached = Some((SystemTime::now(), config));
        Ok(config)
    }

    /// Returns the visibility timeout that a polling process sets when it receives a message, and
    /// again with each heartbeat while the message is being processed.
    #[cfg(feature = "poll")]
    pub(crate) async fn processing_visibility_timeout(&self) -> Result<Duration, BoxError> {
        Ok(self
            .config()
            .await?
            .visibility_timeout
            .max(PROCESSING_VISIBILITY_MIN))
    }

    /// Receives up to ten messages with all their attributes. SQS waits up to `wait` for the first
    /// message to arrive.
    pub async fn receive(
        &self,
        wait: Duration,
        visibility_timeout: Duration,
    ) -> Result<Vec<Message>, String> {
        let request = self.client.receive_message().queue_url(&self.url);
        let request = request
            .max_number_of_messages(ENTRIES_MAX as i32)
            .wait_time_seconds(whole_seconds(wait))
            .visibility_timeout(whole_seconds(visibility_timeout))
            .message_system_attribute_names(MessageSystemAttributeName::All)
            .message_attribute_names("All");
        let long_poll = Builder::new().timeout_config(aws::long_poll(wait));
        let response = request.customize().config_override(long_poll).send().await;
        let response = response.map_err(|error| text(&error))?;
        Ok(response.messages.unwrap_or_default())
    }

    /// Sends up to ten messages. The request can succeed although some of them fail, so check which
    /// entries the response lists as successful.
    pub async fn send(
        &self,
        entries: Vec<SendEntry>,
    ) -> Result<SendMessageBatchOutput, SdkError<SendMessageBatchError>> {
        let request = self.client.send_message_batch().queue_url(&self.url);
        request.set_entries(Some(entries)).send().await
    }

    /// Deletes between one and ten messages by their receipt handles.
    pub async fn delete(&self, receipts: &[&str]) -> Result<(), BoxError> {
        let mut request = self.client.delete_message_batch().queue_url(&self.url);
        for (id, receipt) in receipts.iter().enumerate() {
            let entry = DeleteEntry::builder().id(id.to_string());
            request = request.entries(entry.receipt_handle(*receipt).build()?);
        }
        ensure_none_failed(&request.send().await.map_err(|error| text(&error))?.failed)
    }

    /// Sets the visibility timeout of each message, which is identified by its receipt handle. A
    /// failure for one message does not affect the others.
    pub(crate) async fn change_visibility(
        &self,
        timeouts: &[(String, Duration)],
    ) -> Result<(), BoxError> {
        ensure_none_failed(&self.change_visibility_in_batches(timeouts).await?)
    }

    /// Makes messages visible immediately, so that other consumers can receive them.
    ///
    /// A rejected receipt handle is not an error, because its message either has been deleted or
    /// becomes visible when its timeout expires.
    pub async fn show(&self, receipts: Vec<String>) -> Result<(), BoxError> {
        let timeouts = receipts
            .into_iter()
            .map(|receipt| (receipt, Duration::ZERO));
        let timeouts: Vec<_> = timeouts.collect();
        self.change_visibility_in_batches(&timeouts).await.map(drop)
    }

    /// Sets any number of visibility timeouts in concurrent requests, and returns the entries that
    /// SQS rejected.
    async fn change_visibility_in_batches(
        &self,
        timeouts: &[(String, Duration)],
    ) -> Result<FailedEntries, BoxError> {
        let requests = timeouts.chunks(ENTRIES_MAX);
        let requests: Vec<_> = requests
            .map(|chunk| self.change_visibility_batch(chunk).boxed())
            .collect();
        let requests = stream::iter(requests).buffer_unordered(CONCURRENT_REQUESTS_MAX);
        let results: Vec<_> = requests.collect().await;
        Ok(results.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// Sends one `ChangeMessageVisibilityBatch` request, for at most ten messages.
    async fn change_visibility_batch(
        &self,
        timeouts: &[(String, Duration)],
    ) -> Result<FailedEntries, BoxError> {
        let mut request = self.client.change_message_visibility_batch();
        for (id, (receipt, timeout)) in timeouts.iter().enumerate() {
            let entry = VisibilityEntry::builder().id(id.to_string());
            let entry = entry.visibility_timeout(whole_seconds(*timeout));
            request = request.entries(entry.receipt_handle(receipt).build()?);
        }
        let response = request.queue_url(&self.url).send().await;
        Ok(response.map_err(|error| text(&error))?.failed)
    }
}

/// The entries that SQS rejected in an otherwise successful batch request.
type FailedEntries = Vec<BatchResultErrorEntry>;

/// Returns an error if any entry has failed. The error includes only the error code, because SQS's
/// error messages quote receipt handles.
fn ensure_none_failed(entries: &FailedEntries) -> Result<(), BoxError> {
    match &entries[..] {
        [] => Ok(()),
        [only] => Err(format!("SQS refused a message with {}", only.code).into()),
        [first, ..] => {
            Err(format!("SQS refused {} messages with {}", entries.len(), first.code).into())
        }
    }
}

/// Converts a duration to seconds, rounding up.
fn whole_seconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_secs() + u64::from(duration.subsec_nanos() > 0)).unwrap_or(i32::MAX)
}
