//! Reads the functions' settings from environment variables.

use crate::duration::parse_duration;
use crate::queues::{DeadLetters, QueueAddress, parse_entries};
use crate::retention_check::Lifetime;
use crate::streams::Stream;
use lambda_inbox_connect::setting::{self, Setting, number, one_of, switch};
use lambda_inbox_connect::table::*;
use lambda_inbox_store::{
    Consumer, KeyError, Layout, Pruner, Retention, Role, RoleError, Schema, SchemaError,
};
use std::time::Duration;

type Variables<'a> = setting::Variables<'a, FunctionSettingsError>;

/// The list of consumers that means all of them.
pub(crate) const ALL_CONSUMERS: &str = "*";

/// The settings that this crate's functions read from the environment. `docs/reference/configuration.md`
/// lists them.
#[derive(Clone, Debug)]
pub struct FunctionSettings {
    pub(crate) schema: Schema,
    pub(crate) retention: Retention,
    /// Whether the consumers to prune were given, by name or as `*`. The prune requires that,
    /// because its retention may be too short for the consumers of another deployment.
    pub(crate) has_consumer_list: bool,
    pub(crate) batch_rows: u32,
    pub(crate) force: bool,
    /// The ARNs of the queues and topics that the prune function sends outbox messages to.
    #[cfg_attr(
        not(feature = "sqs"),
        expect(dead_code, reason = "only the outbox relay reads this")
    )]
    pub(crate) publish_to: Vec<String>,
    /// The queues, each with the consumer that reads it. Here and in the next three lists, an entry
    /// with `None` applies to every consumer that has no entry of its own.
    pub(crate) queues: Vec<(Option<Consumer>, QueueAddress)>,
    pub(crate) queue_retention: Vec<(Option<Consumer>, Duration)>,
    pub(crate) streams: Vec<(Option<Consumer>, Stream)>,
    pub(crate) source_retention: Vec<(Option<Consumer>, Duration)>,
    #[cfg_attr(
        not(any(feature = "sqs", test)),
        expect(dead_code, reason = "only the sqs module reads this")
    )]
    pub(crate) dead_letters: DeadLetters,
    pub(crate) layout: Layout,
    pub(crate) consumer_roles: Vec<Role>,
    /// The consumers' Lambda timeout, if they connect through a pooler.
    pub(crate) consumers_pooled: Option<Duration>,
    pub(crate) prune_role: Option<Role>,
}

impl FunctionSettings {
    /// Reads the settings from this process's environment.
    ///
    /// # Errors
    /// Returns a [`FunctionSettingsError`] that names the invalid variable and the values it
    /// accepts.
    pub fn from_env() -> Result<Self, FunctionSettingsError> {
        Self::read(|name| std::env::var(name).ok())
    }

    /// Like [`from_env`](Self::from_env), but calls `read` for each variable, for example to read
    /// another function's environment.
    ///
    /// # Errors
    /// Returns a [`FunctionSettingsError`] that names the invalid variable and the values it
    /// accepts.
    pub fn read(read: impl Fn(&str) -> Option<String>) -> Result<Self, FunctionSettingsError> {
        let read = &|name| read(name);
        let env = Variables { read, invalid };
        let queues = read_list(&env, QUEUES, QueueAddress::parse)?;
        let parse_batch_rows =
            |text: &str| number(text).filter(|n| (1..=Pruner::BATCH_ROWS_MAX).contains(n));
        let dead_letter_modes = [
            ("stay", DeadLetters::Stay),
            ("come-back", DeadLetters::ComeBack),
        ];
        let roles = env.or_default(CONSUMER_ROLES);
        let roles = roles
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let roles = roles.map(|name| parse_role(CONSUMER_ROLES, name));
        let prune_role = env
            .text(PRUNE_ROLE)
            .map(|name| parse_role(PRUNE_ROLE, &name));
        Ok(Self {
            schema: Schema::new(env.or_default(SCHEMA)).map_err(FunctionSettingsError::Schema)?,
            retention: read_retention(&env)?,
            has_consumer_list: env.text(PRUNE_CONSUMERS).is_some(),
            batch_rows: env.get(PRUNE_BATCH_ROWS, parse_batch_rows)?,
            force: env.get(PRUNE_FORCE, switch)?,
            publish_to: env.get(PUBLISH_TO, parse_arns)?,
            queues,
            queue_retention: read_list(&env, QUEUE_RETENTION, parse_duration)?,
            streams: read_list(&env, STREAMS, Stream::parse)?,
            source_retention: read_list(&env, SOURCE_RETENTION, parse_duration)?,
            dead_letters: env.get(DEAD_LETTERS, one_of(&dead_letter_modes))?,
            layout: env.get(LAYOUT, Layout::named)?,
            consumer_roles: roles.collect::<Result<_, _>>()?,
            consumers_pooled: env.get(CONSUMER_POOLED, parse_off_or_duration)?,
            prune_role: prune_role.transpose()?,
        })
    }

