//! Mappings of Kinesis, DynamoDB, Kafka and Amazon MQ.

use super::{Said, assert_has, check, report};
use serde_json::{Value, json};
use std::path::Path;

/// A healthy consumer of a stream that keeps its records for a week, and its prune.
fn stack() -> Value {
    let function = |variables| json!({"Type": "AWS::Serverless::Function", "Properties": {"Environment": {"Variables": variables}}});
    json!({
        "Clicks": {"Type": "AWS::Kinesis::Stream", "Properties": {"RetentionPeriodHours": 168}},
        "Fast": {"Type": "AWS::Kinesis::StreamConsumer", "Properties": {"StreamARN": {"Fn::GetAtt": "Clicks.Arn"}}},
        "Carts": {"Type": "AWS::DynamoDB::Table"},
        "Kept": {"Type": "AWS::S3::Bucket"},
        "Told": {"Type": "AWS::SNS::Topic"},
        "Pointers": {"Type": "AWS::SQS::Queue"},
        "Count": function(json!({"LAMBDA_INBOX_SCHEMA": "shop"})),
        "Prune": function(json!({"LAMBDA_INBOX_RETENTION": "7d"})),
    })
}

fn to(destination: Value) -> Value {
    json!({"OnFailure": {"Destination": destination}})
}

/// `null` removes a key.
fn changed(mut values: Value, changes: &Value) -> Value {
    let fields = values.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    values
}

/// The same mapping as an event of SAM and as a resource. Both must get the same findings.
fn mapped(resources: &Value, kind: &str, changes: &Value) -> Said {
    let limits = json!({
        "StartingPosition": "TRIM_HORIZON", "BisectBatchOnFunctionError": true, "MaximumRetryAttempts": 500,
        "DestinationConfig": to(json!({"Fn::GetAtt": "Kept.Arn"})),
    });
    let healthy = match kind {
        "Kinesis" => changed(limits, &json!({"Stream": {"Fn::GetAtt": "Clicks.Arn"}})),
        "DynamoDB" => changed(
            limits,
            &json!({"Stream": {"Fn::GetAtt": "Carts.StreamArn"}}),
        ),
        "MSK" => changed(
            limits,
            &json!({"Stream": {"Ref": "Cluster"}, "Topics": ["sales"], "ProvisionedPollerConfig": {"MinimumPollers": 1}}),
        ),
        "SelfManagedKafka" => json!({"Topics": ["sales"], "StartingPosition": "TRIM_HORIZON"}),
        _ => json!({"Queues": ["jobs"]}),
    };
    let properties = changed(healthy, changes);
    let mut event = resources.clone();
    event["Count"]["Properties"]["Events"] =
        json!({"In": {"Type": kind, "Properties": properties}});
    let mode = properties
        .get("ConsumptionMode")
        .map(|it| json!({"ConsumptionMode": it}));
    let own = json!({
        "EventSourceArn": properties["Stream"], "Stream": null, "FunctionName": {"Ref": "Count"},
        "SelfManagedKafkaEventSourceConfig": mode, "ConsumptionMode": null,
    });
    let mut plain = resources.clone();
    plain["Reads"] =
        json!({"Type": "AWS::Lambda::EventSourceMapping", "Properties": changed(properties, &own)});
    let [event, plain] = [event, plain].map(|it| check(&format!("{:#}", json!({"Resources": it}))));
    assert_eq!(event.found(), plain.found(), "{kind} {changes}");
    plain
}

fn with_variable(function: &str, name: &str, value: &str) -> Value {
    let mut resources = stack();
    resources[function]["Properties"]["Environment"]["Variables"][name] = json!(value);
    resources
}

#[test]
fn a_healthy_mapping_of_each_source_has_no_findings() {
    let resources = with_variable("Prune", "LAMBDA_INBOX_SOURCE_RETENTION", "7d");
    for kind in ["Kinesis", "DynamoDB", "MSK", "SelfManagedKafka", "MQ"] {
        let said = mapped(&resources, kind, &json!({}));
        assert!(said.found().is_empty(), "{}", said.text);
        let open = &said.json()["not_checked"];
        assert_eq!(
            open.as_array().unwrap().len(),
            1 + usize::from(kind == "MQ"),
            "only the database, and a broker's own settings: {open}"
        );
    }
    let without_a_start = mapped(
        &resources,
        "SelfManagedKafka",
        &json!({"StartingPosition": null}),
    );
    assert!(without_a_start.found().is_empty());
}

