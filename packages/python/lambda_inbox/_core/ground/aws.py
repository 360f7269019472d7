"""Calls AWS through clients of boto3, and stops waiting at a deadline."""

from __future__ import annotations

import inspect
import threading
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from typing import Any

from . import clock
from .address import Address

# How many entries SQS and SNS take in one request.
ENTRIES_MAX = 10

# How many requests run at once. A batch may have 10,000 messages.
REQUESTS_MAX = 8

# How long AWS may delay the response, and what we keep of the function's time for that response, in seconds.
WAIT_MAX = 2.0
RESPONSE = 0.2

# Most often the function is in a private network without an endpoint. Then nothing refuses, and nothing answers.
NO_WAY = "AWS does not answer; does the function's network have an endpoint for SQS or SNS?"

# Nothing stops a call of boto3, which may go on for minutes after we have stopped waiting. Lambda allows 1,024 threads.
_threads = threading.Semaphore(64)


@cache
def client_of(service: str, region: str) -> Any:
    """A client of our own. Lambda's runtime has boto3. By default it would wait a minute for a service that it cannot reach."""
    try:
        import boto3
        from botocore.config import Config
    except ImportError:
        raise RuntimeError(f"calling {service} needs boto3, which Lambda provides; elsewhere run `pip install boto3`") from None
    return boto3.client(service, region, config=Config(connect_timeout=WAIT_MAX, read_timeout=5, retries={"total_max_attempts": 2}))


def preload_service(service: str) -> None:
    """Makes boto3 load and cache the description of a service, which is most of the work of creating a client.

    An unsigned client reads no credentials. With SnapStart, reading them would send a request and leave them in the snapshot.
    """
    import boto3
    from botocore import UNSIGNED
    from botocore.config import Config

    had_session = boto3.DEFAULT_SESSION is not None
    boto3.client(service, config=Config(signature_version=UNSIGNED))
    if not had_session:
        # The application may still set AWS_CONFIG_FILE. botocore has no public way to make a session read that file again.
        session = boto3.DEFAULT_SESSION._session
        session._config = session._profile_map = None


def deadline(ends: float | None, reserve: float = 0) -> float:
    """Until when we wait for AWS. The function's time is up at `ends`, and `reserve` is for what follows the calls."""
    latest = clock.now() + WAIT_MAX
    return latest if ends is None else min(latest, ends - RESPONSE - reserve)


def url_of(client: Any, queue: Address) -> str:
    """SQS reads the account and the name from it. The request goes to the client's own endpoint."""
    return f"{client.meta.endpoint_url.rstrip('/')}/{queue.account}/{queue.name}"


async def call_all(calls: Sequence[Callable[[], Any]], until: float, is_async: bool) -> list[Any]:
    """The response or the exception of each call. They run in threads, because boto3 blocks."""
    answers: list[Any] = [TimeoutError(NO_WAY)] * len(calls)
    waiting = deque(enumerate(calls))

    def work() -> None:
        with suppress(IndexError):
            while clock.now() < until:
                place, call = waiting.popleft()
                answers[place] = _answer(call)
        _threads.release()

    def wait() -> None:
        threads = [threading.Thread(target=work, daemon=True) for _ in calls[:REQUESTS_MAX] if _threads.acquire(blocking=False)]
        for thread in threads:
            thread.start()
        for thread in threads:
            clock.wait_for_thread(thread, until - clock.now())

    if is_async:
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        # Handlers that hang may hold all threads of the loop's own executor.
        executor = ThreadPoolExecutor(1)
        waited = asyncio.wrap_future(executor.submit(wait))
        executor.shutdown(wait=False)
        await waited
    else:
        wait()
    return [await _awaited(answer, until) if inspect.isawaitable(answer) else answer for answer in answers.copy()]


def _answer(call: Callable[[], Any]) -> Any:
    try:
        return call()
    except Exception as error:  # noqa: BLE001 - the caller reads it
        return error


async def _awaited(answer: Any, until: float) -> Any:
    """A client of aioboto3 returns a coroutine."""
    import asyncio

    try:
        return await clock.wait_for(answer, until - clock.now())
    except asyncio.TimeoutError:
        return TimeoutError(NO_WAY)
    except Exception as error:  # noqa: BLE001 - the caller reads it
        return error


def response_of(error: Exception) -> tuple[int, str]:
    """The HTTP status and AWS's code, if AWS has answered."""
    response = getattr(error, "response", None)
    if not isinstance(response, dict):
        return 0, ""
    return response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0), response.get("Error", {}).get("Code") or ""


def text_of(error: Exception) -> str:
    """Keeps only the first line, because the others may quote values."""
    return str(error).partition("\n")[0] or type(error).__name__
