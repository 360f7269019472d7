//! Reads the SNS topics that receive alarm notifications for the user's functions and queues.

use super::AccountReader;
use crate::call::aws_config;
use crate::doctor::model::parts::Alarm;
use crate::doctor::model::topic::Topic;
use aws_sdk_sns::error::ProvideErrorMetadata;
use std::collections::BTreeSet;

impl AccountReader {
    pub(super) async fn read_alarm_topics(&mut self) {
        let sns = aws_sdk_sns::Client::new(&aws_config(self.region.clone(), "SNS"));
        // Check a topic's KMS key and policy only if its alarm watches a consumer's queue or inbox
        // metrics. The other topics are exempt for backward compatibility: findings about the key
        // or policy affect the exit code, so they could fail a deployment that used to pass.
        let consumer_topics = self.topics_notified_by(|alarm| {
            alarm.namespace != "AWS/Lambda"
                && self.is_relevant_alarm(alarm, self.deployment.readers())
        });
        for arn in self
            .topics_notified_by(|alarm| self.is_relevant_alarm(alarm, &self.deployment.functions))
        {
            let name = arn.rsplit(':').next().unwrap_or_default().to_owned();
            let mut attributes = match sns.get_topic_attributes().topic_arn(&arn).send().await {
                Ok(output) => output.attributes.unwrap_or_default(),
                Err(error) => {
                    let code = error.code().unwrap_or("no response");
                    self.deployment.not_checked.push(format!("the alarms' topic {name}: {code}; check that it exists, and allow sns:GetTopicAttributes"));
                    continue;
                }
            };
            let confirmed = attributes.get("SubscriptionsConfirmed");
            let mut topic = Topic {
                name,
                subscriptions: confirmed.and_then(|count| count.parse().ok()),
                ..Topic::default()
            };
            if consumer_topics.contains(&arn) {
                topic.kms_key = attributes
                    .remove("KmsMasterKeyId")
                    .filter(|key| !key.is_empty());
                topic.policies = vec![attributes.remove("Policy").into()];
            }
            self.deployment.alarm_topics.push(Topic { arn, ..topic });
        }
    }

    /// Returns the ARNs of the topics that the selected alarms notify.
    fn topics_notified_by(&self, is_wanted: impl Fn(&Alarm) -> bool) -> BTreeSet<String> {
        let alarms = self
            .deployment
            .alarms
            .iter()
            .filter(|alarm| is_wanted(alarm));
        let actions = alarms.flat_map(|alarm| alarm.actions.clone());
        actions.filter(|arn| arn.contains(":sns:")).collect()
    }
}
