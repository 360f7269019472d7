"""The migrations as SQL: a script for psql, and one statement for migration tools."""

import os
import pkgutil
import re

# These are longer than any schema's name, which may contain dollar signs.
OUTER_QUOTE, INNER_QUOTE = (f"${name:_<63}$" for name in ("statement", "migrations"))


def migration_script() -> str:
    """What `migrate` runs, as a script for psql. It has its own BEGIN and COMMIT, so do not give it to a migration tool."""
    script = (pkgutil.get_data("lambda_inbox", "_cli/migrate.sql") or b"").decode()
    # The schema's name stands in double quotes, and in the name of the lock.
    return re.sub(r'("|/ddl/)lambda_inbox', rf"\g<1>{schema_name()}", script)


def migration_statement() -> str:
    """What `migrate` runs, as one statement for the transaction of a migration tool, such as Alembic or Django.

    It has no BEGIN or COMMIT and nothing that looks like a placeholder, and it leaves the transaction's settings as they were.
    After an upgrade of this package, run it in a new migration.
    """
    [(title, settings, block)] = re.findall(r"(?ms)\A(.*?)\n.*?^BEGIN .*?\n(.*?)\n\n(DO .*)\n\nSELECT ", migration_script())
    names = dict.fromkeys(re.findall(r"(?m)^SET LOCAL (\w+)", settings))
    values = ",".join(f"\n        '{name}', current_setting('{name}')" for name in names)
    escaped = re.sub(r"(?<!:):(?=[\w$])", "{colon}", block.replace("%", "{percent}").replace("?", "{question}"))
    return f"""{title}
-- This is one statement, for the transaction of a migration tool. Generated from the migrations, so do not edit it.
DO {OUTER_QUOTE}
DECLARE
    settings_before jsonb := jsonb_build_object({values});
BEGIN
{re.sub("(?m)^SELECT ", "PERFORM ", settings)}
-- Tools take three characters for placeholders, so the text has their names in braces.
EXECUTE replace(replace(replace({INNER_QUOTE}
{escaped}
{INNER_QUOTE}, '{{percent}}', chr(37)), '{{question}}', chr(63)), '{{colon}}', chr(58));
PERFORM set_config(key, value, true) FROM jsonb_each_text(settings_before);
END {OUTER_QUOTE};
"""


def schema_name() -> str:
    name = os.environ.get("LAMBDA_INBOX_SCHEMA") or "lambda_inbox"
    if re.fullmatch(r"(?ai)(?!pg_)[a-z_][\w$]{0,62}", name):
        return name
    raise RuntimeError(
        f"LAMBDA_INBOX_SCHEMA: {name!r} is not usable: use a letter or underscore, then letters, digits, underscores or dollar "
        "signs, at most 63 bytes, not beginning with pg_"
    )
