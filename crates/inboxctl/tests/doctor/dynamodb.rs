//! Functions whose inbox is on DynamoDB, in templates and plans.

use super::{Said, assert_has, check};
use serde_json::{Value, json};

const KEY: &str = "error dynamodb-key-schema";
const TTL: &str = "warning dynamodb-ttl-off";
const GLOBAL: &str = "warning dynamodb-table-global";

/// Healthy. The setting for Postgres and the table `Stock` would be wrong, but the inbox uses neither.
const SHOP: &str = "Resources:
  Orders:
    Type: AWS::SQS::Queue
    Properties:
      FifoQueue: false
      VisibilityTimeout: 190
      RedrivePolicy: { deadLetterTargetArn: !GetAtt Dead.Arn, maxReceiveCount: 21 }
  Dead:
    Type: AWS::SQS::Queue
    Properties: { FifoQueue: false, MessageRetentionPeriod: 1209600 }
  Reserve:
    Type: AWS::Serverless::Function
    Properties:
      Timeout: 30
      Environment:
        Variables:
          LAMBDA_INBOX_DYNAMODB_TABLE: !Ref Keys
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: true
          LAMBDA_INBOX_RETENTION: 14d
          LAMBDA_INBOX_DB_TLS: disable
      Events:
        In:
          Type: SQS
          Properties:
            Queue: !GetAtt Orders.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
  Stock:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: stock, PrimaryKey: { Name: sku, Type: String } }
  Keys:
    Type: AWS::DynamoDB::Table
    Properties:
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      AttributeDefinitions: [{ AttributeName: at, AttributeType: N }, { AttributeName: id, AttributeType: S }]
      TimeToLiveSpecification: { AttributeName: expires_at, Enabled: true }
";

fn changed(old: &str, new: &str) -> Said {
    assert_has(SHOP, &[old]);
    check(&SHOP.replace(old, new))
}

#[test]
fn a_healthy_function_hears_nothing_of_a_prune_or_a_database() {
    assert_eq!(
        check(SHOP).json(),
        json!({"findings": [], "not_checked": []})
    );
}

#[test]
fn each_fault_of_a_template_is_found_alone() {
    let table = "::Table\n    Properties:";
    let global = |regions| format!("::GlobalTable\n    Properties:\n      Replicas: [{regions}]");
    let replica = "  Copy: { Type: 'Custom::DynamoDBReplica', Properties: { TableName: !Ref Keys } }\n  Stock:";
    let stream = "Events:\n        Clicks: { Type: Kinesis, Properties: { Stream: 'arn:aws:kinesis:eu-west-1:111122223333:stream/a' } }";
    for (old, new, found) in [
        ("Name: id", "Name: pk", &[KEY][..]),
        ("AttributeType: S", "AttributeType: B", &[KEY]),
        (
            "HASH }",
            "HASH }, { AttributeName: at, KeyType: RANGE }",
            &[KEY],
        ),
        ("Enabled: true", "Enabled: false", &[TTL]),
        ("expires_at", "ttl", &[TTL]),
        ("!Ref Keys", "stock", &[KEY, TTL]),
        ("!Ref Keys", "!GetAtt Stock.Arn", &[KEY, TTL]),
        (table, &global("{ Region: a }"), &[]),
        (table, &global("{ Region: a }, { Region: b }"), &[GLOBAL]),
        ("  Stock:", replica, &[GLOBAL]),
        ("14d", "3d", &["error keys-expire-too-early"]),
        ("14d", "4d", &["warning keys-expire-too-early"]),
        (
            "FifoQueue: false",
            "FifoQueue: true",
            &[
                "warning fifo-group-overtaken",
                "warning keys-expire-too-early",
                "note fifo-batch-above-one",
            ],
        ),
        ("Events:", stream, &["error dynamodb-reads-only-sqs"]),
    ] {
        assert_eq!(changed(old, new).found(), found, "{new}");
    }
}

#[test]
fn what_the_files_do_not_show_is_not_checked() {
    for (old, new, line) in [
        ("!Ref Keys", "elsewhere", "it is not in these files"),
        ("expires_at", "!ImportValue ttl", "AttributeName of Keys"),
        ("Name: id", "Name: !ImportValue key", "KeySchema of Keys"),
    ] {
        let said = changed(old, new);
        assert_eq!(said.found(), [""; 0]);
        assert_has(&said.text, &[line]);
    }
}

#[test]
fn a_table_of_cdk_gets_its_fix_in_the_words_of_cdk() {
    let said = changed(
        "true }\n",
        "false }\n    Metadata: { 'aws:cdk:path': Shop/Keys/Resource }\n",
    );
    assert_has(
        &said.first("fix"),
        &["Shop/Keys", "timeToLiveAttribute: 'expires_at'"],
    );
}

fn plan(argument: &str, value: Value) -> Said {
    let resource = |kind: &str, values: Value| json!({"address": format!("{kind}.it"), "mode": "managed", "type": kind, "values": values});
    let mut table = json!({
        "name": "keys",
        "hash_key": "id",
        "attribute": [{"name": "at", "type": "N"}, {"name": "id", "type": "S"}],
        "ttl": [{"attribute_name": "expires_at", "enabled": true}],
    });
    table[argument] = value;
    let variables = json!({"LAMBDA_INBOX_DYNAMODB_TABLE": "keys"});
    let resources = [
        resource(
            "aws_lambda_function",
            json!({"timeout": 30, "environment": [{"variables": variables}]}),
        ),
        resource("aws_dynamodb_table", table),
        resource(
            "aws_dynamodb_table_replica",
            json!({"global_table_arn": "arn:copied"}),
        ),
    ];
    let plan = json!({"terraform_version": "1.9.8", "planned_values": {"root_module": {"resources": resources}}});
    check(&format!("{plan:#}"))
}

#[test]
fn each_fault_of_a_plan_is_found_alone() {
    for (argument, value, found) in [
        ("range_key", Value::Null, &[][..]),
        ("range_key", json!("at"), &[KEY]),
        ("hash_key", json!("at"), &[KEY]),
        ("ttl", Value::Null, &[TTL]),
        (
            "ttl",
            json!([{"attribute_name": "expires_at", "enabled": false}]),
            &[TTL],
        ),
        ("replica", json!([{"region_name": "us-east-2"}]), &[GLOBAL]),
        ("arn", json!("arn:copied"), &[GLOBAL]),
    ] {
        assert_eq!(plan(argument, value).found(), found, "{argument}");
    }
}
