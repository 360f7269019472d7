//! Reads the CloudWatch alarms on SQS, Lambda and inbox metrics.

use super::{AccountReader, is_denied, is_not_found, to_setting};
use crate::call::Error;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::parts::{Alarm, AlarmWindow, Function};
use crate::doctor::rules::watched_function;
use crate::print::shell_quote;
use aws_sdk_cloudwatch::types::{AlarmType, MetricAlarm};
use std::collections::BTreeSet;

impl AccountReader {
    pub(super) async fn read_alarms(&mut self) -> Result<(), Error> {
        let mut token = None;
        loop {
            let request = self
                .cloudwatch
                .describe_alarms()
                .alarm_types(AlarmType::MetricAlarm);
            let response = request.set_next_token(token).send().await;
            let Some(page) =
                self.handle_response(response, "cloudwatch:DescribeAlarms", "the alarms")?
            else {
                return Ok(());
            };
            for alarm in page.metric_alarms.unwrap_or_default() {
                let is_disabled = alarm.actions_enabled == Some(false);
                let mut alarm = self.convert_alarm(alarm);
                alarm.is_muted = is_disabled && self.is_relevant_alarm(&alarm);
                if ["AWS/SQS", "AWS/Lambda", "lambda-inbox"].contains(&alarm.namespace.as_str()) {
                    self.deployment.alarms.push(alarm);
                }
            }
            token = page.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                return Ok(());
            }
        }
    }

    /// Looks up the functions that are named in alarms on inbox metrics, and adds those that exist
    /// to the deployment. This lets the rules detect alarms on a deleted or misspelled function.
    /// Functions that the user passed are skipped. For the others, only the name is recorded,
    /// because they often belong to other teams.
    ///
    /// If a lookup is denied, the function is assumed to exist and is listed as not checked. Any
    /// other failure stops the lookups, and that function and all remaining ones are treated as if
    /// their lookups were denied.
    pub(super) async fn add_watched_functions(&mut self) {
        let watched = self.deployment.alarms.iter().filter_map(watched_function);
        let is_new = |name: &&str| {
            self.deployment
                .functions
                .iter()
                .all(|function| function.name != **name)
        };
        let names: BTreeSet<String> = watched.filter(is_new).map(str::to_owned).collect();
        let mut unchecked_names = Vec::new();
        let mut has_failed = false;
        for name in names {
            if has_failed {
                unchecked_names.push(name.clone());
            } else {
                let request = self.lambda.get_function_configuration();
                match request.function_name(&name).send().await {
                    Ok(_) => {}
                    Err(error) if is_not_found(&error) => continue,
                    Err(error) => {
                        has_failed = !is_denied(&error);
                        unchecked_names.push(name.clone());
                    }
                }
            }
            self.deployment.functions.push(Function {
                name,
                ..Function::default()
            });
        }
        if !unchecked_names.is_empty() {
            let hint = if has_failed {
                "try again"
            } else {
                "allow lambda:GetFunctionConfiguration"
            };
            let names = unchecked_names.join(", ");
            let line = format!("whether these monitored functions exist: {names}; {hint}");
            self.deployment.not_checked.push(line);
        }
    }

    fn convert_alarm(&self, alarm: MetricAlarm) -> Alarm {
        let name = alarm.alarm_name.unwrap_or_default();
        let dimensions = alarm.dimensions.unwrap_or_default().into_iter();
        let window = [
            alarm.period,
            alarm.evaluation_periods,
            alarm.datapoints_to_alarm,
        ];
        Alarm {
            window: AlarmWindow::new(window.map(to_setting)),
            fix_target: FixTarget::Account(format!(
                "aws cloudwatch put-metric-alarm --region {} --alarm-name {}",
                self.region,
                shell_quote(&name)
            )),
            name,
            namespace: alarm.namespace.unwrap_or_default(),
            metric: alarm.metric_name.unwrap_or_default(),
            dimensions: dimensions
                .filter_map(|dimension| Some((dimension.name?, dimension.value?)))
                .collect(),
            actions: alarm.alarm_actions.unwrap_or_default(),
            ..Alarm::default()
        }
    }
}
