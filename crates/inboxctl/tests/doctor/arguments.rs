//! What the doctor takes, whom it asks, and how it answers.

use super::{Folder, LONE, SLOW, Said, assert_has, check};
use serde_json::{Value, json};
use wiremock::MockServer;

#[test]
fn all_files_are_read_and_each_once() {
    let folder = Folder::with(&[("a.yaml", LONE), ("second", LONE), ("ci.yaml", "jobs: {}")]);
    let said = folder.run("--json --template a.yaml second ci.yaml ./a.yaml");
    assert_eq!(said.found(), [SLOW, SLOW].concat());
    assert_has(&said.text, &["ci.yaml was not read"]);
    folder
        .run("--template a.yaml b.yaml")
        .refused(3, "b.yaml cannot be read");
}

#[tokio::test]
async fn aws_is_asked_only_if_a_function_is_named() {
    let folder = Folder::with(&[("a.yaml", LONE), ("b.yaml", LONE), ("send/main.py", "")]);
    for (more, is_asked) in [("b.yaml", false), ("send", true), ("--function ask", true)] {
        let aws = MockServer::start().await;
        let mut command = folder.command(&format!("--template a.yaml {more}"));
        command.envs([
            ("AWS_ENDPOINT_URL", &*aws.uri()),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
        ]);
        let said = Said::by(&mut command).text;
        let requests = aws.received_requests().await.unwrap();
        assert_eq!(!requests.is_empty(), is_asked, "{more}: {said}");
    }
}

#[test]
fn a_template_needs_neither_network_nor_credentials() {
    let folder = Folder::of(LONE);
    let mut command = folder.command("--json --template t.yaml");
    command.env("DATABASE_URL", "postgres://nobody@127.0.0.1:9/nothing");
    assert_eq!(Said::by(&mut command).found(), SLOW);
}

#[test]
fn a_dash_is_standard_input() {
    let folder = Folder::of(LONE);
    for arguments in ["--json -", "--json --template -"] {
        let input = std::fs::File::open(folder.0.join("t.yaml")).unwrap();
        let said = Said::by(folder.command(arguments).stdin(input));
        assert_eq!(said.found(), SLOW);
        assert!(said.json()["findings"][0]["file"].is_null());
    }
    folder.run("t.yaml -").refused(3, "is empty");
}

#[test]
fn the_source_of_another_tool_is_answered_with_its_command() {
    for (name, text, command) in [
        (
            "post.tf",
            "locals {}",
            "terraform plan -out plan && terraform show -json plan | inboxctl",
        ),
        (
            "x.tfstate",
            r#"{"terraform_version": "1.7.0", "resources": []}"#,
            "terraform show -json x.tfstate",
        ),
        (
            "serverless.yml",
            "service: post\nprovider: { name: aws }",
            "serverless package",
        ),
    ] {
        Folder::with(&[(name, text)]).run(name).refused(3, command);
    }
}

#[test]
fn what_powershell_writes_is_read() {
    let text = format!("\u{feff}{}# Grüße", LONE.replace('\n', "\r\n"));
    let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
    let folder = Folder::of("");
    for bytes in [
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        text.clone().into_bytes(),
    ] {
        std::fs::write(folder.0.join("t.yaml"), bytes).unwrap();
        assert_eq!(folder.run("t.yaml --json").text, check(LONE).text);
    }
}

#[test]
fn yes_and_no_are_read_as_in_yaml_1_1() {
    let with = |word| check(&format!("{LONE}            Enabled: {word}"));
    assert_eq!(with("No").found()[0], "error mapping-disabled");
    assert_eq!(with("yes").text, check(LONE).text);
    assert_has(&with("'no'").text, &["Enabled of Send.In: not known"]);
    assert_eq!(check(&LONE.replace("45", "4_5")).found(), SLOW);
}

#[test]
fn of_two_equal_keys_the_last_counts() {
    assert_eq!(
        check(&LONE.replace("45", "1\n      Timeout: 45")).found(),
        [SLOW[0], SLOW[1], "warning duplicate-key"]
    );
}

#[test]
fn every_duplicate_key_is_named_with_its_line() {
    let sections = "Parameters: { A: &a { B: B }, C: *a }\nOutputs: { A: [B, B, B], B: A }\n";
    let said = check(&format!("{sections}{LONE}{sections}Resources: {{}}"));
    assert_eq!(
        said.first("seen"),
        r#"These keys are duplicates: "Parameters" on line 18, "Outputs" on line 19, "Resources" on line 20."#
    );
}

#[test]
fn deep_nesting_is_refused() {
    let text = format!("{LONE}Metadata:\n  {}x", "- ".repeat(50_000));
    check(&text).refused(3, "nested too deeply");
    let (open, close) = ("[".repeat(90), "]".repeat(90));
    let text = format!("{LONE}a: &a {open}{close}\nb: {open}*a{close}");
    check(&text).refused(3, "nested too deeply");
}

