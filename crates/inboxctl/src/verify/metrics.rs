//! Checks that CloudWatch extracts a metric from the log line that the inbox writes for a probe (a
//! test message).

use super::report::{CheckResult, Problem};
use super::target::Target;
use super::wait::poll_until_found;
use crate::aws::request_error;
use aws_sdk_cloudwatch::types::{Dimension, Statistic};
use humantime::format_duration;
use std::time::{Duration, SystemTime};

pub(super) const NAMESPACE: &str = "lambda-inbox";

/// The metric that a probe increments, because its outcome is `ignored`.
const METRIC: &str = "lambda_inbox.inbox.ignored";

/// The allowance for clock skew between this machine and Lambda.
const CLOCK_SKEW_MARGIN: Duration = Duration::from_secs(60);

/// The longest time that a metric should take to arrive. Metrics are extracted from log lines,
/// which "may take 5 to 10 minutes" to reach CloudWatch.
///
/// Source: AWS Lambda Developer Guide, "Sending Lambda function logs to CloudWatch Logs".
const METRIC_DELAY_MAX: Duration = Duration::from_secs(600);

pub(super) fn function_dimension(target: &Target) -> Dimension {
    Dimension::builder()
        .name("function_name")
        .value(&target.name)
        .build()
}

pub(super) async fn check(target: &Target, probed_at: SystemTime, wait: Duration) -> CheckResult {
    let request = target
        .cloudwatch()
        .get_metric_statistics()
        .namespace(NAMESPACE)
        .metric_name(METRIC)
        .dimensions(function_dimension(target))
        .start_time((probed_at - CLOCK_SKEW_MARGIN).into())
        .period(60)
        .statistics(Statistic::Sum);
    let find = async || {
        let request = request
            .clone()
            .end_time((SystemTime::now() + CLOCK_SKEW_MARGIN).into());
        let response = request
            .send()
            .await
            .map_err(request_error("cloudwatch:GetMetricStatistics"))?;
        Ok(response
            .datapoints()
            .iter()
            .any(|point| point.sum > Some(0.0))
            .then_some(()))
    };
    let wait = if target.is_emulated() {
        Duration::ZERO
    } else {
        wait
    };
    match poll_until_found("waiting for the metric", wait, find).await? {
        Some(()) => Ok(format!(
            "CloudWatch has a new value of {METRIC}, which counts probes."
        )),
        None if target.is_emulated() => Err(Problem::not_checked(
            "Emulators do not extract metrics from logs.",
        )),
        None => Err(missing_metric_problem(
            probed_at.elapsed().unwrap_or_default(),
        )),
    }
}

/// Returns the result for a metric that has not arrived. That is a failure only after
/// [`METRIC_DELAY_MAX`].
fn missing_metric_problem(elapsed: Duration) -> Problem {
    let limit = format_duration(METRIC_DELAY_MAX);
    if elapsed < METRIC_DELAY_MAX {
        return Problem::NotChecked(format!(
            "{METRIC} has not arrived yet, and AWS may take {limit}. To wait for it, add --wait {limit}."
        ));
    }
    Problem::failed(
        format!(
            "{METRIC} has not arrived within {limit}. Without metrics, the inbox's alarms never fire."
        ),
        "CloudWatch extracts the metrics from the function's log. Use a Standard class log group and the log level INFO.\n\
         Rust needs its default feature `emf`.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_metric_fails_only_after_ten_minutes() {
        let after = |seconds| missing_metric_problem(Duration::from_secs(seconds));
        assert!(matches!(after(599), Problem::NotChecked(why) if why.ends_with("--wait 10m.")));
        assert!(matches!(after(600), Problem::Failed { .. }));
    }
}