#[test]
fn each_fault_of_a_mapping_is_found_and_nothing_else() {
    let discarded = "error good-records-discarded";
    let pointers = "warning destination-lacks-records";
    let bucket = to(json!("arn:aws:s3:::kept"));
    for (kind, changes, expected) in [
        (
            "DynamoDB",
            json!({"Enabled": false}),
            "error mapping-disabled",
        ),
        ("MQ", json!({"Enabled": false}), "error mapping-disabled"),
        (
            "Kinesis",
            json!({"StartingPosition": "LATEST"}),
            "warning starts-at-latest",
        ),
        (
            "SelfManagedKafka",
            json!({"StartingPosition": "LATEST"}),
            "warning starts-at-latest",
        ),
        (
            "DynamoDB",
            json!({"BisectBatchOnFunctionError": null}),
            discarded,
        ),
        (
            "Kinesis",
            json!({"BisectBatchOnFunctionError": false, "MaximumRetryAttempts": -1, "MaximumRecordAgeInSeconds": 80000}),
            discarded,
        ),
        (
            "SelfManagedKafka",
            json!({"DestinationConfig": bucket}),
            discarded,
        ),
        ("MSK", json!({"ProvisionedPollerConfig": null}), discarded),
        (
            "Kinesis",
            json!({"DestinationConfig": null}),
            "error no-failure-destination",
        ),
        (
            "Kinesis",
            json!({"DestinationConfig": to(json!({"Ref": "Told"}))}),
            pointers,
        ),
        (
            "MSK",
            json!({"DestinationConfig": to(json!({"Fn::GetAtt": "Pointers.Arn"}))}),
            pointers,
        ),
        (
            "DynamoDB",
            json!({"MaximumRetryAttempts": -1}),
            "warning no-retry-limit",
        ),
        (
            "MSK",
            json!({"MaximumRetryAttempts": null, "DestinationConfig": null}),
            "warning no-retry-limit",
        ),
        (
            "Kinesis",
            json!({"MaximumRetryAttempts": 0}),
            "warning few-retries",
        ),
        (
            "Kinesis",
            json!({"MaximumRecordAgeInSeconds": 60}),
            "warning few-retries",
        ),
        (
            "MSK",
            json!({"MaximumRetryAttempts": null}),
            "warning few-retries",
        ),
        (
            "Kinesis",
            json!({"TumblingWindowInSeconds": 30}),
            "error tumbling-window",
        ),
        (
            "MSK",
            json!({"DestinationConfig": to(json!("kafka://sales"))}),
            "error reads-own-failures",
        ),
    ] {
        let said = mapped(&stack(), kind, &changes);
        assert_eq!(said.found(), [expected], "{kind} {changes}");
    }
}

#[test]
fn only_another_function_may_read_the_on_failure_topic() {
    for (reader, expected) in [
        ("Count", vec!["error reads-own-failures"]),
        ("Repair", vec![]),
    ] {
        let mut resources = stack();
        resources["Repair"] = json!({"Type": "AWS::Serverless::Function"});
        let properties = json!({"FunctionName": {"Ref": reader}, "Topics": ["failed"], "StartingPosition": "TRIM_HORIZON"});
        resources["Again"] =
            json!({"Type": "AWS::Lambda::EventSourceMapping", "Properties": properties});
        let changes = json!({"DestinationConfig": to(json!("kafka://failed"))});
        assert_eq!(mapped(&resources, "MSK", &changes).found(), expected);
    }
}

#[test]
fn a_function_without_the_inbox_may_have_windows_and_few_retries() {
    let mut resources = stack();
    resources["Count"]["Properties"] = json!({});
    let changes = json!({"TumblingWindowInSeconds": 30, "MaximumRetryAttempts": 2});
    assert_eq!(
        mapped(&resources, "Kinesis", &changes).found(),
        ["note few-retries"]
    );
}

