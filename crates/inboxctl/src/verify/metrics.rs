//! Whether CloudWatch has made a metric of the line that the probe has left in the log.

use super::report::{Checked, Problem, of};
use super::target::Target;
use super::wait::until_found;
use aws_sdk_cloudwatch::types::{Dimension, Statistic};
use humantime::format_duration;
use std::time::{Duration, SystemTime};

pub(super) const NAMESPACE: &str = "lambda-inbox";

/// A probe counts as ignored.
const METRIC: &str = "lambda_inbox.inbox.ignored";

/// This machine's clock may differ from Lambda's.
const SKEW_MAX: Duration = Duration::from_secs(60);

pub(super) fn dimension(target: &Target) -> Dimension {
    Dimension::builder()
        .name("function_name")
        .value(&target.name)
        .build()
}

pub(super) async fn check(target: &Target, probed_at: SystemTime, wait: Duration) -> Checked {
    let request = target
        .cloudwatch()
        .get_metric_statistics()
        .namespace(NAMESPACE)
        .metric_name(METRIC)
        .dimensions(dimension(target))
        .start_time((probed_at - SKEW_MAX).into())
        .period(60)
        .statistics(Statistic::Sum);
    let find = async || {
        let request = request
            .clone()
            .end_time((SystemTime::now() + SKEW_MAX).into());
        let answer = request
            .send()
            .await
            .map_err(of("cloudwatch:GetMetricStatistics"))?;
        Ok(answer
            .datapoints()
            .iter()
            .any(|it| it.sum > Some(0.0))
            .then_some(()))
    };
    let wait = if target.is_emulated() {
        Duration::ZERO
    } else {
        wait
    };
    match until_found("waiting for the metric", wait, find).await? {
        Some(()) => Ok(format!(
            "CloudWatch has a new value of {METRIC}, which counts probes."
        )),
        None if target.is_emulated() => Err(Problem::not_checked(
            "An emulator makes no metrics from a log.",
        )),
        None => Err(Problem::failed(
            format!(
                "{METRIC} has not arrived within {}. Without metrics, the inbox's alarms never fire.",
                format_duration(wait)
            ),
            "Metrics are lines of the log. Let the function write to a log group of the class Standard, with the level INFO.\n\
             Rust needs the feature `emf`. If all that is so, try a longer --wait.",
        )),
    }
}
