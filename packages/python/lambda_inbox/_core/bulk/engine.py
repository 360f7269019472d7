"""The engine for bulk handlers, which process a set of messages in one transaction. If a set
fails, sets.py halves it until the failing messages are found."""

from __future__ import annotations

from ..batch.lanes import CrashDetector, Parking
from ..postgres.engine import PostgresEngine
from ..record.messages import Message
from .look_up import find_duplicates_in_bulk
from .sets import Sets


class BulkEngine(PostgresEngine):
    def _can_claim_ahead(self, messages: list[Message]) -> bool:
        return False

    async def _look_up(self, messages: list[Message], may_omit_look_up: bool) -> None:
        await find_duplicates_in_bulk(self.invocation, messages, may_omit_look_up)

    async def _run_messages(self, messages: list[Message], parking: Parking | None, crash_detector: CrashDetector | None) -> None:
        await Sets(self.invocation, messages, parking, crash_detector).run()
