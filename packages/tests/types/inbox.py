"""Right and wrong calls of create_inbox. If mypy accepts a wrong one, its `type: ignore` fails as unused."""

import logging
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import asyncpg
import psycopg
from aws_lambda_powertools import Logger
from lambda_inbox import BulkError, Claim, InboxMessage, JsonPointer, create_inbox, exactly_once
from lambda_inbox.connect import connect
from psycopg.rows import TupleRow
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from pydantic import BaseModel, TypeAdapter
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from typing_extensions import assert_type

URL, QUEUE = "postgresql://", "arn:aws:sqs:eu-west-1:123456789012:parcels"


class Order(BaseModel):
    id: str


engine, async_engine = create_engine(URL), create_async_engine(URL)
inbox = create_inbox("orders", engine, unwrap=["sns"], key="/id", schema=Order, logger=logging.getLogger())
async_inbox = create_inbox("orders", async_engine, key=JsonPointer("/id"), schema=Order, concurrency=4, logger=Logger())


@inbox.handler
def book(message: InboxMessage[Order], tx: Session) -> None:
    assert_type(message.body.id, str)
    assert_type(inbox.publish(tx, QUEUE, {"order": message.body.id}, group=message.body.id), str)


@inbox.bulk_handler
def book_all(messages: list[InboxMessage[Order]], tx: Session) -> None:
    inbox.publish(tx, QUEUE, messages[0].body.id, caused_by=messages[0])
    BulkError(messages)  # type: ignore[arg-type]
    raise BulkError((message, ValueError("no such order")) for message in messages)


@async_inbox.bulk_handler  # type: ignore[arg-type]
async def takes_one(message: InboxMessage[Order], tx: AsyncSession) -> None: ...


@async_inbox.handler
async def book_async(message: InboxMessage[Order], tx: AsyncSession) -> None:
    assert_type(await async_inbox.publish(tx, QUEUE, "text", delay_seconds=5), str)


# asyncpg and Django have no types of their own.
untyped = create_inbox("orders", asyncpg.create_pool(URL), schema=Order)


@untyped.handler
async def book_untyped(message: InboxMessage[Order], tx: asyncpg.Connection) -> None:
    await untyped.publish(tx, QUEUE, {})
    await untyped.send()


async def callers() -> None:
    assert_type(book({"Records": []}, None), dict[str, Any])
    assert_type(await book_async.run_async({"Records": []}), dict[str, Any])
    inbox.send()
    await async_inbox.send()


# Each client gives `tx` its own type, and each kind of schema gives `body` its own.
def on_psycopg(message: InboxMessage[list[int]], tx: psycopg.Connection[TupleRow]) -> None: ...
async def on_async_psycopg(message: InboxMessage[int], tx: psycopg.AsyncConnection[TupleRow]) -> None: ...
def on_session(message: InboxMessage[Any], tx: Session) -> None: ...
async def on_async_session(message: InboxMessage[Any], tx: AsyncSession) -> None: ...
def on_text(message: InboxMessage[Any], tx: str) -> None: ...
async def on_async_text(message: InboxMessage[Any], tx: str) -> None: ...
async def on_asyncpg(message: InboxMessage[Order], tx: asyncpg.Connection) -> None: ...
def amount_of(body: Any) -> int:
    return int(body["amount"])


class Mine:
    @contextmanager
    def transaction(self) -> Iterator[str]:
        yield "tx"

    def query(self, sql: str, tx: str) -> None: ...


class MyAsync:
    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[str]:
        yield "tx"

    async def query(self, sql: str, tx: str) -> None: ...


pool, async_pool = ConnectionPool(URL), AsyncConnectionPool(URL, open=False)
create_inbox("a", pool, schema=TypeAdapter(list[int])).handler(on_psycopg)
create_inbox("a", lambda: psycopg.connect(URL)).handler(on_psycopg)
create_inbox("a", connect).handler(on_psycopg)
create_inbox("a", async_pool, schema=amount_of).handler(on_async_psycopg)
create_inbox("a", lambda: psycopg.AsyncConnection.connect(URL)).handler(on_async_psycopg)
create_inbox("a", sessionmaker(engine)).handler(on_session)
create_inbox("a", async_sessionmaker(async_engine)).handler(on_async_session)
create_inbox("a", lambda: asyncpg.connect(URL), schema=Order).handler(on_asyncpg)
create_inbox("a", Mine(), json=False).handler(on_text)
create_inbox("a", MyAsync()).handler(on_async_text)

# Another type of `tx`, or of the body.
create_inbox("a", engine).handler(on_psycopg)  # type: ignore[arg-type]
create_inbox("a", pool).handler(on_session)  # type: ignore[arg-type]
create_inbox("a", async_pool).handler(on_async_session)  # type: ignore[arg-type]
create_inbox("a", lambda: psycopg.connect(URL)).handler(on_session)  # type: ignore[arg-type]
create_inbox("a", lambda: psycopg.AsyncConnection.connect(URL)).handler(on_async_session)  # type: ignore[arg-type]
create_inbox("a", sessionmaker(engine)).handler(on_psycopg)  # type: ignore[arg-type]
create_inbox("a", async_sessionmaker(async_engine)).handler(on_async_psycopg)  # type: ignore[arg-type]
create_inbox("a", pool, schema=Order).handler(on_psycopg)  # type: ignore[arg-type]
create_inbox("a", pool, schema=TypeAdapter(list[str])).handler(on_psycopg)  # type: ignore[arg-type]
create_inbox("a", pool, schema=amount_of).handler(on_psycopg)  # type: ignore[arg-type]
inbox.publish(engine, QUEUE, {})  # type: ignore[arg-type]

# With and without asyncio mixed.
create_inbox("a", Mine()).handler(on_async_text)  # type: ignore[arg-type]
create_inbox("a", MyAsync()).handler(on_text)  # type: ignore[arg-type]


async def mixed(tx: Session, async_tx: AsyncSession) -> None:
    await inbox.publish(tx, QUEUE, {})  # type: ignore[misc]
    async_inbox.publish(async_tx, QUEUE, {})  # type: ignore[unused-coroutine]
    inbox.publish(tx, QUEUE, {}, delay=5)  # type: ignore[call-arg]


# Options and clients that do not exist.
create_inbox("a", engine, unwarp=["sns"])  # type: ignore[call-overload]
create_inbox("a", engine, mismatch="ignore")  # type: ignore[call-overload]
create_inbox("a", psycopg.connect(URL))  # type: ignore[call-overload]
create_inbox("a", Session(engine))  # type: ignore[call-overload]
exactly_once("a", print, schema=Order)  # type: ignore[call-arg]


@exactly_once("a", print, key="/id", mismatch="report")
async def with_exactly_once(record: dict[str, Any], claim: Claim) -> None:
    assert_type(claim.idempotency_key, str)
    await claim(AsyncSession(async_engine))
    await claim(await async_engine.connect())
    await claim(async_engine)  # type: ignore[arg-type]


joined = create_inbox("orders", scoped_session(sessionmaker(engine)), schema=Order, join=True, strict=True)


@joined.handler
def place(message: InboxMessage[Order]) -> None:
    assert_type(joined.outside(lambda: message.body.id), str)
    with joined.outside():
        pass
