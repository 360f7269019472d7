"""With `join`, a thread or job can outlive its failed message. Its reads must still work, because it may be filling a cache that later
messages use. Its writes must not, because the retry repeats them. So it gets a read-only transaction on a connection of its own."""

from __future__ import annotations

from typing import NoReturn

from ..clients.base import Client, Link, PlainLink, has_one_connection
from ..clients.loan import Loan
from ..clients.watch.pools import unwatch_opened
from ..clients.watch.run import Run
from ..ground.driver import _finish
from ..ground.errors import BoundaryViolation
from ..ground.place import place_of_caller
from ..ground.sql import SET_READ_ONLY
from ..ground.threads import within
from .lease import Lease

ONLY_CONNECTION = (
    "a query was refused, because the handler that started its thread or job has failed, and the next message needs the pool's only "
    "connection: start long-lived threads in inbox.outside, and use a larger pool"
)


def lend_read_only(client: Client, run: Run) -> Loan:
    """The connection returns to its pool when the application closes the loan's connection proxy."""
    from ..clients.join import join

    if has_one_connection(client.shared):
        run.warn(ONLY_CONNECTION, place_of_caller())
        raise BoundaryViolation(ONLY_CONNECTION)
    lease = Lease(client, is_async=False)

    async def begin(link: Link) -> Loan:
        # As for a set, no savepoint is sent in advance.
        join(client, link, is_set=True)
        assert isinstance(link, PlainLink)
        unwatch_opened(link.driver())
        await link.script(link.opening(None) + SET_READ_ONLY)
        return await link.lend()

    def release() -> None:
        with within(None):
            _finish(lease.release())

    def refuse_write() -> NoReturn:
        # The application may not expect this error, and never close its connection.
        release()
        run.refuse_late_write()

    with within(None):
        loan: Loan = _finish(lease.start(begin))
    loan.is_read_only = True
    loan.release = release
    loan.refuse_write = refuse_write
    return loan
