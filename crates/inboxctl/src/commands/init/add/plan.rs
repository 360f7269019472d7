//! Collects the lines that a template lacks, and what the user must know about them.

use super::expression::{as_call, at, scalar, yaml};
use crate::doctor::items;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

const SECTIONS: [&str; 4] = ["Transform", "Parameters", "Resources", "Outputs"];

/// Returns the comment that explains a printed key, if it needs one.
pub(super) fn explanation(key: &str) -> &'static str {
    match key {
        "LAMBDA_INBOX_PROBES" => {
            " # Lets `inboxctl verify` send test messages. Omit it if your code filters or splits records before the inbox."
        }
        "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES" => {
            " # Requires ReportBatchItemFailures on every SQS event, or Lambda deletes failed messages."
        }
        "ScalingConfig" => " # Limits database connections.",
        "BatchSize" => " # Otherwise, later messages follow a failing one to the DLQ.",
        "maxReceiveCount" => {
            " # Enough deliveries to outlast an outage before a message moves to the DLQ."
        }
        "PublishTo" => " # The outbox sends only to these. Choose others with --publish-to.",
        "SourceRetention" => " # The queue and its DLQ can each keep a message for 14 days.",
        "KeyRetention" => {
            " # How long duplicates are detected. This allows 14 more days for a redrive."
        }
        _ => "",
    }
}

pub(super) struct Plan {
    /// The user's template, unevaluated.
    pub(super) root: Value,
    /// Sentences about what the lines can't do for the user.
    pub(super) notes: Vec<String>,
    /// The values that the template doesn't settle, and what was assumed for each.
    pub(super) assumed: BTreeSet<String>,
    lines: Node,
}

/// A key's YAML text, or the keys below it in the order in which they were added.
#[derive(Default)]
struct Node {
    text: String,
    children: Vec<(String, Node)>,
}

impl Plan {
    pub(super) fn new(root: Value) -> Self {
        Self {
            root,
            notes: Vec::new(),
            assumed: BTreeSet::new(),
            lines: Node::default(),
        }
    }

    /// Sets `key` below `path` to this YAML text, unless the template already has that text.
    pub(super) fn set(&mut self, path: &[&str], key: &str, text: impl ToString) {
        let text = text.to_string();
        if yaml(&at(&self.root, path)[key]) != text {
            let parent = path.iter().copied().fold(&mut self.lines, Node::child);
            parent.child(key).text = text;
        }
    }

    /// Adds YAML items to the list in `key`. A single value in the template becomes the list's
    /// first item.
    pub(super) fn append(&mut self, path: &[&str], key: &str, new_items: &[String]) {
        let existing = &at(&self.root, path)[key];
        let mut added = new_items.to_vec();
        added.retain(|item| !contains(existing, item));
        if added.is_empty() {
            return;
        }
        if !(existing.is_null() || existing.is_array() || existing.get("Fn::If").is_some()) {
            added.insert(0, yaml(existing));
        }
        let text: String = added.iter().map(|item| format!("\n- {item}")).collect();
        self.set(path, key, text);
    }

    /// Declares a string parameter unless it exists, and returns the expression for its value.
    pub(super) fn parameter(&mut self, name: &str, more_settings: &str) -> String {
        if self.root["Parameters"][name].is_null() {
            let declaration = format!("{{ Type: String{more_settings} }}");
            self.set(&["Parameters"], name, declaration);
        }
        format!("!Ref {name}")
    }

    /// Returns `name` if the section has no such key yet, and otherwise adds a suffix to it.
    pub(super) fn unused_name(&self, section: &str, name: &str, suffix: &str) -> String {
        let planned = self.lines.children.iter().filter(|(key, _)| key == section);
        let planned = Vec::from_iter(planned.flat_map(|(_, node)| &node.children));
        let is_unused = |name: &String| {
            self.root[section][name].is_null() && planned.iter().all(|(key, _)| key != name)
        };
        let numbered = (2..u32::MAX).map(|number| format!("{name}{suffix}{number}"));
        let plain = [name.to_owned(), format!("{name}{suffix}")].into_iter();
        plain.chain(numbered).find(is_unused).unwrap_or_default()
    }

    /// Returns the name of a resource's condition.
    pub(super) fn condition_of(&self, id: &str) -> Option<String> {
        self.root["Resources"][id]["Condition"].as_str().map(scalar)
    }

    pub(super) fn describe(mut self, template: &Path, function: &str) -> String {
        let template = template.display();
        let sections = &mut self.lines.children;
        sections.sort_by_key(|(name, _)| SECTIONS.iter().position(|section| section == name));
        let mut text = match sections.is_empty() {
            true => format!("{template} needs no more lines for {function}.\n"),
            false => format!("Merge these lines into {template}:\n\n"),
        };
        self.lines.write(&self.root, "", &mut text);
        let assumed = Vec::from_iter(self.assumed);
        for (title, lines) in [("Also", self.notes), ("Assumed", assumed)] {
            if !lines.is_empty() {
                text += &format!("\n{title}:\n- {}\n", lines.join("\n- "));
            }
        }
        text + "\n"
    }
}

/// Returns whether a value is this YAML item, or has it in a list or in a branch of an `!If`.
fn contains(value: &Value, item: &str) -> bool {
    let mut parts = items(value).chain(items(&value["Fn::If"]));
    value == item || yaml(value) == item || parts.any(|part| contains(part, item))
}

impl Node {
    fn child(&mut self, key: &str) -> &mut Self {
        let position = self.children.iter().position(|(name, _)| name == key);
        let position = position.unwrap_or_else(|| {
            self.children.push((key.to_owned(), Self::default()));
            self.children.len() - 1
        });
        &mut self.children[position].1
    }

    /// Writes the children as YAML. `existing` is the template's value at the same path. A key gets
    /// a comment if that value can't simply be merged or replaced.
    fn write(&self, existing: &Value, indent: &str, output: &mut String) {
        let deeper = format!("{indent}  ");
        for (key, node) in &self.children {
            let existing = &existing[key];
            let is_scalar = !node.text.is_empty() && !node.text.starts_with('\n');
            let comment = match as_call(existing) {
                Some(("Fn::If", _)) if !is_scalar => " # Merge this into each branch of your !If.",
                Some(_) if node.text.parse::<u64>().is_ok() => {
                    " # Or give your expression this value."
                }
                _ if node.text.is_empty()
                    && (existing.is_string() || as_call(existing).is_some()) =>
                {
                    " # Make this change inside your existing value."
                }
                _ => explanation(key),
            };
            let key = scalar(key);
            let text = node.text.replace('\n', &format!("\n{deeper}"));
            *output += &match is_scalar {
                true => format!("{indent}{key}: {text}{comment}\n"),
                false => format!("{indent}{key}:{comment}{text}\n"),
            };
            node.write(existing, &deeper, output);
        }
    }
}
