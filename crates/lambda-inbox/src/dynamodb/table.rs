//! The two requests that the inbox sends to DynamoDB: one reads the keys of a batch, and the other
//! writes a key together with its effect.

use super::failure::{FailureKind, RequestFailure, read_cancellation, table_name};
use super::item::{self, ID, Item};
use super::retries::{Retries, SEND_ATTEMPTS_MAX};
use crate::error::Outage;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::{retry::RetryConfig, timeout::TimeoutConfig};
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError::TransactionCanceledException;
use aws_sdk_dynamodb::types::ReturnValuesOnConditionCheckFailure::AllOld;
use aws_sdk_dynamodb::types::{AttributeValue, KeysAndAttributes, Put, TransactWriteItem};
use lambda_inbox_connect::table::DYNAMODB_TABLE;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;

/// The maximum number of items in one `BatchGetItem` or `TransactWriteItems` request.
pub(super) const ITEMS_MAX: usize = 100;

/// The DynamoDB table that stores the keys.
#[derive(Clone)]
pub(super) struct Table {
    client: Client,
    pub(super) name: String,
    /// How long a key is kept.
    pub(super) key_lifetime: Duration,
}

impl Table {
    pub(super) fn new(client: &Client, name: String, key_lifetime: Duration) -> Self {
        // The SDK's timeouts and retries are disabled, because the SDK does not know how much time
        // a message has left, and its retries would conceal that a response was lost.
        let timeouts = TimeoutConfig::builder()
            .disable_operation_timeout()
            .disable_operation_attempt_timeout();
        let config = client.config().to_builder();
        let config = config
            .retry_config(RetryConfig::disabled())
            .timeout_config(timeouts.build());
        let client = Client::from_conf(config.build());
        Self {
            client,
            name,
            key_lifetime,
        }
    }

    /// Returns the existing items by partition key. If DynamoDB keeps returning a key as
    /// unprocessed, that key is left out. This is safe because the conditional write in `commit`
    /// still detects a duplicate.
    pub(super) async fn look_up(
        &self,
        ids: BTreeSet<String>,
        until: Instant,
    ) -> Result<HashMap<String, Item>, Outage> {
        let keys = ids
            .into_iter()
            .map(|id| Item::from([(ID.to_owned(), AttributeValue::S(id))]));
        let mut found = HashMap::new();
        for chunk in keys.collect::<Vec<_>>().chunks(ITEMS_MAX) {
            let mut pending = chunk.to_vec();
            let mut retries = Retries::with_max_attempts(SEND_ATTEMPTS_MAX);
            loop {
                let result = retries
                    .with_timeout(until, self.read(&mut pending, &mut found))
                    .await;
                let result = result.unwrap_or_else(|| Err(RequestFailure::timed_out()));
                let is_final = result
                    .as_ref()
                    .is_err_and(|failure| failure.kind != FailureKind::InDoubt);
                if pending.is_empty() || is_final || !retries.wait_for_retry(until).await {
                    result.map_err(|failure| self.outage(&failure))?;
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Sends one `BatchGetItem` request for the `pending` keys. It adds the items to `found`, and
    /// leaves only the unprocessed keys in `pending`.
    #[expect(clippy::expect_used, reason = "the builder's required field is set")]
    async fn read(
        &self,
        pending: &mut Vec<Item>,
        found: &mut HashMap<String, Item>,
    ) -> Result<(), RequestFailure> {
        let request_keys = KeysAndAttributes::builder().set_keys(Some(pending.clone()));
        let request_keys = request_keys
            .consistent_read(true)
            .build()
            .expect("the keys are set");
        let request = self
            .client
            .batch_get_item()
            .request_items(&self.name, request_keys);
        let response = request
            .send()
            .await
            .map_err(|error| RequestFailure::from_sdk_error(&error))?;
        let items = response
            .responses
            .unwrap_or_default()
            .into_values()
            .flatten();
        found.extend(items.map(|stored| (item::text(&stored, ID).to_owned(), stored)));
        let unprocessed = response.unprocessed_keys.unwrap_or_default().into_values();
        *pending = unprocessed.flat_map(|table_keys| table_keys.keys).collect();
        Ok(())
    }

    /// Converts a failed lookup into an outage, with advice on how to fix it.
    fn outage(&self, RequestFailure { kind, detail }: &RequestFailure) -> Outage {
        let fix = if *kind == FailureKind::Denied {
            "check the function's credentials, and grant it dynamodb:BatchGetItem on that table"
        } else if *kind == FailureKind::InDoubt {
            "check the table's capacity, and that the function can reach DynamoDB"
        } else {
            "the table must exist in this region, with the string `id` as its partition key, and \
             no sort key"
        };
        Outage(format!(
            "cannot read the table {} ({DYNAMODB_TABLE}): {detail}; {fix}",
            self.name
        ))
    }

    /// Sends the key and the writes in one transaction, without retrying. Returns the key's item,
    /// which is either `key_item` or the item of an earlier commit.
    ///
    /// The `ClientRequestToken` is left for the SDK to generate. If it were derived from the key, a
    /// message that is resent after `inboxctl forget` would reuse its token, and DynamoDB could
    /// report success without writing anything.
    #[expect(clippy::expect_used, reason = "the builder's required fields are set")]
    pub(super) async fn commit(
        &self,
        key_item: &Item,
        writes: &[TransactWriteItem],
    ) -> Result<Item, RequestFailure> {
        let put = Put::builder()
            .table_name(&self.name)
            .set_item(Some(key_item.clone()))
            .condition_expression(format!("attribute_not_exists({ID})"))
            .return_values_on_condition_check_failure(AllOld);
        let put = put.build().expect("the table name and item are set");
        let all_writes = [&[TransactWriteItem::builder().put(put).build()], writes].concat();
        let request = self.client.transact_write_items();
        let Err(error) = request
            .set_transact_items(Some(all_writes.clone()))
            .send()
            .await
        else {
            return Ok(key_item.clone());
        };
        if let Some(TransactionCanceledException(cancelled)) = error.as_service_error() {
            return read_cancellation(cancelled.cancellation_reasons(), &all_writes);
        }
        let mut failure = RequestFailure::from_sdk_error(&error);
        let tables = Vec::from_iter(BTreeSet::from_iter(all_writes.iter().map(table_name)));
        failure.detail += &format!(", for the tables {}", tables.join(", "));
        Err(failure)
    }
}
