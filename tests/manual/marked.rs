//! Finds a block of the manual by its marker, as `marked.py` does.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Returns the block below `<!-- test: NAME -->`, or the SQL below `-- test: NAME`.
pub(crate) fn marked(name: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let search = Command::new("git")
        .args(["grep", "--untracked", "-lE", "-e"])
        .arg(format!("-- test: {name}( -->|$)"))
        .args(["--", "*.md", "scripts/*.sql"])
        .current_dir(&root)
        .output()
        .unwrap();
    let files = String::from_utf8(search.stdout).unwrap();
    assert_eq!(
        files.lines().count(),
        1,
        "one file must have the marker {name}"
    );
    let text = fs::read_to_string(root.join(files.trim_end())).unwrap();
    if let Some((_, sql)) = text.split_once(&format!("-- test: {name}\n")) {
        return sql.split("\n\n").next().unwrap().to_owned();
    }
    let (_, rest) = text.split_once(&format!("<!-- test: {name} -->")).unwrap();
    let block = rest.split("```").nth(1).unwrap();
    let (_language, code) = block.split_once('\n').unwrap();
    code.to_owned()
}
