//! Skips the migrations if they would change nothing, because DDL fills audit logs, fires event
//! triggers, and makes every consumer plan its statements again.
//!
//! After applying the migrations, the migration script hashes the inbox's catalog entries and
//! stores the hash as the comment on one of the inbox's SQL functions. The next run skips the
//! migrations if the schema is *intact*: the hash is the same, the migrations' objects have the
//! right owners, and the rows of `migration` and `outbox_salt` exist. If the migrations come to
//! repair a kind of object that the hash does not cover, add that kind to `fingerprint.sql`.

use crate::schema::Schema;
use std::collections::BTreeSet;

/// Returns PL/pgSQL that runs `steps`, unless the schema is unchanged since they last ran for
/// `version`. The enclosing block must declare the variable `our_schema` and the cursor
/// `wrong_owners`.
pub(super) fn unless_intact_sql(schema: &Schema, version: i64, steps: &str) -> String {
    let name = schema.quoted();
    format!(
        "DECLARE
    our_functions name[] := '{{{functions}}}';
    fingerprint CURSOR FOR
{fingerprint};
    noted_on text := '{name}.let_only_the_inbox_commit(regclass)';
    is_intact boolean;
BEGIN
FOR present IN fingerprint LOOP
    is_intact := obj_description(to_regprocedure(noted_on), 'pg_proc') = 'catalogue {version} ' || present.hash;
END LOOP;
FOR object IN wrong_owners LOOP
    is_intact := is_intact AND object.is_time_ordered;
END LOOP;
IF is_intact THEN
    is_intact := EXISTS (SELECT FROM {name}.migration WHERE version = {version}) AND EXISTS (SELECT FROM {name}.outbox_salt);
END IF;
IF is_intact IS NOT TRUE THEN
{steps}
FOR present IN fingerprint LOOP
    EXECUTE format('COMMENT ON FUNCTION %s IS %L', noted_on, 'catalogue {version} ' || present.hash);
END LOOP;
END IF;
END;",
        functions = created_function_names(schema, steps),
        fingerprint = include_str!("fingerprint.sql").trim_end(),
    )
}

/// Returns the comma-separated names of the functions that `steps` create. Other functions in the
/// schema must not affect the hash.
fn created_function_names(schema: &Schema, steps: &str) -> String {
    let prefix = format!("CREATE OR REPLACE FUNCTION {}.", schema.quoted());
    let definitions = steps.split(&prefix).skip(1);
    let names: BTreeSet<_> = definitions
        .filter_map(|sql| sql.split('(').next())
        .collect();
    Vec::from_iter(names).join(", ")
}
