"""The table of keys: its items, our two requests, and when they are repeated."""

from __future__ import annotations

import random
import re
import sys
import time
from collections.abc import Callable
from typing import Any

from .._core.ground import clock
from .._core.ground.aws import call_all
from .._core.ground.driver import is_a
from .._core.ground.errors import printable
from ._answer import Answer, answer_of
from ._once import once, prepare

SENDS_MAX = 8

# The first wait for an answer, and how long we wait for one after the turn's end, in seconds.
ANSWER, OVERTIME = 2.0, 0.5

CLIENTS = (
    'create_dynamodb_inbox takes boto3.resource("dynamodb") or boto3.client("dynamodb"), even for an `async def` handler. It does not '
    "accept a Table: each write names its own, and LAMBDA_INBOX_DYNAMODB_TABLE names the inbox table"
)


class Turn:
    """What the requests for one message share. No repeat starts after `until`."""

    def __init__(self, seconds: float, is_async: bool):
        self.until, self.is_in_doubt = clock.now() + seconds, False
        self._is_async, self._patience = is_async, ANSWER

    async def insist(self, send: Callable[[], Any], writes: list[Any], is_whole: Callable[[Any], bool] = lambda _: True) -> Answer:
        """Sends until the answer is final, and returns the last one. `is_whole` says whether a response leaves nothing to ask for."""
        for sends in range(1, SENDS_MAX + 1):
            (response,) = await call_all([once(send)], min(clock.now() + self._patience, self.until + OVERTIME), self._is_async)
            if isinstance(response, Exception):
                answer = answer_of(response, writes)
                self._patience *= 2 if isinstance(response, TimeoutError) else 1
                self.is_in_doubt |= answer.kind == "unclear"
                is_final = answer.kind not in ("busy", "unclear")
            else:
                answer, is_final = Answer("done"), is_whole(response)
            if is_final or sends == SENDS_MAX or not await self.pause(sends):
                break
        return answer

    async def pause(self, tries: int) -> bool:
        """Waits for a random time that grows with the tries. Returns whether a repeat may start."""
        seconds = random.uniform(0, min(0.01 * 2**tries, 0.5))
        if clock.now() + seconds >= self.until:
            return False
        if self._is_async:
            await sys.modules["asyncio"].sleep(seconds)
        else:
            time.sleep(seconds)  # noqa: ASYNC251 - no event loop runs
        return clock.now() < self.until


class Table:
    def __init__(self, client: Any, name: object, kept_ms: int):
        if is_a(client, "boto3", "ServiceResource") and hasattr(client, "Table"):
            client = client.meta.client
        if not hasattr(client, "transact_write_items") or is_a(client, "aiobotocore", "AioBaseClient"):
            raise TypeError(CLIENTS)
        if not name or not isinstance(name, str):
            raise TypeError("the inbox table's name is missing: set LAMBDA_INBOX_DYNAMODB_TABLE or the table option")
        prepare(client)
        self.name, self._client, self._kept, self.is_plain = name, client, kept_ms // 1000, _takes_plain_values(client)

    async def read(self, ids: list[str], turn: Turn, found: Callable[[Any], None]) -> Answer:
        """Gives `found` each stored item among at most 100 ids. Keys that stay unprocessed are left to the write's condition."""
        keys = [self._values(id=id) for id in ids]

        def take(response: Any) -> bool:
            nonlocal keys
            for items in response.get("Responses", {}).values():
                for item in items:
                    found(item)
            keys = [key for it in response.get("UnprocessedKeys", {}).values() for key in it["Keys"]]
            return not keys

        return await turn.insist(lambda: self._client.batch_get_item(RequestItems={self.name: {"Keys": keys, "ConsistentRead": True}}), [], take)

    async def write(self, key: dict[str, str], writes: list[Any], turn: Turn) -> Answer:
        """Sends the key and the writes. The key's condition makes a repeat safe."""
        now = int(time.time())
        item = self._values(**key, processed_at=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now)), expires_at=now + self._kept)
        condition = {"ConditionExpression": "attribute_not_exists(id)", "ReturnValuesOnConditionCheckFailure": "ALL_OLD"}
        items = [{"Put": {"TableName": self.name, "Item": item, **condition}}, *writes]
        answer = await turn.insist(lambda: self._client.transact_write_items(TransactItems=items), writes)
        if answer.reason.startswith(("ResourceNotFound", "AccessDenied")):
            tables = sorted({printable(it["TableName"]) for write in items for it in write.values()})
            return answer._replace(reason=f"{answer.reason}, for the tables {', '.join(tables)}")
        if not re.search(r"^the client|^Serialization|Validation\w+$|schema\)|mismatch\)", answer.reason):
            return answer
        takes = "plain values, with Decimal for float, and conditions as text" if self.is_plain else 'typed values, such as {"N": "1"}'
        return answer._replace(reason=f"{answer.reason}; this client takes {takes}")

    def _values(self, **plain: str | int) -> dict[str, Any]:
        return plain if self.is_plain else {name: {"N" if isinstance(it, int) else "S": str(it)} for name, it in plain.items()}


def text_in(item: dict[str, Any], name: str) -> str:
    """An attribute of a stored key. The item of a cancellation has typed values with each client."""
    value = item.get(name)
    value = value.get("S") if isinstance(value, dict) else value
    return value if isinstance(value, str) else ""


def _takes_plain_values(client: Any) -> bool:
    """A resource's client looks like any other, but has a hook that adds the types. We run the hooks without sending anything."""
    key, model = {"id": {"S": "probe"}}, client.meta.service_model.operation_model("GetItem")
    client.meta.events.emit("before-parameter-build.dynamodb.GetItem", params={"TableName": "probe", "Key": key}, model=model, context={})
    return "S" not in key["id"]
