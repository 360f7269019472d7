//! Functions whose inbox is on Redis, in templates and plans.

use super::{Folder, Said, assert_has, check};
use serde_json::{Value, json};

const EVICTS: &str = "warning redis-evicts-keys";
const UNKNOWN: &str = "note redis-policy-not-known";

/// Healthy. Its settings for Postgres are wrong, but it does not read them.
const MAIL: &str = "Parameters:
  Password: { Type: String, Default: hunter2 }
Resources:
  Mail:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 190
      RedrivePolicy: { deadLetterTargetArn: !GetAtt Dead.Arn, maxReceiveCount: 21 }
  Dead:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 }
  Send:
    Type: AWS::Serverless::Function
    Properties:
      Timeout: 30
      Environment:
        Variables:
          LAMBDA_INBOX_REDIS_URL: !Sub 'rediss://:${Password}@${Keys.PrimaryEndPoint.Address}:6379'
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: true
          LAMBDA_INBOX_RETENTION: 14d
          LAMBDA_INBOX_DB_TLS: disable
          LAMBDA_INBOX_DB_HOST: a.proxy-b.eu-west-1.rds.amazonaws.com
      Events:
        In:
          Type: SQS
          Properties:
            Queue: !GetAtt Mail.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
  Keys:
    Type: AWS::ElastiCache::ReplicationGroup
    Properties:
      CacheParameterGroupName: !Ref Group
  Group:
    Type: AWS::ElastiCache::ParameterGroup
    Properties:
      Properties: { maxmemory-policy: noeviction }
  Sessions:
    Type: AWS::ElastiCache::ReplicationGroup
";

fn changed(changes: &[(&str, &str)]) -> Said {
    let text = changes.iter().fold(MAIL.to_owned(), |text, (old, new)| {
        assert_has(&text, &[old]);
        text.replacen(old, new, 1)
    });
    let said = check(&text);
    assert!(!said.text.contains("hunter2"), "{}", said.text);
    said
}

#[test]
fn a_healthy_function_on_redis_hears_nothing_about_postgres() {
    let said = changed(&[]);
    assert_eq!(said.json(), json!({"findings": [], "not_checked": []}));
    let prune = "  Prune:
    Type: AWS::Serverless::Function
    Properties: { Environment: { Variables: { LAMBDA_INBOX_RETENTION: 1d } } }
  Keys:\n";
    assert_eq!(changed(&[("  Keys:\n", prune)]).found(), [""; 0]);
}

#[test]
fn the_policy_is_taken_from_the_parameter_group_of_the_functions_cache() {
    for (old, new, found, part) in [
        ("noeviction", "allkeys-lru", EVICTS, "to allkeys-lru"),
        ("maxmemory-policy", "timeout", EVICTS, "does not set"),
        ("!Ref Group", "default.valkey8", EVICTS, "!Ref KeepKeys"),
        ("!Ref Group", "!Ref AWS::NoValue", EVICTS, "volatile-lru"),
        ("${Keys.", "${Sessions.", EVICTS, "Sessions"),
        ("!Ref Group", "shared", UNKNOWN, "its parameter group"),
        ("noeviction", "!ImportValue p", UNKNOWN, "parameter group"),
        ("${Keys.PrimaryEndPoint.Address}", "host", UNKNOWN, "Send"),
        (
            "!Sub 'rediss://:${Password}@$",
            "'redis://:hunter2@",
            UNKNOWN,
            "Send",
        ),
    ] {
        let said = changed(&[(old, new)]);
        assert_eq!(said.found(), [found], "{new}");
        assert_has(&said.text, &[part]);
    }
}

#[test]
fn a_cluster_is_found_as_a_replication_group_is() {
    let said = changed(&[
        ("ReplicationGroup", "CacheCluster"),
        ("PrimaryEndPoint", "RedisEndpoint"),
        ("noeviction", "volatile-ttl"),
    ]);
    assert_eq!(said.found(), [EVICTS]);
}

#[test]
fn a_serverless_cache_gets_a_warning_only_if_its_data_has_a_maximum() {
    for (limits, found) in [
        ("DataStorage: { Maximum: 1, Unit: GB }", EVICTS),
        ("ECPUPerSecond: { Maximum: 5000 }", "note redis-evicts-keys"),
    ] {
        let limits = format!("CacheUsageLimits: {{ {limits} }}");
        let said = changed(&[
            ("ReplicationGroup", "ServerlessCache"),
            ("PrimaryEndPoint", "Endpoint"),
            ("CacheParameterGroupName: !Ref Group", &limits),
        ]);
        assert_eq!(said.found(), [found]);
        assert_has(&said.first("seen"), &["cannot be changed"]);
    }
}

#[test]
fn a_cache_is_found_in_the_stack_that_exports_its_host() {
    let cache = "Resources:
  Keys: { Type: AWS::ElastiCache::ReplicationGroup }
Outputs:
  Url: { Value: !Sub 'redis://${Keys.PrimaryEndPoint.Address}', Export: { Name: keys } }";
    let mail = MAIL.replace("!Sub 'rediss", "!ImportValue keys #");
    let folder = Folder::with(&[("cache.yaml", cache), ("mail.yaml", &mail)]);
    let said = folder.run("cache.yaml mail.yaml --json");
    assert_eq!(said.found(), [EVICTS]);
    assert_eq!(said.first("file"), "cache.yaml");
}

