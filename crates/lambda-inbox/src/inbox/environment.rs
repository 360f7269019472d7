//! Creates a builder from environment variables. The defaults come from the settings table in
//! `lambda-inbox-connect`.

use crate::deadline::{SystemClock, Timing};
use crate::inbox::{BuildError, Inbox, InboxBuilder};
use crate::key::KeyStrategy;
use crate::settings::{MismatchPolicy, OutagePolicy, OutboxIds, S3TestEvents};
use lambda_inbox_connect::setting::{
    Setting, Variables, milliseconds, number, one_of, seconds, switch,
};
use lambda_inbox_connect::table::*;
use lambda_inbox_connect::{Connector, DatabaseEnvError};
use lambda_inbox_store::{Layout, Profile, SchemaError, Table};
use std::sync::Arc;

const OUTAGE_POLICIES: &[(&str, OutagePolicy)] = &[
    ("fail-invocation", OutagePolicy::FailInvocation),
    ("report-each", OutagePolicy::ReportEach),
];
const MISMATCH_POLICIES: &[(&str, MismatchPolicy)] = &[
    ("report", MismatchPolicy::Report),
    ("skip", MismatchPolicy::Skip),
];
const OUTBOX_ID_MODES: &[(&str, OutboxIds)] =
    &[("lasting", OutboxIds::Lasting), ("dated", OutboxIds::Dated)];

impl Inbox {
    /// Creates an inbox for `consumer` from environment variables, without connecting yet. Only the
    /// database is required, for example in `DATABASE_URL`. `docs/reference/configuration.md` lists all
    /// variables.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn from_env(consumer: impl Into<String>) -> Result<Self, EnvError> {
        Ok(Self::builder_from_env(consumer)?.build()?)
    }

    /// Like [`Inbox::from_env`], but returns a builder for the settings that need code, such as the
    /// key.
    ///
    /// # Errors
    /// Returns an [`EnvError`] that says which variable is missing or invalid, and what is
    /// expected.
    pub fn builder_from_env(consumer: impl Into<String>) -> Result<InboxBuilder, EnvError> {
        let read = |name| std::env::var(name).ok();
        builder(consumer.into(), Some(Connector::from_env()?), &read)
    }
}

impl InboxBuilder {
    /// Creates a builder with the default settings, even if environment variables set other values.
    #[expect(clippy::expect_used, reason = "the defaults cannot be rejected")]
    pub(crate) fn new(consumer: String, connector: Connector) -> Self {
        builder(consumer, Some(connector), &|_| None).expect("the default settings are valid")
    }
}

