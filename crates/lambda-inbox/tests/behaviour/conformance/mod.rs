//! Runs the cases of `tests/conformance`, which Node and Python run too.

mod errors;
mod observe;
#[cfg(all(unix, feature = "sqs"))]
mod redelivery;
mod stored;
mod time;

use self::observe::{Settings, observe};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use std::collections::HashSet;
use std::path::Path;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/conformance");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    #[serde(rename = "about")]
    _about: Option<String>,
    #[serde(default)]
    settings: Settings,
    /// As it is written, because the spelling of numbers counts.
    event: Box<RawValue>,
    #[serde(default)]
    records: Vec<Map<String, Value>>,
    refused: Option<Value>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Gap {
    reason: String,
    case: Option<String>,
    setting: Option<String>,
    field: Option<String>,
}

impl Gap {
    fn covers(&self, case: &Case) -> bool {
        let expects = |field| case.records.iter().any(|it| it.contains_key(field));
        let has = |setting| case.settings.contains_key(setting);
        self.case.as_ref().is_none_or(|name| *name == case.name)
            && self.setting.as_ref().is_none_or(has)
            && self.field.as_ref().is_none_or(expects)
    }

    fn excuses(&self, (field, _): &Difference) -> bool {
        self.field.as_ref().is_none_or(|it| it == field)
    }
}

/// A field that is not as expected, and a text that says how.
type Difference = (String, String);

fn load<T: DeserializeOwned>(path: &Path) -> Vec<T> {
    let list = serde_json::from_str(&std::fs::read_to_string(path).unwrap());
    list.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn cases() -> Vec<Case> {
    let files = std::fs::read_dir(FOLDER).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|it| it == "json"));
    let cases = files.flat_map(|path| load::<Case>(&path));
    let is_built_in = |case: &Case| cfg!(feature = "edi") || !case.settings.contains_key("edi");
    cases.filter(is_built_in).collect()
}

/// The event of a case, for tests that need more than a case can expect.
pub(crate) fn case(name: &str) -> Value {
    let found = cases().into_iter().find(|case| case.name == name);
    let found = found.unwrap_or_else(|| panic!("there is no case {name:?}"));
    serde_json::from_str(found.event.get()).unwrap()
}

async fn differences(case: &Case, event: &str) -> Vec<Difference> {
    let seen = match (observe(&case.settings, event).await, &case.refused) {
        (Ok(seen), None) if seen.len() == case.records.len() => seen,
        (Ok(seen), _) => return vec![("records".into(), format!("there are {}", seen.len()))],
        (Err(error), Some(words)) if error.contains(words.as_str().unwrap_or("")) => Vec::new(),
        (Err(error), _) => return vec![("refused".into(), error)],
    };
    let mut differences = Vec::new();
    for (position, (expected, seen)) in case.records.iter().zip(seen).enumerate() {
        for (field, value) in expected {
            let texts = seen[field].as_str().zip(value.as_str());
            let has_words = field == "reason" && texts.is_some_and(|(all, it)| all.contains(it));
            if !has_words && seen.get(field) != Some(value) {
                let text = format!("record {position} has {}, expected {value}", seen[field]);
                differences.push((field.clone(), text));
            }
        }
    }
    differences
}

/// An event of SQS with the fields that the cases leave out. The inbox reads such an event in a faster way.
fn as_aws_writes(event: &str) -> Option<String> {
    let usual = json!({
        "receiptHandle": "r", "md5OfBody": "0", "attributes": {}, "messageAttributes": {}, "awsRegion": "eu-central-1",
        "eventSource": "aws:sqs", "eventSourceARN": "arn:aws:sqs:eu-central-1:111122223333:orders",
    });
    let mut event: Value = serde_json::from_str(event).ok()?;
    for record in event.get_mut("Records")?.as_array_mut()? {
        record.get("messageId")?;
        for (name, value) in usual.as_object()? {
            record.as_object_mut()?.entry(name).or_insert(value.clone());
        }
    }
    Some(event.to_string())
}

#[tokio::test]
async fn each_case_passes_or_fails_as_its_gaps_say() {
    let cases = cases();
    let gaps: Vec<Gap> = load(&Path::new(FOLDER).join("gaps/rust.json"));
    let mut problems = Vec::new();
    for case in &cases {
        let mut found = differences(case, case.event.get()).await;
        if let Some(event) = as_aws_writes(case.event.get()) {
            found.extend(differences(case, &event).await);
        }
        let gaps = || gaps.iter().filter(|gap| gap.covers(case));
        for (field, text) in found.iter().filter(|it| !gaps().any(|gap| gap.excuses(it))) {
            problems.push(format!("{}: {field}: {text}", case.name));
        }
        for gap in gaps().filter(|gap| !found.iter().any(|it| gap.excuses(it))) {
            problems.push(format!("{} passes: remove or narrow {gap:?}", case.name));
        }
    }
    for gap in &gaps {
        if gap.reason.is_empty() || !cases.iter().any(|case| gap.covers(case)) {
            problems.push(format!("{gap:?} has no reason or no case"));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn each_case_has_a_name_of_its_own_and_expects_a_key_or_poison() {
    let (cases, mut names) = (cases(), HashSet::new());
    assert!(!cases.is_empty());
    for Case { name, records, .. } in cases {
        let says = |record: &Map<_, _>| record.contains_key("key") != record.contains_key("poison");
        assert!(records.iter().all(says), "{name}");
        assert!(names.insert(name.clone()), "{name}");
    }
}
