//! SQL templates, whose arguments are either inlined or passed to a prepared statement.

use crate::schema::Profile;
use crate::sql::literal::Arguments;

/// SQL with the placeholders `?1`, `?2` and so on. The usual `$1` would be ambiguous, because a
/// schema name may contain `$`.
#[derive(Debug)]
pub(crate) struct Template(pub(crate) String);

impl Template {
    /// Returns the SQL with each placeholder replaced by its argument, or by NULL if there is none.
    pub(crate) fn render(&self, arguments: &Arguments) -> String {
        let mut parts = self.0.split('?');
        let mut sql = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end = part.find(|c: char| !c.is_ascii_digit());
            let (number, rest) = part.split_at(end.unwrap_or(part.len()));
            let index = number.parse::<usize>().ok();
            let value = index.and_then(|number| arguments.literals().get(number.checked_sub(1)?));
            sql.push_str(value.map_or("NULL", String::as_str));
            sql.push_str(rest);
        }
        sql
    }
}

/// The SQL comment that marks a query as a claim. The commit trigger looks for it, and then allows
/// only the inbox to commit the inserted rows: see `migrations/01_claims.sql`.
const CLAIM_MARKER: &str = "/*inbox claim*/";

/// A statement that each session prepares once, and then runs with EXECUTE in a simple query.
/// Behind a pooler, sessions are shared, so the full SQL is sent each time instead.
#[derive(Debug)]
pub(crate) struct PreparedStatement {
    pub(super) name: &'static str,
    pub(super) parameter_types: &'static str,
    pub(super) template: Template,
    pub(super) profile: Profile,
    /// Whether the statement sets its transaction's timeouts. If not, they must be set with the
    /// BEGIN.
    pub(crate) sets_timeouts: bool,
}

impl PreparedStatement {
    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the PREPARE command for this statement, or `None` behind a pooler.
    pub(crate) fn prepare_sql(&self) -> Option<String> {
        let name = self.name;
        let types = self.parameter_types;
        match self.profile {
            Profile::Direct => {
                let sql = with_dollar_placeholders(&self.template.0);
                Some(format!("PREPARE {name} ({types}) AS {sql}"))
            }
            Profile::Pooled => None,
        }
    }

    /// Returns the SQL that runs this statement: an EXECUTE, or the full SQL behind a pooler.
    pub(crate) fn execute_sql(&self, arguments: &Arguments) -> String {
        match self.profile {
            Profile::Direct => {
                let arguments = arguments.literals().join(", ");
                format!("{CLAIM_MARKER} EXECUTE {} ({arguments})", self.name)
            }
            Profile::Pooled => self.unprepared_sql(arguments),
        }
    }

    /// Returns the full SQL with its arguments inlined, which runs in any session.
    pub(crate) fn unprepared_sql(&self, arguments: &Arguments) -> String {
        format!("{CLAIM_MARKER} {}", self.template.render(arguments))
    }
}

/// Converts the placeholders from `?1` to `$1`, which the server requires if the arguments are
/// supplied separately.
pub(super) fn with_dollar_placeholders(sql: &str) -> String {
    sql.replace('?', "$")
}
