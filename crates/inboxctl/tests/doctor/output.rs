//! How fixes are worded, and what becomes of a template's own text.

use super::{Folder, LONE, assert_has, check};

#[test]
fn each_fix_says_that_it_is_to_be_merged() {
    let text = Folder::of(LONE).run("t.yaml").text;
    let merge = "# Merge into the existing resource\n    Mail:\n";
    assert_eq!(text.matches(merge).count(), 2, "{text}");
}

#[test]
fn a_new_queue_in_cdk_is_named_after_the_construct() {
    let path = "Mail:\n    Metadata: { 'aws:cdk:path': Post/Letters/Resource }";
    let fix = check(&LONE.replace("Mail:", path).replace("40", "400")).first("fix");
    assert_has(&fix, &["existing Post/Letters\n", "'LettersDeadLetters'"]);
}

#[test]
fn a_templates_text_is_no_command_for_a_runner() {
    let name = r#""Send\n::notice::a ##[group]b ##vso[c]\r":"#;
    let folder = Folder::of(
        &(LONE.replace("Send:", name) + "            Enabled: false\n            BatchSize: many"),
    );
    let text = folder.run("t.yaml").text;
    assert_has(&text, &[r"Mail -> Send\n::notice::a", "Not checked"]);
    for line in text.split('\n') {
        let has_sign = ["##[", "##vso[", "\r"].iter().any(|it| line.contains(it));
        assert!(!has_sign && !line.trim().starts_with("::"), "{line}");
    }
}

#[test]
fn a_templates_text_is_no_link_or_placeholder_in_sarif() {
    let text = LONE.replace("Send:", r"'\[a](b) {1}':") + "            BatchSize: many";
    let run = &Folder::of(&text).run("t.yaml --format sarif").json()["runs"][0];
    let notes = &run["invocations"][0]["toolExecutionNotifications"];
    for list in [&run["results"], notes] {
        let text = list[0]["message"]["text"].as_str().unwrap();
        assert_has(text, &[r"\\\[a\](b) {{1}}"]);
    }
}

#[test]
fn a_file_in_windows_1252_is_refused_with_the_fix() {
    let folder = Folder::of("");
    let more = b"Description: 5 \x80 \x96 \x93Post\x94\n# Geb\xfchr \x85 mehr";
    std::fs::write(folder.0.join("t.yaml"), [LONE.as_bytes(), more].concat()).unwrap();
    folder.run("t.yaml").refused(3, "convert it to UTF-8");
}