#[test]
fn keys_must_be_kept_for_as_long_as_the_queue_or_its_dlq_keeps_messages() {
    let said = changed(&[("RETENTION: 14d", "RETENTION: 13d")]);
    assert_eq!(said.found(), ["warning keys-expire-too-early"]);
    let said = changed(&[("RETENTION: 14d", "RETENTION: 1h")]);
    assert_eq!(said.found(), ["error keys-expire-too-early"]);
    assert_has(&said.first("fix"), &["LAMBDA_INBOX_RETENTION: \"14d\""]);
    let said = changed(&[("LAMBDA_INBOX_RETENTION: 14d", "")]);
    assert_eq!(said.found(), [""; 0]);
}

#[test]
fn a_stream_is_refused_and_gets_no_other_advice() {
    let stream =
        "Stream: arn:aws:kinesis:eu-west-1:1:stream/clicks\n            StartingPosition: LATEST";
    let said = changed(&[
        ("Type: SQS", "Type: Kinesis"),
        ("Queue: !GetAtt Mail.Arn", stream),
    ]);
    assert_eq!(said.found(), ["error redis-reads-only-sqs"]);
}

/// A function, its cache and a parameter group. Without a `url`, the function moves to a cache that does not exist yet.
fn plan(url: Option<&str>, kind: &str, cache: &Value, policy: &str) -> Said {
    let resource = |kind: &str, values: &Value| json!({"address": format!("{kind}.it"), "mode": "managed", "type": kind, "values": values});
    let (variables, pending) = match url {
        Some(url) => (json!({"LAMBDA_INBOX_REDIS_URL": url}), json!({})),
        None => (Value::Null, json!(true)),
    };
    let function = json!({"function_name": "send", "environment": [{"variables": variables}]});
    let group =
        json!({"name": "own", "parameter": [{"name": "maxmemory-policy", "value": policy}]});
    let references = json!({"references": [format!("{kind}.it.host"), format!("{kind}.it")]});
    let plan = json!({
        "terraform_version": "1.9.8",
        "planned_values": {"root_module": {"resources": [
            resource("aws_lambda_function", &function),
            resource(kind, cache),
            resource("aws_elasticache_parameter_group", &group),
        ]}},
        "resource_changes": [
            {"address": "aws_lambda_function.it", "change": {
                "before": {"environment": [{"variables": {"LAMBDA_INBOX_REDIS_URL": "redis://:hunter2@old"}}]},
                "after_unknown": {"environment": [{"variables": pending}]},
            }},
        ],
        "configuration": {"root_module": {"resources": [
            {"address": "aws_lambda_function.it", "expressions": {"environment": [{"variables": references}]}},
        ]}},
    });
    let said = check(&format!("{plan:#}"));
    assert!(!said.text.contains("hunter2"), "{}", said.text);
    said
}

#[test]
fn a_plan_leads_to_the_cache_by_its_host_or_by_a_reference() {
    let kind = "aws_elasticache_replication_group";
    for url in [Some("rediss://:hunter2@keys.example:6379"), None] {
        for (group, policy, found) in [
            (json!("own"), "noeviction", vec![]),
            (json!("own"), "allkeys-lfu", vec![EVICTS]),
            (json!("default.redis7"), "noeviction", vec![EVICTS]),
            (Value::Null, "noeviction", vec![EVICTS]),
            (json!("shared"), "noeviction", vec![UNKNOWN]),
        ] {
            let cache = json!({"primary_endpoint_address": url.map(|_| "keys.example"), "parameter_group_name": group});
            let said = plan(url, kind, &cache, policy);
            assert_eq!(said.found(), found, "{url:?} {group}");
        }
    }
    let cache = json!({"primary_endpoint_address": "keys.example"});
    let said = plan(Some("redis://other.keys.example"), kind, &cache, "");
    assert_eq!(said.found(), [UNKNOWN]);
}

#[test]
fn a_plan_shows_the_maximum_of_a_serverless_cache() {
    let cache = json!({"cache_usage_limits": [{"data_storage": [{"maximum": 1, "unit": "GB"}]}]});
    let said = plan(None, "aws_elasticache_serverless_cache", &cache, "");
    assert_eq!(said.found(), [EVICTS]);
}

#[test]
fn a_new_parameter_group_has_the_cluster_mode_of_its_cache() {
    for (property, argument, value, is_cluster) in [
        (
            "CacheParameterGroupName",
            "parameter_group_name",
            "default.redis7.cluster.on",
            true,
        ),
        ("ClusterMode", "cluster_mode", "enabled", true),
        ("ClusterMode", "cluster_mode", "disabled", false),
        ("NumNodeGroups", "num_node_groups", "3", true),
        ("NumNodeGroups", "num_node_groups", "1", false),
    ] {
        let said = changed(&[(
            "CacheParameterGroupName: !Ref Group",
            &format!("{property}: {value}"),
        )]);
        assert_eq!(
            said.first("fix").contains("cluster-enabled: \"yes\""),
            is_cluster,
            "{value}"
        );
        let said = plan(
            None,
            "aws_elasticache_replication_group",
            &json!({argument: value}),
            "",
        );
        assert_eq!(
            said.first("fix").contains("cluster-enabled"),
            is_cluster,
            "{value}"
        );
    }
}
