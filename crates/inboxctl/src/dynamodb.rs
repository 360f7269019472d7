//! Reads and deletes the keys of an inbox on DynamoDB. This needs no deployed function, because the
//! table is not in a private network.

use crate::call::{Common, Error, aws_config, has_database, region};
use crate::print::escape_for_terminal;
use crate::store_variables;
use lambda_inbox::dynamodb::aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use lambda_inbox::dynamodb::aws_sdk_dynamodb::types::AttributeValue::S;
use lambda_inbox::dynamodb::{Client, item};
use lambda_inbox_connect::table::DYNAMODB_TABLE;
use lambda_inbox_connect::{chain, check_environment};
use lambda_inbox_functions::inspect::{Explanation, Forget, Forgotten, ProcessedKey};
use lambda_inbox_store::{Consumer, Key, stored_id};
use std::time::SystemTime;

/// The key sources (scopes) that the default key strategy produces. Without `--source`, only these
/// are looked up, because a table scan would take read capacity away from the consumers.
const DEFAULT_SOURCES: [&str; 2] = ["sqs", "outbox"];

/// The hint that is printed if a key was not found.
pub(crate) const EXACT_KEY_HINT: &str = "On DynamoDB, you must search by the exact key. If the \
    consumer's key is not the MessageId, pass the key's source and id, as in `--source /id p-1`; \
    `inboxctl key` prints both.";

/// A client for the key table in `LAMBDA_INBOX_DYNAMODB_TABLE`.
pub(crate) struct DynamoDbKeys {
    client: Client,
    table: String,
    region: String,
}

impl DynamoDbKeys {
    /// Creates a client for the configured table. Returns `None` if the command should use Postgres
    /// instead.
    pub(crate) async fn from_env(common: &Common) -> Result<Option<Self>, Error> {
        let Some(table) = table_name(common) else {
            return Ok(None);
        };
        check_environment()?;
        if has_database() {
            eprintln!(
                "note: {DYNAMODB_TABLE} is set, so this output is about DynamoDB only. Unset it to \
                 query Postgres."
            );
        }
        let region = region(&table).await?;
        let client = client(region.clone());
        Ok(Some(Self {
            client,
            table,
            region,
        }))
    }

    /// Implements `explain`. The table has only keys, so the result lists no failures and no outbox
    /// message.
    pub(crate) async fn explain(
        &self,
        consumer: Option<&str>,
        source: Option<&str>,
        id: &str,
    ) -> Result<Explanation, Error> {
        let consumer = consumer
            .ok_or("on DynamoDB the consumer's name is part of the key: add --consumer NAME")?;
        let found = self.find(consumer, source, id).await?;
        Ok(Explanation {
            id: id.to_owned(),
            now: humantime::format_rfc3339_millis(SystemTime::now()).to_string(),
            keys: found.into_iter().map(|item| item.key).collect(),
            failures: Vec::new(),
            calls: Some(Vec::new()),
            outbox: None,
            is_failure_log_used: false,
            keys_searched_back_to: None,
            failures_searched_back_to: None,
        })
    }

    /// Implements `forget`. A key is deleted only if it is the only match.
    pub(crate) async fn forget(&self, command: &Forget) -> Result<Forgotten, Error> {
        let found = self
            .find(&command.consumer, command.source.as_deref(), &command.key)
            .await?;
        let is_deleted = match &found[..] {
            [only] if !command.dry_run => self.delete(only).await?,
            _ => false,
        };
        Ok(Forgotten {
            keys: found.into_iter().map(|item| item.key).collect(),
            deleted: is_deleted.into(),
            searched_back_to: None,
        })
    }

    /// Returns whether the message whose MessageId is `key.id()` has been processed. A key with
    /// this id does not count if a delivery with a different MessageId committed it.
    pub(crate) async fn is_done(&self, consumer: &Consumer, key: &Key) -> Result<bool, Error> {
        let found = self.get(consumer, key).await?;
        Ok(found.is_some_and(|item| item.key.transport_message_id == key.id()))
    }

    /// Looks up an id in each source, and returns at most one item per source. It tries the id as
    /// the user typed it, and then normalized, because the inbox normalizes UUIDs before storing
    /// them.
    async fn find(
        &self,
        consumer: &str,
        source: Option<&str>,
        id: &str,
    ) -> Result<Vec<KeyItem>, Error> {
        let consumer = Consumer::new(consumer)?;
        let mut candidate_ids = vec![id.into(), stored_id(id)];
        candidate_ids.dedup();
        let mut items = Vec::new();
        for source in source.map_or(DEFAULT_SOURCES.to_vec(), |source| vec![source]) {
            for id in &candidate_ids {
                if let Some(item) = self
                    .get(&consumer, &Key::new(source.to_owned(), &**id)?)
                    .await?
                {
                    items.push(item);
                    break;
                }
            }
        }
        Ok(items)
    }

