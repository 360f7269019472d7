"""Sends rows of the outbox.

A sender locks the rows, sends them, notes the result and commits. If it dies in between, its locks go with its connection, and
the rows are sent again with the same ids.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from ..ground import clock
from ..ground.sql import _schema
from .publish import Published, Run, without_statement
from .send import Answer, Row, send

# How many rows one transaction asks for.
ROWS_MAX = 100

# The seconds that we keep for noting what was sent.
NOTE = 0.3

Log = Callable[[str, str, dict[str, Any]], None]

# Runs the work in a transaction of its own, and commits unless the work raises.
Transaction = Callable[[Callable[[Run], Awaitable[Any]]], Awaitable[Any]]


class Relay:
    """One turn of sending. It waits for AWS until `until`."""

    def __init__(self, clients: dict[str, Any], log: Log, until: float, is_async: bool) -> None:
        self._clients, self._log, self._until, self._is_async = clients, log, until, is_async
        # A request that is cut off counts as failed, and its group pauses. So none begins in the last tenth of the time.
        self._begin_until = self._until - (self._until - clock.now()) / 10

    async def send(self, transaction: Transaction, published: list[Published]) -> list[Published]:
        """Sends these rows, and what must go before them. Returns those whose transaction is still open, for a later call."""
        uncommitted = []
        while some := published[:ROWS_MAX]:
            if clock.now() >= self._begin_until:
                raise TimeoutError("there was no time left to send them")
            page = await self._send_page(transaction, some)
            if not page["has_more"]:
                uncommitted += [it for it in some if it.transaction_id in page["open"]]
                published = published[ROWS_MAX:]
        return uncommitted

    async def send_rows(self, run: Run, ids: Iterable[str], transactions: Iterable[str] = ()) -> dict[str, Any]:
        """Locks the rows with these ids, sends them and notes the result, in the transaction of `run`.

        Returns the answer of the SQL function lock_unsent, with the rows' `answers` added.
        """
        left_ms = max(0, round(1000 * (self._until + NOTE - clock.now())))
        page = json.loads(await run(f"SELECT {_schema()}.lock_unsent({_array(ids)}, {_array(transactions)}, '{left_ms} ms')"))
        answers = await self._send_in_order(page["groups"])
        await self._note(run, answers)
        was_cut_off = clock.now() >= self._begin_until and len(answers) < sum(map(len, page["groups"]))
        return {**page, "answers": answers, "has_more": page["has_more"] or was_cut_off}

    async def _send_page(self, transaction: Transaction, published: list[Published]) -> dict[str, Any]:
        left = self._until + NOTE - clock.now()
        page: dict[str, Any] = {}

        async def work(run: Run) -> None:
            page.update(await self.send_rows(run, [it.row_id for it in published], {it.transaction_id for it in published}))

        try:
            steps = transaction(work)
            if self._is_async:
                steps = clock.wait_for(steps, left)
            await steps
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if clock.now() >= self._until + NOTE:
                raise TimeoutError("the database did not answer in time") from None
            raise without_statement("the outbox cannot be used", error, "grant the role SELECT and UPDATE on the table outbox") from None
        return page

    async def _send_in_order(self, groups: list[list[Row]]) -> list[Answer]:
        """Sends the first row of each group, then the second, and so on. After a failure the rest of the group waits.

        SQS may take some entries of a request and refuse others, so two of a group are never in one request.
        """
        all_answers = []
        while groups and clock.now() < self._begin_until:
            answers = await send(self._clients, [rows[0] for rows in groups], self._until, self._is_async)
            sent = {answer.row["id"] for answer in answers if answer.result == "sent"}
            groups = [rows[1:] for rows in groups if len(rows) > 1 and rows[0]["id"] in sent]
            all_answers += answers
        return all_answers

    async def _note(self, run: Run, answers: list[Answer]) -> None:
        if not answers:
            return
        ids, results = _array(it.row["id"] for it in answers), _array(it.result for it in answers)
        errors = ", ".join(f"decode('{it.error.encode(errors='replace').hex()}', 'hex')" if it.error else "NULL" for it in answers)
        parked = await run(f"SELECT {_schema()}.note_sent({ids}, {results}, CAST(ARRAY[{errors}] AS bytea[]))")
        for row, result, error in answers:
            fields = {"id": row["id"], "destination": row["destination"], "error": error}
            if row["id"] in parked:
                self._log("error", "outbox message parked", fields)
            elif result != "sent":
                self._log("warn", "outbox message not sent", fields)


def _array(words: Iterable[str]) -> str:
    return "'{" + ",".join(words) + "}'"
