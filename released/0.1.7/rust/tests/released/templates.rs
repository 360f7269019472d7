//! The template's retention parameters.

use crate::TEMPLATE;
use regex_lite::Regex;
use saphyr::{LoadableYamlNode, Yaml};

#[test]
fn the_consumers_stack_accepts_the_retention_of_keys_and_of_its_dlq() {
    let source = std::fs::read_to_string(TEMPLATE).unwrap();
    let template = Yaml::load_from_str(&source).unwrap().remove(0);
    for (name, default, values) in [
        ("KeyRetentionDays", "28", &["14", "18", "99999"][..]),
        ("DeadLetterRetentionDays", "14", &["10", "14"]),
    ] {
        let parameter = &template["Parameters"][name];
        assert_eq!(parameter["Default"].as_str(), Some(default));
        for value in values {
            if let Some(pattern) = parameter.as_mapping_get("AllowedPattern") {
                let pattern = Regex::new(&format!("^(?:{})$", pattern.as_str().unwrap())).unwrap();
                assert!(pattern.is_match(value), "{name}={value}");
            }
            if let Some(allowed) = parameter.as_mapping_get("AllowedValues") {
                let mut allowed = allowed.as_vec().unwrap().iter();
                assert!(
                    allowed.any(|item| item.as_str() == Some(value)),
                    "{name}={value}"
                );
            }
        }
    }
}