#[test]
fn aliases_that_expand_without_bound_are_refused() {
    let long = "y".repeat(50_000);
    let with = |count| format!("{LONE}a: &a [{long}]\nb: [{}]", "*a,".repeat(count));
    assert_eq!(check(&with(20)).found(), SLOW);
    check(&with(30_000)).refused(3, "aliases expand to more than 8 MiB");
}

#[test]
fn keys_that_are_nested_in_keys_do_not_expand() {
    let keys = format!("{}a{}", "{".repeat(60), ": 1}".repeat(60));
    assert_eq!(check(&format!("{LONE}Metadata: {keys}")).found(), SLOW);
}

#[test]
fn functions_loops_and_stacks_that_multiply_each_other_are_refused() {
    let refused = |resources: Value| {
        let template = json!({"Resources": resources}).to_string();
        let said = Folder::of(&template).run("t.yaml");
        said.refused(3, "expand to more than 32 MiB");
    };
    let queue = |name| json!({"Type": "AWS::SQS::Queue", "Properties": {"QueueName": name}});
    let functions: [fn(Value) -> Value; 3] = [
        |name| json!({"Fn::Sub": ["${N}".repeat(900), {"N": name}]}),
        |name| json!({"Fn::Join": [name, vec!["-"; 900]]}),
        |name| json!({"Fn::ToJsonString": {"Fn::ToJsonString": [name]}}),
    ];
    for function in functions {
        let name = (0..25).fold(json!("jobs"), |name, _| function(name));
        refused(json!({"Jobs": queue(name)}));
    }

    // Each name is short, but takes twice as long to evaluate as the next.
    let chain = (0..45).map(|number| {
        let next = json!({"Ref": format!("Q{}", number + 1)});
        let name = json!({"Fn::Select": [0, ["jobs", next, next]]});
        (format!("Q{number}"), queue(name))
    });
    refused(chain.collect());

    let items = Vec::from_iter(0..100);
    let loops = (0..6).fold(
        json!({"Jobs${V0}": queue(json!("jobs"))}),
        |inner, level| json!({"Fn::ForEach::Each": [format!("V{level}"), items, inner]}),
    );
    refused(loops);

    let itself =
        json!({"Type": "AWS::CloudFormation::Stack", "Properties": {"TemplateURL": "t.yaml"}});
    refused(json!({"Me": itself, "Jobs": queue(json!("y".repeat(900_000)))}));
}

#[test]
fn a_finding_is_accepted_on_the_command_line_with_a_reason() {
    let folder = Folder::of(LONE);
    let one = "t.yaml --json --accept visibility-too-short=known";
    assert_eq!(folder.run(one).found(), [SLOW[1]]);
    let both = folder.run(&format!("{one} --accept no-dead-letter-queue=pings"));
    assert!(both.found().is_empty());
    assert_eq!(both.json()["accepted"][1]["reason"], "pings");
    folder
        .run("t.yaml --accept few-receives")
        .refused(2, "reason");
}

#[test]
fn a_finding_is_accepted_in_the_metadata_of_what_it_is_about() {
    let accept = "Metadata: { inboxctl: { accept: { no-dead-letter-queue: Only pings } } }";
    let on = |id: &str| LONE.replace(id, &format!("{id}\n    {accept}"));
    for text in [on("Mail:"), on("Send:"), format!("{LONE}{accept}")] {
        assert_eq!(check(&text).found(), [SLOW[0]]);
    }
    let elsewhere = format!("{LONE}  Other: {{ Type: AWS::SQS::Queue, {accept} }}");
    assert_eq!(check(&elsewhere).found(), SLOW);
    let bare = check(&on("Mail:").replace("Only pings", "''"));
    assert_eq!(bare.found(), SLOW);
    assert_has(&bare.text, &["needs a reason"]);
}

#[test]
fn sarif_has_the_line_of_the_setting_or_else_of_the_resource() {
    let said = Folder::with(&[("a/ü.yaml", LONE)]).run("./a/ü.yaml --format sarif");
    assert_eq!(said.code, Some(1));
    for (index, rule, line) in [
        (0, "visibility-too-short", 5),
        (1, "no-dead-letter-queue", 2),
    ] {
        let result = &said.json()["runs"][0]["results"][index];
        assert_eq!(result["ruleId"], rule);
        let place =
            json!({"artifactLocation": {"uri": "a/%C3%BC.yaml"}, "region": {"startLine": line}});
        assert_eq!(result["locations"][0]["physicalLocation"], place);
    }
}

#[test]
fn an_escaped_emoji_moves_no_line() {
    let text = include_str!("cdk.template.json").replace("\"ReportBatchItemFailures\"", "");
    let with = text.replacen('{', r#"{"Note": "\ud83d\uDCEC","#, 1);
    assert_eq!(check(&with).text, check(&text).text);
}

#[test]
fn github_gets_one_command_for_each_finding() {
    let said = Folder::with(&[("a,b.yaml", LONE)]).run("a,b.yaml --format github");
    assert_eq!((said.text.lines().count(), said.code), (2, Some(1)));
    let start = "::error file=a%2Cb.yaml,line=5,title=visibility-too-short::Mail -> Send";
    assert_has(&said.text, &[start, "%0A    VisibilityTimeout: 270\n"]);
}
