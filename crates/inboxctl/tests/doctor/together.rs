//! Templates that belong together, and forms that stand for several resources.

use super::{Folder, LONE, SLOW, assert_has};

const QUEUE: &str = "
Parameters: { Hidden: { Type: Number, Default: 900 } }
Resources:
  Mail: { Type: AWS::SQS::Queue, Properties: { VisibilityTimeout: !Ref Hidden } }
Outputs:
  Arn: { Value: !GetAtt Mail.Arn, Export: { Name: post-mail } }";

/// Its own queue `Mail` is not the one that it reads.
fn reader(queue: &str) -> String {
    let text = LONE.replace("!GetAtt Mail.Arn", queue);
    text + "Parameters: { Source: { Type: String } }"
}

#[test]
fn an_import_leads_to_the_queue_of_the_template_that_exports_it() {
    for export in ["post-mail", "!Sub '${AWS::StackName}-mail'"] {
        let queue = QUEUE.replace("post-mail", export);
        let folder = Folder::with(&[
            ("q.yaml", &queue),
            ("r.yaml", &reader("!ImportValue post-mail")),
        ]);
        assert_has(&folder.run("r.yaml").text, &["template that exports it"]);
        let both = folder.run("r.yaml q.yaml --json --parameter AWS::StackName=post");
        assert_eq!(both.found(), ["error no-dead-letter-queue"]);
        assert_eq!(both.first("file"), "q.yaml");
    }
}

