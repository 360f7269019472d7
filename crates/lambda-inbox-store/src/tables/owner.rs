//! Whatever the inbox creates belongs to the owner of the table `inbox`, whoever has created it. Otherwise that owner could
//! not migrate after an administrator, and the functions with SECURITY DEFINER would have the administrator's rights.
//!
//! `wrong_owners.sql` lists the objects. Add each new table, sequence and function there.

use crate::schema::{Schema, dollar_quote};
use crate::sql::milliseconds;
use crate::tables::ddl::LOCK_WAIT;

/// SQL for the objects that have the wrong owner: `name`, `present`, `owner`, `is_time_ordered` and `statement`.
pub(crate) fn wrong_owners_sql(schema: &Schema) -> String {
    schema.in_script(include_str!("wrong_owners.sql"))
}

/// A statement that runs `sql`, and then gives each object of the inbox to its owner.
pub(super) fn then_hand_over(schema: &Schema, sql: &str) -> String {
    let file = dollar_quote("file");
    block_then_hand_over(schema, &format!("EXECUTE {file}\n{sql}\n{file};"))
}

/// The same for a `block` of PL/pgSQL. If the block says RETURN, nothing is handed over.
pub(super) fn block_then_hand_over(schema: &Schema, block: &str) -> String {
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
    RAISE insufficient_privilege USING MESSAGE = format('%s. Some of the inbox''s objects have the wrong owner. Let an '
        'administrator migrate once, or run: %s', SQLERRM, rtrim(fix, ';'));
END;

FOR object IN wrong_owners LOOP
    BEGIN
        PERFORM set_config('lock_timeout', '{lock_wait}', true);
        EXECUTE object.statement;
    EXCEPTION WHEN insufficient_privilege THEN
        fix := format('%1$s cannot be given to %2$s (%3$s). Migrate as a role that is a member of %2$s and of %4$s, and let '
            '%2$s have CREATE on the schema', object.name, object.owner, SQLERRM, object.present);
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
        lock_wait = milliseconds(LOCK_WAIT),
    )
}
