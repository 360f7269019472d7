//! What the doctor tells people who do not use the library.

use super::{Folder, LONE, assert_has, check};

const PARTIAL: &str = "FunctionResponseTypes: [ReportBatchItemFailures]";
const DEAD: &str =
    "  Dead: { Type: AWS::SQS::Queue, Properties: { MessageRetentionPeriod: 1209600 } }\n";

/// `LONE` with a dead-letter queue.
fn stack(timeout: u32, hidden: u32, receives: u32) -> String {
    let queue = format!(
        "{hidden}\n      RedrivePolicy: {{ deadLetterTargetArn: !GetAtt Dead.Arn, maxReceiveCount: {receives} }}"
    );
    LONE.replace("40", &queue)
        .replace("45", &timeout.to_string())
        + DEAD
}

fn healthy() -> String {
    stack(8, 600, 9)
}

/// With another line in front of the one that begins so.
fn before(text: &str, start: &str, new: &str) -> String {
    let line = text
        .lines()
        .find(|it| it.trim().starts_with(start))
        .unwrap();
    text.replace(line, &format!("{}\n{line}", line.replace(line.trim(), new)))
}

fn second_reader(queue: &str, more: &str) -> String {
    let properties =
        format!("EventSourceArn: !GetAtt {queue}.Arn, FunctionName: print, {PARTIAL}, {more}");
    format!("  Feed: {{ Type: AWS::Lambda::EventSourceMapping, Properties: {{ {properties} }} }}\n")
}

