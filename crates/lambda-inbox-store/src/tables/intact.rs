//! Skips the migrations if they would change nothing. DDL fills audit logs, fires event triggers, and makes each consumer
//! plan its statements again.
//!
//! A run that migrates notes a hash of the catalogue, as the comment of a function. The next run compares it.
//! If a new migration restores another kind of thing, add that to `fingerprint.sql`.

use crate::schema::Schema;
use std::collections::BTreeSet;

/// PL/pgSQL that runs `steps`, unless the schema is as they have left it for `version`. It needs the variable `our_schema`
/// and the cursor `wrong_owners`.
pub(super) fn unless_intact(schema: &Schema, version: i64, steps: &str) -> String {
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
    is_intact := (SELECT count(*) FROM {name}.migration) = {version} AND EXISTS (SELECT FROM {name}.outbox_salt);
END IF;
IF is_intact IS NOT TRUE THEN
{steps}
FOR present IN fingerprint LOOP
    EXECUTE format('COMMENT ON FUNCTION %s IS %L', noted_on, 'catalogue {version} ' || present.hash);
END LOOP;
END IF;
END;",
        functions = functions_in(schema, steps),
        fingerprint = include_str!("fingerprint.sql").trim_end(),
    )
}

/// The names of the functions that `steps` create. The schema may have others, which must not count.
fn functions_in(schema: &Schema, steps: &str) -> String {
    let start = format!("CREATE OR REPLACE FUNCTION {}.", schema.quoted());
    let definitions = steps.split(&start).skip(1);
    let names: BTreeSet<_> = definitions.filter_map(|it| it.split('(').next()).collect();
    Vec::from_iter(names).join(", ")
}
