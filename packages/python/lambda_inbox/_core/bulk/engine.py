"""The engine for bulk handlers, which process a set of messages in one transaction."""

from __future__ import annotations

from ..batch.lanes import Parking, Watch
from ..postgres.engine import PostgresEngine
from ..record.messages import Message
from .look_up import find_duplicates_in_bulk
from .sets import Sets


class BulkEngine(PostgresEngine):
    def _can_claim_ahead(self, messages: list[Message]) -> bool:
        return False

    async def _look_up(self, messages: list[Message], are_probably_new: bool) -> None:
        await find_duplicates_in_bulk(self.invocation, messages, are_probably_new)

    async def _run_loop(self, messages: list[Message], parking: Parking | None, watch: Watch | None) -> None:
        await Sets(self.invocation, messages, parking, watch).run()
