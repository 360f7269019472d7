"""The option `join`. While a handler runs, its client hands out stand-ins for connections, which share the message's transaction."""

from __future__ import annotations

from functools import partial

from ...ground.driver import is_a
from ...ground.errors import Unusable
from ..adapter import Adapted
from ..base import Client, Link, PlainLink
from .loan import JoinedLoan

CANNOT_JOIN = (
    "the option join needs a synchronous client: psycopg, psycopg2, SQLAlchemy on one of them, or Django. With any other, pass tx to "
    "the code that writes, and set strict=True"
)


def check_can_join(client: Client) -> None:
    has_other_driver = is_a(client.shared, "sqlalchemy", "Engine") and client.shared.driver not in ("psycopg", "psycopg2")
    if client.is_async or has_other_driver or isinstance(client, Adapted):
        raise Unusable(CANNOT_JOIN)


def join(client: Client, link: Link) -> None:
    """Makes the link lend its connection to all users of the client. Django's models use it anyway."""
    if isinstance(client.shared, str):
        return
    if not isinstance(link, PlainLink):
        raise Unusable(CANNOT_JOIN)
    if isinstance(link.orm, partial):
        from .session import JoinedSessionLoan

        link.orm = partial(JoinedSessionLoan, **link.orm.keywords)
    else:
        link.orm = JoinedLoan
    link.lends_before_claim, link.first_savepoint = False, "inbox_1"
