"""The type that create_inbox returns. It exists only for type checkers, so that a patch of `Inbox.once` applies to every inbox."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal, overload

from .create import Body, Inbox, IsAsync, T, Tx

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine
    from uuid import UUID

    class TypedInbox(Inbox[Body, Tx, IsAsync]):
        """What `create_inbox` returns. It is a subtype, so that your own subclass of `Inbox` need not support typed results."""

        @overload
        def once(
            self: Inbox[Body, Tx, None],
            name: str,
            id: str | int | UUID,
            call: Callable[[], Awaitable[str | int | UUID | None] | str | int | UUID | None],
            *,
            check: Callable[[], Awaitable[str | int | UUID] | str | int | UUID] | None = None,
            check_after_seconds: float = 120,
        ) -> Any: ...
        @overload
        def once(
            self: Inbox[Body, Tx, Literal[False]],
            name: str,
            id: str | int | UUID,
            call: Callable[[], str | int | UUID | None],
            *,
            check: Callable[[], str | int | UUID] | None = None,
            check_after_seconds: float = 120,
        ) -> str: ...
        @overload
        def once(
            self: Inbox[Body, Tx, Literal[True]],
            name: str,
            id: str | int | UUID,
            call: Callable[[], Awaitable[str | int | UUID | None] | str | int | UUID | None],
            *,
            check: Callable[[], Awaitable[str | int | UUID] | str | int | UUID] | None = None,
            check_after_seconds: float = 120,
        ) -> Coroutine[Any, Any, str]: ...
        @overload
        def once(
            self: Inbox[Body, Tx, None],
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
            self: Inbox[Body, Tx, Literal[False]],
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
            self: Inbox[Body, Tx, Literal[True]],
            name: str,
            id: str | int | UUID,
            call: Callable[[], Awaitable[T]],
            *,
            check: Callable[[], Awaitable[T]] | None = None,
            check_after_seconds: float = 120,
            json: Literal[True],
        ) -> Coroutine[Any, Any, T]: ...
        def once(self, *arguments: Any, **options: Any) -> Any: ...

else:
    TypedInbox = Inbox
