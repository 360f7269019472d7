//! The templates' new parameters, values and outputs.

use regex_lite::Regex;
use saphyr::{LoadableYamlNode, Yaml};

#[test]
fn the_consumers_stack_takes_the_other_sources() {
    let arn =
        |service: &str, rest: &str| format!("arn:aws:{service}:eu-central-1:111122223333:{rest}");
    let secret = arn("secretsmanager", "secret:broker-a1B2c3");
    let brokers = "b1.example.com:9092,b2.example.com:9092,topic=orders,retention=14d";
    let network = "network=subnet-0a1b2c3d,subnet-1a1b2c3d,sg-0a1b2c3d";
    let sources = [
        "standard",
        "standard,keys=100d",
        &arn("kinesis", "stream/orders,retention=7d"),
        &arn(
            "kinesis",
            "stream/orders,retention=ask,from=1772439300,keys=100d",
        ),
        &arn("dynamodb", "table/orders/stream/2026-01-01T00:00:00.000"),
        &arn("kafka", "cluster/shop/0a1b-2,topic=orders,retention=14d"),
        &arn(
            "kafka",
            &format!(
                "cluster/shop/0a1b-2,topic=orders,retention=14d,group=till,secret={secret},login=CLIENT_CERTIFICATE_TLS_AUTH"
            ),
        ),
        brokers,
        &format!("{brokers},group=till,secret={secret},login=SASL_SCRAM_256_AUTH,{network}"),
        &arn(
            "mq",
            &format!("broker:shop:b-0a1b,queue=orders,retention=14d,secret={secret},vhost=/shop"),
        ),
    ];
    check(
        "template.yaml",
        &[
            ("SourceQueue", &sources),
            ("FunctionTimeout", &["30", "1800"]),
            ("ProvisionedPollers", &["0", "2", "10000"]),
            ("Runtime", &["provided.al2023", "nodejs26.x", "python3.15"]),
            (
                "OwnerSecretArn",
                &["", &arn("rds-db", "dbuser:db-ABCDEFGHIJKL01234/postgres")],
            ),
        ],
        &["MissingAlarms", "DiscardedRecordsBucket"],
    );
}

#[test]
fn the_databases_stack_takes_zones_and_a_login() {
    let parameters: [(&str, &[&str]); 2] = [
        ("ProxyZoneIds", &["", "use1-az1,use1-az2"]),
        ("OwnerLogin", &["secret", "iam"]),
    ];
    check("database.yaml", &parameters, &[]);
}

/// The first value of each parameter is its default.
fn check(file: &str, parameters: &[(&str, &[&str])], outputs: &[&str]) {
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
    for name in outputs {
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
                let pattern = Regex::new(r"\(\?[!=]([^()]|\([^()]*\))*\)")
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
