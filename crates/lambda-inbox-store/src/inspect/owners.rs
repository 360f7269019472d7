//! Whether the inbox's objects belong to the tables' owner, and whether the prune can create and drop partitions, which
//! only their owner may.
//!
//! Migrations change the time-ordered table too, so it goes to a role that both are members of. We do not make the
//! tables' owner a member of the prune's role: on RDS it would inherit `rds_iam`, and its password would be refused.

use super::{Look, rows};
use crate::sql::literal::Arguments;
use crate::tables::Difference;
use crate::tables::owner::wrong_owners_sql;
use serde::Deserialize;

/// The `table` of a [`Difference`] that is about owners. Its `missing` has the statements that mend it.
pub const PARTITION_OWNERS: &str = "inbox_by_time and its partitions";

/// The `table` of a [`Difference`] about objects that have the wrong owner. Its `unexpected` names them, and its `missing` has
/// the statements that mend it.
pub const WRONG_OWNERS: &str = "owners of the inbox's objects";

/// We know a prune's role by a right that only its script grants. Without one, the table's owner prunes.
const SQL: &str = "WITH ours AS (SELECT * FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident(?1))), \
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

/// All names are quoted.
#[derive(Deserialize)]
struct Owners {
    prune: String,
    owner: String,
    /// The owner of the table `inbox`, who migrates.
    tables_owner: Option<String>,
    prune_owns: bool,
    owner_may_create: bool,
    shared: String,
    shared_exists: bool,
    not_owned: Vec<String>,
}

impl Owners {
    fn statements(&self, schema: &str) -> Vec<String> {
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
                .filter(|it| ![owner, prune].contains(it));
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
        let hand_over = |table| format!("ALTER TABLE {schema}.{table} OWNER TO {owner};");
        statements.extend(self.not_owned.iter().map(hand_over));
        statements
    }
}

/// `None` if all is well, or if there is no time-ordered table.
pub(super) async fn of_partitions(look: &mut Look<'_>) -> sqlx::Result<Option<Difference>> {
    let arguments = Arguments::default().text(Some(look.schema.name()));
    let found: Vec<Owners> = rows(look.connection, look.limit, SQL.to_owned(), &arguments).await?;
    let difference = found.first().map(|owners| Difference {
        table: PARTITION_OWNERS.to_owned(),
        missing: owners.statements(&look.schema.quoted()),
        unexpected: Vec::new(),
    });
    Ok(difference.filter(|it| !it.missing.is_empty()))
}

/// A row of `wrong_owners.sql`.
#[derive(Deserialize)]
struct WrongOwner {
    name: String,
    present: String,
    is_time_ordered: bool,
    statement: String,
}

/// `None` if each object has the right owner. Without `with_time_ordered`, that table and its partitions are left out.
pub(super) async fn of_objects(
    look: &mut Look<'_>,
    with_time_ordered: bool,
) -> sqlx::Result<Option<Difference>> {
    let mut wrong: Vec<WrongOwner> = look.all(wrong_owners_sql(look.schema)).await?;
    wrong.retain(|it| with_time_ordered || !it.is_time_ordered);
    let describe = |it: &WrongOwner| format!("{} belongs to {}", it.name, it.present);
    Ok((!wrong.is_empty()).then(|| Difference {
        table: WRONG_OWNERS.to_owned(),
        unexpected: wrong.iter().map(describe).collect(),
        missing: wrong.into_iter().map(|it| it.statement).collect(),
    }))
}
