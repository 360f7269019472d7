//! What the doctor cannot know is "Assumed" if one candidate fits and nothing speaks against it, or else "Not checked".

use super::{Folder, assert_has};

/// Healthy. Each word in capitals is a place for more settings.
const POST: &str = "
Parameters: { Tier: { Type: String }, Time: { Default: 8 } }
Conditions: { Live: !Equals [!Ref Tier, yes] }
Outputs:
  Arn: { Value: !GetAtt Mail.Arn, Export: { Name: !Sub '${AWS::StackName}-mail' } }
  Dead: { Value: !GetAtt Dead.QueueName, Export: { Name: dead } }
Resources:
  Dead: { Type: AWS::SQS::Queue, Properties: { MessageRetentionPeriod: 1209600, DEAD } }
  Mail:
    Type: AWS::SQS::Queue
    Properties: { VisibilityTimeout: 600, RedrivePolicy: { deadLetterTargetArn: !GetAtt Dead.Arn }, MAIL }
  Send: { Type: AWS::Lambda::Function, Properties: { Timeout: !Ref Time, SEND } }
  Feed:
    Type: AWS::Lambda::EventSourceMapping
    Properties: { EventSourceArn: !GetAtt Mail.Arn, FunctionName: !Ref Send, FunctionResponseTypes: [ReportBatchItemFailures], FEED }
";
const SLOW: &str = "!Ref Time => 700";
const SHORT: &str = "error visibility-too-short";
const ALL_KNOWN: &str = r#""not_checked": []"#;

/// Edits are written `old => new; old => new`.
fn post(edits: &str) -> String {
    let edits = edits.split("; ").filter_map(|it| it.split_once(" => "));
    edits.fold(POST.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    })
}

fn reads(queue: &str) -> String {
    post(&format!("Arn: !GetAtt Mail.Arn => Arn: {queue}"))
}

#[track_caller]
fn expect(folder: &Folder, arguments: &str, found: &str, part: &str) {
    let said = folder.run(&format!("{arguments} --json"));
    assert_eq!(said.found().join(", "), found, "{}", said.text);
    assert_has(&said.text, &[part]);
}