/// Creates a builder from the variables that `read` returns. If it returns `None` for a variable,
/// the default is used.
pub(crate) fn builder(
    consumer: String,
    connector: Option<Connector>,
    read: &dyn Fn(&'static str) -> Option<String>,
) -> Result<InboxBuilder, EnvError> {
    let env = Variables { read, invalid };
    let is_on = |value: String| !value.eq_ignore_ascii_case("off");
    let enabled_sqs_setting = [RETRY_PAUSE_MAX_S, POISON_RETRY_S, SEND_OUTBOX]
        .into_iter()
        .find(|setting| env.text(*setting).is_some_and(is_on));
    if let Some(setting) = enabled_sqs_setting.filter(|_| !cfg!(feature = "sqs")) {
        let variable = setting.name;
        let feature = setting.feature;
        return Err(DatabaseEnvError::NotBuiltIn { variable, feature }.into());
    }
    // This only validates the variable, which `process::require_partial_responses` reads.
    env.get(REPORT_BATCH_ITEM_FAILURES, switch)?;
    Ok(InboxBuilder {
        table: Table {
            schema: env.or_default(SCHEMA).parse()?,
            layout: env.get(LAYOUT, Layout::named)?,
            profile: match connector.as_ref().is_some_and(Connector::is_pooled) {
                true => Profile::Pooled,
                false => Profile::Direct,
            },
        },
        connections: env.given(CONNECTIONS, number)?,
        timing: Timing {
            claim_wait: env.get(CLAIM_WAIT_MS, milliseconds)?,
            settle_margin: env.get(SETTLE_MARGIN_MS, milliseconds)?,
            reserve: env.get(RESERVE_MS, milliseconds)?,
            limit: env.get(TIME_LIMIT_S, seconds)?,
            clock: Arc::new(SystemClock),
        },
        outage_policy: env.get(OUTAGE_POLICY, one_of(OUTAGE_POLICIES))?,
        mismatch_policy: env.get(MISMATCH_POLICY, one_of(MISMATCH_POLICIES))?,
        outbox_ids: env.get(OUTBOX_IDS, one_of(OUTBOX_ID_MODES))?,
        failure_log: env.get(FAILURE_LOG, switch)?,
        one_flush: env.get(ONE_FLUSH, switch)?,
        park_after: env.get(PARK_AFTER_S, seconds)?,
        overtake: env.get(OVERTAKE, switch)?,
        #[cfg(feature = "sqs")]
        retry_pause_max: read_sqs_setting(&env, RETRY_PAUSE_MAX_S, seconds)?,
        #[cfg(feature = "sqs")]
        poison_retry: env.given(POISON_RETRY_S, seconds)?,
        #[cfg(feature = "sqs")]
        sends_outbox: read_sqs_setting(&env, SEND_OUTBOX, switch)? == Some(true),
        consumer,
        connector,
        isolation: lambda_inbox_store::Isolation::default(),
        key_strategy: KeyStrategy::default(),
        may_differ: Vec::new(),
        envelopes: Vec::new(),
        resolver: None,
        s3_test_events: S3TestEvents::default(),
        partition_order: true,
        hook: None,
    })
}

/// Reads a setting that requires network access to SQS. The setting's default applies only if the
/// process polls a queue, because a Lambda function may have no route to SQS.
#[cfg(feature = "sqs")]
fn read_sqs_setting<T>(
    env: &Variables<EnvError>,
    setting: Setting,
    parse: fn(&str) -> Option<T>,
) -> Result<Option<T>, EnvError> {
    #[cfg(feature = "poll")]
    if crate::process::queue_url().is_some() {
        return env.get(setting, parse).map(Some);
    }
    env.given(setting, parse)
}

/// Returns the error for a variable whose value cannot be parsed.
pub(crate) fn invalid(setting: Setting, value: String) -> EnvError {
    EnvError::Invalid {
        name: setting.name,
        value,
        expected: setting.expected(),
    }
}

/// Returned if environment variables are missing or invalid.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum EnvError {
    /// The database connection variables are missing or not valid. Also returned if any variable's
    /// name looks misspelled, or a variable needs a Cargo feature that is not enabled.
    #[error(transparent)]
    Database(#[from] DatabaseEnvError),
    /// A variable has an invalid value.
    #[error("{name} is {value:?}, expected {expected}")]
    Invalid {
        /// The variable.
        name: &'static str,
        /// Its value.
        value: String,
        /// The values that are allowed.
        expected: &'static str,
    },
    /// The schema's name is not valid.
    #[error("{SCHEMA} cannot be used")]
    Schema(#[from] SchemaError),
    /// A setting is invalid, or conflicts with another one.
    #[error("the inbox's settings are invalid")]
    Build(#[from] BuildError),
}

lambda_inbox_connect::debug_is_text!(EnvError);

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;
    use std::time::Duration;

    fn build(variables: &[(Setting, &str)]) -> Result<Inbox, EnvError> {
        let variables: HashMap<_, _> = variables
            .iter()
            .map(|(it, value)| (it.name, *value))
            .collect();
        let read = |name| variables.get(name).map(|v| (*v).to_owned());
        let builder = builder(
            "payments".into(),
            Some(Connector::from_variables(read)?),
            &read,
        )?;
        Ok(builder.build()?)
    }

    const URL: (Setting, &str) = (DATABASE_URL, "postgres://app:secret@db.example:5432/shop");

    #[test]
    fn every_variable_is_read_as_people_type_it() {
        let inbox = build(&[
            URL,
            (SCHEMA, "other "),
            (CONNECTIONS, " 4"),
            (CLAIM_WAIT_MS, "100"),
            (SETTLE_MARGIN_MS, "200"),
            (RESERVE_MS, "3000"),
            (TIME_LIMIT_S, "90"),
            (RETRY_PAUSE_MAX_S, "7200"),
            (SEND_OUTBOX, "on"),
            (OUTBOX_IDS, "Dated"),
            (OUTAGE_POLICY, "report-each"),
            (MISMATCH_POLICY, "Skip"),
            (FAILURE_LOG, "ON\r\n"),
            (ONE_FLUSH, "on"),
            (LAYOUT, " Time-Ordered"),
            (DB_POOLED, "on"),
        ])
        .unwrap();
        let settings = &inbox.settings;
        assert_eq!(settings.table.schema.name(), "other");
        assert_eq!(settings.connections.get(), 4);
        assert_eq!(settings.timing.claim_wait, Duration::from_millis(100));
        assert_eq!(settings.timing.settle_margin, Duration::from_millis(200));
        assert_eq!(settings.timing.reserve, Duration::from_secs(3));
        assert_eq!(settings.timing.limit, Duration::from_secs(90));
        assert_eq!(settings.outage_policy, OutagePolicy::ReportEach);
        assert_eq!(settings.mismatch_policy, MismatchPolicy::Skip);
        assert_eq!(settings.outbox_ids, OutboxIds::Dated);
        assert!(settings.failure_log && settings.one_flush);
        assert_eq!(settings.table.layout, Layout::TimeOrdered);
        let profile = settings.table.profile;
        assert_eq!(profile, lambda_inbox_store::Profile::Pooled);
    }

    #[test]
    fn true_and_false_mean_on_and_off_but_only_for_a_switch() {
        for (word, is_on) in [("true", true), (" True", true), ("false", false)] {
            let variables = [
                URL,
                (FAILURE_LOG, word),
                (DB_POOLED, word),
                (SEND_OUTBOX, "FALSE"),
                (SCHEMA, "true"),
            ];
            let settings = build(&variables).unwrap().settings;
            let is_pooled = settings.table.profile == lambda_inbox_store::Profile::Pooled;
            assert_eq!((settings.failure_log, is_pooled), (is_on, is_on), "{word}");
            assert_eq!(settings.table.schema.name(), "true");
        }
    }

    #[test]
    fn the_tables_defaults_are_those_of_the_public_types() {
        let settings = build(&[URL]).unwrap().settings;
        assert_eq!(settings.table, Table::default());
        assert_eq!(
            (settings.outage_policy, settings.mismatch_policy),
            Default::default()
        );
        assert_eq!(settings.outbox_ids, OutboxIds::default());
        #[cfg(feature = "sqs")]
        assert!(settings.redelivery.backoff_max.is_none() && !settings.sends_outbox);
    }

    #[cfg(feature = "sqs")]
    #[test]
    fn the_poison_delay_is_optional_and_validated_and_does_not_enable_backoff() {
        let settings = build(&[URL]).unwrap().settings;
        assert_eq!(settings.redelivery.poison_delay, None);
        let settings = build(&[URL, (POISON_RETRY_S, " 3\r\n")]).unwrap().settings;
        let three_seconds = Some(Duration::from_secs(3));
        assert_eq!(settings.redelivery.poison_delay, three_seconds);
        assert_eq!(settings.redelivery.backoff_max, None);
        for value in ["0", "39601", "1s"] {
            let error = build(&[URL, (POISON_RETRY_S, value)]).unwrap_err();
            let error = lambda_inbox_connect::chain(&error);
            assert!(error.contains("LAMBDA_INBOX_POISON_RETRY_S"), "{error}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_rule_and_never_shows_the_password() {
        let cases: [(&[(Setting, &str)], &str); 7] = [
            (&[], "DATABASE_URL is not set"),
            (
                &[(DATABASE_URL, "postgres://app:secret#w/x@db/shop")],
                "%23",
            ),
            (&[(DATABASE_URL, "secret")], "postgres://"),
            (&[URL, (SCHEMA, "a b")], "letters, digits"),
            (&[URL, (CONNECTIONS, "two")], "a whole number"),
            (&[URL, (OUTAGE_POLICY, "ignore")], "report-each"),
            (&[URL, (RESERVE_MS, "100")], "at most reserve"),
        ];
        for (variables, text) in cases {
            let error = lambda_inbox_connect::chain(&build(variables).unwrap_err());
            assert!(error.contains(text), "{variables:?}: {error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn the_password_is_in_no_debug_output() {
        let inbox = build(&[URL]).unwrap();
        assert!(!format!("{inbox:?}").contains("secret"));
    }
}
