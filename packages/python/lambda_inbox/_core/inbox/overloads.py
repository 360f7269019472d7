"""create_inbox, and the type of `tx` for each client.

A type checker takes the classes of a library that is not installed for Any, which fits all. So we know clients by their methods.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, overload

from .create import Inbox

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from typing import Literal, Protocol, Union

    from sqlalchemy.ext.asyncio import AsyncSession
    from sqlalchemy.orm import Session
    from typing_extensions import TypeVar, Unpack

    from .types import Adapter, AsyncAdapter, InboxOptions

    T = TypeVar("T")
    Tx = TypeVar("Tx")
    T_co = TypeVar("T_co", covariant=True)
    Body = TypeVar("Body", default=Any)

    class _TypeAdapter(Protocol[T_co]):
        def validate_python(self, value: Any, /) -> T_co: ...

    class _Engine(Protocol):
        def dispose(self) -> None: ...

    class _AsyncEngine(Protocol):
        async def dispose(self) -> None: ...

    class _Pool(Protocol[T_co]):
        def getconn(self) -> T_co: ...

    class _AsyncpgPool(Protocol):
        def expire_connections(self) -> object: ...

    class _Commits(Protocol):
        def commit(self) -> None: ...

    class _AsyncCommits(Protocol):
        async def commit(self) -> None: ...

    class _Django(Protocol):
        def close_if_unusable_or_obsolete(self) -> object: ...

    SyncTx = TypeVar("SyncTx", bound=_Commits)
    AsyncTx = TypeVar("AsyncTx", bound=_AsyncCommits)
    DjangoTx = TypeVar("DjangoTx", bound=_Django)

    Schema = Union[type[T], _TypeAdapter[T], Callable[[Any], T], None]
    OrMade = Union[T, Callable[[], T], Callable[[], Awaitable[T]]]
    Sync = Inbox[T, Tx, Literal[False]]
    Async = Inbox[T, Tx, Literal[True]]


@overload
def create_inbox(
    consumer: str, db: _AsyncEngine, *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Async[Body, AsyncSession]: ...
@overload
def create_inbox(consumer: str, db: _Engine, *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]) -> Sync[Body, Session]: ...
@overload
def create_inbox(
    consumer: str, db: OrMade[_AsyncpgPool], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Async[Body, Any]: ...
@overload
def create_inbox(
    consumer: str, db: OrMade[_Pool[Awaitable[T]]], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Async[Body, T]: ...
@overload
def create_inbox(
    consumer: str, db: _Pool[SyncTx] | Callable[[], _Pool[SyncTx]], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Sync[Body, SyncTx]: ...
@overload
def create_inbox(
    consumer: str, db: Callable[[], Awaitable[T]] | AsyncAdapter[T], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Async[Body, T]: ...
@overload
def create_inbox(
    consumer: str, db: Callable[[], AsyncTx], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Async[Body, AsyncTx]: ...
@overload
def create_inbox(
    consumer: str, db: Callable[[], SyncTx], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]
) -> Sync[Body, SyncTx]: ...
@overload
def create_inbox(consumer: str, db: DjangoTx, *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]) -> Sync[Body, DjangoTx]: ...
@overload
def create_inbox(consumer: str, db: Adapter[T], *, schema: Schema[Body] = None, **options: Unpack[InboxOptions]) -> Sync[Body, T]: ...
def create_inbox(consumer: str, db: Any, *, schema: Any = None, **options: Any) -> Any:
    """Makes an inbox that runs each message's transaction. Decorate your handler with its `handler`.

    `consumer` names the function in the inbox's table. Keep it for ever, because keys are stored under it.

    | `db` | the handler's `tx` |
    |---|---|
    | SQLAlchemy's Engine, AsyncEngine, sessionmaker or async_sessionmaker | a Session or AsyncSession; SQLModel's, if that is imported |
    | a pool of psycopg, psycopg2 or asyncpg, or a function that makes one | one of its connections |
    | a function that connects, such as `lambda: psycopg.connect(url)` | that connection, which we keep while it works |
    | Django's `connection` or `connections[alias]` | the same, within `atomic` |
    | an Adapter or AsyncAdapter | what its `transaction` gives |

    Only this one connection is in the transaction. A session that takes a second one, by `binds` or `get_bind`, fails its message. If
    a router of Django chooses another alias, that write commits at once and can happen twice.

    `schema` checks the decoded JSON: a model of pydantic, a TypeAdapter, or a function that returns the body or raises. A message
    that does not fit is poison. inbox/types.py explains the other options.
    """
    return Inbox(consumer, db, schema=schema, **options)