#[test]
fn the_limits_must_last_until_the_inbox_stores_a_record() {
    let (retries, age) = ("MaximumRetryAttempts", "MaximumRecordAgeInSeconds");
    for (wait, kind, limit, too_low) in [
        ("0", "Kinesis", retries, 499),
        ("604800", "Kinesis", retries, 499),
        ("604800", "DynamoDB", age, 72_000),
        ("60", "MSK", age, 3_600),
        ("9000", "MSK", age, 9_000),
    ] {
        let resources = with_variable("Count", "LAMBDA_INBOX_PARK_AFTER_S", wait);
        let said = mapped(&resources, kind, &json!({limit: too_low}));
        assert_eq!(said.found(), ["warning few-retries"], "{kind} {limit}");
        assert_has(&said.first("fix"), &[limit]);
        assert_eq!(
            said.text.contains(&format!("PARK_AFTER_S={wait}")),
            wait != "0"
        );
        let said = mapped(&resources, kind, &json!({limit: too_low + 1}));
        assert!(said.found().is_empty(), "{}", said.text);
    }
    let resources = with_variable("Count", "LAMBDA_INBOX_PARK_AFTER_S", "60");
    let said = mapped(&resources, "MSK", &json!({"ProvisionedPollerConfig": null}));
    assert_has(&said.text, &["after 10 retries", "PARK_AFTER_S=60"]);
}

#[test]
fn queue_mode_needs_a_topic_for_failures_and_retries_of_its_own() {
    let healthy = json!({
        "ConsumptionMode": "Queue", "StartingPosition": null, "MaximumRetryAttempts": 1000,
        "BisectBatchOnFunctionError": true, "DestinationConfig": to(json!("kafka://refused")),
    });
    let gives_up = Some("error queue-mode-gives-up");
    for (changes, expected, part) in [
        (json!({}), None, "group.share.delivery.count.limit"),
        (json!({"DestinationConfig": null}), gives_up, "5 deliveries"),
        (
            json!({"MaximumRetryAttempts": null}),
            gives_up,
            "after 0 retries",
        ),
        (
            json!({"MaximumRetryAttempts": 4}),
            Some("warning few-retries"),
            "after 4 retries",
        ),
        (
            json!({"DestinationConfig": to(json!({"Ref": "Told"}))}),
            Some("warning destination-lacks-records"),
            "kafka://",
        ),
        (
            json!({"ConsumptionMode": {"Fn::ImportValue": "mode"}}),
            None,
            "ConsumptionMode of Reads: not known",
        ),
    ] {
        let said = mapped(
            &stack(),
            "SelfManagedKafka",
            &changed(healthy.clone(), &changes),
        );
        assert_eq!(said.found(), Vec::from_iter(expected), "{changes}");
        assert_has(&said.text, &[part]);
    }
}

#[test]
fn a_function_and_its_pollers_must_fit_the_source() {
    for (kind, name, value, expected) in [
        ("MSK", "Timeout", 840, None),
        ("MSK", "Timeout", 841, Some("error timeout-refused")),
        ("MQ", "Timeout", 841, Some("error timeout-refused")),
        ("Kinesis", "Timeout", 841, None),
        (
            "Kinesis",
            "ReservedConcurrentExecutions",
            0,
            Some("error function-stopped"),
        ),
    ] {
        let mut resources = stack();
        resources["Count"]["Properties"][name] = json!(value);
        assert_eq!(
            mapped(&resources, kind, &json!({})).found(),
            Vec::from_iter(expected),
            "{kind} {value}"
        );
    }
    for (pollers, expected) in [
        (1, None),
        (2_000, None),
        (2_001, Some("error concurrency-refused")),
    ] {
        let changes = json!({"ProvisionedPollerConfig": {"MaximumPollers": pollers}});
        assert_eq!(
            mapped(&stack(), "MSK", &changes).found(),
            Vec::from_iter(expected)
        );
    }
}

#[test]
fn only_a_broker_deletes_what_a_filter_leaves_out() {
    let filter = json!({"FilterCriteria": {"Filters": [{"Pattern": "{}"}]}});
    assert_eq!(
        mapped(&stack(), "MQ", &filter).found(),
        ["note filter-deletes-messages"]
    );
    assert!(mapped(&stack(), "MSK", &filter).found().is_empty());
}

#[test]
fn enhanced_fan_out_is_told_of_the_key_from_the_content() {
    let arn = "arn:aws:kinesis:eu-west-1:111122223333:stream/clicks/consumer/fast:1";
    for stream in [json!({"Ref": "Fast"}), json!(arn)] {
        let said = mapped(&stack(), "Kinesis", &json!({"Stream": stream}));
        assert_eq!(said.found(), ["note fan-out-splits-records"]);
        assert_has(&said.first("fix"), &["withContent"]);
    }
}

