//! Checks that the inbox's objects belong to the owner of the table `inbox`, and that the prune can
//! create and drop partitions, which requires owning them. *The prune* is the job that deletes
//! expired keys.
//!
//! Both the prune and the migrations need to own the time-ordered table. So the suggested fix
//! transfers it to a shared role, and makes the prune's role and the owner of `inbox` members of
//! that role. Simply granting the prune's role to the owner is not an option: on RDS the owner
//! would inherit `rds_iam`, and could then no longer log in with a password.

use super::{Inspector, query_rows};
use crate::sql::literal::Arguments;
use crate::tables::Difference;
use crate::tables::owner::wrong_owners_sql;
use serde::Deserialize;

/// The value of [`Difference::table`] if partitions have the wrong owner. The `missing` field then
/// contains the statements that fix the problem.
pub const PARTITION_OWNERS: &str = "inbox_by_time and its partitions";

/// The value of [`Difference::table`] if the inbox's objects have the wrong owner. The `unexpected`
/// field then lists the objects, and the `missing` field contains the statements that fix them.
pub const WRONG_OWNERS: &str = "owners of the inbox's objects";

/// The query for [`Owners`]. It recognizes the prune's role by its EXECUTE privilege on
/// `open_transactions()`, which only `roles/prune.sql` grants. If no role has that privilege, it
/// assumes that the prune runs as the table's owner.
const OWNERS_SQL: &str = "WITH ours AS (SELECT * FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident(?1))), \
     parent AS (SELECT * FROM ours WHERE relname = 'inbox_by_time'), \
     prune AS (SELECT coalesce((\
       SELECT grantee FROM pg_proc, aclexplode(proacl) WHERE pronamespace = relnamespace \
       AND proname = 'open_transactions' AND grantee NOT IN (0, proowner) \
       ORDER BY pg_has_role(grantee, relowner, 'USAGE') DESC, pg_get_userbyid(grantee) = ?1 || '_prune' DESC, grantee \
       LIMIT 1), relowner) AS role FROM parent) \
     SELECT role::regrole::text AS prune, relowner::regrole::text AS owner, \
       (SELECT i.relowner::regrole::text FROM ours AS i WHERE i.relname = 'inbox') AS tables_owner, \
       pg_has_role(role, relowner, 'USAGE') AS prune_owns, \
       has_schema_privilege(relowner, relnamespace, 'CREATE') AS owner_may_create, \
       quote_ident(shared) AS shared, to_regrole(quote_ident(shared)) IS NOT NULL AS shared_exists, \
       ARRAY(SELECT quote_ident(c.relname) FROM ours AS c \
         WHERE (c.oid = parent.oid OR c.oid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = parent.oid)) \
         AND NOT pg_has_role(role, c.relowner, 'USAGE') ORDER BY c.relname) AS not_owned \
     FROM parent, prune, concat(left(?1, 52), '_partitions') AS shared";

/// The roles that matter for the time-ordered table. All names are quoted.
#[derive(Deserialize)]
struct Owners {
    /// The prune's role.
    prune: String,
    /// The owner of the time-ordered table.
    owner: String,
    /// The role that owns the table `inbox` and runs the migrations, or `None` if that table does
    /// not exist.
    tables_owner: Option<String>,
    /// Whether the prune's role has the privileges of `owner`.
    prune_owns: bool,
    /// Whether `owner` has CREATE on the schema.
    owner_may_create: bool,
    /// The name for the shared role.
    shared: String,
    shared_exists: bool,
    /// The tables that the prune's role does not own, either directly or through a role membership.
    /// These are partitions, and possibly the parent table.
    not_owned: Vec<String>,
}

impl Owners {
    /// Returns the statements that let the prune create and drop partitions, or none if it already
    /// can.
    fn fix_statements(&self, schema: &str) -> Vec<String> {
        let Self {
            prune,
            owner,
            shared,
            ..
        } = self;
        let mut statements = Vec::new();
        if !self.prune_owns {
            if !self.shared_exists {
                statements.push(format!("CREATE ROLE {shared};"));
            }
            let migrator = self
                .tables_owner
                .as_ref()
                .filter(|role| ![owner, prune].contains(role));
            let members = [owner, prune]
                .into_iter()
                .chain(migrator)
                .filter(|role| *role != shared);
            statements.extend(members.map(|role| format!("GRANT {shared} TO {role};")));
        }
        let owner = if self.prune_owns { owner } else { shared };
        if !self.prune_owns || !self.owner_may_create {
            statements.push(format!(
                "GRANT USAGE, CREATE ON SCHEMA {schema} TO {owner};"
            ));
        }
        let transfer = |table| format!("ALTER TABLE {schema}.{table} OWNER TO {owner};");
        statements.extend(self.not_owned.iter().map(transfer));
        statements
    }
}

/// Returns the fix for the ownership of the partitions, or `None` if none is needed or there is no
/// time-ordered table.
pub(super) async fn check_partitions(
    inspector: &mut Inspector<'_>,
) -> sqlx::Result<Option<Difference>> {
    let arguments = Arguments::default().text(Some(inspector.schema.name()));
    let found: Vec<Owners> = query_rows(
        inspector.connection,
        inspector.timeout,
        OWNERS_SQL.to_owned(),
        &arguments,
    )
    .await?;
    let difference = found.first().map(|owners| Difference {
        table: PARTITION_OWNERS.to_owned(),
        missing: owners.fix_statements(&inspector.schema.quoted()),
        unexpected: Vec::new(),
    });
    Ok(difference.filter(|difference| !difference.missing.is_empty()))
}

/// A row of `wrong_owners.sql`.
#[derive(Deserialize)]
struct WrongOwner {
    name: String,
    /// The object's current owner.
    present: String,
    is_time_ordered: bool,
    statement: String,
}

/// Returns the objects that have the wrong owner, or `None` if there are none. The time-ordered
/// table and its partitions are included only if `with_time_ordered` is true.
pub(super) async fn check_objects(
    inspector: &mut Inspector<'_>,
    with_time_ordered: bool,
) -> sqlx::Result<Option<Difference>> {
    let mut objects: Vec<WrongOwner> = inspector
        .fetch_all_rows(wrong_owners_sql(inspector.schema))
        .await?;
    objects.retain(|object| with_time_ordered || !object.is_time_ordered);
    let describe = |object: &WrongOwner| format!("{} belongs to {}", object.name, object.present);
    Ok((!objects.is_empty()).then(|| Difference {
        table: WRONG_OWNERS.to_owned(),
        unexpected: objects.iter().map(describe).collect(),
        missing: objects.into_iter().map(|object| object.statement).collect(),
    }))
}
