//! A stack's topics that an alarm of any stack notifies.

use super::properties::Properties;
use super::stacks::Template;
use crate::doctor::file::items;
use crate::doctor::topic::Topic;
use serde_json::{Value, json};

impl<'a> Template<'a> {
    pub(super) fn alarm_topics(self) -> Vec<Topic> {
        let topics = self.of_type(&["AWS::SNS::Topic"]).filter_map(|id| {
            let naming = |kinds, property| {
                let all = self.in_all_stacks(kinds);
                all.filter(move |it| self.is_named(id, &it.quietly(&[property])))
            };
            naming(&["AWS::CloudWatch::Alarm"], "AlarmActions").next()?;
            let policies = naming(&["AWS::SNS::TopicPolicy"], "Topics")
                .chain(naming(&["AWS::SNS::TopicInlinePolicy"], "TopicArn"))
                .map(|it| match it.doubt {
                    Some(_) => Value::Null,
                    None => it.quietly(&["PolicyDocument"]),
                });
            let topic = self.properties(id);
            let mut keys = self.in_all_stacks(&["AWS::KMS::Key"]);
            let key = keys.find(|it| {
                it.template
                    .is_named(&it.subject, &topic.quietly(&["KmsMasterKeyId"]))
            });
            Some(Topic {
                key: topic.text("KmsMasterKeyId"),
                key_policy: key.map(|it| it.quietly(&["KeyPolicy"])).unwrap_or_default(),
                policies: policies.collect(),
                name: topic.subject,
                written: topic.written,
            })
        });
        topics.collect()
    }

    fn in_all_stacks(self, kinds: &'static [&str]) -> impl Iterator<Item = Properties<'a>> {
        let stacks = self.stacks.templates();
        stacks.flat_map(move |it| it.of_type(kinds).map(move |id| it.properties(id)))
    }

    /// Whether a value, or an item of it, refers to this topic or key.
    fn is_named(self, id: &str, value: &Value) -> bool {
        let names =
            json!([{"Ref": id}, {"Fn::GetAtt": [id, "Arn"]}, {"Fn::GetAtt": [id, "TopicArn"]}]);
        let names = self.value(&names).unwrap_or_default();
        items(value)
            .chain([value])
            .any(|it| items(&names).any(|name| name == it))
    }
}
