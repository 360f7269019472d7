"""Sources other than SQS take no single record back. So we note a record's failures in a table, and a function in SQL decides whether
its batch comes again, or whether the record is stored or parked there. The rule is in migrations/06_parking.sql, for all languages."""

from __future__ import annotations

import math
import re
import uuid
from typing import Literal

from ...batch.invocation import Invocation
from ...ground import clock
from ...ground.driver import _execute, _first, _roll_back
from ...ground.errors import first_line, name_the_fix, sqlstate
from ...ground.sql import _literal, _schema, utf8
from ...ground.trace_context import untraced
from ...outcome.outcomes import Outcome
from ...outcome.verdict import judge, why_behind
from ...postgres.look_up import query_with_retry
from ...record.messages import Message, ParkingState, read_item
from ...settings import _switch, _variable
from ...source.item import Item, record_of
from .crashes import STARTS_MAX, start_row
from .note import blame_of, expiring, is_expiring, is_given_up_soon, parking_of, weigh_stop

# The namespace of the rows' ids. The Rust library has the same.
ROWS = uuid.UUID("6c616d62-6461-5d69-8e62-6f7800000002")

# A large batch is stored in parts, so that the next delivery can go on if the time ends.
STORED_AT_ONCE = 500

# Lambda's longest timeouts: of an ordinary function, and on Managed Instances.
TIMEOUT_MAX_SECONDS = 1800
MANAGED_TIMEOUT_MAX_SECONDS = 5400

# If the clock is behind by no more than this, a function with the longest timeout still keeps its records.
CLOCK_TOLERANCE_SECONDS = 60

# How often we repeat a write after a serialization failure, which can occur if we cannot choose the isolation level.
CONFLICT_RETRIES_MAX = 3

# The statuses of a row that keeps its record.
PLACES: dict[str, Literal["parked", "stored"]] = {"parked": "parked", "stored": "stored", "due": "stored"}

FIX = (
    "this source needs the table inbox_parked; run the migrations (`python -m lambda_inbox migrate`), and grant the role SELECT, "
    "INSERT, UPDATE and DELETE on it"
)


