"""The method `Inbox.once`, and the type parameters that select its overloads."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar, overload

T = TypeVar("T")
R = TypeVar("R")
Body = TypeVar("Body")
Tx = TypeVar("Tx")
# Only a client without types, such as asyncpg, fits the overloads with None.
IsAsync = TypeVar("IsAsync", Literal[True], Literal[False], None)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine
    from uuid import UUID

    import typing_extensions

    from ..clients.base import Client
    from ..settings import Settings

    # What a call may return: `str` or `object`. Because of the default, a user's subclass of `Inbox` only needs to support strings.
    Results = typing_extensions.TypeVar("Results", default=str)
else:
    # A type parameter cannot have a default before Python 3.13, so `Inbox` has only three at runtime.
    Results = str


class OnceMixin(Generic[Body, Tx, IsAsync, R]):
    _settings: Settings
    _client: Client

    @overload
    def once(
        self: OnceMixin[Body, Tx, None, str],
        name: str,
        id: str | int | UUID,
        call: Callable[[], Awaitable[str | None] | str | None],
        *,
        check: Callable[[], Awaitable[str] | str] | None = None,
        check_after_seconds: float = 120,
    ) -> Any: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[False], str],
        name: str,
        id: str | int | UUID,
        call: Callable[[], str | None],
        *,
        check: Callable[[], str] | None = None,
        check_after_seconds: float = 120,
    ) -> str: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[True], str],
        name: str,
        id: str | int | UUID,
        call: Callable[[], Awaitable[str | None] | str | None],
        *,
        check: Callable[[], Awaitable[str] | str] | None = None,
        check_after_seconds: float = 120,
    ) -> Coroutine[Any, Any, str]: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, None, object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], Awaitable[str | int | UUID | None] | str | int | UUID | None],
        *,
        check: Callable[[], Awaitable[str | int | UUID] | str | int | UUID] | None = None,
        check_after_seconds: float = 120,
    ) -> Any: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[False], object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], str | int | UUID | None],
        *,
        check: Callable[[], str | int | UUID] | None = None,
        check_after_seconds: float = 120,
    ) -> str: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[True], object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], Awaitable[str | int | UUID | None] | str | int | UUID | None],
        *,
        check: Callable[[], Awaitable[str | int | UUID] | str | int | UUID] | None = None,
        check_after_seconds: float = 120,
    ) -> Coroutine[Any, Any, str]: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, None, object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], object],
        *,
        check: Callable[[], object] | None = None,
        check_after_seconds: float = 120,
        json: Literal[True],
    ) -> Any: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[False], object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], T],
        *,
        check: Callable[[], T] | None = None,
        check_after_seconds: float = 120,
        json: Literal[True],
    ) -> T: ...
    @overload
    def once(
        self: OnceMixin[Body, Tx, Literal[True], object],
        name: str,
        id: str | int | UUID,
        call: Callable[[], Awaitable[T]],
        *,
        check: Callable[[], Awaitable[T]] | None = None,
        check_after_seconds: float = 120,
        json: Literal[True],
    ) -> Coroutine[Any, Any, T]: ...
    def once(
        self, name: str, id: str | int | UUID, call: Any, *, check: Any = None, check_after_seconds: float = 120, json: bool = False
    ) -> Any:
        """Calls a service that has no idempotency keys, such as a payment or email API, and never repeats that call silently.

        `once` commits a record of the attempt on a second connection, runs `call`, and commits its result. If this consumer has already
        made the call with this name and ID, it returns the stored result instead. Use it in a `handler`, and await it in an `async def`.
        A pool needs more connections than the inbox's `concurrency`.

        Disable the service client's own retries, and give it a timeout. Put that timeout inside `call`, because cancelling `once` does not
        cancel a call that has started. If a call's thread is still running when the function must respond, the process exits.

        If `once` postpones the call, for lack of time or of a connection or because an earlier attempt may still be running, the message
        is retried even if you catch the error. In an `async def`, a failed `once` raises only after the handler's other calls have ended.

        Args:
            name: What the call does, such as "charge". It is stored, so do not change it.
            id: Identifies the effect, such as a payment attempt. Do not use the message's ID, which changes in a redrive.
            call: A function such as `lambda: cards.charge(order)`. It returns up to 256 KiB of text, an integer, a UUID or None. After
                `NotDone`, the message fails and its next delivery calls again. After any other error, the outcome is unknown.
            check: Finds out an unknown outcome. It returns the result if the service has acted, and raises `NotDone` if it has not.
                Without it, such a message fails permanently until you resolve the call with `inboxctl calls`.
            check_after_seconds: How long an attempt may still be running, during which its message is only retried. It must exceed the
                client's timeout plus the lag of the search that `check` uses. Defaults to 120.
            json: Lets `call` and `check` return any JSON value, as in `inbox.once("report", loan.id, buy_report, json=True)["score"]`.
                Every run gets a decoded copy, so a tuple becomes a list. A `check` that returns None, False, [] or {} is an error.

        Returns:
            The stored result. Without `json`, it is a string, which is empty if the call returned None or something that cannot be stored.
            With `json`, a value that cannot be stored is returned with a warning, and a later run fails permanently.
        """
        from ..postgres.once import once

        return once(self._settings, self._client, name, id, call, check, check_after_seconds, json)
