"""The oldest schema version that this release works with.

Deployments migrate before they update a function, so there are no fallbacks for older tables. Newer tables are accepted, because a
rollback needs that.
"""

from ..ground.sql import _literal, _schema

SCHEMA_VERSION_MIN = 40

# A function that the migration to that version creates.
NEWEST_FUNCTION = "prove_without_calls"

OUTDATED = (
    f"the inbox's tables are older than schema version {SCHEMA_VERSION_MIN}, which this release needs: "
    "run `python -m lambda_inbox migrate`, `inboxctl migrate`, or the migrate function"
)


def is_outdated_sql() -> str:
    """An SQL condition that is true if the schema is too old. It looks for a function instead of reading the table `migration`, because
    a consumer's role cannot read that table, and a logical subscriber has its rows without the functions."""
    return f"to_regproc({_literal(f'{_schema()}.{NEWEST_FUNCTION}')}) IS NULL"
