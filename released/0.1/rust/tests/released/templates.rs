//! The parameters and outputs of the two templates.

use regex_lite::Regex;
use saphyr::{LoadableYamlNode, Yaml};

const QUEUE: &str = "arn:aws:sqs:eu-central-1:111122223333:orders.fifo";
const TOPIC: &str = "arn:aws:sns:eu-central-1:111122223333:news";
const SECRET: &str = "arn:aws:secretsmanager:eu-central-1:111122223333:secret:owner-a1B2c3";
const SUBNETS: &str = "subnet-0a1b2c3d,subnet-0123456789abcdef0";

#[test]
fn the_consumers_stack_takes_and_gives_what_it_did() {
    check(
        "template.yaml",
        &[
            (
                "SourceQueue",
                &["standard", "fifo", QUEUE, &format!("{QUEUE},{QUEUE}")],
            ),
            ("FunctionTimeout", &["30", "10", "60", "120", "300", "900"]),
            ("BatchSize", &["10", "1", "10000"]),
            ("MaximumConcurrency", &["10", "2", "1000"]),
            ("Architecture", &["arm64", "x86_64"]),
            (
                "Runtime",
                &[
                    "provided.al2023",
                    "nodejs22.x",
                    "nodejs24.x",
                    "python3.13",
                    "python3.14",
                ],
            ),
            (
                "Database",
                &[
                    "",
                    "shop-database",
                    "db.example.com:5432/shop,proxy.example.com",
                ],
            ),
            ("OwnerSecretArn", &["", SECRET]),
            ("SubnetIds", &["", SUBNETS]),
            ("SecurityGroupId", &["", "sg-0a1b2c3d"]),
            (
                "DatabaseUrl",
                &["", "postgres://db/shop", "postgresql://db/shop"],
            ),
            ("InboxSchema", &["lambda_inbox", "branch_2"]),
            ("ReachesSqs", &["false", "true"]),
            ("PublishTo", &["", QUEUE, &format!("{QUEUE},{TOPIC}")]),
            ("AlarmTopicArn", &["", TOPIC]),
        ],
        "QueueArn QueueUrl DeadLetterQueueArn DeadLetterQueueUrl SchemaVersion
         ConsumerFunctionName PruneFunctionName MigrateFunctionName OperateFunctionName",
    );
}

#[test]
fn the_databases_stack_takes_and_gives_what_it_did() {
    check(
        "database.yaml",
        &[
            ("DatabaseClass", &["db.t4g.small", "db.r7g.large"]),
            ("DatabaseVersion", &["17", "14", "15", "16.4", "18"]),
            ("DatabaseStorage", &["20", "6000"]),
            ("DatabaseMultiAz", &["false", "true"]),
            ("DatabaseProxy", &["false", "true"]),
            ("SqsEndpoint", &["false", "true"]),
            ("InternetAccess", &["false", "true"]),
            ("VpcCidr", &["10.0.0.0/16", "172.16.0.0/23"]),
            ("VpcId", &["", "vpc-0a1b2c3d"]),
            ("SubnetIds", &["", SUBNETS]),
        ],
        "Database OwnerSecretArn SubnetIds SecurityGroupId ReachesSqs",
    );
}

/// The first value of each parameter is its default.
fn check(file: &str, parameters: &[(&str, &[&str])], outputs: &str) {
    let source =
        std::fs::read_to_string(format!("{}/../../../{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let template = Yaml::load_from_str(&source).unwrap().remove(0);
    for (name, values) in parameters {
        let parameter = &template["Parameters"][*name];
        assert_eq!(text(&parameter["Default"]), values[0], "{name}");
        for value in *values {
            assert!(takes(parameter, value), "{name} refuses {value:?}");
        }
    }
    for (name, parameter) in template["Parameters"].as_mapping().unwrap() {
        assert!(
            parameter.contains_mapping_key("Default"),
            "{name:?} needs a default"
        );
    }
    for name in outputs.split_whitespace() {
        assert!(template["Outputs"].contains_mapping_key(name), "{name}");
    }
}

fn takes(parameter: &Yaml, value: &str) -> bool {
    parameter
        .as_mapping()
        .unwrap()
        .iter()
        .all(|(rule, limit)| match text(rule).as_str() {
            "AllowedValues" => limit.as_vec().unwrap().iter().any(|it| text(it) == value),
            "MinValue" => value.parse().ok() >= limit.as_integer(),
            "MaxValue" => value.parse().ok() <= limit.as_integer(),
            "AllowedPattern" => {
                // This library has no look-ahead, so we check the rest of the pattern.
                let pattern = Regex::new(r"\(\?[!=][^()]*\)")
                    .unwrap()
                    .replace_all(limit.as_str().unwrap(), "");
                Regex::new(&format!("^(?:{pattern})$"))
                    .unwrap()
                    .is_match(value)
            }
            _ => true,
        })
}

fn text(node: &Yaml) -> String {
    node.as_str()
        .map_or_else(|| node.as_integer().unwrap().to_string(), str::to_owned)
}
