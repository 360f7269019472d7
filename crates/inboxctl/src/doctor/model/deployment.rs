//! A deployment: queues, functions and the event source mappings that connect them. Templates,
//! Terraform plans and live accounts share this model, so one set of rules checks them all.
//!
//! `Setting::Unknown`, and usually also `None`, means that a value could not be determined. The
//! rules skip such a value, and the report lists it as not checked. Either `input/` adds that line
//! to [`Deployment::not_checked`], or the rule adds it to the report.

use super::declaration::Declaration;
use super::parts::{Alarm, Database, Function, Mapping, Queue, UnknownEvent};
use super::stream::StreamMapping;
use super::topic::Topic;

/// The resources of one stack, one Terraform plan or one region of an account.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deployment {
    /// The event source mappings for SQS queues. A queue that the user passed by its ARN has a
    /// placeholder mapping.
    pub(crate) sqs_mappings: Vec<Mapping>,
    /// The event source mappings for streams and brokers.
    pub(crate) streams: Vec<StreamMapping>,
    /// Every deployed mapping that shares an SQS queue, DynamoDB stream or Amazon MQ broker with
    /// one in `sqs_mappings` or `streams`, even if the user did not pass its function to the
    /// doctor.
    pub(crate) sibling_mappings: Vec<Mapping>,
    pub(crate) unknown_events: Vec<UnknownEvent>,
    /// Every function that is known or assumed to exist, including those without a mapping.
    pub(crate) functions: Vec<Function>,
    /// The prune function of each `inbox.yaml` that this stack nests.
    pub(crate) nested_prunes: Vec<Function>,
    /// Every queue in a template or plan, including those that no function reads.
    pub(crate) queues: Vec<Queue>,
    pub(crate) alarms: Vec<Alarm>,
    pub(crate) alarm_topics: Vec<Topic>,
    pub(crate) databases: Vec<Database>,
    /// Set if a YAML or JSON key appears twice in the same object. Holds the template's declaration
    /// and each duplicate with its line number.
    pub(crate) duplicate_template_keys: Option<(Declaration, Vec<(String, usize)>)>,
    /// The assumptions that the findings are based on, which may not hold after deployment.
    pub(crate) assumed: Vec<String>,
    /// One short line for each value that could not be determined, with a hint on how to check it.
    pub(crate) not_checked: Vec<String>,
    /// The names of the queues and dead-letter queues whose settings could not be read.
    pub(crate) unreadable_queues: Vec<String>,
    /// Errors from failed AWS requests, which make the command fail. Permission errors and optional
    /// lookups, such as of an alarm's topic, appear only in `not_checked`.
    pub(crate) failed_requests: Vec<String>,
}

impl Deployment {
    /// Returns the function of each mapping, for SQS and for all other sources.
    pub(crate) fn readers(&self) -> impl Iterator<Item = &Function> {
        let streams = self.streams.iter().map(|stream| &stream.common);
        self.sqs_mappings
            .iter()
            .chain(streams)
            .map(|mapping| &mapping.function)
    }
}