#[test]
fn two_functions_behind_filters_delete_each_others_messages() {
    let filter =
        |kind| format!(r#"FilterCriteria: {{ Filters: [Pattern: '{{"body": ["{kind}"]}}'] }}"#);
    for (second, worst) in [
        (&*filter("parcel"), "error filters-delete-each-other"),
        ("", "error filters-delete-each-other"),
        (
            &filter("letter").replace(r#"": ["#, r#"":["#),
            "warning queue-shared",
        ),
    ] {
        let text = before(&healthy(), PARTIAL, &filter("letter")) + &second_reader("Mail", second);
        assert_eq!(check(&text).found()[0], worst);
    }
}

#[test]
fn two_functions_share_a_queue_only_if_both_are_known_to_read_it() {
    let found = |second: String| check(&(healthy() + &second)).found();
    assert_eq!(found(second_reader("Mail", "")), ["warning queue-shared"]);
    assert_eq!(
        found(second_reader("Mail", "Enabled: false")),
        ["error mapping-disabled"]
    );
    assert!(
        found(second_reader("Mail", "").replace("{ Type", "{ Condition: Open, Type")).is_empty()
    );
}

#[test]
fn a_dead_letter_queue_that_is_read_gets_only_a_note() {
    let said = check(&(healthy() + &second_reader("Dead", "")));
    assert_eq!(said.found(), ["note no-dead-letter-queue"]);
}

#[test]
fn a_dead_letter_queue_must_be_of_its_queues_kind() {
    let text = healthy().replace("{ Message", "{ FifoQueue: true, Message");
    assert_eq!(check(&text).found(), ["error dead-letter-queue-refused"]);
}

#[test]
fn the_fix_for_few_receives_is_a_longer_timeout_and_leaves_no_finding() {
    for (timeout, hidden, receives) in [(2, 300, 22), (30, 180, 22), (1800, 10_800, 22)] {
        let said = check(&stack(timeout, 10, 2));
        let both = format!("VisibilityTimeout: {hidden}");
        assert_eq!(said.text.matches(&both).count(), 2, "{}", said.text);
        assert_has(&said.text, &[&format!("maxReceiveCount: {receives}\"")]);
        assert!(check(&stack(timeout, hidden, receives)).found().is_empty());
    }
}

#[test]
fn the_fix_for_an_overtaken_fifo_group_holds_it_for_four_days_and_leaves_no_finding() {
    let fifo = |timeout, hidden, receives, variables: &str| {
        let text =
            stack(timeout, hidden, receives).replace("{ Message", "{ FifoQueue: true, Message");
        let text = before(&text, "Visibility", "FifoQueue: true");
        let text = before(&text, "Visibility", "MessageRetentionPeriod: 1209600");
        let text = before(&text, PARTIAL, "BatchSize: 1");
        let declared = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: true";
        check(&before(
            &text,
            "Timeout",
            &format!("Environment: {{ Variables: {{ {declared}{variables} }} }}"),
        ))
    };
    for (timeout, hidden, proposed, receives) in [
        (20, 130, 360, 1000),
        (300, 1800, 1800, 200),
        (900, 6000, 6000, 60),
    ] {
        let said = fifo(
            timeout,
            hidden,
            22,
            ", LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 30000",
        );
        assert_eq!(said.found(), ["warning fifo-group-overtaken"]);
        assert_has(
            &said.text,
            &[
                &format!("maxReceiveCount: {receives}\""),
                "inboxctl release",
            ],
        );
        assert_eq!(
            said.text.contains("VisibilityTimeout: 360"),
            hidden != proposed
        );
        let fixed = fifo(
            timeout,
            proposed,
            receives,
            ", LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 3600",
        );
        assert!(fixed.found().is_empty(), "{}", fixed.text);
    }
    assert!(
        fifo(20, 360, 22, ", LAMBDA_INBOX_POISON_RETRY_S: 5")
            .found()
            .is_empty()
    );
}

#[test]
fn the_fix_for_a_short_outage_never_lowers_the_receives() {
    for (timeout, hidden, receives) in [(20, 120, 22), (2, 30, 24), (2, 30, 100)] {
        let said = check(&stack(timeout, hidden, receives));
        assert_eq!(said.found(), ["note short-outage"]);
        assert_has(&said.text, &["VisibilityTimeout: 300"]);
        assert!(!said.text.contains("maxReceiveCount:"), "{}", said.text);
        assert!(check(&stack(timeout, 300, receives)).found().is_empty());
    }
}

#[test]
fn a_function_that_throws_is_told_that_the_others_run_twice() {
    for (code, severity, twice, lost) in [
        (
            "InlineCode: exports.h = e => e.Records.forEach(send)",
            "warning",
            true,
            false,
        ),
        (
            "InlineCode: exports.h = e => ({ batchItemFailures })",
            "error",
            false,
            true,
        ),
        (
            "InlineCode: exports.h = e => processPartialResponse(e, send, all)",
            "error",
            false,
            true,
        ),
        ("CodeUri: send/", "error", true, false),
    ] {
        let said = check(&before(&healthy(), "Timeout", code).replace(PARTIAL, ""));
        assert_eq!(said.found(), [format!("{severity} partial-responses-off")]);
        assert_eq!(said.first("fix").contains("handler throws: catch"), twice);
        let why = said.first("why");
        assert_eq!(
            (why.contains("run twice"), why.contains("lost")),
            (twice, lost)
        );
    }
}

#[test]
fn what_aws_advises_is_no_warning() {
    let said = check(&stack(12, 72, 5));
    assert_eq!(said.found(), ["note short-outage"]);
    assert_has(&said.text, &["does not back off"]);
}

#[test]
fn without_the_library_there_is_no_word_of_it() {
    let text = before(
        &stack(12, 20, 6),
        "Visibility",
        "ContentBasedDeduplication: true",
    );
    let text = text.replace(PARTIAL, "FilterCriteria: { Filters: [Pattern: '{}'] }");
    let ours = before(
        &text,
        "Timeout",
        "Environment: { Variables: { LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: true } }",
    );
    let (plain, ours) = (check(&text).text, check(&ours).text);
    for word in ["key", "prune", "database", "inbox"] {
        assert!(
            !plain.contains(word) && ours.contains(word),
            "{word}: {plain}"
        );
    }
}

#[test]
fn provisioned_mode_has_limits_of_its_own() {
    let text = before(
        &healthy(),
        PARTIAL,
        "ProvisionedPollerConfig: { MaximumPollers: 7 }",
    );
    let fifo = before(&text, "Visibility", "FifoQueue: true")
        .replace("{ Message", "{ FifoQueue: true, Message");
    assert!(
        check(&before(&fifo, PARTIAL, "BatchSize: 60"))
            .found()
            .is_empty()
    );
    let both = before(&text, PARTIAL, "ScalingConfig: { MaximumConcurrency: 4 }");
    assert_eq!(check(&both).found(), ["error concurrency-refused"]);
    let reserve = |it| {
        check(&before(
            &text,
            "Timeout",
            &format!("ReservedConcurrentExecutions: {it}"),
        ))
    };
    assert!(reserve(70).found().is_empty());
    assert_has(&reserve(69).first("fix"), &["MaximumPollers: 6"]);
}

fn alarm(metric: &str, queue: &str) -> String {
    let properties = format!(
        "Namespace: AWS/SQS, MetricName: Approximate{metric}, Dimensions: [{{ Name: QueueName, Value: {queue} }}]"
    );
    format!("  {metric}: {{ Type: AWS::CloudWatch::Alarm, Properties: {{ {properties} }} }}\n")
}

#[test]
fn an_alarm_on_the_age_alone_misses_a_message_that_keeps_failing() {
    let text = healthy() + &alarm("AgeOfOldestMessage", "!GetAtt Mail.QueueName");
    assert_eq!(check(&text).found(), ["note age-alarm-misses-failures"]);
    let text = text + &alarm("NumberOfMessagesVisible", "!GetAtt Dead.QueueName");
    assert!(check(&text).found().is_empty());
}

#[test]
fn an_alarm_on_a_queue_of_another_account_never_rings() {
    let text = LONE.replace(
        "!GetAtt Mail.Arn",
        "arn:aws:sqs:eu-west-1:444455556666:post",
    );
    let folder = Folder::of(&(text + &alarm("AgeOfOldestMessage", "post")));
    let found = |own| {
        folder
            .run(&format!("t.yaml --json --parameter AWS::AccountId={own}"))
            .found()
    };
    assert_eq!(found("111122223333"), ["warning alarm-never-rings"]);
    assert!(found("444455556666").is_empty());
}

#[test]
fn postgres_14_gets_a_note_about_the_end_of_its_support() {
    let text = "Resources: { Db: { Type: AWS::RDS::DBInstance, Properties: { Engine: postgres, EngineVersion: 14.9 } } }";
    assert_eq!(check(text).found(), ["note postgres-support-ends"]);
    assert!(check(&text.replace("14.9", "15.14")).found().is_empty());
}
