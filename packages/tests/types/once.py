"""Right and wrong calls of `once`. If mypy accepts a wrong one, its `type: ignore` fails as unused."""

import asyncio
import uuid
from typing import Any, Literal, TypedDict, TypeVar

import asyncpg
from lambda_inbox import Inbox, NotDone, create_inbox
from lambda_inbox.connect import connect, connect_async
from typing_extensions import assert_type

inbox = create_inbox("orders", connect)
async_inbox = create_inbox("orders", connect_async)
untyped = create_inbox("orders", asyncpg.create_pool("postgresql://"))


class Payment(TypedDict):
    amount: int


def send() -> None: ...
def find() -> str:
    raise NotDone("the order has no charge")


async def send_async() -> None: ...
async def find_async() -> str:
    raise NotDone


async def scores() -> list[int]:
    return [1]


IsAsync = TypeVar("IsAsync", Literal[True], Literal[False], None)


class FakeForAnyClient(Inbox[Any, Any, IsAsync]):
    def once(self, name: str, request: object, call: Any, **options: Any) -> Any:
        return call()


plain: Inbox[Any, Any, Literal[False]] = inbox


async def calls() -> None:
    assert_type(inbox.once("mail", {}, send), None)
    assert_type(inbox.once("charge", Payment(amount=7), find, id=uuid.uuid4(), check=find, check_after_seconds=0.5), str)
    assert_type(await async_inbox.once("mail", [7], send_async, check=find_async), None)
    assert_type(await async_inbox.once("mail", [7], lambda: asyncio.to_thread(send), check=lambda: ""), None)
    assert_type(inbox.once("invoice", {}, uuid.uuid4, id=7, shared=True, result=False), None)
    assert_type(await async_inbox.once("scores", {}, scores, check=find_async, result=False), None)
    assert_type(plain.once("scores", {"year": 7}, lambda: [1], check=lambda: [2]), list[int])
    assert_type(await async_inbox.once("scores", {"year": 7}, scores, check=scores, json=True), list[int])
    assert_type(await async_inbox.once("scores", {"year": 7}, lambda: scores()), list[int])
    await untyped.once("mail", {}, send_async)

    inbox.once("mail", "7", send)  # type: ignore[call-overload]
    inbox.once("mail", {}, send, id=None)  # type: ignore[call-overload]
    inbox.once("mail", {}, find())  # type: ignore[call-overload]
    inbox.once("mail", {}, send_async)  # type: ignore[unused-coroutine]
    await inbox.once("mail", {}, send)  # type: ignore[misc]
    async_inbox.once("mail", {}, send_async)  # type: ignore[unused-coroutine]
