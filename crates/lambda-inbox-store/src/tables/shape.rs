//! Finds tables that differ from what the migrations make. Their version does not tell: people restore and alter tables.
//!
//! `shape.txt` has a line for each column, constraint and index. A test compares it with a new schema. Names of constraints
//! and indexes do not count, nor do further indexes that refuse no row.

use crate::schema::{Schema, TIME_ORDERED};
use serde::{Deserialize, Serialize};

const SHAPE: &str = include_str!("shape.txt");

/// How a table differs from what the migrations make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The table's name.
    pub table: String,
    /// What it lacks, such as `COLUMN trace text` or `INDEX (consumer, processed_at)`.
    pub missing: Vec<String>,
    /// What it has, and should not have.
    pub unexpected: Vec<String>,
}

/// A column, a constraint, an index or a property of a table.
#[derive(Deserialize)]
pub(crate) struct Part {
    table: String,
    part: String,
}

/// SQL for each [`Part`] of the schema's tables. It reads only the catalogue, so it needs no right on them.
pub(crate) fn parts_sql(schema: &Schema) -> String {
    // Only PostgreSQL 18 lists NOT NULL as a constraint (n). Triggers (t) and collations have their own checks.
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
        tables()
            .map(|(table, _)| table)
            .collect::<Vec<_>>()
            .join("', '")
    )
}

/// Compares the parts that were found with those of the latest version.
pub(crate) fn differences(parts: &[Part]) -> Vec<Difference> {
    let compare = |(table, expected): (&str, Vec<&str>)| {
        let found = parts.iter().filter(|it| it.table == table);
        let found: Vec<&str> = found.map(|it| it.part.as_str()).collect();
        if found.is_empty() && table == TIME_ORDERED {
            return None;
        }
        let missing = without(&expected, &found);
        let mut unexpected = without(&found, &expected);
        unexpected.retain(|part| !part.starts_with("INDEX "));
        (!missing.is_empty() || !unexpected.is_empty()).then(|| Difference {
            table: table.to_owned(),
            missing,
            unexpected,
        })
    };
    tables().filter_map(compare).collect()
}

/// Each table of `shape.txt`, with its parts.
fn tables() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let mut lines = SHAPE.lines().map(str::trim);
    std::iter::from_fn(move || {
        let table = lines.next()?;
        Some((
            table,
            lines.by_ref().take_while(|line| !line.is_empty()).collect(),
        ))
    })
}

fn without(parts: &[&str], others: &[&str]) -> Vec<String> {
    let rest = parts.iter().filter(|part| !others.contains(part));
    rest.map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{create_time_ordered, migrate};
    use lambda_inbox_testkit::postgres::TestDatabase;
    use sqlx::AssertSqlSafe;

    #[tokio::test]
    async fn the_list_has_what_the_migrations_make_in_any_schema() {
        let database = TestDatabase::create().await.unwrap();
        let mut connection = database.connect().await.unwrap();
        for name in ["public", "Other$"] {
            let schema = Schema::new(name).unwrap();
            migrate(&mut connection, &schema).await.unwrap();
            create_time_ordered(&mut connection, &schema).await.unwrap();
            let made = sqlx::query_as(AssertSqlSafe(parts_sql(&schema)));
            let made: Vec<(String, String)> = made.fetch_all(&mut connection).await.unwrap();
            for (table, listed) in tables() {
                let made = made.iter().filter(|(of, _)| of == table);
                let made: Vec<&str> = made.map(|(_, part)| part.as_str()).collect();
                let (add, remove) = (without(&made, &listed), without(&listed, &made));
                assert!(
                    add.is_empty() && remove.is_empty(),
                    "in shape.txt, under {table}: add {add:#?}, remove {remove:#?}"
                );
            }
        }
    }
}
