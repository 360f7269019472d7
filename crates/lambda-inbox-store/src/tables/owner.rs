//! Transfers the inbox's objects to the owner of the `inbox` table, whichever role created them.
//! Without this, an administrator who runs a migration would own the new objects. The table's owner
//! could then not run later migrations, and the SECURITY DEFINER functions would have the
//! administrator's privileges.
//!
//! An object is transferred only if its current owner can still use it afterwards, for example
//! because that role is an administrator. Other objects are left alone, because their owner might
//! be a consumer's role that still needs them. `inboxctl doctor` reports these objects.
//!
//! `wrong_owners.sql` lists the objects. Add each new table, sequence and function there.
//!
//! One list is harder to forget than a block in each migration. Transferring the whole schema could
//! include the user's objects, and `SET ROLE` alone would not repair existing ones.

use crate::schema::{Schema, dollar_quote};
use crate::sql::milliseconds;
use crate::tables::ddl::LOCK_TIMEOUT;

/// Returns a query for the objects that have the wrong owner, with these columns:
///
/// - `name`, `schema` and `is_time_ordered` describe the object.
/// - `present` is the current owner, and `owner` is the correct one.
/// - `loses_nothing` is true if the transfer is safe, which means that the current owner can still
///   use the object. A function must also keep its access to the inbox's tables.
/// - `statement` is the ALTER that transfers the object.
pub(crate) fn wrong_owners_sql(schema: &Schema) -> String {
    schema.rewrite_script(include_str!("wrong_owners.sql"))
}

/// Returns a statement that runs `sql`, and then transfers the inbox's objects to their correct
/// owner where that is safe.
pub(super) fn with_owner_fix(schema: &Schema, sql: &str) -> String {
    let quote = dollar_quote("file");
    block_with_owner_fix(schema, &format!("EXECUTE {quote}\n{sql}\n{quote};"))
}

/// Like [`with_owner_fix`], but for a `block` of PL/pgSQL. If the block executes RETURN,
/// nothing is transferred.
pub(super) fn block_with_owner_fix(schema: &Schema, block: &str) -> String {
    format!(
        "DO {all}
DECLARE
    wrong_owners CURSOR FOR
{wrong_owners};
    fix text;
BEGIN
BEGIN
{block}
EXCEPTION WHEN insufficient_privilege THEN
    FOR object IN wrong_owners LOOP
        IF NOT object.is_time_ordered AND NOT pg_has_role(object.present, 'USAGE') THEN
            fix := concat_ws(' ', fix, object.statement);
        END IF;
    END LOOP;
    IF fix IS NULL THEN
        RAISE;
    END IF;
    RAISE insufficient_privilege USING MESSAGE = format('%s. Some of the inbox''s objects have the wrong owner. If that is '
        'only the table inbox, give it back to the owner of the others. Otherwise let an administrator run: %s', SQLERRM, rtrim(fix, ';'));
END;

FOR object IN wrong_owners LOOP
    IF NOT object.loses_nothing THEN
        RAISE WARNING '% belongs to %, and the table inbox to %: see `inboxctl doctor`', object.name, object.present, object.owner;
        CONTINUE;
    END IF;
    BEGIN
        -- The server does not check this for a superuser. Functions that run with the owner's rights would then fail.
        IF NOT object.is_time_ordered AND NOT has_schema_privilege(object.owner::oid, object.schema::oid, 'USAGE') THEN
            RAISE insufficient_privilege USING MESSAGE = 'that role may not use the schema';
        END IF;
        PERFORM set_config('lock_timeout', '{lock_wait}', true);
        EXECUTE object.statement;
    EXCEPTION WHEN insufficient_privilege THEN
        fix := format('%1$s cannot be given to %2$s (%3$s). Run GRANT USAGE, CREATE ON SCHEMA %5$s TO %2$s, and migrate as %4$s or '
            'as a superuser', object.name, object.owner, SQLERRM, object.present, object.schema);
        -- An administrator must keep nothing. What a third role has was wrong before this run, and claims need their
        -- partitions whoever owns them. The doctor reports both.
        IF pg_get_userbyid(object.present) = current_user AND NOT object.is_time_ordered THEN
            RAISE insufficient_privilege USING MESSAGE = fix;
        END IF;
        RAISE WARNING '%', fix;
    END;
END LOOP;
END {all}",
        all = dollar_quote("all"),
        wrong_owners = wrong_owners_sql(schema).trim_end(),
        lock_wait = milliseconds(LOCK_TIMEOUT),
    )
}