class Parking:
    """The table of parked records, for one invocation."""

    def __init__(self, invocation: Invocation):
        self._consumer, self._query, self._log = invocation.consumer, invocation.query, invocation.log
        self._invocation = invocation
        # Whether the records that run now are from the table.
        self.runs_due = False
        if not re.fullmatch(r"[0-9]{1,18}", seconds := _variable("PARK_AFTER_S") or "300"):
            raise ValueError("LAMBDA_INBOX_PARK_AFTER_S must be a whole number of seconds")
        self._patience = f"{seconds}, {bool(_switch('OVERTAKE'))}"
        # The records that run now: those of the event, or the last that were taken.
        self._batch: list[Message] = []
        # Whether an earlier delivery had finished all records of the event.
        self._is_repeat: bool | None = None

    async def look_up(self, messages: list[Message]) -> bool:
        """Finds out which records have failed before, and which are in the table or must wait behind one. Returns whether any are
        stored or due."""
        self._batch = messages
        for message in messages:
            message.parking = ParkingState(row_id(self._consumer, message))
        asked = ",".join(f"{it.row},{start_row(it.row)}" for it in messages if it.row)
        sql = (
            "SELECT concat('.', string_agg(concat(',', id, ' ', failures, ' ', is_parked), '')) "
            f"FROM {_schema()}.failed_before({_literal(self._consumer)}, '{{{asked}}}')"
        )
        answer = str(await query_with_retry(self._invocation, sql, FIX))
        if not answer.startswith("."):
            raise TypeError("`query` must return the query's result")
        rows = {id: (failures, is_parked) for id, failures, is_parked in (row.split(" ") for row in answer.split(",")[1:])}
        for message in messages:
            if not message.row:
                continue
            row, started = rows.get(message.row), rows.get(start_row(message.row))
            if row:
                message.record["attributes"]["ApproximateReceiveCount"] = str(int(row[0]) + 1)
            parking = parking_of(message)
            parking.had_row, parking.starts = bool(row), int(started[0]) if started else 0
            if any(it and it[1] == "t" for it in (row, started)):
                parking.place = "parked"
        if "" in rows:
            await self._hold_groups()
        return "" in rows

    async def _hold_groups(self) -> None:
        groups: dict[tuple[str, str], list[Message]] = {}
        for message in self._batch:
            if message.item and message.group is not None and message.is_open:
                groups.setdefault((message.item.source, message.group), []).append(message)
        if not groups:
            return
        calls = [f"{_schema()}.is_group_waiting({_literal(self._consumer)}, {utf8(source)}, {utf8(group)})" for source, group in groups]
        answers = await query_with_retry(self._invocation, f"SELECT array_to_string(ARRAY[{', '.join(calls)}], '')", FIX)
        for messages, answer in zip(groups.values(), answers):
            for message in messages:
                parking_of(message).is_behind = answer == "t"

    async def take_due(self, source: str) -> list[Message]:
        """The next stored or due records of a source."""
        if self._is_repeat is None:
            is_new = self._neighbours() == "processed" or any(it.row and it.is_noted for it in self._batch)
            self._is_repeat = bool(self._batch) and not is_new
        self.runs_due, seconds_left = True, self._invocation.ends - clock.now()
        # More time than any function has means that the clock is behind. If we died, the records would stay reserved for that long.
        seconds = TIMEOUT_MAX_SECONDS if seconds_left > MANAGED_TIMEOUT_MAX_SECONDS + CLOCK_TOLERANCE_SECONDS else math.ceil(seconds_left)
        values = f"{_literal(self._consumer)}, {seconds}, {self._is_repeat}, {self._patience}"
        due = f"take_from({utf8(source)}, {values})"
        sql = f"SELECT string_agg(concat(id, ' ', encode(record, 'hex')), ',' ORDER BY ordinality) FROM {_schema()}.{due} WITH ORDINALITY"
        answer = await self._change(sql, "could not read the parked records that are due for a retry")
        self._batch = []
        for position, line in enumerate(answer.split(",") if answer else []):
            row, _, record = line.partition(" ")
            try:
                message = read_item(Item.from_json(bytes.fromhex(record)), position, self._invocation.settings.reading)
            except (ValueError, TypeError, AttributeError):
                item = Item("", row)
                message = Message(record_of(item, position), item=item)
                message.state.note_defect("its stored record cannot be read")
            message.parking = ParkingState(row, had_row=True)
            self._batch.append(message)
        return self._batch

    def note_stop(self, message: Message, limit: float, is_hurried: bool) -> None:
        weigh_stop(message, limit, self._invocation.total, is_hurried=is_hurried, was_due=self.runs_due)

    async def note_failures(self, messages: list[Message]) -> None:
        """Notes that these records have failed, if each has run and failed. If it cannot be noted, they stay with their source."""
        causes = [(it, cause) for it in messages if (cause := blame_of(it, self._outcome_of(it)))]
        if len(causes) == len(messages):
            await self._note(causes, "the handler returned, but no claim has committed")

    async def note_try(self, message: Message, why: str) -> None:
        """Counts a try for which the record is not to blame."""
        await self._note([(message, "not_run")], why)

    async def note_start(self, message: Message, row: str, why: str, before: int) -> bool:
        """Returns whether it is now in the table."""
        cause = "started" if before < STARTS_MAX - is_given_up_soon(message.item) else "failed"
        await _roll_back(self._query)
        status = await self._change(
            f"SELECT {self._call(message, row, cause, why, self._neighbours())}",
            "the start of an attempt could not be noted in the parking table",
        )
        if status and status != "failing":
            _set_status(message, status)
        return message.place is not None

    async def delete_unless_parked(self, rows: list[str]) -> bool:
        """Returns whether that has worked."""
        # The lock keeps another delivery from parking a row between our look and our DELETE.
        failing = f"SELECT id FROM {_schema()}.inbox_parked WHERE id = ANY ('{{{','.join(rows)}}}') AND status = 'failing' FOR UPDATE"
        await _roll_back(self._query)
        sql = f"SELECT 1 FROM {_schema()}.release_records(ARRAY({failing}), '{{}}')"
        return bool(await self._change(sql, "could not update the parking table, so `inboxctl parked` may list an attempt that has ended"))

    async def close(self) -> None:
        """After a batch: deletes the rows of records that have committed after all, and gives back or notes those that did not run."""
        messages = self._batch
        committed = [message for message in messages if parking_of(message).had_row and message.state.is_done]
        not_run = [message for message in messages if self.runs_due and not message.state.is_done and not message.is_noted]
        if committed or not_run:
            sql = f"SELECT 1 FROM {_schema()}.release_records({_ids(committed)}, {_ids(not_run)})"
            await self._change(sql, "could not update the parking table, so `inboxctl parked` may list records that have committed")
        if self.runs_due:
            return
        await self._note([(it, "not_run") for it in expiring(messages)], "too little time was left to process the record")
        await self._store_behind(messages)
        # A record without a row's id gets a new row each time. So it is noted only if the batch then does not come again.
        left = [message for message in messages if message.is_open]
        if not any(message.row for message in left):
            await self.note_failures(left)
        if count := sum(message.place == "stored" for message in messages):
            self._log("warn", "records are stored and will be retried automatically: see `inboxctl parked`", {"count": count})

    async def _store_behind(self, messages: list[Message]) -> None:
        """Stores the records whose group waits in the table."""
        waiting = {it.group for it in messages if it.group is not None and (it.is_behind or it.place == "stored")}
        behind = [it for it in messages if (it.is_behind or it.group in waiting) and it.is_open]
        for message in behind:
            parking_of(message).is_behind = True
        for at in range(0, len(behind), STORED_AT_ONCE):
            await self._note([(it, "behind") for it in behind[at : at + STORED_AT_ONCE]], why_behind(behind[at]))
            if behind[at].is_open:
                break

    async def _note(self, causes: list[tuple[Message, str]], without_error: str) -> None:
        if not causes:
            return
        neighbours = self._neighbours()
        calls = [self._call(it, it.row, cause, _why(it, without_error), neighbours) for it, cause in causes]
        # A handler may have left its transaction open.
        await _roll_back(self._query)
        sql = f"SELECT array_to_string(ARRAY[{', '.join(calls)}], ' ')"
        answer = await self._change(sql, "a failure could not be noted in the parking table, so the record is not parked yet")
        for (message, _), status in zip(causes, answer.split()):
            _set_status(message, status)

    def _call(self, message: Message, row: str | None, cause: str, why: str, neighbours: str | None) -> str:
        item, key = message.item, message.key
        assert item
        texts = ", ".join(map(utf8, [item.source, item.id, key.id if key else None, message.group, why, item.to_json()]))
        facts = f"{_literals(cause, sqlstate(_error_of(message)), neighbours)}, {is_expiring(item)}"
        return f"{_schema()}.note_record({_literals(self._consumer, row)}, {texts}, {facts}, {self._patience})"

    def _neighbours(self) -> str | None:
        """What has committed of the batch."""
        for outcome in "processed", "duplicate":
            if any(it.state.is_done and self._outcome_of(it) == outcome for it in self._batch):
                return outcome
        return None

    def _outcome_of(self, message: Message) -> Outcome:
        return judge(message, self._invocation.form.judge_attempt).outcome

    async def _change(self, sql: str, warning: str, retries_left: int = CONFLICT_RETRIES_MAX) -> str:
        """Runs a statement that writes, and returns its value. Warns and returns an empty text unless it has committed: if `query`
        ran it in an open transaction, the source would forget a record that is stored nowhere."""
        try:
            with untraced():
                answer = await _first(await _execute(self._invocation.write, f"SELECT concat(pg_current_xact_id(), '/', ({sql}))"))
            transaction, _, value = str(answer).partition("/")
            if await _first(await _execute(self._query, f"SELECT pg_xact_status({_literal(transaction)})")) == "committed":
                return value
            why = "`query` must run outside of any transaction; is autocommit missing?"
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if sqlstate(error) == "40001" and retries_left:
                await _roll_back(self._query)
                return await self._change(sql, warning, retries_left - 1)
            name_the_fix(error, FIX)
            why = first_line(error)
        self._log("warn", warning, {"reason": why})
        await _roll_back(self._query)
        return ""


