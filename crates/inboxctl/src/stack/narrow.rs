//! Reduces a stack to the consumer, the queue and the function that the options name, and rejects
//! options that contradict the stack or each other.

use super::{ConsumerMapping, InboxFunctions, Stack};
use crate::call::Error;
use crate::doctor::parts::function_name;
use lambda_inbox::address::Address;

impl Stack {
    /// Keeps the mappings of this consumer, or else those that may be its own. None remains for a
    /// consumer in another stack, which shares this stack's prune function.
    ///
    /// If the stack doesn't know the name, it may be mistyped. With `needs_certainty`, this
    /// then fails if the stack has several functions.
    pub(crate) fn choose_consumer(
        &mut self,
        name: &str,
        needs_certainty: bool,
    ) -> Result<(), Error> {
        let has_several = self.distinct(ConsumerMapping::function_name).len() > 1;
        let names = self.known_names();
        let is_listed = self
            .inbox_functions
            .iter()
            .any(|functions| functions.lists(name));
        if is_listed {
            self.inbox_functions
                .retain(|functions| functions.lists(name));
        }
        self.chosen_consumer = Some(name.to_owned());
        if self.retain_if_any(|mapping| mapping.consumer.as_deref() == Some(name)) {
            return Ok(());
        }
        let allows =
            |functions: &InboxFunctions| functions.lists(name) || !functions.lists_by_name();
        if self.retain_if_any(|mapping| {
            mapping.consumer.is_none() && mapping.inbox_functions.iter().all(allows)
        }) {
            let functions = self.distinct(ConsumerMapping::function_name).join(" or ");
            let doubt = format!("cannot confirm that {name} is the consumer name in {functions}");
            if needs_certainty && has_several && !is_listed {
                let fix = "check the name, and also pass the consumer's queue, or --consumer-function \
                    for pause and resume";
                return Err(format!("{doubt}: {fix}").into());
            }
            eprintln!("warning: {doubt}");
        } else if is_listed {
            self.mappings.clear();
        } else {
            let stack = &self.name;
            return Err(format!(
                "the stack {stack} has no consumer {name}, only {names}; for a consumer outside \
                 the stack, leave out the stack and pass --function"
            )
            .into());
        }
        Ok(())
    }

    /// Keeps the mappings of a queue, given by its name, URL or ARN, and returns its ARN.
    pub(crate) fn choose_queue(&mut self, queue: &str) -> Result<String, Error> {
        // A URL does not show every partition, so compare only the rest of the ARN.
        let locate = |queue: &str| {
            Some(
                Address::parse(queue)?
                    .arn()
                    .splitn(3, ':')
                    .last()?
                    .to_owned(),
            )
        };
        let is_match = |mapping: &ConsumerMapping| match locate(queue) {
            Some(location) => locate(mapping.source()) == Some(location),
            None => mapping.source_name() == queue,
        };
        if self.retain_if_any(is_match) {
            return Ok(self.mappings[0].source().to_owned());
        }
        Err(self.no_match(&format!("reads {queue}"), ConsumerMapping::source))
    }

    pub(crate) fn choose_function(&mut self, function: &str) -> Result<(), Error> {
        if self.retain_if_any(|mapping| mapping.function_name() == function_name(function)) {
            return Ok(());
        }
        Err(self.no_match(
            &format!("invokes {function}"),
            ConsumerMapping::function_name,
        ))
    }

    /// Keeps only the matching mappings and their inbox functions. If none matches, it changes
    /// nothing and returns `false`.
    pub(crate) fn retain_if_any(&mut self, matches: impl Fn(&ConsumerMapping) -> bool) -> bool {
        if !self.mappings.iter().any(&matches) {
            return false;
        }
        self.mappings.retain(matches);
        // A consumer on Postgres whose inbox functions are unknown could use any of them.
        self.inbox_functions.retain(|functions| {
            self.mappings
                .iter()
                .any(|mapping| match &mapping.inbox_functions {
                    Some(known) => known == functions,
                    None => mapping.store.is_empty(),
                })
        });
        true
    }

    fn no_match(&self, action: &str, value: fn(&ConsumerMapping) -> &str) -> Error {
        let owner = self.chosen_consumer.as_ref().unwrap_or(&self.name);
        let values = self.distinct(value).join(", ");
        format!("no mapping of {owner} {action}: choose among [{values}]").into()
    }
}
