//! Consumers that the nested applications of a generated project don't cover.

use super::{Folder, Said, assert_has};
use std::process::Command;

const CONSUMER: &str = "
  @Queue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 600
      RedrivePolicy: { deadLetterTargetArn: !GetAtt @Dead.Arn, maxReceiveCount: 22 }
  @Dead: { Type: AWS::SQS::Queue, Properties: { MessageRetentionPeriod: 1209600 } }
  @:
    Type: AWS::Serverless::Function
    DependsOn: LambdaInbox
    Properties:
      VpcConfig: { SubnetIds: [subnet-1] }
      Environment:
        Variables:
          DATABASE_URL: !Ref Given
          OWN_QUEUES: !Sub '${@Queue},${@Dead}'
          TARGETS: !Sub '${Labels},${News}'
          LAMBDA_INBOX_SEND_OUTBOX: 'on'
          LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES: 'on'
      Events:
        In: { Type: SQS, Properties: { Queue: !GetAtt @Queue.Arn, FunctionResponseTypes: [ReportBatchItemFailures] } }
  @Alarms:
    Type: AWS::Serverless::Application
    Properties:
      Location: shop/alarms.yaml
      Parameters: { ConsumerName: @, Consumer: !Ref @, Prune: !GetAtt LambdaInbox.Outputs.PruneFunctionName }";

const SHARED: &str = "Parameters:
  Given: { Type: String }
Resources:
  Labels: { Type: AWS::SQS::Queue }
  News: { Type: AWS::SNS::Topic }
  LambdaInbox:
    Type: AWS::Serverless::Application
    Properties:
      Location: shop/inbox.yaml
      Parameters:
        ConsumerName: Pack,Ship
        KeyRetention: 30d
        SubnetIds: subnet-2
        PublishTo: !Sub '${Labels.Arn},${News}'";

/// Returns a folder with the nested applications that `init` generates.
fn project() -> Folder {
    let folder = Folder::of("");
    let output = Command::new(env!("CARGO_BIN_EXE_inboxctl"))
        .args("init shop --tool sam --language python --source sqs --from".split(' '))
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
        .current_dir(&folder.0)
        .output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
    folder
}

/// Checks a healthy template with two consumers, after these replacements.
fn edited(folder: &Folder, edits: &[(&str, &str)]) -> Said {
    let mut text =
        SHARED.to_owned() + &CONSUMER.replace('@', "Pack") + &CONSUMER.replace('@', "Ship");
    for (old, new) in edits {
        assert!(text.contains(old), "{old}");
        text = text.replace(old, new);
    }
    std::fs::write(folder.0.join("t.yaml"), text).unwrap();
    folder.run("t.yaml --json")
}

#[test]
fn each_omission_is_a_note_that_names_the_parameter() {
    const LIST: &str = "'${Labels.Arn},${News}'";
    const NO_NAMES: (&str, &str) = ("{ ConsumerName:", "{ TopicArn:");
    const NO_TARGETS: (&str, &str) = ("TARGETS: !Sub '${Labels},${News}'", "");
    const ONE_NAME: (&str, &str) = ("Pack,Ship", "Ship");
    let folder = project();
    let no_alarms = ("  PackAlarms:", "  PackAlarms:\n    Condition: Never");
    let never = (
        "Resources:",
        "Conditions: { Never: !Equals [a, b] }\nResources:",
    );
    let unlisted = "note destination-not-listed";
    #[rustfmt::skip]
    let rows = [
        (vec![], vec![], ""),
        (vec![ONE_NAME], vec!["note consumer-not-pruned"], r#"ConsumerName: \"Ship,Pack\""#),
        (vec![("Pack,Ship", "'*'")], vec![], ""),
        (vec![("Pack,Ship", "!Ref Given")], vec![], ""),
        (vec![NO_NAMES], vec![], ""),
        (vec![NO_NAMES, ONE_NAME], vec!["note consumer-not-pruned"], "has 2 consumers"),
        (vec![never, no_alarms], vec!["note consumer-without-alarms"], "alarms.yaml"),
        (vec![never, no_alarms, ONE_NAME], vec!["note consumer-not-pruned", "note consumer-without-alarms"], "Ship,NAME"),
        (vec![(LIST, "'${News}'")], vec![unlisted; 2], "refer to Labels, which PublishTo of LambdaInbox"),
        (vec![(LIST, "'${Labels.Arn}'")], vec![unlisted; 2], "News"),
        (vec![(LIST, "'${Given}'")], vec![], ""),
        (vec![(LIST, "''"), NO_TARGETS], vec![unlisted; 2], "PublishTo of LambdaInbox is empty"),
        (vec![("SubnetIds: subnet-2", "")], vec!["note support-outside-vpc"; 2], "SubnetIds and SecurityGroupIds of LambdaInbox"),
        (vec![("subnet-2", "!Ref Given")], vec![], ""),
        (vec![("SubnetIds: subnet-2", ""), ("[subnet-1]", "[]")], vec![], ""),
        (vec![("SubnetIds: subnet-2", ""), ("[subnet-1]", "!If [Unknown, [subnet-1], []]")], vec![], ""),
    ];
    for (edits, expected, part) in rows {
        let said = edited(&folder, &edits);
        assert_eq!(said.found(), expected, "{edits:?}: {}", said.text);
        assert_has(&said.text, &[part]);
    }
}

#[test]
fn a_consumer_must_depend_on_the_migration_directly_or_through_other_resources() {
    let folder = project();
    let independent = ("DependsOn: LambdaInbox", "DependsOn: News");
    let said = edited(&folder, &[independent]);
    assert_eq!(said.found(), ["note consumer-before-migration"; 2]);
    assert_has(&said.first("fix"), &["DependsOn: LambdaInbox"]);
    #[rustfmt::skip]
    let dependencies = [
        ("DependsOn: News", "DependsOn: [News, LambdaInbox]"),
        ("VpcConfig:", "Policies: [!GetAtt [LambdaInbox, Outputs.DatabaseAccess]]\n      VpcConfig:"),
        ("Resources:", "Globals: { Function: { Description: !Sub 'a ${LambdaInbox}' } }\nResources:"),
        ("SNS::Topic }", "SNS::Topic, DependsOn: Gate }\n  Gate: { Type: AWS::SNS::Topic, Properties: { DisplayName: !Ref LambdaInbox } }"),
    ];
    for dependency in dependencies {
        let said = edited(&folder, &[independent, dependency]);
        assert!(said.found().is_empty(), "{dependency:?}: {}", said.text);
    }
}

#[test]
fn the_fix_for_a_short_retention_sets_the_parameter_in_the_users_template() {
    let folder = project();
    let said = edited(&folder, &[("30d", "2d")]);
    let fix = "LambdaInbox:\n  Properties:\n    Parameters:\n      KeyRetention: \"18d\"";
    assert_has(&said.first("fix"), &[fix]);
    assert_eq!(said.first("file"), "t.yaml");
    assert_eq!(said.json()["findings"][0]["line"], 12);
    assert!(edited(&folder, &[("30d", "18d")]).found().is_empty());
}
