//! Checks whether row-level security can hide rows from the prune and the outbox relay. Postgres
//! filters such rows without an error, so both would report success.

use super::Inspector;
use crate::tables::Difference;

/// The only entry of [`Difference::unexpected`] if the prune's role lacks a policy for the table.
/// The `missing` field then contains the statements that add one.
pub const NO_PRUNE_POLICY: &str = "ROW LEVEL SECURITY without a policy for the prune";

/// Like [`NO_PRUNE_POLICY`], but the role has policies with conditions, which may allow all rows.
pub const CONDITIONAL_PRUNE_POLICY: &str = "ROW LEVEL SECURITY with conditions for the prune";

impl Inspector<'_> {
    /// Returns the tables in which the prune may be unable to read, lock or delete some rows.
    ///
    /// The prune's role is recognized by what `roles/prune.sql` grants: it may call
    /// `open_transactions()`, but unlike an application with all privileges, it may not insert keys.
    /// If there is no such role, the current role is checked.
    pub(super) async fn row_security(&mut self) -> sqlx::Result<Vec<Difference>> {
        let schema = self.schema.quoted();
        // `r`, `w` and `d` stand for SELECT, UPDATE and DELETE, and role 0 for PUBLIC. A row is
        // visible if any permissive policy and all restrictive policies allow it.
        let sql = format!(
            "WITH granted AS (\
               SELECT grantee FROM pg_proc, aclexplode(proacl) WHERE pronamespace = to_regnamespace('{schema}') \
               AND proname = 'open_transactions' AND grantee NOT IN (0, proowner) \
               AND NOT has_table_privilege(grantee, to_regclass('{schema}.inbox'), 'INSERT')), \
             prune AS (\
               SELECT oid, rolname FROM pg_roles WHERE NOT rolsuper AND NOT rolbypassrls \
               AND (oid IN (TABLE granted) OR rolname = current_user AND NOT EXISTS (TABLE granted))) \
             SELECT relname AS table, \
               ARRAY[CASE WHEN bool_and(allows_some) THEN '{CONDITIONAL_PRUNE_POLICY}' ELSE '{NO_PRUNE_POLICY}' END] AS unexpected, \
               array_agg(DISTINCT format('CREATE POLICY %1$I ON {schema}.%2$I TO %1$I USING (true);', rolname, relname)) AS missing \
             FROM pg_class AS c, prune, unnest(ARRAY['r', 'w', 'd']) AS command, LATERAL (\
               SELECT (bool_or(polpermissive AND condition <> 'false') AND bool_and(polpermissive OR condition <> 'false')) IS TRUE AS allows_some, \
                 bool_or(polpermissive AND condition = 'true') AND bool_and(polpermissive OR condition = 'true') AS allows_all \
               FROM pg_policy, pg_get_expr(polqual, polrelid) AS condition \
               WHERE polrelid = c.oid AND polcmd::text IN (command, '*') AND EXISTS (\
                 SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(prune.oid, role, 'USAGE'))) AS policies \
             WHERE relnamespace = to_regnamespace('{schema}') AND relrowsecurity \
               AND relname IN ('inbox', 'inbox_by_time', 'inbox_failure', 'inbox_parked', 'outbox') \
               AND (relforcerowsecurity OR NOT pg_has_role(prune.oid, relowner, 'USAGE')) \
               AND has_table_privilege(prune.oid, c.oid, 'DELETE') AND allows_all IS NOT TRUE \
             GROUP BY relname ORDER BY relname"
        );
        self.fetch_all_rows(sql).await
    }
}
