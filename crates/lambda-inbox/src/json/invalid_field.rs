//! Finds the invalid field of a body when serde does not know it.
//!
//! serde buffers the content of a tagged enum or a flattened struct, and its errors then have no
//! path. This module looks for the one value whose replacement makes the body valid.

use serde_json::{Value, json};

// Each attempt decodes the whole body, so these limit the work for a large one.
const BODY_BYTES_MAX: usize = 32 * 1024;
const VALUES_MAX: usize = 200;

/// Decodes a body, and returns what is wrong with it, or `None` if it is valid.
type ProblemOf<'a> = &'a dyn Fn(Value) -> Option<String>;

/// Returns the path of the invalid field, or an empty path if none is found. It includes only names
/// that the handler's type declares, because the key of a map is data.
pub(super) fn find(body: &str, problem_of: ProblemOf<'_>) -> Vec<String> {
    if body.len() > BODY_BYTES_MAX {
        return Vec::new();
    }
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let mut pointers = Vec::new();
    list_pointers(&body, "", &mut pointers);
    let is_invalid = |pointer: &&String| is_repairable(&body, pointer, problem_of);
    let Some(pointer) = pointers.iter().find(is_invalid) else {
        return Vec::new();
    };
    let names = pointer.match_indices('/').filter_map(|(end, _)| {
        let name = pointer[end + 1..].split('/').next()?;
        is_declared(&body, &pointer[..end], name, problem_of)?.then(|| name.to_owned())
    });
    names.collect()
}

/// Lists the JSON pointers of the values inside `value`, each after those of its own content.
fn list_pointers(value: &Value, parent: &str, pointers: &mut Vec<String>) {
    let fields = value.as_object().into_iter().flatten();
    let fields = fields.map(|(name, field)| (name.replace('~', "~0").replace('/', "~1"), field));
    let items = value.as_array().into_iter().flatten().enumerate();
    for (step, child) in fields.chain(items.map(|(index, item)| (index.to_string(), item))) {
        if pointers.len() >= VALUES_MAX {
            return;
        }
        let pointer = format!("{parent}/{step}");
        list_pointers(child, &pointer, pointers);
        pointers.push(pointer);
    }
}

/// Returns whether the body is valid with a simple value of some type at `pointer`.
fn is_repairable(body: &Value, pointer: &str, problem_of: ProblemOf<'_>) -> bool {
    // serde would accept a small number as the index of an enum's variant.
    let replacements = [Value::Null, json!(100), json!(""), json!(false), json!([])];
    replacements.into_iter().any(|replacement| {
        let mut changed = body.clone();
        match changed.pointer_mut(pointer) {
            // An application's own parser of that string may not expect an empty one.
            Some(value) if !(value.is_string() && replacement.is_string()) => *value = replacement,
            _ => return false,
        }
        problem_of(changed).is_none()
    })
}

/// Renames a field of the object at `parent`. A struct notices that, whereas a map still fails.
fn is_declared(body: &Value, parent: &str, name: &str, problem_of: ProblemOf<'_>) -> Option<bool> {
    let mut changed = body.clone();
    let fields = changed.pointer_mut(parent)?.as_object_mut()?;
    let value = fields.remove(name)?;
    fields.insert(format!("{name}?"), value);
    Some(problem_of(changed).is_none_or(|problem| problem == format!("field `{name}` is missing")))
}