#[test]
fn nested_stacks_get_their_parameters_and_give_their_outputs() {
    let top = "Resources:
  Post: { Type: AWS::Serverless::Application, Properties: { Location: parts/q.yaml, Parameters: { Hidden: 7 } } }
  Work:
    Type: AWS::CloudFormation::Stack
    Properties: { TemplateURL: 'https://bucket.invalid/r.yaml', Parameters: { Source: !GetAtt Post.Outputs.Arn } }";
    let folder = Folder::with(&[
        ("top.yaml", top),
        ("parts/q.yaml", QUEUE),
        ("r.yaml", &reader("!Ref Source")),
    ]);
    assert_has(
        &folder.run("top.yaml").text,
        &["nested stack Work", "also pass its"],
    );
    let alone = Folder::of(top).run("t.yaml --json");
    assert_has(
        &alone.text,
        &["Post in t.yaml: not read; its file parts/q.yaml was not found"],
    );
    let all = folder.run("r.yaml top.yaml --json");
    assert_eq!(all.found(), SLOW);
    assert_has(&all.text, &["timeout is 7 s", r#""not_checked": []"#]);
}

#[test]
fn a_stack_that_nests_itself_is_refused() {
    let text = "Resources: { Me: { Type: AWS::CloudFormation::Stack, Properties: { TemplateURL: t.yaml } } }";
    Folder::of(text).run("t.yaml").refused(3, "nest itself");
}

#[test]
fn each_stage_of_a_pipeline_imports_its_own_queue() {
    let reader = reader("!ImportValue post-mail");
    let folder = Folder::with(&[
        ("out/assembly-Test/Q.template.json", QUEUE),
        ("out/assembly-Test/R.template.json", &reader),
        (
            "out/assembly-Live/Q.template.json",
            &QUEUE.replace("900", "9"),
        ),
        ("out/assembly-Live/R.template.json", &reader),
        ("out/asset.1/Fixture.template.json", LONE),
    ]);
    let said = folder.run("out --json");
    assert_eq!(said.found(), [SLOW[0], SLOW[1], SLOW[1]]);
    assert_eq!(said.first("file"), "out/assembly-Live/Q.template.json");
}

#[test]
fn a_template_without_resources_stops_nobody() {
    let folder = Folder::with(&[
        ("A.template.json", "{}"),
        ("B.template.json", LONE),
        ("c.yaml", "Outputs: {}"),
    ]);
    assert_eq!(folder.run(". c.yaml --json").found(), SLOW);
}

#[test]
fn the_prune_may_be_in_another_template() {
    let variable = |it| format!("Environment: {{ Variables: {{ LAMBDA_INBOX_{it} }} }}");
    let prune = format!(
        "Resources: {{ P: {{ Type: AWS::Lambda::Function, Properties: {{ {} }} }} }}",
        variable("RETENTION: 2d")
    );
    let ours = LONE.replace("Timeout: 45", &variable("SCHEMA: post"));
    let folder = Folder::with(&[
        ("p.yaml", &prune),
        ("ours.yaml", &ours),
        ("other.yaml", LONE),
    ]);
    assert_has(
        &folder.run("p.yaml ours.yaml").text,
        &["keys-pruned-too-early"],
    );
    assert_eq!(folder.run("p.yaml other.yaml --json").found(), SLOW);
}

#[test]
fn sams_subscription_is_a_mapping_with_or_without_a_queue_of_its_own() {
    let check = |wish: &str| {
        let text = LONE.replace("Type: SQS", "Type: SNS");
        super::check(&text.replace(
            "Queue: !GetAtt Mail.Arn",
            &format!("SqsSubscription: {wish}"),
        ))
    };
    for (wish, subject) in [
        ("true", "SendInQueue -> Send"),
        ("{ QueueArn: !GetAtt Mail.Arn }", "Mail -> Send"),
    ] {
        let said = check(wish);
        assert_eq!(
            said.found(),
            ["error partial-responses-off", SLOW[0], SLOW[1]]
        );
        assert_eq!(said.first("subject"), subject);
        assert_has(&said.first("fix"), &["Type: SQS"]);
    }
    let off = check("{ QueueArn: !GetAtt Mail.Arn, Enabled: false }");
    assert_has(&off.text, &["mapping-disabled", "Remove Enabled"]);
    assert!(check("false").found().is_empty());
}

#[test]
fn loops_are_written_out() {
    let folder = Folder::of(
        "Parameters: { Lands: { Type: CommaDelimitedList } }
Mappings: { Slow: { de-ch: { Seconds: 80 } } }
Resources:
  Fn::ForEach::Lands:
    - Land
    - !Ref Lands
    - Mail&{Land}: { Type: AWS::SQS::Queue }
      Send&{Land}:
        Type: AWS::Lambda::Function
        Properties: { Timeout: !FindInMap [Slow, !Ref Land, Seconds, DefaultValue: 2] }
      Feed&{Land}:
        Type: AWS::Lambda::EventSourceMapping
        Properties:
          EventSourceArn: !GetAtt [!Sub 'Mail&{Land}', Arn]
          FunctionName: { Ref: !Sub 'Send&{Land}' }
          FunctionResponseTypes: [ReportBatchItemFailures]",
    );
    assert_has(
        &folder.run("t.yaml").text,
        &["Fn::ForEach::Lands in t.yaml: not read"],
    );
    let said = folder.run("t.yaml --json --parameter Lands=de-ch,fr");
    assert_eq!(said.found(), [SLOW[0], SLOW[1], SLOW[1]]);
    assert_has(
        &said.text,
        &[
            "Maildech -> Senddech",
            r#""line": 4,"#,
            r#""not_checked": []"#,
        ],
    );
}

#[test]
fn what_is_not_read_is_said_and_never_called_clean() {
    let include = "Fn::Transform: { Name: AWS::Include }";
    for (text, line) in [
        (
            &*format!("Resources: {{ {include} }}"),
            "Fn::Transform in t.yaml: not read",
        ),
        (
            &LONE.replace("Type: SQS", "Type: DocumentDB"),
            "the mapping Send.In",
        ),
        (
            &LONE.replace("Type: SQS", "Type: !ImportValue kind"),
            "Events of Send",
        ),
        (
            "Resources: { In: { Type: AWS::Lambda::EventSourceMapping, Properties: { EventSourceArn: 'arn:aws:rds:eu-west-1:1:cluster:a' } } }",
            "the mapping In",
        ),
        ("Transform: [Multiply]", "macro Multiply"),
        (
            "Resources: { Post: { Type: Our::Own::Queue::MODULE } }",
            "Post in t.yaml: not read",
        ),
        (
            "Resources: { Tube: { Type: AWS::Pipes::Pipe } }",
            "pipe Tube",
        ),
        (&format!("Resources: {{}}\n---\n{LONE}"), "what follows ---"),
        (
            &LONE.replace("Events:", &format!("{include}\n      Other:")),
            "Events of Send",
        ),
    ] {
        assert_has(
            &Folder::of(text).run("t.yaml").text,
            &[line, "No queue was checked."],
        );
    }
}

#[test]
fn a_default_is_said_to_be_assumed_and_a_value_must_be_allowed() {
    let text = LONE.replace(
        "45",
        "!Ref Time\n      Environment: { Variables: { WORD: !Ref Word } }",
    );
    let folder = Folder::of(
        &(text
            + "Parameters: { Time: { Default: 4, AllowedValues: [4, 50] }, Word: { Default: sesame } }"),
    );
    let said = folder.run("t.yaml").text;
    assert!(
        said.contains("Assumed:\n  Time=4") && !said.contains("sesame"),
        "{said}"
    );
    assert!(
        !folder
            .run("t.yaml --parameter Time=50")
            .text
            .contains("Assumed")
    );
    folder.run("t.yaml --parameter Time=5").refused(3, "4, 50");
}

#[test]
fn a_prune_for_some_consumers_is_blamed_only_if_no_other_prune_keeps_keys_long_enough() {
    let healthy = std::fs::read_to_string(super::sample("sam.yaml")).unwrap();
    let short = "LAMBDA_INBOX_RETENTION: 1d, LAMBDA_INBOX_PRUNE_CONSUMERS: clicks";
    let with_second = |first: &str, second: &str| {
        healthy.replace("LAMBDA_INBOX_RETENTION: 28d", first)
            + "  Second:\n    Type: AWS::Serverless::Function\n    Properties: { Environment: { Variables: { "
            + second
            + " } } }\n"
    };
    let long = "LAMBDA_INBOX_RETENTION: 28d, LAMBDA_INBOX_PRUNE_CONSUMERS: orders";
    for (text, errors) in [
        (healthy.replace("LAMBDA_INBOX_RETENTION: 28d", short), 1),
        (with_second(short, short), 2),
        (with_second(long, "LAMBDA_INBOX_RETENTION: 1d"), 0),
        (with_second(long, &short.replace("clicks", "'*'")), 1),
        (with_second(long, short), 0),
    ] {
        let said = Folder::of(&text).run("t.yaml --json");
        assert_eq!(said.found(), vec!["error keys-pruned-too-early"; errors]);
        let doubts = said.text.contains("LAMBDA_INBOX_PRUNE_CONSUMERS of Second");
        assert_eq!(doubts, errors == 0, "{}", said.text);
    }
}
