//! Connection settings that are missing or conflict.

use super::{Folder, Said, assert_has, check};

const CONFLICT: &[&str] = &["error connection-settings-conflict"];
const MISSING: &[&str] = &["error connection-settings-missing"];
const RUST: &str = "provided.al2023";
const NODE: &str = "nodejs24.x";
const PYTHON: &str = "python3.13";

/// Returns a template with one consumer. In the variables, `~` stands for `LAMBDA_INBOX_`.
fn template(runtime: &str, globals: &str, variables: &str) -> String {
    let text = format!(
        "Parameters:
  Given: {{ Type: String }}
  Optional: {{ Type: String, Default: '' }}
Conditions:
  Maybe: !Equals [!Ref Given, a]
  Never: !Equals [!Ref Optional, a]
Globals: {{ Function: {{ Environment: {{ Variables: {globals} }} }} }}
Resources:
  Tickets:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: {runtime}
      Environment: {{ Variables: {{ ~REPORT_BATCH_ITEM_FAILURES: 'on', {variables} }} }}
      Events:
        New: {{ Type: SQS, Properties: {{ Queue: !Ref Given, FunctionResponseTypes: [ReportBatchItemFailures] }} }}
"
    );
    text.replace('~', "LAMBDA_INBOX_")
}

fn with_variables(runtime: &str, variables: &str) -> Said {
    check(&template(runtime, "{}", variables))
}

#[test]
fn the_variables_must_describe_one_way_to_log_in() {
    #[rustfmt::skip]
    let rows: &[(&str, &[&str])] = &[
        ("DATABASE_URL: !Ref Given", &[]),
        ("~DB_SECRET_ARN: !Ref Given", &[]),
        ("~DB_AUTH: iam, ~DB_HOST: db, ~DB_NAME: desk, ~DB_USER: clerk", &[]),
        ("DATABASE_URL: !Ref Given, ~DB_TLS: verify-full", &[]),
        ("DATABASE_URL: !Ref Given, ~DB_HOST: !Ref Given", CONFLICT),
        ("DATABASE_URL: 'postgres://clerk:hunter2@db/desk', ~DB_PORT: 5433", CONFLICT),
        ("~DB_AUTH: iam, ~DB_SECRET_ARN: !Ref Given", CONFLICT),
        ("", MISSING),
        ("~DB_HOST: db, ~DB_NAME: desk", MISSING),
        ("~DB_AUTH: iam, ~DB_HOST: db, ~DB_NAME: desk", MISSING),
        // These depend on the deployment's parameters.
        ("DATABASE_URL: !Ref Optional", &[]),
        ("DATABASE_URL: !Ref Optional, ~DB_SECRET_ARN: !Ref Given", &[]),
        ("DATABASE_URL: !If [Never, a, !Ref AWS::NoValue]", &[]),
        ("DATABASE_URL: !If [Maybe, a, ''], ~DB_SECRET_ARN: !If [Maybe, '', b]", &[]),
        ("Fn::Transform: { Name: AWS::Include }", &[]),
        // These need no Postgres.
        ("~DYNAMODB_TABLE: keys", &[]),
        ("~REDIS_URL: !Ref Given, DATABASE_URL: a, ~DB_HOST: db", &["note redis-policy-not-known"]),
    ];
    for (variables, expected) in rows {
        for runtime in [RUST, NODE, PYTHON] {
            let said = with_variables(runtime, variables);
            assert_eq!(said.found(), *expected, "{runtime} {variables}");
            assert!(!said.text.contains("hunter2"), "{}", said.text);
        }
    }
}

#[test]
fn only_node_and_python_are_expected_to_build_a_pool_from_other_variables() {
    let own = "PGHOST: db, PGUSER: clerk";
    assert_eq!(with_variables(RUST, own).found(), MISSING);
    for runtime in [NODE, PYTHON] {
        let said = with_variables(runtime, own);
        assert!(said.found().is_empty(), "{}", said.text);
        assert_has(&said.text, &["how Tickets connects"]);
    }
    assert!(with_variables("!Ref Given", "").found().is_empty());
}

#[test]
fn globals_count_unless_the_functions_variables_replace_them() {
    let url = "{ DATABASE_URL: a }";
    let found = |globals: &str, own| check(&template(RUST, globals, own)).found();
    assert!(found(url, "").is_empty());
    assert_eq!(found(url, "~DB_SECRET_ARN: b"), CONFLICT);
    assert!(found(url, "~DB_SECRET_ARN: b, DATABASE_URL: ''").is_empty());
    assert_eq!(found(&format!("!If [Maybe, {url}, {url}]"), ""), MISSING);
}

#[test]
fn code_that_connects_by_itself_passes_with_the_option_in_the_fix() {
    let folder = Folder::of(&template(RUST, "{}", ""));
    let fix = folder.run("t.yaml --json").first("fix");
    let accepted = fix.rsplit('\'').nth(1).unwrap();
    let said = Said::by(folder.command("t.yaml --json --accept").arg(accepted));
    assert!(said.found().is_empty(), "{}", said.text);
}
