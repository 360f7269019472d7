"""Functions of create_inbox on SQLAlchemy and with asyncio. Each handler also rolls a nested transaction back."""

from contextlib import suppress
from typing import Any

from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect, connect_async
from market import Order, check, order
from psycopg import AsyncConnection
from sqlalchemy import create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column


class Base(DeclarativeBase):
    pass


class Booking(Base):
    __tablename__ = "booking"
    what: Mapped[str] = mapped_column(primary_key=True)


class Undo(Exception):
    pass


@create_inbox("payments", create_engine("postgresql+psycopg://", creator=lambda: connect()), schema=order).handler
def on_sqlalchemy(message: InboxMessage[Order], tx: Session) -> None:
    with suppress(Undo), tx.begin_nested():
        tx.add(Booking(what="undone"))
        tx.flush()
        raise Undo
    # The inbox flushes it.
    tx.add(Booking(what=message.body.id))
    check(message)


@create_inbox("payments", connect_async, schema=order, concurrency=2).handler
async def on_asyncio(message: InboxMessage[Order], tx: AsyncConnection[Any]) -> None:
    await tx.execute("INSERT INTO booking VALUES (%s)", [message.body.id])
    with suppress(Undo):
        async with tx.transaction():
            await tx.execute("INSERT INTO booking VALUES ('undone')")
            raise Undo
    check(message)
