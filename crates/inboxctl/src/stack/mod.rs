//! Resolves `--stack` to the consumers, functions and queues of a deployment.
//!
//! `declared.rs` reads the stack and its nested stacks, and `read.rs` adds their settings from
//! Lambda. `narrow.rs` then reduces the [`Stack`] to what the options name. If more than one value
//! remains for something that a command needs, it fails and asks for an option.
//!
//! The stack's name never comes from `samconfig.toml`, because a command would then reach a
//! deployment just by being run in the project's folder.

mod cloudformation;
mod declared;
mod lookups;
mod narrow;
mod read;

pub(crate) use self::lookups::{dead_letter_queue, message_count, queue_attributes, queue_url};

use crate::call::Error;
use crate::doctor::parts::function_name;
use crate::store_variables::StoreVariables;
use aws_sdk_lambda::types::EventSourceMappingConfiguration;
use lambda_inbox::address::name_of;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct Stack {
    pub(crate) name: String,
    pub(crate) account: String,
    pub(crate) region: String,
    pub(crate) mappings: Vec<ConsumerMapping>,
    inbox_functions: Vec<InboxFunctions>,
    /// The value of `--consumer`, which may not be the confirmed name of any mapping.
    chosen_consumer: Option<String>,
}

/// An event source mapping, with the consumer that it invokes.
#[derive(Clone)]
pub(crate) struct ConsumerMapping {
    /// The consumer's name, if it is known.
    pub(crate) consumer: Option<String>,
    /// The function's ARN, including the alias that the mapping invokes.
    pub(crate) function: String,
    pub(crate) configuration: EventSourceMappingConfiguration,
    pub(crate) timeout: Duration,
    pub(crate) log_group: String,
    /// Empty for an inbox on Postgres.
    pub(crate) store: StoreVariables,
    inbox_functions: Option<InboxFunctions>,
}

/// The functions that maintain an inbox on Postgres, by ARN.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct InboxFunctions {
    pub(crate) migrate: Option<String>,
    pub(crate) prune: Option<String>,
    pub(crate) operate: Option<String>,
    /// The consumer names that the prune function lists, which may be `*`.
    pub(crate) consumers: Vec<String>,
    /// The prune function's key retention, if it is the same for all consumers.
    pub(crate) retention: Option<String>,
    /// The prune function's connection settings, which may include a password.
    database: Vec<Option<String>>,
}

impl InboxFunctions {
    /// Returns one of the candidates if they are interchangeable, as are the CDK constructs for
    /// each source of one consumer. It prefers one that has an operate function.
    fn one_of<'a>(candidates: &[&'a Self]) -> Option<&'a Self> {
        let all = || candidates.iter().copied();
        let best = all().min_by_key(|functions| functions.operate.is_none())?;
        (candidates.len() == 1 || all().all(|other| best.can_replace(other))).then_some(best)
    }

    fn can_replace(&self, other: &Self) -> bool {
        self.lists_by_name() && self.consumers == other.consumers && self.database == other.database
    }

    fn lists(&self, consumer: &str) -> bool {
        self.consumers.iter().any(|listed| listed == consumer)
    }

    fn lists_by_name(&self) -> bool {
        !self.consumers.is_empty() && !self.lists("*")
    }
}

impl ConsumerMapping {
    pub(crate) fn function_name(&self) -> &str {
        function_name(&self.function)
    }

    /// Returns the ARN of the queue, stream or broker. Self-managed Kafka has none.
    pub(crate) fn source(&self) -> &str {
        self.configuration
            .event_source_arn()
            .unwrap_or("its source")
    }

    pub(crate) fn reads_sqs(&self) -> bool {
        self.source().contains(":sqs:")
    }

    pub(crate) fn reads_fifo_queue(&self) -> bool {
        self.reads_sqs() && self.source().ends_with(".fifo")
    }

    /// Returns the queue's name, or else the source's ARN.
    pub(crate) fn source_name(&self) -> &str {
        match self.reads_sqs() {
            true => name_of(self.source()),
            false => self.source(),
        }
    }

    /// Returns the consumer's name, or the function's if the consumer's is unknown.
    pub(crate) fn label(&self) -> &str {
        self.consumer.as_deref().unwrap_or(self.function_name())
    }
}

impl Stack {
    /// Returns the first mapping, and fails unless all mappings belong to one consumer.
    pub(crate) fn only_consumer(&self) -> Result<&ConsumerMapping, Error> {
        match self.distinct(ConsumerMapping::label).len() {
            0 => Err(format!(
                "the stack {} has no event source mapping for the consumer",
                self.name
            )
            .into()),
            1 => Ok(&self.mappings[0]),
            _ => Err(self.several_consumers()),
        }
    }

    pub(crate) fn consumer_name(&self) -> Result<String, Error> {
        let name = match &self.chosen_consumer {
            Some(name) => Some(name.clone()),
            None => self.only_consumer()?.consumer.clone(),
        };
        let unknown =
            "cannot find the consumer's name: pass --consumer with the name that your handler uses";
        Ok(name.ok_or(unknown)?)
    }

    /// Returns the inbox's functions. An inbox on DynamoDB or Redis has none.
    pub(crate) fn inbox_functions(&self) -> Result<InboxFunctions, Error> {
        match InboxFunctions::one_of(&Vec::from_iter(&self.inbox_functions)) {
            Some(functions) => Ok(functions.clone()),
            None if self.inbox_functions.is_empty() => Ok(InboxFunctions::default()),
            None if self.distinct(ConsumerMapping::label).len() > 1 => {
                Err(self.several_consumers())
            }
            None => Err(format!(
                "the stack {} has several inboxes for this consumer, so pass the function of one \
                 as --function; `inboxctl env --queue QUEUE` shows those of a queue",
                self.name
            )
            .into()),
        }
    }

    /// Returns the consumers' variables for DynamoDB or Redis, and fails if they differ.
    pub(crate) fn store(&self) -> Result<StoreVariables, Error> {
        match self.distinct(|mapping| &mapping.store)[..] {
            [] => Ok(StoreVariables::new()),
            [only] => Ok(only.clone()),
            _ => Err(self.several_consumers()),
        }
    }

    /// Returns this value of each mapping, sorted and without repetitions.
    pub(crate) fn distinct<'a, T: Ord>(
        &'a self,
        value: impl Fn(&'a ConsumerMapping) -> T,
    ) -> Vec<T> {
        Vec::from_iter(BTreeSet::from_iter(self.mappings.iter().map(value)))
    }

    /// Lists the names that `--consumer` accepts.
    fn known_names(&self) -> String {
        let listed = self
            .inbox_functions
            .iter()
            .flat_map(|functions| &functions.consumers);
        let named = self.mappings.iter().flat_map(|mapping| &mapping.consumer);
        let names = BTreeSet::from_iter(listed.chain(named).map(String::as_str));
        Vec::from_iter(names.into_iter().filter(|name| *name != "*")).join(", ")
    }

    fn several_consumers(&self) -> Error {
        let fix = match self
            .mappings
            .iter()
            .all(|mapping| mapping.consumer.is_some())
        {
            true => format!("choose one with --consumer: {}", self.known_names()),
            false => format!(
                "choose one with --consumer, or else by its queue, or by --consumer-function for \
                 pause and resume. Its functions are {}",
                self.distinct(ConsumerMapping::function_name).join(", ")
            ),
        };
        format!("the stack {} has several consumers, so {fix}", self.name).into()
    }
}
