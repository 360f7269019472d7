//! The crate's front page agrees with the Cargo manifests.

const FRONT_PAGE: &str = include_str!("../../src/lib.md");

#[test]
fn the_table_lists_every_cargo_feature() {
    let (_, rest) = include_str!("../../Cargo.toml")
        .split_once(r#"default = ["emf"]"#)
        .unwrap();
    let (features, _) = rest.split_once("[dependencies]").unwrap();
    for (name, _) in features.lines().filter_map(|line| line.split_once(" = [")) {
        let mut first_cells = FRONT_PAGE.lines().filter_map(|row| row.split('|').nth(1));
        assert!(
            first_cells.any(|cell| cell.contains(&format!("`{name}`"))),
            "{name}"
        );
    }
}

#[test]
fn the_documented_opentelemetry_versions_are_those_of_the_workspace() {
    let manifest = include_str!("../../../../Cargo.toml");
    for name in ["opentelemetry", "tracing-opentelemetry"] {
        let (_, rest) = manifest.split_once(&format!("\n{name} = ")).unwrap();
        let expected = format!(" {name} {}", rest.split('"').nth(1).unwrap());
        assert!(FRONT_PAGE.contains(&expected), "{expected}");
    }
}
