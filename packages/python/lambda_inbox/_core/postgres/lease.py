"""Takes a connection from the user's client, and gives it back only if we know its state."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from ..batch.invocation import RESERVE
from ..clients.base import Client, Link
from ..ground.deadline import Deadline, called_after
from ..ground.driver import is_a
from ..ground.errors import Unusable, sqlstate

# How many connections we try. All of a pool's may have died while the function was frozen.
TRIES = 25


class Lease:
    def __init__(self, client: Client, is_async: bool):
        self._client, self._is_async = client, is_async
        self.link: Link | None = None
        self._driver: Any = None

    async def start(self, step: Callable[[Link], Awaitable[Any]]) -> Any:
        """Runs the first step on a connection, and on another one if that was dead."""
        for tries in range(1, TRIES + 1):
            self.link = await self._client.open()
            try:
                self._driver = self.link.driver()
                return await step(self.link)
            except Exception as error:
                state = sqlstate(error)
                if tries == TRIES or isinstance(error, Unusable) or (state and not state.startswith(("08", "57P"))):
                    raise
                await self.discard()

    async def release(self) -> None:
        try:
            if self.link:
                await self.link.release()
            self.link = None
        except Exception:  # noqa: BLE001 - each driver has its own errors
            await self.discard()

    async def discard(self) -> None:
        link, self.link = self.link, None
        if link:
            # It may fail because the connection is closed already.
            with suppress(Exception):
                await link.discard()

    async def end(self) -> None:
        """Like `release`, with a time limit of its own."""
        with suppress(TimeoutError):
            await self._within(RESERVE / 4, self.release())

    async def query(self, sql: str, seconds: float) -> Any:
        """The first value of a query that commits by itself."""
        return await self._once(seconds, lambda link: link.query(sql))

    async def transaction(self, work: Callable[[Any], Awaitable[Any]], seconds: float) -> Any:
        """Runs `work(run)` in a transaction of ours."""

        async def begin(link: Link) -> None:
            await link.start()

        async def finish(link: Link) -> Any:
            result = await work(link.run)
            await link.commit()
            return result

        return await self._once(seconds, begin, finish)

    def watched(self, deadline: Deadline, cancels: bool) -> AbstractContextManager[None]:
        """Python sees a signal only after a query of psycopg2 has ended. So another thread shuts the socket a moment later. With
        `cancels` it first cancels the query, which frees a handler's locks, but blocks if the server is gone."""
        shuts = not cancels

        def interrupt() -> None:
            nonlocal shuts
            if self.link and is_a(self._driver, "psycopg2", "connection") and time.monotonic() >= deadline.until:
                import socket

                with suppress(Exception):
                    if cancels:
                        self._driver.cancel()
                    if shuts:
                        with socket.socket(fileno=os.dup(self._driver.fileno())) as own:
                            own.shutdown(socket.SHUT_RDWR)
                shuts = True

        is_needed = not self._is_async and "psycopg2" in sys.modules
        return called_after(deadline.until - time.monotonic() + 0.01, interrupt, repeats=True) if is_needed else nullcontext()

    async def _once(self, seconds: float, first: Callable[[Link], Awaitable[Any]], then: Any = None) -> Any:
        async def steps() -> Any:
            try:
                result = await self.start(first)
                result = await then(self.link) if then else result
            except Exception:
                await self.release()
                raise
            await self.release()
            return result

        return await self._within(seconds, steps())

    async def _within(self, seconds: float, steps: Any) -> Any:
        deadline = Deadline(seconds, self._is_async)
        try:
            with self.watched(deadline, cancels=False):
                return await deadline.run(steps)
        finally:
            # We still hold the connection only if the steps were stopped.
            await self.discard()
