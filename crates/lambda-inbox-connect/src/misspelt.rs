//! Detects misspelt environment variables, which would otherwise be silently ignored.

use crate::env_error::DatabaseEnvError;
use crate::table;
use strsim::jaro_winkler;

const PREFIX: &str = "LAMBDA_INBOX_";

/// An unknown name counts as a misspelling if its Jaro-Winkler similarity to a setting is at least
/// this high. Other unknown names are accepted, because they may be the user's own variables, or be
/// left over from a newer version after a rollback.
const SIMILARITY_MIN: f64 = 0.9;

/// Fails if a name is not a setting, but is very similar to one. Consumers, `inboxctl` and the
/// other functions can share an environment, so each accepts every setting, even those that it does
/// not use.
fn check_names(names: impl IntoIterator<Item = String>) -> Result<(), DatabaseEnvError> {
    for name in names {
        let Some(suffix) = name.strip_prefix(PREFIX) else {
            continue;
        };
        let similarities =
            table::NAMES
                .iter()
                .filter_map(|&setting| match setting.strip_prefix(PREFIX)? {
                    // Omitting `DB_`, as in `LAMBDA_INBOX_HOST`, is a common mistake, so it counts
                    // as the closest possible match.
                    known if known.strip_prefix("DB_") == Some(suffix) => Some((1.0, setting)),
                    known => Some((jaro_winkler(known, suffix), setting)),
                });
        if let Some((SIMILARITY_MIN.., nearest)) = similarities.max_by(|a, b| a.0.total_cmp(&b.0))
            && !table::NAMES.contains(&name.as_str())
        {
            return Err(DatabaseEnvError::Misspelt { name, nearest });
        }
    }
    Ok(())
}

/// Checks the process's environment for misspelt variable names.
///
/// # Errors
/// Returns [`DatabaseEnvError::Misspelt`] with the most similar setting.
pub fn check_environment() -> Result<(), DatabaseEnvError> {
    check_names(std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(names: &[&str]) -> Result<(), String> {
        check_names(names.iter().map(|name| (*name).to_owned())).map_err(|error| error.to_string())
    }

    #[test]
    fn a_misspelt_variable_is_named_with_the_nearest_that_exists() {
        for (misspelt, right) in [
            ("LAMBDA_INBOX_CONNECTION", "LAMBDA_INBOX_CONNECTIONS"),
            ("LAMBDA_INBOX_DB_SECRET", "LAMBDA_INBOX_DB_SECRET_ARN"),
            ("LAMBDA_INBOX_SECRET_ARN", "LAMBDA_INBOX_DB_SECRET_ARN"),
            ("LAMBDA_INBOX_POOLED", "LAMBDA_INBOX_DB_POOLED"),
            ("LAMBDA_INBOX_RESERVE", "LAMBDA_INBOX_RESERVE_MS"),
            (
                "LAMBDA_INBOX_MISMATCH_POLICIES",
                "LAMBDA_INBOX_MISMATCH_POLICY",
            ),
        ] {
            let error = check(&["PATH", misspelt]).unwrap_err();
            assert!(error.starts_with(misspelt), "{error}");
            assert!(error.contains(&format!("did you mean {right}?")), "{error}");
        }
    }

    #[test]
    fn variables_of_others_and_of_our_other_functions_are_no_mistake() {
        let names = [
            "PATH",
            "LAMBDA_TASK_ROOT",
            "DATABASE_URL",
            "LAMBDA_INBOX_PRUNE_ROLE",
            "LAMBDA_INBOX_DLQ_URL",
            "LAMBDA_INBOX_QUEUE_URL",
        ];
        assert_eq!(check(&names), Ok(()));
    }
}
