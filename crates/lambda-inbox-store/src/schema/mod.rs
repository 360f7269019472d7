//! Identifies the table that stores a consumer's keys, and whether a pooler is in front of the
//! server.

mod name;
mod version;

use lambda_inbox_connect::DIRECT_MARK;
pub(crate) use name::{INVALID_IDENTIFIER, dollar_quote, validate_identifier};
pub use name::{Schema, SchemaError};
pub use version::{OutdatedSchema, SCHEMA_VERSION_MIN};

/// The name of the time-ordered layout's table.
pub(crate) const TIME_ORDERED_TABLE: &str = "inbox_by_time";

/// Returns the schema-qualified name of the time-ordered table, for use in SQL.
pub(crate) fn time_ordered_table(schema: &Schema) -> String {
    schema.table(TIME_ORDERED_TABLE)
}

/// How a consumer's keys are ordered on disk. Each layout has its own table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Layout {
    /// Ordered by key. This is the default, and works for every kind of key.
    #[default]
    Keyed,
    /// Ordered by the time at which SQS received the message and then by key, in a separate table
    /// with one partition for each day. Claims touch the same few pages, however many keys are
    /// stored.
    ///
    /// The same key with two different send times would be stored as two rows. So use this layout
    /// only if a key always has the same send time, as the MessageId on a standard queue does.
    ///
    /// A single unexpired key prevents its whole partition from being dropped, so put consumers
    /// with very different retentions in separate schemas.
    TimeOrdered,
}

impl Layout {
    /// Returns the layout with this name, or `None` if the name is unknown.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Keyed, Self::TimeOrdered]
            .into_iter()
            .find(|layout| layout.name() == name)
    }

    pub(crate) fn table_name(self) -> &'static str {
        match self {
            Self::Keyed => "inbox",
            Self::TimeOrdered => TIME_ORDERED_TABLE,
        }
    }

    /// Returns the layout's name as it is written in settings.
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
    /// There is no pooler. The connection has its own session, so settings and prepared statements
    /// persist.
    #[default]
    Direct,
    /// The connection goes through RDS Proxy, or PgBouncer in transaction mode, so each transaction
    /// may run in a different session. The inbox does not PREPARE its claims, and their
    /// transactions apply only the settings that the database role lacks.
    Pooled,
}

/// [`Table::check_sql`] fails with this SQLSTATE if it detects a pooler that the configuration does
/// not mention.
pub(crate) const POOLER_FOUND: &str = "2201G";

/// [`Table::check_sql`] fails with this SQLSTATE if the schema is older than
/// [`SCHEMA_VERSION_MIN`].
pub(crate) const SCHEMA_OUTDATED: &str = "2201E";

/// The table that stores a consumer's keys. Converting a [`Schema`] into a `Table` selects the
/// keyed layout and a direct connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// The schema that contains the table.
    pub schema: Schema,
    /// The order of the table's rows.
    pub layout: Layout,
    /// Whether there is a pooler in front of the server.
    pub profile: Profile,
}

impl Table {
    /// Returns the same table with another profile.
    pub(crate) fn with_profile(&self, profile: Profile) -> Self {
        Self {
            profile,
            ..self.clone()
        }
    }

    /// Returns the table's schema-qualified name, for use in SQL.
    pub(crate) fn quoted(&self) -> String {
        self.schema.table(self.layout.table_name())
    }

    /// Returns a query that checks the table. It fails with [`SCHEMA_OUTDATED`] if the schema must
    /// be migrated, and with a division by zero if the primary key or the commit trigger is
    /// missing. That trigger stops a handler from committing the claim itself.
    ///
    /// With the direct profile, the query also checks for the setting `DIRECT_MARK`, which the
    /// client sends as a startup option. If the session lacks it, a pooler has dropped the option,
    /// and the next transaction may run in another client's session. The query then fails with
    /// [`POOLER_FOUND`].
    pub(crate) fn check_sql(&self) -> String {
        let inbox = self.quoted();
        let name = self.layout.table_name();
        // `width_bucket` raises `POOLER_FOUND` if its last argument is 0.
        let pooler_check = match self.profile {
            Profile::Direct => format!(
                ", width_bucket(0::float8, 0, 1, (current_setting('{DIRECT_MARK}', true) IS NOT DISTINCT FROM 'on')::int)"
            ),
            Profile::Pooled => String::new(),
        };
        // Every new direct connection runs this query, so it avoids joins and aggregates, which
        // would make the session load much more of the catalog.
        let table_oid = format!("'{inbox}'::regclass::oid");
        let version_check = self.schema.require_supported_sql();
        format!(
            "SELECT {version_check}, \
             1 / (EXISTS (SELECT FROM pg_constraint WHERE conrelid = {table_oid} AND contype = 'p') \
               AND EXISTS (SELECT FROM pg_trigger \
                 WHERE tgrelid = {table_oid} AND tgname = '{name}_commit' AND tgenabled = 'A'))::int{pooler_check}"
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
