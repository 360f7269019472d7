"""Opens a connection of our own, with the driver that the user has."""

from __future__ import annotations

import asyncio
import importlib
import os
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from typing import Any

from .url import read_url, without
from .variables import CONNECT_SECONDS, why_not_connected, with_tls

# Runs SQL. If it is one statement that begins with SELECT, WITH, TABLE or VALUES, returns the rows.
Run = Callable[[str], list[dict[str, Any]]]


@contextmanager
def connect(given: str | None) -> Iterator[Run]:
    """Without a URL it takes DATABASE_URL."""
    url = _checked(given)
    with ExitStack() as cleanups:
        if re.search("[?&]sslmode=[^&]", url):
            yield _open(opener(cleanups), url)
        else:
            # The drivers verify nothing by default, so a URL without a mode follows the rules of `lambda_inbox.connect`.
            yield _open(opener(cleanups), with_tls(url), is_first=False)


def _open(open_url: Callable[[str], Run], url: str, is_first: bool = True) -> Run:
    """The driver's own reading of a mode comes first, because a URL that connects that way must keep its meaning."""
    try:
        return open_url(url)
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        reason = why_not_connected(error, url)
    # If the driver has no authorities, it gets those that a function has. If it has some and refuses the server, that stands.
    if is_first and ("root certificate file" in reason or "sslrootcert=system" in url):
        return _open(open_url, with_tls(url), is_first=False)
    raise RuntimeError(reason)


def opener(cleanups: ExitStack) -> Callable[[str], Run]:
    """A function that connects to a URL with the first driver that is installed. `cleanups` closes the connection."""
    for name, open_with in ("psycopg", _with_cursor), ("psycopg2", _with_cursor), ("asyncpg", _with_loop):
        with suppress(ImportError):
            return partial(open_with, importlib.import_module(name), cleanups=cleanups)
    raise RuntimeError(
        'no driver was found: run `pip install "psycopg[binary]"`, or '
        '`python -m lambda_inbox migrate --print | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`'
    )


def first_line(error: Exception) -> str:
    return str(error).partition("\n")[0] or type(error).__name__


def _checked(given: str | None) -> str:
    if given is not None:
        return read_url(given if isinstance(given, str) else "", "the URL")
    if not os.environ.get("DATABASE_URL", "").strip():
        raise RuntimeError("set DATABASE_URL to a URL like postgres://owner:password@localhost/shop")
    return read_url(os.environ["DATABASE_URL"])


def _is_question(sql: str) -> bool:
    return bool(re.match(r"(?i)\s*(select|with|table|values)\b", sql))


def _with_cursor(driver: Any, url: str, cleanups: ExitStack) -> Run:
    connection = cleanups.enter_context(closing(driver.connect(url, connect_timeout=CONNECT_SECONDS)))
    connection.autocommit = True
    if hasattr(connection, "prepare_threshold"):
        # Behind a pooler, the name of a prepared statement can lead to another client's statement.
        connection.prepare_threshold = None
    cursor = connection.cursor()

    def run(sql: str) -> list[dict[str, Any]]:
        cursor.execute(sql)
        names = [column.name for column in cursor.description or []]
        return [dict(zip(names, row)) for row in cursor.fetchall()] if _is_question(sql) else []

    return run


def _with_loop(driver: Any, url: str, cleanups: ExitStack) -> Run:
    # The loop has a thread of its own, because the caller's thread may be running one.
    loop = cleanups.enter_context(closing(asyncio.new_event_loop()))
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    cleanups.callback(thread.join)
    cleanups.callback(loop.call_soon_threadsafe, loop.stop)

    def wait(steps: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(steps, loop).result()

    # asyncpg would send libpq's parameter to the server, which refuses it.
    url = without(url, ["connect_timeout"])
    # Behind a pooler, a prepared statement would stay in somebody else's session.
    connection = wait(driver.connect(url, timeout=CONNECT_SECONDS, statement_cache_size=0))
    cleanups.callback(lambda: wait(connection.close(timeout=CONNECT_SECONDS)))

    def run(sql: str) -> list[dict[str, Any]]:
        if _is_question(sql):
            return [dict(row) for row in wait(connection.fetch(sql))]
        wait(connection.execute(sql))
        return []

    return run
