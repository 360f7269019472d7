//! Reads the SNS topics that receive alarm notifications for the user's functions and queues.

use super::AccountReader;
use crate::call::aws_config;
use crate::doctor::model::topic::Topic;
use aws_sdk_sns::error::ProvideErrorMetadata;
use std::collections::BTreeSet;

impl AccountReader {
    pub(super) async fn read_alarm_topics(&mut self) {
        let sns = aws_sdk_sns::Client::new(&aws_config(self.region.clone(), "SNS"));
        for arn in self.notified_topics() {
            let name = arn.rsplit(':').next().unwrap_or_default().to_owned();
            let mut attributes = match sns.get_topic_attributes().topic_arn(&arn).send().await {
                Ok(output) => output.attributes.unwrap_or_default(),
                Err(error) if error.code() == Some("NotFound") => {
                    self.deployment.alarm_topics.push(Topic {
                        name,
                        arn,
                        is_missing: true,
                        ..Topic::default()
                    });
                    continue;
                }
                Err(error) => {
                    let code = error.code().unwrap_or("no response");
                    self.deployment.not_checked.push(format!(
                        "the alarms' topic {name}: {code}; allow sns:GetTopicAttributes"
                    ));
                    continue;
                }
            };
            let confirmed = attributes.get("SubscriptionsConfirmed");
            let subscriptions = confirmed.and_then(|count| count.parse().ok());
            let kms_key = attributes.remove("KmsMasterKeyId");
            self.deployment.alarm_topics.push(Topic {
                name,
                arn,
                subscriptions,
                kms_key: kms_key.filter(|key| !key.is_empty()),
                policies: vec![attributes.remove("Policy").into()],
                ..Topic::default()
            });
        }
    }

    /// Returns the ARNs of the topics that the relevant alarms notify.
    fn notified_topics(&self) -> BTreeSet<String> {
        let alarms = self.deployment.alarms.iter();
        let alarms = alarms.filter(|alarm| self.is_relevant_alarm(alarm));
        let actions = alarms.flat_map(|alarm| alarm.actions.clone());
        actions.filter(|arn| arn.contains(":sns:")).collect()
    }
}
