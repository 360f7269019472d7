"""Finds a record that ends the process or blocks the thread. Nothing can be noted after that, so we note starts.

A new process follows each one that has ended. So only a process's first batch of each shard gets a note, which is deleted when the
batch ends. If we find such a note, the batch is watched: its records run one at a time, each with a note that is deleted when it ends.
A note may also stay because of an outage, so a record's count grows only in such a first batch.
"""

from __future__ import annotations

from typing import Protocol

from ...record.messages import Message
from ...record.state import hindered
from .note import is_given_up_soon, parking_of

BATCH_BEGAN = "the record's batch started in a new process and has not ended"
NEVER_ENDED = (
    "the record has started alone and has not ended: it may hang, block the thread, or kill the process, for example by running out of "
    "memory"
)

# After so many starts that have not ended, a record has failed. A broker that gives up soon leaves time for one less.
STARTS_MAX = 3

# If the source names no shard, so many of a process's first batches get a note.
FIRST_BATCHES = 10

# The consumers, sources and shards of which this process has had a batch.
_seen: set[tuple[str, str, str]] = set()


class Table(Protocol):
    """What this needs of the table of parked records."""

    async def note_start(self, message: Message, row: str, why: str, before: int) -> bool:
        """Returns whether it is now in the table."""

    async def delete_unless_parked(self, rows: list[str]) -> bool:
        """Returns whether that has worked."""


def start_row(row: str) -> str:
    """Starts have a row of their own, so that they do not add up with the record's failures."""
    return f"{row[:-1]}{int(row[-1], 16) ^ 1:x}"


class CrashDetector:
    """The starts of one batch. If it `is_watched`, the records must run one at a time, each between `begin` and `end`."""

    def __init__(self, table: Table):
        self._table = table
        self.is_watched = self._counts = False
        # The notes that we have yet to delete.
        self._noted: set[str] = set()

    async def open(self, consumer: str, messages: list[Message]) -> None:
        """Call it before the first record starts."""
        first = next((it for it in messages if it.row and it.state.can_run and it.is_open and not it.is_behind), None)
        if not (first and first.item and first.row):
            return
        has_shards = first.item.source.startswith(("kinesis:", "kafka:"))
        batch = first.row if len(_seen) < FIRST_BATCHES else ""
        shard = consumer, first.item.queue, (first.item.id or "").partition(":")[0] if has_shards else batch
        self._counts = shard not in _seen
        _seen.add(shard)
        self.is_watched = any(parking_of(it).starts and not it.place for it in messages)
        deaths = sum(parking_of(it).starts for it in messages if not it.state.is_done)
        if self.is_watched and is_given_up_soon(first.item) and deaths >= STARTS_MAX:
            # No deliveries are left to find each record that kills, so the search goes on in the table.
            for message in messages:
                parking_of(message).is_behind = bool(message.row) and message.is_open
        if self._counts and not self.is_watched:
            self._noted.add(start_row(first.row))
            await self._table.note_start(first, start_row(first.row), BATCH_BEGAN, 0)

    async def begin(self, message: Message) -> bool:
        """Returns whether the record may run. If not, it is parked or stored."""
        if not message.row:
            return True
        self._noted.add(row := start_row(message.row))
        starts = parking_of(message).starts
        if (starts and not self._counts) or not await self._table.note_start(message, row, NEVER_ENDED, starts):
            return True
        message.state.note_attempt(hindered("aborted", NEVER_ENDED))
        return False

    async def end(self, message: Message) -> None:
        """Deletes the record's note, so that it is not blamed if the next one ends the process."""
        row = message.row and start_row(message.row)
        if row and row in self._noted and not message.place and await self._table.delete_unless_parked([row]):
            self._noted.remove(row)

    async def close(self, messages: list[Message]) -> None:
        """Deletes the notes that are left. A record that is done or parked needs neither of its rows."""
        finished = [it.row for it in messages if it.row and parking_of(it).starts and not it.is_open]
        if rows := [*self._noted, *finished, *map(start_row, finished)]:
            await self._table.delete_unless_parked(rows)
