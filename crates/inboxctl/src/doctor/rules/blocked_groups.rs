//! The rule for an alarm that misses a blocked FIFO group, because backoff spreads its failures.

use super::fix::{DATAPOINTS_TO_ALARM, EVALUATION_PERIODS};
use super::{Finding, Severity, show, watched_function};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Function, Mapping};
use lambda_inbox_connect::table::RETRY_PAUSE_MAX_S;
use std::time::Duration;

const FAILED_METRIC: &str = "lambda_inbox.inbox.failed";
/// The end of the address of our Terraform module's alarms, which users cannot edit.
const MODULE_ALARM: &str = ".aws_cloudwatch_metric_alarm.inbox";
/// The allowance for the attempt between two retry delays. The CDK construct and the Terraform
/// module use the same one.
const ATTEMPT_SECONDS: u64 = 400;
/// How far CloudWatch looks back with periods of less than an hour.
const LOOK_BACK_SECONDS_MAX: u64 = 86_400;

/// Returns how many periods always contain `datapoints` failures of one message, or `None` unless
/// the function is known to use backoff.
pub(crate) fn periods_for_backoff(
    function: &Function,
    datapoints: u64,
    period_seconds: u64,
) -> Option<u64> {
    let seconds = datapoints.saturating_mul(delay_max(function)?.as_secs() + ATTEMPT_SECONDS);
    let periods_max = LOOK_BACK_SECONDS_MAX.checked_div(period_seconds)?;
    Some(seconds.div_ceil(period_seconds).min(periods_max))
}

fn delay_max(function: &Function) -> Option<Duration> {
    let setting = function.environment.get(RETRY_PAUSE_MAX_S.name);
    let seconds: u32 = setting.value()?.parse().ok()?;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

/// Reports a FIFO consumer with backoff if all of its alarms on failures look back too little.
///
/// This is a note, because a warning would fail the pipelines and `verify` of stacks that 0.3.0
/// deployed.
pub(super) fn short_alarm(mapping: &Mapping, deployments: &[Deployment]) -> Option<Finding> {
    let function = &mapping.function;
    let delay = delay_max(function).filter(|_| mapping.queue.is_fifo == Some(true))?;
    let alarms = deployments.iter().flat_map(|deployment| &deployment.alarms);
    let alarms = alarms.filter(|alarm| {
        alarm.metric == FAILED_METRIC && watched_function(alarm) == Some(function.name.as_str())
    });
    let too_short = alarms.map(|alarm| {
        let window = alarm.window?;
        let needed = periods_for_backoff(function, window.datapoints, window.period_seconds)?;
        (window.periods < needed).then_some((alarm, window, needed))
    });
    let (alarm, window, needed) = *too_short.collect::<Option<Vec<_>>>()?.first()?;
    let datapoints = window.datapoints;
    let fix = match &alarm.fix_target {
        // `put-metric-alarm` would replace all of the alarm's settings.
        FixTarget::Account(_) => format!(
            "Where you deploy the alarm, set EvaluationPeriods to {needed} and DatapointsToAlarm to {datapoints}."
        ),
        FixTarget::Terraform(address) if address.ends_with(MODULE_ALARM) => format!(
            "# Add to the call of lambda-inbox's module\nretry_pause_max_seconds = {}",
            delay.as_secs()
        ),
        FixTarget::Template(_)
        | FixTarget::Cdk(_)
        | FixTarget::Terraform(_)
        | FixTarget::SqsSubscription
        | FixTarget::Unknown => alarm.fix_target.combined_snippet(&[
            (&EVALUATION_PERIODS, needed.to_string()),
            (&DATAPOINTS_TO_ALARM, datapoints.to_string()),
        ]),
    };
    Some(Finding {
        severity: Severity::Note,
        code: "alarm-misses-blocked-group",
        subject: alarm.name.clone(),
        location: alarm.declaration.locate("EvaluationPeriods"),
        seen: format!(
            "The alarm needs {datapoints} failures within {}, but {} delays a retry on {} by up to {}.",
            show(Duration::from_secs(window.periods * window.period_seconds)),
            RETRY_PAUSE_MAX_S.name,
            mapping.queue.name,
            show(delay)
        ),
        // `verify` prints no fix for a note, so this includes the number.
        why: format!(
            "Unless you raise EvaluationPeriods to {needed}, the alarm can miss a blocked FIFO group, \
             or clear while the group is still blocked."
        ),
        fix,
    })
}
