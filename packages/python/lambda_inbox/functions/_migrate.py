"""The handler that creates and upgrades the tables, as a CloudFormation custom resource or for a plain invocation."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable
from typing import Any

from .._core.connection.open import Run
from .._core.ground.log import json_log
from .._core.ground.migration_script import schema_name
from .._core.settings import _variable
from ..migrate import _run_migrations
from ._connection import connected, work_until
from ._custom_resource import answer, is_custom_resource
from ._own_script import check_own_script, run_own_script
from ._roles import grant_consumer, roles_of
from ._route import check_routes
from ._settings import destinations_of, warn_of_others

# If a secret alternates users, the clone goes on as the first user, so that both can use what it creates.
# If it could not hand its objects over, it stays itself.
ACT_AS_FIRST_USER = """SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_shdepend JOIN pg_database AS d ON d.oid = dbid
        WHERE datname = current_database() AND refobjid = member AND deptype = 'o' AND classid <> 'pg_default_acl'::regclass)
      THEN left(set_config('role', rolname, false), 0)
      ELSE format('the next rotation may stop the consumer: run REASSIGN OWNED BY %I TO %I', current_user, rolname) END AS warning
    FROM pg_auth_members JOIN pg_roles ON pg_roles.oid = roleid
    WHERE pg_get_userbyid(member) = current_user AND rolname || '_clone' = current_user AND rolcanlogin"""


def migrate_handler(*, sql: str | None = None, sql_from_event: bool = False) -> Callable[[Any, Any], dict[str, Any] | None]:
    """Creates a Lambda handler that creates or upgrades the inbox's tables, and grants privileges to LAMBDA_INBOX_CONSUMER_ROLES.

    As a custom resource, it reports the result to CloudFormation and ignores Delete requests. For any other event, it raises or returns
    `schema`, `before`, `after` and `roles`. It fails if its network has no route to a destination in LAMBDA_INBOX_PUBLISH_TO.

    Args:
        sql: Your own script, which runs after the migration in a single transaction. It runs on every invocation, so make it repeatable.
            It waits up to 10 seconds for a lock, unless it sets `lock_timeout`.
        sql_from_event: Whether to also run any script in the event (`ResourceProperties.Sql` or `{"sql": ...}`), which lets anyone who
            can invoke the function act as the tables' owner. By default, such a script runs only if LAMBDA_INBOX_SQL_SHA256 is its hash.
    """

    # The handler reads the variables, because a function that fails to load cannot answer CloudFormation.
    def handler(event: Any, context: Any = None) -> dict[str, Any] | None:
        until = work_until(context)
        if not is_custom_resource(event):
            return _migrate(sql, sql_from_event, _field(event, "sql"), until)
        result: dict[str, str] | Exception
        try:
            # A third of the time is kept for the answer, which goes over the network.
            result = _serve(sql, sql_from_event, event, until - (until - time.monotonic()) / 3)
        except Exception as error:  # noqa: BLE001 - CloudFormation must hear of each failure
            json_log("error", "the migration failed", {"reason": str(error)})
            result = error
        answer(event, result, until)
        return None

    return handler


def _serve(sql: str | None, sql_from_event: bool, request: dict[str, Any], until: float) -> dict[str, str]:
    """Returns the attributes that a stack can read with `Fn::GetAtt`."""
    # The data outlives the stack. To delete it, drop the schema.
    if request["RequestType"] == "Delete":
        return {}
    if request["RequestType"] not in ("Create", "Update"):
        raise RuntimeError("RequestType is none of Create, Update and Delete")
    done = _migrate(sql, sql_from_event, _field(request.get("ResourceProperties"), "Sql"), until)
    return {"Schema": done["schema"], "VersionBefore": str(done["before"]), "VersionAfter": str(done["after"])}


def _migrate(sql: str | None, sql_from_event: bool, script_of_event: Any, until: float) -> dict[str, Any]:
    if not isinstance(sql_from_event, bool):
        raise TypeError("sql_from_event must be True or False")
    if script_of_event and not sql_from_event and not _is_deployed(script_of_event):
        raise RuntimeError(
            "nothing was migrated, because this function runs no SQL from an event; move the script to the sql option, or set sql_from_event=True"
        )
    scripts = [sql, script_of_event]
    if not all(script is None or isinstance(script, str) for script in scripts):
        raise TypeError("sql must be a string that contains the script")
    for script in scripts:
        check_own_script(script or "")
    schema, roles = schema_name(), roles_of(_variable("CONSUMER_ROLES"))
    warn_of_others()
    check_routes(destinations_of(_variable("PUBLISH_TO"), "LAMBDA_INBOX_PUBLISH_TO"))

    def work(run: Run) -> dict[str, Any]:
        versions = _run_migrations(run)
        for row in run(ACT_AS_FIRST_USER):
            if row["warning"]:
                json_log("warn", row["warning"])
        for role in roles:
            grant_consumer(run, role)
        for script in scripts:
            if script and script.strip():
                run_own_script(run, script, until)
        json_log("info", "migrated", versions._asdict())
        # `inboxctl migrate --function` reads the same fields as from Rust's function.
        return {"schema": schema, **versions._asdict(), "layout": "keyed", "partitions_created": [], "roles": roles}

    return connected(until, work)


def _is_deployed(script: object) -> bool:
    """Terraform passes its script in the event, and the script's hash in a variable, which an invoker cannot change."""
    return hashlib.sha256(str(script).encode()).hexdigest() == _variable("SQL_SHA256")


def _field(fields: Any, name: str) -> Any:
    return fields.get(name) if isinstance(fields, dict) else None
