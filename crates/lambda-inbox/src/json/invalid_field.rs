//! Finds the invalid field of a body when serde does not know it.
//!
//! serde buffers the content of a tagged enum or a flattened struct, and its errors then have no
//! path. This module changes one field at a time, and observes how the error changes.

use serde_json::{Map, Value};

// Each attempt decodes the whole body, so these limit the work for a large one.
const BODY_BYTES_MAX: usize = 64 * 1024;
const FIELDS_MAX: usize = 100;
const DEPTH_MAX: usize = 4;

/// Decodes a body, and returns what is wrong with it, or `None` if it is valid.
type ProblemOf<'a> = &'a dyn Fn(Value) -> Option<String>;

/// Returns the path of the field that causes `problem`, as far as the handler's type declares its
/// names. The key of a map is never included, because it is data.
pub(super) fn find(body: &str, problem: &str, problem_of: ProblemOf<'_>) -> Vec<String> {
    let mut path = Vec::new();
    if body.len() > BODY_BYTES_MAX {
        return path;
    }
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let mut current = &body;
    while let Some(fields) = current.as_object().filter(|_| path.len() < DEPTH_MAX) {
        let problem_with = |fields: Map<String, Value>| {
            let mut changed = body.clone();
            let place = path
                .iter()
                .fold(&mut changed, |value, name| &mut value[name]);
            *place = fields.into();
            problem_of(changed)
        };
        let mut names = fields.keys().take(FIELDS_MAX);
        let Some(name) = names.find(|name| is_cause(fields, name, problem, &problem_with)) else {
            break;
        };
        current = &fields[name];
        path.push(name.clone());
    }
    path
}

/// Returns whether the type declares the field `name`, and its value causes `problem`.
fn is_cause(
    fields: &Map<String, Value>,
    name: &str,
    problem: &str,
    problem_with: &dyn Fn(Map<String, Value>) -> Option<String>,
) -> bool {
    let mut others = fields.clone();
    let value = others.remove(name).unwrap_or_default();
    let problem_after_adding = |name: String, value: Value| {
        let mut fields = others.clone();
        fields.insert(name, value);
        problem_with(fields)
    };
    match problem_with(others.clone()) {
        // The field is optional. In a map, its value would be invalid under another name too.
        None => problem_after_adding(format!("{name}?"), value).is_none(),
        // The field is required. So is a valid tag, but replacing that would change the problem.
        Some(other) if other != problem && other == format!("field `{name}` is missing") => {
            !value.is_string()
                || problem_after_adding(name.to_owned(), "?".into()).as_deref() == Some(problem)
        }
        Some(_) => false,
    }
}
