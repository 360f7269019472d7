//! The template's new parameter.

use regex_lite::Regex;
use saphyr::{LoadableYamlNode, Yaml};

#[test]
fn the_consumers_stack_accepts_a_poison_delay_which_is_off_by_default() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../template.yaml");
    let source = std::fs::read_to_string(path).unwrap();
    let template = Yaml::load_from_str(&source).unwrap().remove(0);
    let parameter = &template["Parameters"]["PoisonRetrySeconds"];
    assert_eq!(parameter["Default"].as_str(), Some("0"));
    if let Some(pattern) = parameter.as_mapping_get("AllowedPattern") {
        let pattern = Regex::new(&format!("^(?:{})$", pattern.as_str().unwrap())).unwrap();
        for value in ["0", "1", "9999"] {
            assert!(pattern.is_match(value), "{value}");
        }
    }
}
