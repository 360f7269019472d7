//! Rules for functions that store their keys in DynamoDB, and for their tables.

use super::fix::{KEY_SCHEMA, TIME_TO_LIVE};
use super::{Finding, Mapping, Severity};
use crate::doctor::model::deployment::Deployment;
use crate::doctor::model::fix_target::FixTarget;
use crate::doctor::model::key_table::KeyTable;
use crate::doctor::model::setting::Setting;
use crate::doctor::report::Report;
use lambda_inbox::dynamodb::item::{EXPIRES_AT, ID};
use lambda_inbox_connect::table::DYNAMODB_TABLE;

/// Checks the table of each function that stores its keys in DynamoDB.
pub(super) fn check_tables(deployment: &Deployment, report: &mut Report) {
    for function in deployment
        .functions
        .iter()
        .filter(|function| function.is_on_dynamodb())
    {
        match &function.key_table {
            Some(table) => report.findings.extend(check_table(table)),
            None => report.not_checked.push(format!(
                "the table in {DYNAMODB_TABLE} of {}: it is not in these files; run the doctor on the deployed function",
                function.name
            )),
        }
    }
}

pub(crate) fn check_table(table: &KeyTable) -> Vec<Finding> {
    let rules = [missing, wrong_key_schema, wrong_ttl, global_table];
    rules.iter().filter_map(|rule| rule(table)).collect()
}

const WHY_UNUSABLE: &str =
    "Consumers cannot process anything. Their messages are retried until they reach the DLQ.";

fn missing(table: &KeyTable) -> Option<Finding> {
    table.is_missing.then(|| Finding {
        severity: Severity::Error,
        code: "dynamodb-table-missing",
        subject: table.name.clone(),
        location: table.declaration.locate(""),
        seen: "There is no such table in this account and region.".to_owned(),
        why: WHY_UNUSABLE.to_owned(),
        fix: format!(
            "# Correct {DYNAMODB_TABLE}. If the table contained keys, pause the consumer and \
             restore the table, or duplicates are processed again.\n\
             # Only for a new consumer, create the table\n{}",
            table.fix_target.snippet(&KEY_SCHEMA, &table.name)
        ),
    })
}

fn wrong_key_schema(table: &KeyTable) -> Option<Finding> {
    let parts = table
        .key_schema
        .as_ref()?
        .iter()
        .map(|(name, kind)| format!("{name} ({kind})"));
    let key = Vec::from_iter(parts).join(" and ");
    let comment_marker = if matches!(table.fix_target, FixTarget::Cdk(_)) {
        "//"
    } else {
        "#"
    };
    (key != format!("{ID} (S)")).then(|| Finding {
        severity: Severity::Error,
        code: "dynamodb-key-schema",
        subject: table.name.clone(),
        location: table.declaration.locate("KeySchema"),
        seen: format!(
            "The table's key is {key}. The inbox needs the partition key {ID} (S), and no sort \
             key."
        ),
        why: WHY_UNUSABLE.to_owned(),
        // Suggest a new table, because changing the key would replace this table, which may contain
        // the user's data.
        fix: format!(
            "{comment_marker} Add a new table with this key, and set {DYNAMODB_TABLE} to its \
             name\n{}",
            table.fix_target.bare_snippet(&KEY_SCHEMA, "NAME")
        ),
    })
}

fn wrong_ttl(table: &KeyTable) -> Option<Finding> {
    let seen = match &table.ttl_attribute {
        Setting::Unset => "TTL is disabled on the table.".to_owned(),
        Setting::Is(name) if name != EXPIRES_AT => {
            format!(
                "The TTL attribute is {name}, but the inbox writes {EXPIRES_AT}. To change that, \
                 first disable TTL."
            )
        }
        Setting::Is(_) | Setting::Unknown => return None,
    };
    Some(Finding {
        severity: Severity::Warning,
        code: "dynamodb-ttl-off",
        subject: table.name.clone(),
        location: table.declaration.locate("TimeToLiveSpecification"),
        seen,
        why: "Nothing else deletes old keys, so the table grows indefinitely. If it also holds \
              your own items, a TTL may delete those too, so use a separate table for the keys."
            .to_owned(),
        fix: match table.is_simple_table {
            true => format!(
                "A SimpleTable has no TTL. Make it an AWS::DynamoDB::Table, with a TTL on {EXPIRES_AT}."
            ),
            false => table.fix_target.snippet(&TIME_TO_LIVE, &table.name),
        },
    })
}

/// Reports a table with replicas, because transactions are atomic only within one region.
///
/// Source: Amazon DynamoDB Developer Guide, "How DynamoDB global tables work".
fn global_table(table: &KeyTable) -> Option<Finding> {
    table.is_global.then(|| Finding {
        severity: Severity::Warning,
        code: "dynamodb-table-global",
        subject: table.name.clone(),
        location: table.declaration.locate("Replicas"),
        seen: "The table has a replica in another region.".to_owned(),
        why: "A transaction is atomic only in its own region. Two regions can each process the \
              same message, and after a failover a key can exist without the handler's writes. \
              With strong consistency across regions, DynamoDB refuses all transactions."
            .to_owned(),
        fix: "Remove the replicas. Or keep eventual consistency, run consumers in one region only, and accept this finding.".to_owned(),
    })
}

/// Returns the finding for a stream or broker mapping, which the DynamoDB engine does not support.
pub(super) fn unsupported_source(mapping: &Mapping) -> Finding {
    mapping.with_accepted_codes(Finding {
        severity: Severity::Error,
        code: "dynamodb-reads-only-sqs",
        subject: mapping.subject(),
        location: mapping.declaration.locate(""),
        seen: format!("The function has {DYNAMODB_TABLE}, and this source is not SQS."),
        why: "The inbox on DynamoDB refuses other sources, so no record is processed.".to_owned(),
        fix: format!("Send the records through an SQS queue. If this function does not use that inbox, remove {DYNAMODB_TABLE} from it."),
    })
}
