"""Lends a driver's connection to all of a handler's code. `tx` is one more stand-in, which we commit when the handler returns."""

from __future__ import annotations

from typing import Any

from ...ground.errors import BoundaryViolation
from ..base import PlainLink
from ..loan import Commit, Loan
from .guest import Guest, Host
from .stand_in import Psycopg2StandIn, PsycopgStandIn, StandIn

UNCOMMITTED = "a session or connection has written, and has neither committed nor rolled back: call its commit() before the handler returns"


class JoinedLoan(Loan):
    def __init__(self, link: PlainLink):
        super().__init__(link.is_idle)
        self.host = Host(link, self)
        self._by_key: dict[Any, StandIn] = {}

    async def start(self, connection: Any) -> None:
        self.lent = connection
        self.tx = self.stand_in()
        self.tx._guest.is_tx = True

    def connect(self, key: Any = None) -> Any:
        """A pool of psycopg2 gives the same connection for the same key."""
        return self.stand_in() if key is None else self._by_key.setdefault(key, self.stand_in())

    def stand_in(self) -> Any:
        self.check()
        return (Psycopg2StandIn if self.host.is_psycopg2 else PsycopgStandIn)(Guest(self.host), self.lent)

    def has_commits(self) -> bool:
        return self.host.has_commits

    async def commit(self, send: Commit, has_hooks: bool = False) -> None:
        host = self.host
        with host.lock:
            with host.step():
                host.joint.leave(is_final=all(guest.is_tx or not work.stretches for guest, work in host.open.items()))
                for guest, work in host.open.items():
                    if guest.is_tx and work.has_failed:
                        raise BoundaryViolation.swallowed()
                    if not guest.is_tx and any(it.written for it in work.stretches):
                        raise BoundaryViolation(UNCOMMITTED)
            await send(has_hooks)