    /// Returns how long keys are kept.
    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    /// Returns whether keys are pruned even if a retention is too short.
    pub fn is_forced(&self) -> bool {
        self.force
    }

    /// Returns the consumer that reads `stream`, according to `LAMBDA_INBOX_STREAMS`. `stream` is
    /// the name of a Kinesis stream or a DynamoDB table. This method exists for `inboxctl`.
    #[doc(hidden)]
    pub fn reader_of(&self, stream: &str) -> Option<&Consumer> {
        let configured = self.streams.iter().find(|(_, entry)| entry.name == stream);
        configured?.0.as_ref()
    }

    /// Returns how long each source can redeliver its records, according to
    /// `LAMBDA_INBOX_SOURCE_RETENTION`. This method is public for `inboxctl`.
    #[doc(hidden)]
    pub fn declared_lifetimes(&self) -> Vec<Lifetime> {
        let lifetime = |(consumer, retention): &(Option<Consumer>, Duration)| Lifetime {
            consumer: consumer.clone(),
            origin: SOURCE_RETENTION.to_string(),
            queue: *retention,
            dead_letters: Duration::ZERO,
        };
        self.source_retention.iter().map(lifetime).collect()
    }

    /// Returns a lifetime for each source in the settings, without calling AWS. The lifetime is
    /// zero if only AWS knows it. This method is public for `inboxctl`.
    #[doc(hidden)]
    pub fn configured_lifetimes(&self) -> Vec<Lifetime> {
        let mut lifetimes = self.declared_lifetimes();
        let mut add = |consumer: &Option<Consumer>, setting: Setting, queue| {
            lifetimes.push(Lifetime {
                consumer: consumer.clone(),
                origin: setting.to_string(),
                queue,
                dead_letters: Duration::ZERO,
            });
        };
        for (consumer, retention) in &self.queue_retention {
            add(consumer, QUEUE_RETENTION, *retention);
        }
        for (consumer, _) in &self.queues {
            add(consumer, QUEUES, Duration::ZERO);
        }
        for (consumer, _) in &self.streams {
            add(consumer, STREAMS, Duration::ZERO);
        }
        lifetimes
    }

    /// Adds the streams and source retentions from a prune's input to those from the environment.
    /// The input has the same syntax as the variables, so it is parsed in the same way.
    pub(crate) fn add_sources(
        &mut self,
        streams: &[String],
        retentions: &[String],
    ) -> Result<(), FunctionSettingsError> {
        let read = &|name: &str| {
            let given = if name == STREAMS.name {
                streams
            } else {
                retentions
            };
            Some(given.join(","))
        };
        let env = Variables { read, invalid };
        self.streams
            .extend(read_list(&env, STREAMS, Stream::parse)?);
        self.source_retention
            .extend(read_list(&env, SOURCE_RETENTION, parse_duration)?);
        Ok(())
    }
}

fn read_retention(env: &Variables) -> Result<Retention, FunctionSettingsError> {
    let mut retention = Retention::new(env.get(RETENTION, parse_duration)?)
        .failures(env.get(FAILURE_RETENTION, parse_duration)?)
        .outbox(env.get(OUTBOX_RETENTION, parse_duration)?);
    let setting = RETENTION_PER_CONSUMER;
    for (consumer, key_retention) in read_list(env, setting, parse_duration)? {
        let consumer = consumer.ok_or_else(|| invalid(setting, env.or_default(setting)))?;
        retention = retention.consumer(consumer, key_retention);
    }
    let names = env.text(PRUNE_CONSUMERS);
    let Some(names) = names.filter(|names| names.trim() != ALL_CONSUMERS) else {
        return Ok(retention);
    };
    // Reject empty names, so that a list such as "," can never be mistaken for "all consumers".
    let consumers: Result<Vec<_>, _> = names
        .split(',')
        .map(|name| Consumer::new(name.trim()))
        .collect();
    let name = PRUNE_CONSUMERS.name;
    Ok(retention
        .only(consumers.map_err(|source| FunctionSettingsError::Consumer { name, source })?))
}

