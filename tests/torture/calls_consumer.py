"""The twin of calls_consumer.rs for Python, with psycopg. Concurrent messages and calls use asyncio."""

import asyncio
import json
import logging
import os
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import Any

import psycopg
from lambda_inbox import InboxMessage, NotDone, create_inbox
from psycopg_pool import AsyncConnectionPool

URL = os.environ["DATABASE_URL"]
SERVICE = os.environ["SERVICE"]
PROVIDER = ("127.0.0.1", int(os.environ["PROVIDER_PORT"]))
HAS_CHECK = "CHECK" in os.environ
CHANGES_PATHS = "PATHS" in os.environ
CHECK_AFTER_SECONDS = int(os.environ["CHECK_AFTER_SECONDS"])
CALLS = ("charge", "invoice", "receipt")
INSERT = """INSERT INTO entry (service, writer, number, account, amount, key, answers)
    VALUES (%s, %s, %s, %s, %s, %s, %s)"""


def report_crash(_: type, error: BaseException, __: TracebackType | None) -> None:
    # An OSError means that the runtime has gone, as it does at the end of a run.
    if not isinstance(error, OSError):
        print(f"panicked: {error!r}", file=sys.stderr)


# Standard error is for the lines that the torture counts.
logging.basicConfig(stream=sys.stdout, format=f"{SERVICE}: %(message)s")
sys.excepthook = report_crash


def parse_answer(answer: bytes, is_json: bool) -> Any:
    """The provider's protocol is described in src/calls/provider.rs."""
    if not answer:
        raise ConnectionError("the provider did not answer")
    if answer in (b"refused", b"none"):
        raise NotDone(answer.decode())
    return json.loads(answer) if is_json else answer.decode()


def ask(request: str, is_json: bool) -> Any:
    with socket.create_connection(PROVIDER) as connection, connection.makefile("rb") as reader:
        connection.sendall(f"{request}\n".encode())
        return parse_answer(reader.read(), is_json)


async def ask_async(request: str, is_json: bool) -> Any:
    reader, writer = await asyncio.open_connection(*PROVIDER)
    try:
        writer.write(f"{request}\n".encode())
        return parse_answer(await reader.read(), is_json)
    finally:
        writer.close()


def call_once(name: str, message: InboxMessage, send: Any) -> Any:
    number = json.loads(message.text)["number"]
    since = int(time.time() * 1000)
    is_json = name != "charge"
    return inbox.once(
        name,
        {"number": number},
        lambda: send(f"make {name} {number} {since}", is_json),
        id=number if name in CALLS else f"{number}/{name}",
        check=(lambda: send(f"find {name} {number}", is_json)) if HAS_CHECK else None,
        check_after_seconds=CHECK_AFTER_SECONDS,
    )


@contextmanager
def entry_of(message: InboxMessage, answers: dict[str, Any]) -> Iterator[list[object]]:
    """Yields the row to insert, and then reports a deadlock or fails if the message says so."""
    payment = json.loads(message.text)
    columns = [payment["number"], payment["account"], payment["amount"]]
    try:
        yield [SERVICE, os.environ["WRITER"], *columns, message.key.id, json.dumps(answers)]
    except psycopg.errors.DeadlockDetected:
        print("handler-deadlocks", file=sys.stderr)
        raise
    if payment["trouble"] and message.receive_count <= 3:
        print(payment["trouble"], file=sys.stderr)
        raise RuntimeError("the handler failed after its call")


def plan_of(message: InboxMessage) -> Any:
    """Returns None for the usual calls. See src/calls/paths.rs."""
    return ask(f"plan {json.loads(message.text)['number']}", is_json=True) if CHANGES_PATHS else None


def pay(message: InboxMessage, tx: psycopg.Connection) -> None:
    plan = plan_of(message)
    answers = {name: call_once(name, message, ask) for name in CALLS if plan is None}
    for step in plan or []:
        for name in step:
            with suppress(Exception):
                answers[name] = call_once(name, message, ask)
                break
    with entry_of(message, answers) as row:
        tx.execute(INSERT, row)


async def pay_async(message: InboxMessage, tx: psycopg.AsyncConnection) -> None:
    answers = {}
    if (plan := plan_of(message)) is None:
        charge = await call_once("charge", message, ask_async)
        documents = await asyncio.gather(*(call_once(name, message, ask_async) for name in CALLS[1:]))
        answers = dict(zip(CALLS, [charge, *documents]))
    for step in plan or []:
        for name in step:
            with suppress(Exception):
                answers[name] = await call_once(name, message, ask_async)
                break
    with entry_of(message, answers) as row:
        await tx.execute(INSERT, row)


if os.environ["SETUP"].endswith("two"):
    pool = AsyncConnectionPool(URL, min_size=0, max_size=3, open=False)
    inbox = create_inbox(SERVICE, pool, concurrency=2)
    handler = inbox.handler(pay_async)
else:
    inbox = create_inbox(SERVICE, lambda: psycopg.connect(URL))
    handler = inbox.handler(pay)