#[test]
fn one_template_is_judged_by_what_is_known() {
    let chain = (0..40).map(|it| format!("C{}: !Or [!Condition C{it}, !Condition C{it}],", it + 1));
    let chain = format!(
        "Live: => {} C0:; Feed: => Feed:\n    Condition: C40",
        String::from_iter(chain)
    );
    #[rustfmt::skip]
    let rows = [
        (post("") + "  Feed: { Properties: {} }", "warning duplicate-key", r#""line": 16"#),
        (post("DEAD => QueueName: !If [Live, a, b]; MAIL => QueueName: !If [Live, c, d]"), "", ALL_KNOWN),
        (post("MAIL => QueueName: '{{resolve:ssm:/post/mail}}'; !Ref Time => 700"), SHORT, "Mail -> Send"),
        (post("SEND => FunctionName: !ImportValue a; !Ref Send => !ImportValue b"), "", "not in this template"),
        (post("Feed: => Feed:\n    Condition: Live"), "", "Condition of Feed: not known; pass --parameter Tier"),
        (post(&chain), "", "Condition of Feed"),
        (reads("!Ref Mail"), "", "the queue of Feed: AWS requires an ARN"),
        (post("!GetAtt Dead.Arn => !Ref Dead"), "", "dead-letter queue of Mail: AWS requires an ARN"),
        (reads("!Sub 'arn:aws:${Tier}'"), "", "the queue of Feed: not known"),
        (reads("!FindInMap [Arns, !Ref AWS::Region, Mail]"), "", "the queue of Feed: not known"),
        (post("SEND => Code: { ZipFile: import post }; [ReportBatchItemFailures] => []; FEED => BatchSize: 1"), "error partial-responses-off", "only if the function throws"),
        (post("SEND => Code: { ZipFile: 'def h(e, c): pass' }; [ReportBatchItemFailures] => []; FEED => BatchSize: 1"), "warning partial-responses-off", "only if the function throws"),
        (post("!Ref Time => 700; FEED => MaximumBatchingWindowInSeconds: !Ref Tier"), SHORT, "0 s or more"),
        (post("!Ref Time => 700.0"), SHORT, ALL_KNOWN),
        (post("SEND => Environment: { Variables: { LAMBDA_INBOX_DB_HOST: !Ref Tier, LAMBDA_INBOX_DB_SECRET_ARN: !Ref Tier, LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: true } }"), "", "LAMBDA_INBOX_DB_HOST is a proxy"),
        (post("") + "  Db: { Type: AWS::RDS::DBInstance, Properties: { Engine: postgres, EngineVersion: !Ref Tier } }", "", "EngineVersion of Db: not known"),
        (post("") + "  Db: { Type: AWS::RDS::DBInstance, Properties: { Engine: mysql, EngineVersion: !Ref Tier } }", "", ALL_KNOWN),
        (post("") + "  Bell: { Type: AWS::CloudWatch::Alarm, Properties: { Namespace: AWS/SQS, MetricName: !Ref Tier } }", "", "the metric of Bell: not known"),
        (post("") + "  Bell: { Type: AWS::CloudWatch::Alarm, Properties: { Namespace: AWS/RDS, MetricName: !Ref Tier } }", "", ALL_KNOWN),
        (post(SLOW) + "Metadata: { inboxctl: { accept: { too-short: known } } }", SHORT, "accept too-short: no finding"),
    ];
    for (text, found, part) in rows {
        expect(&Folder::of(&text), "t.yaml", found, part);
    }
}

#[test]
fn two_templates_meet_only_if_they_name_the_same_thing() {
    let here = reads("!Sub 'arn:aws:sqs:${AWS::Region}:${AWS::AccountId}:post'");
    let limit = "FEED => ScalingConfig: { MaximumConcurrency: 3 }";
    let reserved = post(&format!(
        "{limit}; SEND => FunctionName: send, ReservedConcurrentExecutions: 4"
    ));
    let alarm = "Resources:
  Dead: { Type: AWS::SQS::Queue }
  Bell:
    Type: AWS::CloudWatch::Alarm
    Properties: { Namespace: AWS/SQS, MetricName: NumberOfMessagesSent, Dimensions: [{ Name: QueueName, Value: !ImportValue dead }] }";
    #[rustfmt::skip]
    let rows = [
        (reads("!ImportValue a"), reads("!ImportValue a"), "warning queue-shared", "exports it"),
        (reads("!ImportValue a"), reads("!ImportValue b"), "", "exports it"),
        (reads("!Ref Tier"), reads("!Ref Tier"), "", "--parameter Tier"),
        (here.clone(), here, "warning queue-shared", "queue post"),
        (post(""), reads("!ImportValue other-mail"), "", "exports it"),
        (post("MAIL => QueueName: post"), reads("arn:aws:sqs:eu-west-3:444455556666:post"), "warning queue-shared", "of Mail is 444455556666"),
        (reserved.clone(), post(&format!("{limit}; !Ref Send => send")), "warning polls-throttled", "may run 6"),
        (reserved.clone(), reserved, "", ALL_KNOWN),
        (post(""), alarm.into(), "warning alarm-never-rings", ALL_KNOWN),
        (post(""), alarm.replace("!ImportValue dead", "!GetAtt Dead.QueueName"), "", ALL_KNOWN),
        (post(SLOW), "# nothing yet".into(), SHORT, "b.yaml is empty"),
        (post(SLOW), "{{ range .Ports }}\nport: 1".into(), SHORT, "b.yaml cannot be read as"),
        (post(""), post("Resources => Resource"), "", "resources in b.yaml: not read"),
    ];
    for (a, b, found, part) in rows {
        let folder = Folder::with(&[("a.yaml", &a), ("b.yaml", &b)]);
        expect(&folder, "a.yaml b.yaml", found, part);
    }
}

/// A slow function that reads this queue, and nothing else.
fn slow_reader(queue: &str) -> String {
    let text = reads(queue).replace("!Ref Time", "700");
    text.replace("Export:", "Description:")
}

/// The queue `post`, which nobody here reads.
fn unread(export: &str) -> String {
    post(&format!(
        "MAIL => QueueName: post; Lambda::EventSourceMapping => SNS::Topic; ${{AWS::StackName}}-mail => {export}"
    ))
}

#[test]
fn an_arn_leads_to_the_queue_of_its_name_unless_the_region_is_in_dispute() {
    let folder = Folder::with(&[
        ("q.yaml", &unread("mail")),
        (
            "a.yaml",
            &slow_reader("arn:aws:sqs:eu-west-3:444455556666:post"),
        ),
        (
            "b.yaml",
            &slow_reader("arn:aws:sqs:us-west-2:444455556666:post"),
        ),
    ]);
    expect(&folder, "q.yaml a.yaml", SHORT, "of Mail is eu-west-3");
    for more in ["b.yaml", "--parameter AWS::Region=us-west-2"] {
        expect(&folder, &format!("q.yaml a.yaml {more}"), "", "must match");
    }
}

#[test]
fn an_import_takes_the_one_export_that_can_have_its_name() {
    let (stack, hint) = ("${AWS::StackName}-mail", "such as AWS::StackName");
    #[rustfmt::skip]
    let rows = [
        ("post.yaml", stack, ["post-live-mail", "x"], SHORT, "of post.yaml is post-live"),
        ("post/template.yaml", stack, ["post-mail", "x"], SHORT, "is post"),
        ("template.yaml", stack, ["bank-mail", "x"], SHORT, "is bank"),
        ("post.yaml", stack, ["${Tier}-mail", "x"], SHORT, "is ${Tier}"),
        ("post.yaml", "${Tier}-mail", ["${Tier}-mail", "x"], SHORT, "is the same"),
        ("post.yaml", "live-mail", ["${Tier}-mail", "x"], SHORT, "of a.yaml is live"),
        ("post.yaml", "${Tier}-mail", ["${Tier}-bank-mail", "${Tier}"], "", "--parameter Tier"),
        ("post.yaml", stack, ["post-live-mail", "post-test-mail"], "", hint),
        ("post/template.yaml", stack, ["bank-mail", "x"], "", hint),
        ("post.yaml", stack, [stack, "x"], "", hint),
    ];
    for (file, export, imports, found, part) in rows {
        let [a, b] = imports.map(|it| slow_reader(&format!("{{ Fn::ImportValue: !Sub '{it}' }}")));
        let folder = Folder::with(&[(file, &unread(export)), ("a.yaml", &a), ("b.yaml", &b)]);
        expect(&folder, &format!("{file} a.yaml b.yaml"), found, part);
    }
}

#[test]
fn two_folders_share_an_import_unless_they_are_stages() {
    let text = reads("!ImportValue a");
    for (other, reader, found, part) in [
        (
            "b/t.yaml",
            "Take",
            "warning queue-shared",
            "share an account",
        ),
        ("b/t.yaml", "Feed", "", "exports it"),
        ("assembly-B/t.yaml", "Take", "", "exports it"),
    ] {
        let folder = Folder::with(&[("a/t.yaml", &text), (other, &text.replace("Feed", reader))]);
        expect(&folder, &format!("a/t.yaml {other}"), found, part);
    }
}

#[test]
fn a_url_stands_for_the_one_file_of_its_name() {
    for (file, urls, part) in [
        (
            "parts/post.yaml",
            ["${Key}post.yaml", "x"],
            " is parts/post.yaml",
        ),
        (
            "parts/post.yaml",
            ["1/post.yaml", "2/post.yaml"],
            ": not read",
        ),
        (
            "post/template.yaml",
            ["bank/template.yaml", "x"],
            ": not read",
        ),
    ] {
        let [a, b] = urls.map(|it| format!("{{ Type: AWS::CloudFormation::Stack, Properties: {{ TemplateURL: !Sub 'https://bucket.invalid/{it}' }} }}"));
        let top = format!("Resources: {{ A: {a}, B: {b} }}");
        let folder = Folder::with(&[("top.yaml", &top), (file, POST)]);
        let line = format!("stack A in top.yaml{part}");
        expect(&folder, &format!("top.yaml {file}"), "", &line);
    }
}

#[test]
fn a_broken_template_stops_the_doctor_even_beside_a_good_one() {
    let folder = Folder::with(&[("a.yaml", POST), ("b.yaml", &post("FEED => ["))]);
    folder
        .run("a.yaml b.yaml")
        .refused(3, "b.yaml cannot be read as");
}

#[test]
fn a_nested_stack_gets_only_what_its_parent_gives_it() {
    let accept = "Metadata: { inboxctl: { accept: { visibility-too-short: known } } }";
    let child = post("Default: 8 => Default: 700");
    #[rustfmt::skip]
    let rows = [
        ("post/t.yaml", "", "--parameter Time=3", SHORT, "Time=700"),
        ("post/t.yaml", accept, "--accept typo=x", "", "accept typo: no finding"),
        ("post/t.yaml", "Condition: Open", "post/t.yaml", SHORT, "Condition of Feed"),
        ("https://bucket.invalid/post/t.yaml", "", "post/t.yaml", SHORT, ALL_KNOWN),
        ("https://bucket.invalid/v2/t.yaml", "", "post/t.yaml", SHORT, "Part in top.yaml is post/t.yaml"),
    ];
    for (url, more, arguments, found, part) in rows {
        let top = format!(
            "Resources: {{ Part: {{ Type: AWS::CloudFormation::Stack, Properties: {{ TemplateURL: '{url}' }}, {more} }} }}"
        );
        let folder = Folder::with(&[("top.yaml", &top), ("post/t.yaml", &child)]);
        expect(&folder, &format!("top.yaml {arguments}"), found, part);
    }
}

#[test]
fn a_parameter_takes_both_spellings_of_yes() {
    let text = post("Type: String => AllowedValues: [yes, no]; !Ref Time => !If [Live, 700, 8]");
    for (word, found) in [("yes", SHORT), ("true", SHORT), ("no", "")] {
        let arguments = format!("t.yaml --parameter Tier={word}");
        expect(&Folder::of(&text), &arguments, found, ALL_KNOWN);
    }
}