fn parse_arns(text: &str) -> Option<Vec<String>> {
    let arns = text.split(',').map(str::trim).filter(|arn| !arn.is_empty());
    arns.map(|arn| arn.starts_with("arn:").then(|| arn.to_owned()))
        .collect()
}

fn parse_role(Setting { name, .. }: Setting, role: &str) -> Result<Role, FunctionSettingsError> {
    Role::new(role).map_err(|source| FunctionSettingsError::Role { name, source })
}

fn parse_off_or_duration(text: &str) -> Option<Option<Duration>> {
    match text.eq_ignore_ascii_case("off") {
        true => Some(None),
        false => parse_duration(text).map(Some),
    }
}

/// Reads a setting of the form `[consumer=]value, ...`, and parses each value with `parse`.
fn read_list<T>(
    env: &Variables,
    setting: Setting,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<(Option<Consumer>, T)>, FunctionSettingsError> {
    let name = setting.name;
    let text = env.or_default(setting);
    parse_entries(&text)
        .map_err(|source| FunctionSettingsError::Consumer { name, source })?
        .into_iter()
        .map(|(consumer, value)| Some((consumer, parse(value)?)))
        .collect::<Option<_>>()
        .ok_or_else(|| invalid(setting, text.clone()))
}

fn invalid(setting: Setting, value: String) -> FunctionSettingsError {
    FunctionSettingsError::Invalid {
        name: setting.name,
        value,
        expected: setting.expected(),
    }
}

/// The error for an invalid setting in the environment.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum FunctionSettingsError {
    /// A variable's value is invalid.
    #[error("{name} is {value:?}, expected {expected}")]
    Invalid {
        /// The variable.
        name: &'static str,
        /// Its value.
        value: String,
        /// The values that are allowed.
        expected: &'static str,
    },
    /// A variable names an invalid consumer.
    #[error("{name} has an invalid consumer name")]
    Consumer {
        /// The variable.
        name: &'static str,
        /// The rule that the name breaks.
        source: KeyError,
    },
    /// A variable names an invalid role.
    #[error("{name} has an invalid role name")]
    Role {
        /// The variable.
        name: &'static str,
        /// The rule that the name breaks.
        source: RoleError,
    },
    /// The schema's name is invalid.
    #[error("{SCHEMA} cannot be used")]
    Schema(#[source] SchemaError),
}

lambda_inbox_connect::debug_is_text!(FunctionSettingsError);

#[cfg(test)]
mod tests {
    use super::*;
    use lambda_inbox_connect::chain;
    use std::collections::HashMap;

    fn read(variables: &[(Setting, &str)]) -> Result<FunctionSettings, FunctionSettingsError> {
        let variables: HashMap<_, _> = variables
            .iter()
            .map(|(it, value)| (it.name, *value))
            .collect();
        FunctionSettings::read(|name| variables.get(name).map(|value| (*value).to_owned()))
    }

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn every_variable_is_read() {
        let settings = read(&[
            (SCHEMA, "other"),
            (RETENTION, "21d"),
            (RETENTION_PER_CONSUMER, "edi-invoic=35d, payments=14d 12h"),
            (FAILURE_RETENTION, "7d"),
            (OUTBOX_RETENTION, "3d"),
            (PRUNE_BATCH_ROWS, "100"),
            (PRUNE_FORCE, "On"),
            (QUEUES, "arn:aws:sqs:eu-central-1:111122223333:orders"),
            (QUEUE_RETENTION, "4d,edi-invoic=28d"),
            (DEAD_LETTERS, " COME-BACK"),
            (LAYOUT, "time-ordered"),
            (CONSUMER_ROLES, "payments, edi_invoic"),
            (CONSUMER_POOLED, "120s"),
            (PRUNE_ROLE, "prune"),
        ])
        .unwrap();
        let edi = Consumer::new("edi-invoic").unwrap();
        assert_eq!(settings.schema.name(), "other");
        assert_eq!(settings.retention.of_others(), 21 * DAY);
        assert_eq!(settings.retention.of(&edi), 35 * DAY);
        assert_eq!(settings.retention.of_failures(), 7 * DAY);
        assert_eq!(settings.retention.of_outbox(), 3 * DAY);
        assert_eq!((settings.batch_rows, settings.force), (100, true));
        assert_eq!(settings.queues.len(), 1);
        let given = [(None, 4 * DAY), (Some(edi), 28 * DAY)];
        assert_eq!(settings.queue_retention, given);
        assert_eq!(settings.dead_letters, DeadLetters::ComeBack);
        assert_eq!(settings.layout, Layout::TimeOrdered);
        let roles = settings.consumer_roles.iter().chain(&settings.prune_role);
        let roles: Vec<_> = roles.map(Role::name).collect();
        assert_eq!(roles, ["payments", "edi_invoic", "prune"]);
        assert_eq!(settings.consumers_pooled, Some(Duration::from_secs(120)));
    }

    #[test]
    fn nothing_said_is_fourteen_days_in_the_keyed_table() {
        let settings = read(&[(RETENTION, " "), (CONSUMER_POOLED, "Off")]).unwrap();
        assert_eq!(settings.retention, Retention::default());
        assert_eq!((settings.batch_rows, settings.force), (5_000, false));
        assert_eq!(settings.batch_rows, Pruner::BATCH_ROWS_DEFAULT);
        assert_eq!(settings.dead_letters, DeadLetters::default());
        assert_eq!(settings.consumers_pooled, None);
        assert_eq!(settings.layout, Layout::Keyed);
        assert_eq!(
            (settings.consumer_roles, settings.prune_role),
            (vec![], None)
        );
    }

    #[test]
    fn a_month_does_not_become_a_minute() {
        let settings = read(&[(RETENTION, "2M")]).unwrap();
        assert!(settings.retention.of_others() > 60 * DAY);
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_rule() {
        for (name, value, text) in [
            (SCHEMA, "a b", "letters, digits"),
            (RETENTION, "14", "14d or 36h"),
            (RETENTION, "soon", "14d or 36h"),
            (RETENTION_PER_CONSUMER, "35d", "edi-invoic=35d"),
            (RETENTION_PER_CONSUMER, "edi=35", "edi-invoic=35d"),
            (RETENTION_PER_CONSUMER, "e d i=35d", "invalid consumer name"),
            (PRUNE_CONSUMERS, ",", "invalid consumer name"),
            (PRUNE_CONSUMERS, "payments edi", "invalid consumer name"),
            (PRUNE_CONSUMERS, "payments,*", "invalid consumer name"),
            (PUBLISH_TO, "receipts", "ARNs of queues or topics"),
            (FAILURE_RETENTION, "x", "14d or 36h"),
            (PRUNE_BATCH_ROWS, "0", "1 to 100000"),
            (PRUNE_BATCH_ROWS, "many", "1 to 100000"),
            (PRUNE_FORCE, "yes", "on or off"),
            (QUEUES, "orders", "URLs or ARNs"),
            (QUEUE_RETENTION, "14", "14d or 36h"),
            (STREAMS, "clicks", "Kinesis or DynamoDB"),
            (
                STREAMS,
                "arn:aws:dynamodb:eu-west-1:1:table/carts",
                "Kinesis or DynamoDB",
            ),
            (
                STREAMS,
                "arn:aws:kinesis:eu.west/1:1:stream/clicks",
                "Kinesis or DynamoDB",
            ),
            (SOURCE_RETENTION, "7", "14d or 36h"),
            (DEAD_LETTERS, "perhaps", "come-back"),
            (LAYOUT, "columnar", "time-ordered"),
            (CONSUMER_ROLES, "payments,edi-invoic", "letters, digits"),
            (CONSUMER_POOLED, "on", "the timeout of the functions"),
            (PRUNE_ROLE, "pg_prune", "letters, digits"),
        ] {
            let error = chain(&read(&[(name, value)]).unwrap_err());
            assert!(
                error.contains(text) && error.contains(name.name),
                "{name}: {error}"
            );
        }
    }
}
