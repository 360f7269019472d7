//! Resolves `--stack` to the consumers, functions and queues of a deployment.
//!
//! `declared.rs` reads the stack and its nested stacks, and `read.rs` adds their settings from
//! Lambda. A command then narrows the [`Stack`] to what its options name. If more than one value
//! remains for something that it needs, it fails and asks for an option.
//!
//! The stack's name never comes from `samconfig.toml`, because a command would then reach a
//! deployment just by being run in the project's folder.

mod cloudformation;
mod declared;
mod lookups;
mod read;

pub(crate) use self::lookups::{dead_letter_queue, queue_url};

use crate::call::Error;
use crate::doctor::parts::function_name;
use crate::store_variables::StoreVariables;
use aws_sdk_lambda::types::EventSourceMappingConfiguration as Mapping;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct Stack {
    pub(crate) name: String,
    pub(crate) account: String,
    pub(crate) region: String,
    pub(crate) readers: Vec<Reader>,
    supports: Vec<Support>,
}

/// An event source mapping, with the consumer that it invokes.
#[derive(Clone)]
pub(crate) struct Reader {
    /// The consumer's name, if it is known.
    pub(crate) consumer: Option<String>,
    /// The function's ARN, including the alias that the mapping invokes.
    pub(crate) function: String,
    pub(crate) mapping: Mapping,
    pub(crate) timeout: Duration,
    pub(crate) log_group: String,
    /// Empty for an inbox on Postgres.
    store: StoreVariables,
    support: Option<Support>,
}

/// The functions that support an inbox on Postgres, by ARN.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Support {
    pub(crate) migrate: Option<String>,
    pub(crate) prune: Option<String>,
    pub(crate) operate: Option<String>,
    /// The consumer names that the prune function lists, which may be `*`.
    pub(crate) consumers: Vec<String>,
    /// The prune function's key retention, if it is the same for all consumers.
    pub(crate) retention: Option<String>,
}

impl Reader {
    pub(crate) fn function_name(&self) -> &str {
        function_name(&self.function)
    }

    /// Returns the ARN of the queue, stream or broker. Self-managed Kafka has none.
    pub(crate) fn source(&self) -> &str {
        self.mapping.event_source_arn().unwrap_or("its source")
    }

    pub(crate) fn reads_sqs(&self) -> bool {
        self.source().contains(":sqs:")
    }

    /// Returns the value of `--consumer` that chooses this reader.
    pub(crate) fn label(&self) -> &str {
        self.consumer.as_deref().unwrap_or(self.function_name())
    }
}

impl Stack {
    /// Keeps only the matching readers and their supporting functions. If none matches, it changes
    /// nothing and returns `false`.
    pub(crate) fn choose(&mut self, matches: impl Fn(&Reader) -> bool) -> bool {
        if !self.readers.iter().any(&matches) {
            return false;
        }
        self.readers.retain(matches);
        // A reader on Postgres whose supporting functions are unknown could use any of them.
        let may_use = |reader: &Reader, support: &Support| match &reader.support {
            Some(known) => known == support,
            None => reader.store.is_empty(),
        };
        self.supports
            .retain(|support| self.readers.iter().any(|reader| may_use(reader, support)));
        true
    }

    /// Applies `--consumer`, which is a consumer's name or else its function's name.
    pub(crate) fn choose_consumer(&mut self, name: &str) -> Result<(), Error> {
        let lists_name = |support: &Support| support.consumers.iter().any(|listed| listed == name);
        if self.supports.iter().any(lists_name) {
            self.supports.retain(lists_name);
        }
        let is_unnamed = |reader: &Reader| reader.consumer.is_none();
        if self.distinct(Reader::label).len() <= 1 && self.readers.iter().all(is_unnamed) {
            for reader in &mut self.readers {
                reader.consumer = Some(name.to_owned());
            }
        } else if !self.choose(|reader| reader.label() == name) {
            let (stack, labels) = (&self.name, self.distinct(Reader::label).join(", "));
            let hint = match self.readers.iter().any(is_unnamed) {
                true => "; if it is one of the functions in this list, also pass its queue",
                false => "",
            };
            let message = format!("the stack {stack} has no consumer {name}, only {labels}{hint}");
            return Err(message.into());
        }
        Ok(())
    }

    /// Returns the first reader, and fails unless all readers belong to one consumer.
    pub(crate) fn only_consumer(&self) -> Result<&Reader, Error> {
        match self.distinct(Reader::label).len() {
            0 => Err(format!(
                "no consumer in the stack {} has an event source mapping: deploy the stack again",
                self.name
            )
            .into()),
            1 => Ok(&self.readers[0]),
            _ => Err(self.several_consumers()),
        }
    }

    pub(crate) fn consumer_name(&self) -> Result<String, Error> {
        let name = self.only_consumer()?.consumer.clone();
        name.ok_or_else(|| {
            let fix = "pass the name in your handler's code as --consumer";
            format!(
                "the stack {} does not show its consumer's name: {fix}",
                self.name
            )
            .into()
        })
    }

    /// Returns the supporting functions. An inbox on DynamoDB or Redis has none.
    pub(crate) fn support(&self) -> Result<Support, Error> {
        match &self.supports[..] {
            [] => Ok(Support::default()),
            [only] => Ok(only.clone()),
            _ => Err(self.several_consumers()),
        }
    }

    /// Returns the consumers' variables for DynamoDB or Redis, and fails if they differ.
    pub(crate) fn store(&self) -> Result<StoreVariables, Error> {
        match self.distinct(|reader| &reader.store)[..] {
            [] => Ok(StoreVariables::new()),
            [only] => Ok(only.clone()),
            _ => Err(self.several_consumers()),
        }
    }

    /// Returns this value of each reader, sorted and without repetitions.
    pub(crate) fn distinct<'a, T: Ord>(&'a self, value: impl Fn(&'a Reader) -> T) -> Vec<T> {
        Vec::from_iter(BTreeSet::from_iter(self.readers.iter().map(value)))
    }

    fn several_consumers(&self) -> Error {
        let mut labels = self.distinct(Reader::label);
        if labels.len() < 2 {
            let listed = self.supports.iter().flat_map(|support| &support.consumers);
            labels = listed.map(String::as_str).collect();
        }
        let (stack, labels) = (&self.name, labels.join(", "));
        format!("the stack {stack} has several consumers, so choose one with --consumer: {labels}")
            .into()
    }
}
