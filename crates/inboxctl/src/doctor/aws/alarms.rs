//! Alarms on these queues, and on the inbox's metrics.

use super::{Account, is_missing};
use crate::call::Error;
use crate::doctor::parts::{Alarm, Function};
use crate::doctor::place::Place;
use aws_sdk_cloudwatch::types::{AlarmType, MetricAlarm};

impl Account {
    pub(super) async fn alarms(&mut self) -> Result<(), Error> {
        let mut token = None;
        loop {
            let request = self
                .cloudwatch
                .describe_alarms()
                .alarm_types(AlarmType::MetricAlarm);
            let answer = request.set_next_token(token).send().await;
            let Some(page) = self.allowed(answer, "cloudwatch:DescribeAlarms", "the alarms")?
            else {
                return Ok(());
            };
            for alarm in page.metric_alarms.unwrap_or_default() {
                let alarm = self.alarm(alarm);
                if ["AWS/SQS", "lambda-inbox"].contains(&alarm.namespace.as_str()) {
                    self.find_function(&alarm).await?;
                    self.found.alarms.push(alarm);
                }
            }
            token = page.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                return Ok(());
            }
        }
    }

    /// The alarm may watch a function that was not named. Then we ask whether there is one.
    async fn find_function(&mut self, alarm: &Alarm) -> Result<(), Error> {
        let is_new = |name: &&String| self.found.functions.iter().all(|it| it.name != **name);
        let Some(name) = alarm.dimensions.get("function_name").filter(is_new) else {
            return Ok(());
        };
        let answer = self
            .lambda
            .get_function_configuration()
            .function_name(name)
            .send()
            .await;
        if !answer.as_ref().is_err_and(is_missing) {
            self.allowed(answer, "lambda:GetFunctionConfiguration", name)?;
            let name = name.clone();
            self.found.functions.push(Function {
                name,
                ..Function::default()
            });
        }
        Ok(())
    }

    fn alarm(&self, found: MetricAlarm) -> Alarm {
        let name = found.alarm_name.unwrap_or_default();
        let dimensions = found.dimensions.unwrap_or_default().into_iter();
        Alarm {
            place: Place::Account(format!(
                "aws cloudwatch put-metric-alarm --region {} --alarm-name '{name}'",
                self.region
            )),
            name,
            namespace: found.namespace.unwrap_or_default(),
            metric: found.metric_name.unwrap_or_default(),
            dimensions: dimensions
                .filter_map(|it| Some((it.name?, it.value?)))
                .collect(),
            actions: found.alarm_actions.unwrap_or_default(),
            ..Alarm::default()
        }
    }
}