    async fn get(&self, consumer: &Consumer, key: &Key) -> Result<Option<KeyItem>, Error> {
        let id = item::id(consumer, key);
        let request = self.client.get_item().table_name(&self.table);
        let request = request.key(item::ID, S(id.clone())).consistent_read(true);
        // The future is boxed, because the SDK's futures are large.
        let response = Box::pin(request.send()).await;
        let Some(item) = response
            .map_err(|error| self.describe_error("GetItem", &error))?
            .item
        else {
            return Ok(None);
        };
        let attribute = |name| item.get(name)?.as_s().ok().map(String::as_str);
        let key = ProcessedKey {
            consumer: consumer.to_string(),
            source: key.source().to_owned(),
            message_id: key.id().to_owned(),
            transport_message_id: escape_for_terminal(
                attribute(item::DELIVERY).unwrap_or(key.id()),
            ),
            sent_at: None,
            processed_at: escape_for_terminal(attribute(item::PROCESSED_AT).unwrap_or_default()),
            status: "processed".to_owned(),
            layout: "dynamodb".to_owned(),
        };
        let run_token = attribute(item::RUN).unwrap_or_default().to_owned();
        Ok(Some(KeyItem { id, run_token, key }))
    }

    /// Deletes the item. If the key has been deleted and committed again since we read it, this
    /// keeps the new item and returns `false`. That also makes it safe for the SDK to retry the
    /// request.
    async fn delete(&self, found: &KeyItem) -> Result<bool, Error> {
        let request = self
            .client
            .delete_item()
            .table_name(&self.table)
            .key(item::ID, S(found.id.clone()))
            .condition_expression("attribute_not_exists(#run) OR #run = :run")
            .expression_attribute_names("#run", item::RUN)
            .expression_attribute_values(":run", S(found.run_token.clone()));
        match Box::pin(request.send()).await {
            Ok(_) => Ok(true),
            Err(error) if error.code() == Some("ConditionalCheckFailedException") => Ok(false),
            Err(error) => Err(self.describe_error("DeleteItem", &error)),
        }
    }

    /// Converts an SDK error into a message for the user, with advice for the common errors.
    fn describe_error<E>(&self, action: &str, error: &SdkError<E>) -> Error
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        let table = format!("table {} in {}", self.table, self.region);
        let message = match error.code().unwrap_or_default() {
            "ResourceNotFoundException" => {
                format!("there is no {table}: check {DYNAMODB_TABLE} and AWS_REGION")
            }
            "AccessDeniedException" => {
                format!("access to the {table} was denied: allow dynamodb:{action}")
            }
            "ValidationException" => {
                format!(
                    "the {table} rejected the key: run `inboxctl doctor` to check its key schema"
                )
            }
            _ => format!("dynamodb:{action} on the {table}: {}", chain(error)),
        };
        message.into()
    }
}

/// The DynamoDB item that stores a key.
struct KeyItem {
    /// The item's partition key.
    id: String,
    /// A random token that identifies the delivery that wrote the item.
    run_token: String,
    key: ProcessedKey,
}

/// Returns the table that `explain`, `forget` and `redrive` use. Returns `None` if `--function` is
/// set, because the command then runs in that Lambda function, which has its own settings.
pub(crate) fn table_name(common: &Common) -> Option<String> {
    store_variables::get(DYNAMODB_TABLE).filter(|_| common.function.is_none())
}

pub(crate) fn client(region: String) -> Client {
    Client::new(&aws_config(region, "DYNAMODB"))
}

/// If DynamoDB is configured, prints a note that the current command reads only Postgres. Without
/// the note, a result such as "not found" would seem to apply to DynamoDB too.
///
/// Fails instead if neither Postgres nor `--function` is configured.
pub(crate) fn report_unsupported(common: &Common) -> Result<(), Error> {
    if store_variables::get(DYNAMODB_TABLE).is_none() {
        return Ok(());
    }
    let note = format!("{DYNAMODB_TABLE} is set, but this command does not read DynamoDB");
    let supported = "explain, forget and doctor support it if you omit --function";
    if common.function.is_none() && !has_database() {
        let explanation = "The table needs no migration, its TTL deletes old keys, and failures are in the function's log";
        return Err(format!("{note}; {supported}. {explanation}").into());
    }
    eprintln!("note: {note}; {supported}. This output is about Postgres only.");
    Ok(())
}
