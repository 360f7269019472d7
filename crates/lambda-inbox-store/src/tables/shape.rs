//! Finds tables whose definition differs from what the migrations create. The schema's version does
//! not reveal this, because users restore and alter tables.
//!
//! For each table in `TABLES`, the columns, constraints and indexes are compared with those of a
//! new database. The names of constraints and indexes are ignored, and so are additional non-unique
//! indexes.

use crate::schema::{Schema, TIME_ORDERED_TABLE};
use serde::{Deserialize, Serialize};

/// The result of [`table_elements_sql`] on a new database, as lines of the form `table: element`.
/// `make generate` writes it.
const EXPECTED_SHAPE: &str = include_str!("expected_shape.txt");

/// The tables to compare.
const TABLES: [&str; 5] = [
    "inbox",
    "inbox_by_time",
    "inbox_failure",
    "outbox",
    "outbox_salt",
];

/// The differences between a table and what the migrations create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The table's name.
    pub table: String,
    /// The columns, constraints, indexes or properties that the table lacks. For example, this may
    /// contain `COLUMN trace text` or `INDEX (consumer, processed_at)`.
    pub missing: Vec<String>,
    /// The columns, constraints, indexes or properties that the table should not have.
    pub unexpected: Vec<String>,
}

/// A column, a constraint, an index or a property of a table.
#[derive(Deserialize)]
pub(crate) struct TableElement {
    table: String,
    /// The element's definition, such as `COLUMN trace text`.
    part: String,
}

/// Returns a query that lists each [`TableElement`] of the schema's tables. It reads only the
/// catalog, so it needs no privilege on the tables.
pub(crate) fn table_elements_sql(schema: &Schema) -> String {
    // Two constraint types are excluded: NOT NULL (n), which only PostgreSQL 18 lists, and triggers
    // (t). Triggers and collations are checked separately.
    format!(
        "SELECT c.relname AS table, part FROM pg_class AS c, LATERAL (\
           SELECT concat_ws(' ', 'COLUMN', quote_ident(attname), format_type(atttypid, atttypmod), \
             CASE WHEN attnotnull THEN 'NOT NULL' END, \
             'DEFAULT ' || replace(pg_get_expr(adbin, adrelid), c.relnamespace::regnamespace || '.', '')) \
           FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum \
           WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped \
           UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = c.oid AND contype NOT IN ('n', 't') \
           UNION ALL SELECT concat(CASE WHEN indisunique THEN 'UNIQUE ' END, 'INDEX ', \
             replace(substring(pg_get_indexdef(indexrelid) FROM ' (USING .*)'), 'USING btree ', '')) \
           FROM pg_index WHERE indrelid = c.oid AND indisvalid \
             AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND conindid = indexrelid) \
           UNION ALL SELECT 'PARTITION BY ' || pg_get_partkeydef(c.oid) WHERE c.relkind = 'p' \
           UNION ALL SELECT 'UNLOGGED' WHERE c.relpersistence = 'u'\
         ) AS parts (part) \
         WHERE c.relnamespace = to_regnamespace('{}') AND c.relkind IN ('r', 'p') AND c.relname IN ('{}') ORDER BY 1, 2",
        schema.quoted(),
        TABLES.join("', '")
    )
}

/// Compares the table elements in the database with those of the latest version.
pub(crate) fn differences(elements: &[TableElement]) -> Vec<Difference> {
    let compare = |table: &str| {
        let found = elements.iter().filter(|element| element.table == table);
        let found: Vec<String> = found.map(|row| row.part.clone()).collect();
        if found.is_empty() && table == TIME_ORDERED_TABLE {
            return None;
        }
        let expected = expected_elements(table);
        let missing = subtract(&expected, &found);
        let mut unexpected = subtract(&found, &expected);
        unexpected.retain(|element| !element.starts_with("INDEX "));
        (!missing.is_empty() || !unexpected.is_empty()).then(|| Difference {
            table: table.to_owned(),
            missing,
            unexpected,
        })
    };
    TABLES.into_iter().filter_map(compare).collect()
}

fn expected_elements(table: &str) -> Vec<String> {
    let prefix = format!("{table}: ");
    let lines = EXPECTED_SHAPE.lines();
    let elements = lines.filter_map(|line| line.strip_prefix(&prefix));
    elements.map(str::to_owned).collect()
}

fn subtract(elements: &[String], others: &[String]) -> Vec<String> {
    let rest = elements.iter().filter(|element| !others.contains(element));
    rest.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{create_time_ordered, migrate};
    use lambda_inbox_testkit::postgres::TestDatabase;
    use sqlx::AssertSqlSafe;
    use std::{env, fs};

    const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/tables/expected_shape.txt");

    #[tokio::test]
    async fn the_expected_parts_are_those_that_the_migrations_make_in_any_schema() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        for name in ["public", "Other$"] {
            let schema = Schema::new(name).unwrap();
            migrate(&mut connection, &schema).await.unwrap();
            create_time_ordered(&mut connection, &schema).await.unwrap();
            let made = sqlx::query_as(AssertSqlSafe(table_elements_sql(&schema)));
            let made: Vec<(String, String)> = made.fetch_all(&mut connection).await.unwrap();
            let mut lines = Vec::from_iter(
                made.iter()
                    .map(|(table, part)| format!("{table}: {part}\n")),
            );
            lines.sort();
            if env::var_os("REWRITE_SHAPE").is_some() {
                fs::write(FILE, lines.concat()).unwrap();
            }
            let written = fs::read_to_string(FILE).unwrap();
            assert_eq!(written, lines.concat(), "run `make generate`");
        }
    }
}
