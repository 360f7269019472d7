//! The topics that the alarms of these functions and their queues notify.

use super::Account;
use crate::call::aws_config;
use crate::doctor::topic::Topic;
use aws_sdk_sns::error::ProvideErrorMetadata;
use std::collections::BTreeSet;

impl Account {
    pub(super) async fn alarm_topics(&mut self) {
        let sns = aws_sdk_sns::Client::new(&aws_config(self.region.clone(), "SNS"));
        for arn in self.notified() {
            let name = arn.rsplit(':').next().unwrap_or_default().to_owned();
            let mut attributes = match sns.get_topic_attributes().topic_arn(arn).send().await {
                Ok(answer) => answer.attributes.unwrap_or_default(),
                Err(error) => {
                    let code = error.code().unwrap_or("no answer");
                    self.found.not_checked.push(format!("the alarms' topic {name}: {code}; check that it exists, and allow sns:GetTopicAttributes"));
                    continue;
                }
            };
            let topic = Topic {
                key: attributes
                    .remove("KmsMasterKeyId")
                    .filter(|it| !it.is_empty()),
                policies: vec![attributes.remove("Policy").into()],
                name: name.clone(),
                ..Topic::default()
            };
            self.found.alarm_topics.push(topic);
        }
    }

    /// The account may have alarms of other teams, whose topics we leave out.
    fn notified(&self) -> BTreeSet<String> {
        let queues = self.found.mappings.iter().map(|it| &it.queue);
        let queues = queues
            .flat_map(|it| [Some(it), it.dead_letters()])
            .flatten();
        let functions = self.found.readers().map(|it| &it.name);
        let ours: BTreeSet<_> = queues.map(|it| &it.name).chain(functions).collect();
        let alarms = self.found.alarms.iter();
        let alarms = alarms.filter(|it| it.dimensions.values().any(|it| ours.contains(it)));
        let actions = alarms.flat_map(|it| it.actions.clone());
        actions.filter(|it| it.contains(":sns:")).collect()
    }
}
