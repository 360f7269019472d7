"""Checks the inbox's trigger. Without it the server accepts a COMMIT that has no proof, and may confirm one that is not on disk.

The same query checks the schema's version.
"""

from __future__ import annotations

from ..batch.invocation import Invocation
from ..ground.errors import Outage
from ..ground.sql import _literal, _schema
from .checks import privileges_sql
from .look_up import count_outage, query_with_retry
from .version import OUTDATED, is_outdated_sql

MISSING = (
    "the trigger on the inbox's table is missing or disabled, so messages could be lost: if the table was restored, "
    "disable the event source mapping and recover its keys; otherwise run `python -m lambda_inbox migrate`"
)


class Trigger:
    _has_passed = False

    async def check(self, invocation: Invocation, with_privileges: bool = False) -> None:
        """`with_privileges` saves the deployment check its first query. That is safe only if each query has its own transaction."""
        if self._has_passed:
            return
        fires = "tgenabled = 'A' OR tgenabled = 'O' AND current_setting('session_replication_role') <> 'replica'"
        ours = f"pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid WHERE tgrelid = inbox AND proname = 'refuse_other_commits' AND ({fires})"
        # If the table itself is missing, the next query says so. The version comes next, because the oldest tables have no trigger.
        cases = (
            f"CASE WHEN inbox IS NULL THEN 'unknown' WHEN {is_outdated_sql()} THEN 'outdated' "
            f"WHEN EXISTS (SELECT FROM {ours}) THEN 'fires' ELSE 'missing' END"
        )
        column = f"concat({cases}, ' ', ({privileges_sql()}))" if with_privileges else cases
        answer = await query_with_retry(invocation, f"SELECT {column} FROM to_regclass({_literal(f'{_schema()}.inbox')}) AS inbox")
        if with_privileges:
            answer, _, invocation.privileges = str(answer).partition(" ")
        if answer in ("missing", "outdated"):
            count_outage(invocation)
            raise Outage(f"consumer {invocation.consumer} cannot use its database: {MISSING if answer == 'missing' else OUTDATED}")
        self._has_passed = answer == "fires"
