//! Checks that the prune function keeps keys for as long as their messages can be redelivered.
//!
//! The doctor reads the retention from the function's environment variables, but the function's
//! code can override them. This check therefore uses the retention that the deployed function
//! reports in a dry run.

use super::report::{CheckResult, Problem};
use super::target::{Target, Variables, configured_database};
use crate::doctor::parts::function_name;
use lambda_inbox_connect::{chain, table};
use lambda_inbox_functions::FunctionSettings;
use lambda_inbox_functions::duration::show;
use lambda_inbox_store::{Consumer, GRACE};
use serde_json::Value;
use std::time::Duration;

/// The `--accept` code for a retention that is too short, which the doctor uses too.
pub(super) const CODE: &str = "keys-pruned-too-early";

/// Checks that keys are kept for as long as the target's queue can redeliver a message. `function`
/// is the prune function, and `response` is the result of a dry run in which it found the
/// consumer's keys.
pub(super) async fn check(
    function: &str,
    target: &Target,
    consumer: &str,
    response: &Value,
) -> CheckResult {
    let Some(key_retention) = reported_retention(response, consumer) else {
        return Err(Problem::not_checked(format!(
            "{function} does not report its retention, which an option in its code could override."
        )));
    };
    let variables = target.variables_of(function).await?;
    let settings = parse_settings(&variables)?;
    let queue = target.attributes_of(&target.queue_arn).await?;
    let dlq_retention = match &queue.dead_letter_queue {
        Some(dlq) => target.attributes_of(&dlq.arn()).await?.retention,
        None => Duration::ZERO,
    };
    let name = target.queue_name();
    let lifetime = settings.lifetime(name, target.is_fifo(), queue.retention, dlq_retention);
    let required_retention = lifetime.total();
    let seen = format!(
        "The deployed prune keeps keys for {}, and messages from {name} can be redelivered for {}.",
        show(key_retention),
        show(required_retention)
    );
    let required_with_redrive =
        required_retention + dlq_retention.saturating_sub(lifetime.dead_letters);
    if key_retention >= required_retention {
        // The Node and Python prune functions report `retention_seconds` only if they list their
        // consumers, which they may do in code.
        let has_consumer_list = response["retention_seconds"].is_number()
            || settings.retention().pruned_consumers().is_some();
        let prune = PruneFunction {
            function,
            variables: &variables,
            consumer,
            has_consumer_list,
        };
        prune
            .check_other_prunes(target, required_retention, required_with_redrive, &seen)
            .await?;
    }
    if key_retention >= required_with_redrive {
        return Ok(seen);
    }
    if key_retention >= required_retention {
        return Err(Problem::NotChecked(format!(
            "{seen} That is only safe if you never redrive, because the dead-letter queue keeps messages for another {}.",
            show(dlq_retention)
        )));
    }
    if settings.is_forced() {
        let reason = format!("{seen} This is allowed because LAMBDA_INBOX_PRUNE_FORCE is on.");
        return Err(Problem::NotChecked(reason));
    }
    Err(Problem::failed(
        format!(
            "{seen} A message that is redelivered after its key was deleted is processed twice ({CODE})."
        ),
        format!(
            "Set the retention of {function} to at least {}. If its code has the option `retention`, that overrides LAMBDA_INBOX_RETENTION.",
            show(required_retention.saturating_sub(GRACE))
        ),
    ))
}

/// Returns how long the consumer's keys are kept, including the 12-hour grace period that every
/// prune adds to the retention. A prune function reports that for each consumer, but the Node and
/// Python functions of 0.3.0 only report a single retention without the grace period.
fn reported_retention(response: &Value, consumer: &str) -> Option<Duration> {
    let duration = |seconds: &Value| Duration::try_from_secs_f64(seconds.as_f64()?).ok();
    if let Some(retention) = duration(&response["retention_seconds"]) {
        return Some(retention.saturating_add(GRACE));
    }
    let consumers = response["consumers"].as_array()?;
    let entry = consumers.iter().find(|row| row["consumer"] == consumer)?;
    duration(&entry["kept_seconds"])
}

/// The prune function that the user passed as `--prune`.
struct PruneFunction<'a> {
    function: &'a str,
    variables: &'a Variables,
    consumer: &'a str,
    /// Whether this function lists the consumer explicitly. If so, it saves the consumer's
    /// retention in the database, and any function that prunes all consumers keeps this consumer's
    /// keys for at least that long.
    has_consumer_list: bool,
}

impl PruneFunction<'_> {
    /// Checks that no other prune function deletes the consumer's keys too early.
    /// `required_retention` is how long a message can be redelivered according to the prune
    /// function's settings. `required_with_redrive` includes its time in the dead-letter queue,
    /// even if those settings do not.
    ///
    /// The check fails only if another function is explicitly configured with this database, this
    /// consumer and a retention below `required_retention`. In less certain cases, the result is
    /// "not checked".
    async fn check_other_prunes(
        &self,
        target: &Target,
        required_retention: Duration,
        required_with_redrive: Duration,
        seen: &str,
    ) -> Result<(), Problem> {
        let consumer = self.consumer;
        let inconclusive = |reason: String| {
            Problem::NotChecked(format!(
                "{seen} A second prune could not be ruled out: {reason}"
            ))
        };
        let (others, unreadable_count) = target
            .functions_sharing_database(self.variables)
            .await
            .map_err(|error| inconclusive(error.to_string()))?;
        let mut uncertainty = (unreadable_count > 0).then(|| {
            format!(
                "you lack kms:Decrypt for the variables of {unreadable_count} of the region's functions."
            )
        });
        for (other, variables) in &others {
            let Some((key_retention, is_explicit)) = self.configured_retention(variables) else {
                continue;
            };
            if other == function_name(self.function) || key_retention >= required_with_redrive {
                continue;
            }
            if is_explicit
                && key_retention < required_retention
                && configured_database(variables) == configured_database(self.variables)
            {
                return Err(Problem::failed(
                    format!(
                        "{seen} But {other} is also configured to prune {consumer}, and keeps keys for only {} ({CODE}).",
                        show(key_retention)
                    ),
                    format!(
                        "Delete {other}, or remove {consumer} from its LAMBDA_INBOX_PRUNE_CONSUMERS."
                    ),
                ));
            }
            uncertainty = Some(format!(
                "if {other} prunes this consumer, it keeps keys for only {}.",
                show(key_retention)
            ));
        }
        uncertainty.map_or(Ok(()), |reason| Err(inconclusive(reason)))
    }

    /// Returns how long a function with these variables would keep the consumer's keys, or `None`
    /// if they do not show that it applies its own retention to those keys. The second value is
    /// true if the variables set both the consumer and the retention explicitly.
    fn configured_retention(&self, variables: &Variables) -> Option<(Duration, bool)> {
        let settings = parse_settings(variables).ok()?;
        let retention = settings.retention();
        let consumer = Consumer::new(self.consumer).ok()?;
        let key_retention = retention.of(&consumer).saturating_add(GRACE);
        let has_retention = variables.contains_key(table::RETENTION.name);
        match retention.pruned_consumers() {
            Some(named) => named
                .contains(&consumer)
                .then_some((key_retention, has_retention)),
            None => {
                let prunes_all = variables.contains_key(table::PRUNE_CONSUMERS.name);
                (prunes_all && !self.has_consumer_list).then_some((key_retention, false))
            }
        }
    }
}

fn parse_settings(variables: &Variables) -> Result<FunctionSettings, Problem> {
    FunctionSettings::read(|name| variables.get(name).cloned())
        .map_err(|error| Problem::NotChecked(chain(&error)))
}
