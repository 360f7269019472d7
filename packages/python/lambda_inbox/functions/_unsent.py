"""Sends what the consumers have left in the outbox, for the destinations that this function may send to."""

from __future__ import annotations

import time
from collections import deque
from typing import Any, NamedTuple

from .._core.connection.open import Run
from .._core.ground.address import Address
from .._core.ground.aws import ENTRIES_MAX, client_of
from .._core.ground.driver import _finish
from .._core.ground.log import json_log
from .._core.outbox.relay import Relay
from ._ask import ask, first

# The seconds that we keep for noting what was sent and for the figures, at most.
RESERVE_MAX = 3

# For how many seconds one destination may keep the others waiting.
TURN_MAX = 10


class Page(NamedTuple):
    """Up to 100 of a destination's groups."""

    after: str | None = None
    is_revisit: bool = False


def send_unsent(run: Run, destinations: list[Address], until: float) -> dict[str, Any]:
    send_until = until - min((until - time.monotonic()) / 4, RESERVE_MAX)
    # A request that is cut off counts as failed, and its group pauses. So no turn begins in the last tenth of the time.
    begin_until = send_until - (send_until - time.monotonic()) / 10
    turns, sent = deque((address, deque([Page()])) for address in destinations), 0
    while turns and time.monotonic() < begin_until:
        address, pages = turns.popleft()
        after, is_revisit = pages.popleft()
        found = ask(run, "find_unsent", address.arn, after)
        seconds = min((send_until - time.monotonic()) / (len(turns) + 1), TURN_MAX)
        results = _send_page(run, address, found["ids"], time.monotonic() + seconds) if found["ids"] else []
        sent += results.count("sent")
        # Asking a destination that takes nothing again and again would only use up the time.
        if "sent" not in results and results.count("failed") > ENTRIES_MAX:
            continue
        # Every page gets a turn before any gets a second. Pages with nothing to send are not revisited, or each ten
        # messages of a long group would cost a scan of all blocked groups.
        if found["next"] and not is_revisit:
            pages.appendleft(Page(found["next"]))
        if results:
            pages.append(Page(after, is_revisit=True))
        if pages:
            turns.append((address, pages))
    backlog = ask(run, "outbox_backlog")
    if not destinations and backlog["oldest_seconds"] > 0:
        json_log("warn", "the outbox has unsent messages, but this function has no destinations; list their queue and topic ARNs in LAMBDA_INBOX_PUBLISH_TO")
    return {"sent": sent, "parked": backlog["parked"], "oldest_seconds": backlog["oldest_seconds"]}


def _send_page(run: Run, address: Address, ids: list[str], until: float) -> list[str]:
    """Returns the result of each row that was tried."""

    async def query(sql: str) -> Any:
        return first(run, sql)

    relay = Relay({address.service: client_of(address.service, address.region)}, json_log, until, is_async=False)
    run("BEGIN ISOLATION LEVEL READ COMMITTED")
    page = _finish(relay.send_rows(query, ids))
    run("COMMIT")
    return [answer.result for answer in page["answers"]]