def row_id(consumer: str, message: Message) -> str | None:
    """The id of a record's row. Only RabbitMQ's ids are the producer's, who may use one twice or none; the inbox's key counts there.
    The data counts too, unless AWS writes it and may add a field."""
    if not (item := message.item):
        return None
    # A key from the content tells records apart that have one id.
    is_of_its_source = message.key and message.key.source == item.source and item.source.startswith(("kinesis:", "kafka:"))
    id = (message.key and message.key.id) if is_of_its_source or item.source == "rabbitmq" else item.id
    data = "" if item.source.startswith("dynamodb:") else item.data or ""
    return str(uuid.uuid5(ROWS, f"{consumer}\n{item.source}\n{id}\n{data}")) if id else None


def _set_status(message: Message, status: str) -> None:
    parking = parking_of(message)
    parking.is_noted, parking.place = True, PLACES.get(status)


def _error_of(message: Message) -> BaseException | None:
    """A record that waits behind another is not stored for an error of its own."""
    return None if message.is_behind else message.state.error


def _why(message: Message, without_error: str) -> str:
    return without_error if (error := _error_of(message)) is None else first_line(error)


def _literals(*words: str | None) -> str:
    return ", ".join(_literal(it) if it else "NULL" for it in words)


def _ids(messages: list[Message]) -> str:
    return "'{" + ",".join(message.row for message in messages if message.row) + "}'"
