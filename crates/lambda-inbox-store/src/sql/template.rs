//! A statement's text, and how its values get into it.

use crate::schema::Profile;
use crate::sql::literal::Arguments;

/// A text with `?1`, `?2` and so on in place of its values. Not `$1`, because a schema's name may have a `$` in it.
#[derive(Debug)]
pub(crate) struct Template(pub(crate) String);

impl Template {
    /// The text with the values in their places.
    pub(crate) fn with(&self, arguments: &Arguments) -> String {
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

/// By this a trigger knows the rows that only the inbox may commit: see `migrations/0003_only_the_inbox_commits.sql`.
const CLAIM: &str = "/*inbox claim*/";

/// A statement that each session prepares once and then runs by its name, within a simple query. Behind a pooler no
/// session is ours, so we send the whole text each time.
#[derive(Debug)]
pub(crate) struct PreparedStatement {
    pub(super) name: &'static str,
    pub(super) types: &'static str,
    pub(super) template: Template,
    pub(super) profile: Profile,
    /// Whether the statement sets the timeouts of its transaction. Otherwise BEGIN must do it.
    pub(crate) sets_timeouts: bool,
}

impl PreparedStatement {
    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    /// The PREPARE of this statement; `None` behind a pooler.
    pub(crate) fn prepare(&self) -> Option<String> {
        let (name, types) = (self.name, self.types);
        match self.profile {
            Profile::Direct => {
                let sql = numbered(&self.template.0);
                Some(format!("PREPARE {name} ({types}) AS {sql}"))
            }
            Profile::Pooled => None,
        }
    }

    pub(crate) fn execute(&self, arguments: &Arguments) -> String {
        match self.profile {
            Profile::Direct => {
                let arguments = arguments.literals().join(", ");
                format!("{CLAIM} EXECUTE {} ({arguments})", self.name)
            }
            Profile::Pooled => self.unprepared(arguments),
        }
    }

    /// The whole text, which runs in any session.
    pub(crate) fn unprepared(&self, arguments: &Arguments) -> String {
        format!("{CLAIM} {}", self.template.with(arguments))
    }
}

/// The text with `$1` instead of `?1`, which the server needs if the values are sent separately.
pub(super) fn numbered(sql: &str) -> String {
    sql.replace('?', "$")
}