#[test]
fn a_table_repeats_changes_only_in_the_stream_of_kinesis_that_it_feeds() {
    let feed = json!({"KinesisStreamSpecification": {"StreamArn": {"Fn::GetAtt": "Clicks.Arn"}}});
    for table in [json!({"Replicas": [feed]}), feed] {
        let mut resources = stack();
        resources["Carts"]["Properties"] = table;
        resources["Views"] = json!({"Type": "AWS::Kinesis::Stream"});
        for (kind, stream, repeats) in [
            ("Kinesis", "Clicks.Arn", true),
            ("Kinesis", "Fast.ConsumerARN", true),
            ("Kinesis", "Views.Arn", false),
            ("DynamoDB", "Carts.StreamArn", false),
        ] {
            let found =
                mapped(&resources, kind, &json!({"Stream": {"Fn::GetAtt": stream}})).found();
            assert_eq!(
                found.iter().any(|it| it == "warning table-repeats-changes"),
                repeats,
                "{stream}"
            );
        }
    }
}

#[test]
fn a_value_that_is_not_known_is_named_and_is_no_finding() {
    for name in [
        "StartingPosition",
        "MaximumRetryAttempts",
        "BisectBatchOnFunctionError",
    ] {
        let said = mapped(
            &stack(),
            "Kinesis",
            &json!({name: {"Fn::ImportValue": "x"}}),
        );
        assert!(said.found().is_empty(), "{}", said.text);
        assert_has(&said.text, &[&format!("{name} of Reads: not known")]);
    }
}

#[test]
fn the_time_ordered_layout_takes_only_kinesis_and_dynamodb() {
    let resources = with_variable("Count", "LAMBDA_INBOX_LAYOUT", "time-ordered");
    for (kind, is_refused) in [
        ("Kinesis", false),
        ("DynamoDB", false),
        ("MSK", true),
        ("MQ", true),
    ] {
        let expected = Vec::from_iter(is_refused.then_some("error layout-refuses-source"));
        assert_eq!(mapped(&resources, kind, &json!({})).found(), expected);
    }
}

#[test]
fn keys_must_outlive_the_records_of_their_source() {
    let retention = "LAMBDA_INBOX_RETENTION";
    let fan_out = json!({"Stream": {"Ref": "Fast"}});
    for (kind, changes, name, value, least) in [
        ("Kinesis", json!({}), retention, "6d", "7d"),
        ("Kinesis", fan_out, retention, "6d", "7d"),
        ("DynamoDB", json!({}), retention, "23h", "1d"),
        (
            "MSK",
            json!({}),
            "LAMBDA_INBOX_SOURCE_RETENTION",
            "30d",
            "30d",
        ),
    ] {
        let said = mapped(&with_variable("Prune", name, value), kind, &changes);
        assert_eq!(said.found()[0], "error keys-pruned-too-early", "{kind}");
        assert_has(&said.first("fix"), &[&format!("{retention}: \"{least}\"")]);
    }
    let said = mapped(&stack(), "MQ", &json!({}));
    assert_has(
        &said.text,
        &["how long jobs keeps its records: declare it in LAMBDA_INBOX_SOURCE_RETENTION"],
    );
}

/// Users keep that template for a stream or broker. `tests/deploy/test_sam.py` checks generated projects.
#[test]
fn the_template_of_0_2_0_is_healthy_with_each_source() {
    let template =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/template/released-0.2.0.yaml");
    let kafka = "arn:aws:kafka:eu-west-1:111122223333:cluster/shop/a-1,topic=sales,retention=7d";
    for (source, pollers) in [
        (
            "arn:aws:kinesis:eu-west-1:111122223333:stream/clicks,retention=7d",
            0,
        ),
        (
            "arn:aws:dynamodb:eu-west-1:111122223333:table/carts/stream/2026-01-01T00:00:00.000",
            0,
        ),
        (
            "arn:aws:kinesis:eu-west-1:111122223333:stream/clicks,retention=7d,from=1766570400",
            0,
        ),
        ("kafka.example:9092,topic=sales,retention=14d,group=old", 0),
        (kafka, 0),
        (kafka, 2),
        ("kafka.example:9092,topic=sales,retention=7d", 0),
        (
            "arn:aws:mq:eu-west-1:111122223333:broker:shop:b-1,queue=jobs,retention=7d,secret=arn:aws:secretsmanager:eu-west-1:111122223333:secret:mq-AbCdEf",
            0,
        ),
    ] {
        let (source, pollers) = (
            format!("SourceQueue={source}"),
            format!("ProvisionedPollers={pollers}"),
        );
        let (report, _) = report(
            &template,
            &["--parameter", &source, "--parameter", &pollers],
        );
        assert_eq!(report["findings"], json!([]), "{source}");
        let open = 1 + usize::from(source.contains(":mq:"));
        assert_eq!(super::lines(&report).len(), open, "{source}: {report}");
    }
}

