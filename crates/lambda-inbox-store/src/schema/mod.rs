//! Which table a consumer's keys are in, and whether there is a pooler in front of the server.

mod name;

use lambda_inbox_connect::DIRECT_MARK;
pub(crate) use name::{NOT_ORDINARY, dollar_quote, ordinary};
pub use name::{Schema, SchemaError};

/// The table of the time-ordered layout.
pub(crate) const TIME_ORDERED: &str = "inbox_by_time";

/// Its name, ready to stand in a statement.
pub(crate) fn time_ordered_table(schema: &Schema) -> String {
    schema.table(TIME_ORDERED)
}

/// How the rows of the inbox are ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Layout {
    /// By key: right for every key, and the default.
    #[default]
    Keyed,
    /// By the time at which SQS received the message, then by key, in a separate table with a partition for each day.
    /// Claims touch the same few pages however many keys are kept. One key with two times would be two rows, so use it
    /// only for keys that always have the same time: the MessageId on standard queues.
    ///
    /// One young key keeps its whole partition, so give consumers with very different retentions schemas of their own.
    TimeOrdered,
}

impl Layout {
    /// The layout of this name; `None` if there is none.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Keyed, Self::TimeOrdered]
            .into_iter()
            .find(|layout| layout.name() == name)
    }

    pub(crate) fn table(self) -> &'static str {
        match self {
            Self::Keyed => "inbox",
            Self::TimeOrdered => TIME_ORDERED,
        }
    }

    /// The name in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::Keyed => "keyed",
            Self::TimeOrdered => "time-ordered",
        }
    }
}

/// Whether there is a pooler between the process and the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Profile {
    /// No pooler. The session is ours, so its settings and prepared statements stay.
    #[default]
    Direct,
    /// RDS Proxy, or PgBouncer in transaction mode: each transaction may run in another session. We prepare no
    /// statement by name. Timeouts are the role's, and we set only those that it lacks.
    Pooled,
}

/// [`Table::check`] fails with this SQLSTATE if there is a pooler that nobody has declared.
pub(crate) const POOLER_FOUND: &str = "2201G";

/// A consumer's table. A [`Schema`] alone stands for its keyed table, without a pooler.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// Where the table is.
    pub schema: Schema,
    /// How its rows are ordered.
    pub layout: Layout,
    /// Whether there is a pooler in front of the server.
    pub profile: Profile,
}

impl Table {
    /// The same table, reached in another way.
    pub(crate) fn with_profile(&self, profile: Profile) -> Self {
        Self {
            profile,
            ..self.clone()
        }
    }

    /// The name, ready to stand in a statement.
    pub(crate) fn quoted(&self) -> String {
        self.schema.table(self.layout.table())
    }

    /// SQL that divides by zero if the table lacks its primary key, or the trigger that lets only the inbox commit.
    ///
    /// Without a declared pooler it also fails, with [`POOLER_FOUND`], if the session lacks an option that we sent when we
    /// connected. Then a pooler has dropped it, and the next transaction may run in another client's session.
    pub(crate) fn check(&self) -> String {
        let (inbox, name) = (self.quoted(), self.layout.table());
        let direct = match self.profile {
            Profile::Direct => format!(
                ", width_bucket(0::float8, 0, 1, (current_setting('{DIRECT_MARK}', true) IS NOT DISTINCT FROM 'on')::int)"
            ),
            Profile::Pooled => String::new(),
        };
        // Each new session runs this. For a join or an aggregate, it would first have to read much more of the catalog.
        let table = format!("'{inbox}'::regclass::oid");
        format!(
            "SELECT 1 / (EXISTS (SELECT FROM pg_constraint WHERE conrelid = {table} AND contype = 'p') \
               AND EXISTS (SELECT FROM pg_trigger \
                 WHERE tgrelid = {table} AND tgname = '{name}_commit' AND tgenabled = 'A'))::int{direct}"
        )
    }
}

impl From<Schema> for Table {
    fn from(schema: Schema) -> Self {
        Self {
            schema,
            ..Self::default()
        }
    }
}
