"""Lends a connection to one handler. The next handler may get the same connection, so all that this one has got ends with its loan."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, ExitStack, nullcontext
from typing import Any, NoReturn

from ..ground.errors import BoundaryViolation

# Sends the proof and the COMMIT. It takes whether hooks run afterwards, because the next claim must not go with it then.
Commit = Callable[[bool], Awaitable[None]]


class Loan:
    """An ORM has a subclass, which runs the ORM's own transaction on the connection."""

    # What the handler gets.
    tx: Any = None
    # Why we have refused a call of the handler. It may have caught that error.
    violation: BaseException | None = None
    is_over = False

    def __init__(self, is_idle: Callable[[], bool]):
        self._is_idle = is_idle
        # Takes back what the link has changed on the connection for this loan.
        self.fences = ExitStack()

    async def start(self, connection: Any) -> None:
        self.tx = connection

    def handles(self) -> list[Any]:
        """The objects through which a task can use the transaction, besides the driver's connection."""
        return [self.tx]

    def guarded(self) -> AbstractContextManager[None]:
        """Keeps the handler from ending the ORM's transaction."""
        return nullcontext()

    async def flush(self) -> None:
        """Writes what the ORM has kept back. Raises if the ORM knows that the transaction cannot commit."""

    async def commit(self, send: Commit) -> None:
        await send(False)

    async def end(self) -> None:
        """Rolls the ORM's transaction back, if it is still open."""

    def revoke(self) -> bool:
        """Refuses each further query. Returns whether the loan has lasted until now."""
        was_over, self.is_over = self.is_over, True
        self.fences.close()
        return not was_over

    def check(self) -> None:
        """Runs before each query. After the handler's own COMMIT or ROLLBACK, that query could commit without the key."""
        if self.is_over:
            raise BoundaryViolation.late()
        if self._is_idle():
            self.refuse()

    def connect(self, key: Any = None) -> Any:
        """With `join`: what the client's pool hands out during this loan."""
        raise NotImplementedError

    def has_commits(self) -> bool:
        """With `join`: whether the handler has committed a transaction of its own."""
        return False

    def fail(self, violation: BoundaryViolation) -> NoReturn:
        """The message fails even if the handler catches the error."""
        self.violation = self.violation or violation
        raise violation

    def refuse(self, *_: Any, **__: Any) -> Any:
        self.violation = BoundaryViolation.ended()
        raise self.violation


class Lent:
    """Stands for a connection during one loan, and has its type for `isinstance`."""

    _lender: Any
    _loan: Loan

    def __init__(self, connection: Any, loan: Loan, /, **methods: Any):
        vars(self).update(methods, _lender=connection, _loan=loan)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._lender.__class__

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._lender, name)
        if self._loan.is_over and callable(value):
            raise BoundaryViolation.late()
        return value

    def __setattr__(self, name: str, value: Any) -> None:
        if self._loan.is_over:
            raise BoundaryViolation.late()
        setattr(self._lender, name, value)

    def __repr__(self) -> str:
        return repr(self._lender)

    def __enter__(self, *_: object) -> Any:
        """The end of the block would commit."""
        self._loan.refuse()

    __exit__ = __aenter__ = __aexit__ = __enter__

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        cursor = self._lender.cursor(*arguments, **options)
        # A cursor belongs to the loan during which it was made, so we check afterwards.
        self._loan.check()
        return cursor
