//! The guide, the template and the packages agree with the table of settings.

use lambda_inbox_connect::setting::{Rule, Setting};
use lambda_inbox_connect::table::{SECTIONS, all};
use std::fs;
use std::path::{Path, PathBuf};

const BEGIN: &str = "<!-- Made from crates/lambda-inbox-connect/src/table.rs: edit it there. -->\n";
const HEAD: &str = "| variable | default | meaning |\n|---|---|---|\n";
const END: &str = "<!-- End of the table. -->\n";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn row(setting: &Setting) -> String {
    let default = match (setting.default, setting.when) {
        ("", when) => when.to_owned(),
        (value, "") => format!("`{value}`"),
        (value, when) => format!("`{value}` {when}"),
    };
    let feature = match setting.feature {
        "" => String::new(),
        feature => format!(" Needs `{feature}`."),
    };
    // The page says once what switches, numbers and durations take.
    let words = match setting.rule {
        Rule::Word(words) if words != "on or off" => format!(" Values: {words}."),
        Rule::Exact(_) | Rule::Text(_) | Rule::Word(_) => String::new(),
    };
    let text = setting.text.trim();
    format!("| `{setting}` | {default} | {text}{words}{feature} |\n")
}

#[test]
fn the_guide_shows_the_table() {
    let sections = SECTIONS.iter().map(|(title, rows)| {
        let rows: String = rows.iter().map(row).collect();
        format!("| **{title}** | | |\n{rows}")
    });
    let table = String::from_iter(sections);
    let path = root().join("docs/reference/configuration.md");
    let guide = fs::read_to_string(&path).unwrap();
    let (before, rest) = guide.split_once(BEGIN).expect(BEGIN);
    let (_, after) = rest.split_once(END).expect(END);
    let fresh = format!("{before}{BEGIN}\n{HEAD}{table}\n{END}{after}");
    if std::env::var_os("REWRITE_GUIDE").is_some() {
        return fs::write(path, fresh).unwrap();
    }
    assert!(
        guide == fresh,
        "docs/reference/configuration.md is stale: run `make generate`"
    );
}

/// The text of a file, or of the files in a folder.
fn text(path: &Path) -> String {
    let Ok(folder) = fs::read_dir(path) else {
        return fs::read_to_string(path).unwrap();
    };
    let files = folder.filter_map(|entry| fs::read_to_string(entry.unwrap().path()).ok());
    files.collect()
}

fn assert_names_only_variables_of_the_table(place: &str, text: &str) {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names: Vec<_> = words
        .filter(|word| word.starts_with("LAMBDA_INBOX_") || word.starts_with("AWS_LAMBDA_"))
        // The packages look for unknown variables by this prefix.
        .filter(|word| *word != "LAMBDA_INBOX_")
        .collect();
    assert!(!names.is_empty(), "{place} names no variable");
    for name in names {
        let is_known = all().any(|setting| setting.name == name);
        assert!(is_known, "{place} names {name}, which is not in table.rs");
    }
}

#[test]
fn the_template_and_the_packages_name_only_variables_of_the_table() {
    for place in [
        "template.yaml",
        "packages/node",
        "packages/python/lambda_inbox",
    ] {
        assert_names_only_variables_of_the_table(place, &text(&root().join(place)));
    }
}

/// Users keep that template for a stream or broker, and deploy the current functions with it.
#[test]
fn the_template_of_0_2_0_names_only_variables_of_the_table() {
    let place = "tests/template/released-0.2.0.yaml";
    assert_names_only_variables_of_the_table(place, &text(&root().join(place)));
}
