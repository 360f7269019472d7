//! Cuts code out of the API documentation, so that the tests run the very text that people copy. The recipes do not need this.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

/// The file to write, the source file, and words that only this block of it has.
#[rustfmt::skip]
const SNIPPETS: [(&str, &str, &str); 4] = [
    ("first.rs", "crates/lambda-inbox/src/lib.md", "fn charge("),
    ("outbox.rs", "crates/lambda-inbox/src/outbox/mod.rs", "UPDATE orders"),
    ("bulk.rs", "crates/lambda-inbox/src/bulk/handler.rs", "UPDATE stock"),
    ("statement.rs", "crates/lambda-inbox/src/inbox/mod.rs", "FROM fresh"),
];

fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::var("OUT_DIR")?;
    for (name, page, words) in SNIPPETS {
        println!("cargo::rerun-if-changed=../../{page}");
        let text = fs::read_to_string(format!("../../{page}"))?;
        let text = text.replace("//!", "").replace("///", "");
        let mut blocks = text.split("```").skip(1).step_by(2);
        let (_language, code) = blocks
            .find(|block| block.contains(words))
            .and_then(|block| block.split_once('\n'))
            .ok_or_else(|| format!("{page} has no code with `{words}`; correct SNIPPETS"))?;
        fs::write(Path::new(&folder).join(name), code)?;
    }
    Ok(())
}
