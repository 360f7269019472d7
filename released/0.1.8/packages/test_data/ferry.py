"""Functions that charge a card for each ticket. The message says how the card service responds."""

from typing import Any
from uuid import UUID

from lambda_inbox import InboxMessage, NotDone, create_inbox
from lambda_inbox.connect import connect, connect_async
from psycopg import AsyncConnection, Connection

INSERT = "INSERT INTO ticket VALUES (%s)"
requests: list[str] = []
inbox = create_inbox("ferry", connect)
async_inbox = create_inbox("ferry", connect_async)


def request(kind: str, ticket: Any) -> str:
    requests.append(kind)
    if ticket[kind] == "not done":
        raise NotDone("there is no charge")
    if ticket[kind] == "lost":
        raise RuntimeError("the response was lost")
    return str(ticket[kind])


async def request_async(kind: str, ticket: Any) -> str:
    return request(kind, ticket)


def take_requests(event: object, context: object) -> list[str]:
    taken = requests.copy()
    requests.clear()
    return taken


@inbox.handler
def sell(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    ticket = message.body
    result: str = inbox.once(
        ticket.get("name", "charge"),
        ticket["id"],
        lambda: request("call", ticket),
        check=(lambda: request("check", ticket)) if "check" in ticket else None,
        check_after_seconds=ticket.get("delay", 0),
    )
    tx.execute(INSERT, [result])
    if ticket.get("fails"):
        raise RuntimeError("the printer has no paper")


@async_inbox.handler
async def sell_async(message: InboxMessage[Any], tx: AsyncConnection[Any]) -> None:
    ticket = message.body
    result: str = await async_inbox.once(
        name=ticket.get("name", "charge"),
        id=ticket["id"],
        call=lambda: request_async("call", ticket),
        check=(lambda: request_async("check", ticket)) if "check" in ticket else None,
        check_after_seconds=ticket.get("delay", 0),
    )
    await tx.execute(INSERT, [result])
    if ticket.get("fails"):
        raise RuntimeError("the printer has no paper")


@inbox.handler
def notify(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    def send() -> None:
        request("call", message.body)

    result: str = inbox.once("mail", UUID(int=message.body["id"]), send)
    tx.execute(INSERT, [result])


@async_inbox.handler
async def notify_async(message: InboxMessage[Any], tx: AsyncConnection[Any]) -> None:
    async def send() -> None:
        await request_async("call", message.body)

    result: str = await async_inbox.once("mail", int(message.body["id"]), send)
    await tx.execute(INSERT, [result])
