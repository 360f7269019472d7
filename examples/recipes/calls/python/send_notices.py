import asyncio
from functools import partial

from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect_async
from provider import post
from psycopg import AsyncConnection
from pydantic import BaseModel


class Notice(BaseModel):
    id: str
    text: str
    user_ids: set[str]


inbox = create_inbox("notices", connect_async, schema=Notice, key="/id")


@inbox.handler
async def handler(message: InboxMessage[Notice], tx: AsyncConnection) -> None:
    notice = message.body
    # to_thread may have only five threads, so use an asynchronous client for more concurrent calls.
    limit = asyncio.Semaphore(4)

    async def notify(user_id: str) -> None:
        reference = f"{notice.id}/{user_id}"
        request = {"reference": reference, "to": user_id, "text": notice.text}
        async with limit:
            call = partial(asyncio.to_thread, post, "/notices", request)
            await inbox.once("notice", request, call, id=reference, independent=True, result=False)

    for result in await asyncio.gather(*map(notify, notice.user_ids), return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
    await tx.execute("INSERT INTO sent_notice VALUES (%s)", [notice.id])
