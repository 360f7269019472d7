//! Limits how much the templates may expand. A few nested functions, loops or stacks can multiply
//! a short template until it exhausts the memory, or takes years to evaluate.

use serde_json::Value;
use std::cell::Cell;

const MIB: usize = 1024 * 1024;

/// The limit for all templates together. CloudFormation accepts a template of at most 1 MB.
const BYTES_MAX: usize = 32 * MIB;

/// The bytes that evaluating one value may produce without counting towards the limit. Ordinary
/// values are evaluated many times in a large deployment, and must not add up to a refusal.
const ALLOWANCE_BYTES: usize = 16 * 1024;

/// Estimates of the memory that a JSON value and an object take, apart from their contents.
pub(super) const VALUE_BYTES: usize = 64;
const OBJECT_BYTES: usize = 256;

/// Counts the bytes that expansion has produced.
#[derive(Default)]
pub(super) struct Budget {
    allowance: Cell<usize>,
    spent: Cell<usize>,
}

impl Budget {
    /// Renews the allowance before a value is evaluated.
    pub(super) fn begin_value(&self) {
        self.allowance.set(ALLOWANCE_BYTES);
    }

    /// Counts bytes that the evaluation of a value produces. Returns `None` past the limit.
    pub(super) fn spend_on_value(&self, bytes: usize) -> Option<()> {
        let free = bytes.min(self.allowance.get());
        self.allowance.set(self.allowance.get() - free);
        self.spend(bytes - free)
    }

    /// Counts bytes that have no allowance. Returns `None` past the limit.
    pub(super) fn spend(&self, bytes: usize) -> Option<()> {
        self.spent.set(self.spent.get().saturating_add(bytes));
        (!self.is_exceeded()).then_some(())
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.spent.get() > BYTES_MAX
    }

    /// Fails if the limit was exceeded, because the results are then incomplete.
    pub(super) fn check(&self) -> Result<(), String> {
        match self.is_exceeded() {
            false => Ok(()),
            true => Err(format!(
                "the templates expand to more than {} MiB: look for functions such as Fn::Sub, loops or stacks that multiply each other",
                BYTES_MAX / MIB
            )),
        }
    }
}

/// Estimates the memory that a value takes.
pub(super) fn size_of_value(value: &Value) -> usize {
    match value {
        Value::String(text) => VALUE_BYTES + text.len(),
        Value::Array(items) => VALUE_BYTES + items.iter().map(size_of_value).sum::<usize>(),
        Value::Object(entries) => entries.iter().fold(OBJECT_BYTES, |size, (name, item)| {
            size + name.len() + size_of_value(item)
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) => VALUE_BYTES,
    }
}