/// A plan before the first apply: it has no ARNs, and no limits that the configuration does not set.
fn plan(values: &Value, destination: &str) -> Said {
    let resource = |kind: &str, name: &str, values: Value| json!({"address": format!("{kind}.{name}"), "mode": "managed", "type": kind, "values": values});
    let function = |name: &str, variables: Value| {
        let values =
            json!({"function_name": name, "timeout": 9, "environment": [{"variables": variables}]});
        resource("aws_lambda_function", name, values)
    };
    let healthy = json!({
        "function_name": "count", "starting_position": "TRIM_HORIZON", "bisect_batch_on_function_error": true,
        "maximum_retry_attempts": 500, "destination_config": [{"on_failure": [{}]}],
    });
    let retention = values.get("hours").unwrap_or(&json!(24)).clone();
    let resources = [
        resource(
            "aws_kinesis_stream",
            "clicks",
            json!({"name": "clicks", "retention_period": retention}),
        ),
        resource(
            "aws_lambda_event_source_mapping",
            "it",
            changed(healthy, values),
        ),
        function("count", json!({"LAMBDA_INBOX_SCHEMA": "shop"})),
        function("prune", json!({"LAMBDA_INBOX_RETENTION": "7d"})),
    ];
    let expressions = json!({
        "event_source_arn": {"references": ["aws_kinesis_stream.clicks.arn", "aws_kinesis_stream.clicks"]},
        "destination_config": [{"on_failure": [{"destination_arn": {"references": [destination]}}]}],
    });
    let block =
        json!({"address": "aws_lambda_event_source_mapping.it", "expressions": expressions});
    let plan = json!({
        "terraform_version": "1.9.8",
        "planned_values": {"root_module": {"resources": resources}},
        "configuration": {"root_module": {"resources": [block]}},
    });
    check(&format!("{plan:#}"))
}

#[test]
fn a_plan_gets_the_same_findings_in_its_own_words() {
    let bucket = "aws_s3_bucket.kept.arn";
    assert!(plan(&json!({}), bucket).found().is_empty());
    let pointers = plan(&json!({}), "aws_sqs_queue.told.arn");
    assert_eq!(pointers.found(), ["warning destination-lacks-records"]);
    for (values, expected, fix) in [
        (
            json!({"enabled": false}),
            "error mapping-disabled",
            "enabled = true",
        ),
        (
            json!({"starting_position": "LATEST"}),
            "warning starts-at-latest",
            "starting_position =",
        ),
        (
            json!({"bisect_batch_on_function_error": false}),
            "error good-records-discarded",
            "bisect_batch_on_function_error = true",
        ),
        (
            json!({"destination_config": []}),
            "error no-failure-destination",
            "destination_arn =",
        ),
        (
            json!({"maximum_retry_attempts": null}),
            "warning no-retry-limit",
            "maximum_retry_attempts = 1000",
        ),
        (
            json!({"tumbling_window_in_seconds": 5}),
            "error tumbling-window",
            "tumbling_window_in_seconds = 0",
        ),
        (
            json!({"topics": ["sales"], "maximum_retry_attempts": 0, "self_managed_kafka_event_source_config": [{"consumption_mode": "Queue"}]}),
            "error queue-mode-gives-up",
            "maximum_retry_attempts = 1000",
        ),
        (
            json!({"topics": ["sales"], "provisioned_poller_config": [{"maximum_pollers": 2001}]}),
            "error concurrency-refused",
            "maximum_pollers = 2000",
        ),
        (
            json!({"hours": 8760}),
            "error keys-pruned-too-early",
            "LAMBDA_INBOX_RETENTION = \"365d\"",
        ),
        (
            json!({"topics": ["sales"]}),
            "error good-records-discarded",
            "Remove the destination",
        ),
    ] {
        let said = plan(&values, bucket);
        assert_eq!(said.found(), [expected], "{values}");
        assert_has(&said.first("fix"), &[fix]);
    }
}
