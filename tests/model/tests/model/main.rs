//! The model keeps its sentences, finds each mutant, and names code that exists.

mod histories;
mod search;

use lambda_inbox_model::{Actor, STEPS};
use std::path::Path;

#[test]
fn each_function_that_a_step_names_exists() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates");
    for (step, actor) in STEPS {
        let Actor::Code(file, function) = actor else {
            continue;
        };
        let source = std::fs::read_to_string(crates.join(file)).unwrap_or_default();
        assert!(
            source.contains(&format!("fn {function}(")),
            "{file} has no function {function}: see whether the rule for {step:?} still holds, and correct STEPS"
        );
    }
}
