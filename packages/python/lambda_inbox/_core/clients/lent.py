"""The objects that a handler gets in place of a connection. They refuse all use that their loan does not allow."""

from __future__ import annotations

import weakref
from typing import Any

from .loan import Loan

# Proxies from earlier messages that the user's code refers to weakly.
_remembered: list[LentConnection] = []


class Lent:
    """A proxy for a connection during one loan, with the connection's type for `isinstance`."""

    _lender: Any
    _loan: Loan

    def __init__(self, connection: Any, loan: Loan, /, **methods: Any):
        vars(self).update(methods, _lender=connection, _loan=loan)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._lender.__class__

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._lender, name)
        if callable(value):
            self._current_loan().check_open()
        return value

    def __setattr__(self, name: str, value: Any) -> None:
        self._current_loan().check_open()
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
        self._current_loan().check()
        return cursor

    def _current_loan(self) -> Loan:
        return self._loan


class LentConnection(Lent):
    """A proxy for a driver's connection. The user's code may keep it, or its cursors, for later messages on that connection.

    Each message gets a new proxy, so that we can refuse a thread that still has an earlier one. All proxies of a connection are equal,
    so `if tx not in ready` finds a connection that an earlier message has set up."""

    def __init__(self, connection: Any, loan: Loan, /, **methods: Any):
        super().__init__(connection, loan, **methods)
        loan.fences.callback(_keep_weak_references_alive, self)

    def __eq__(self, other: object) -> bool:
        self._current_loan().is_tx_used_as_key = True
        return self._lender is (other._lender if isinstance(other, LentConnection) else other)

    def __hash__(self) -> int:
        self._current_loan().is_tx_used_as_key = True
        return hash(self._lender)

    def _current_loan(self) -> Loan:
        return self._loan.current()


def _keep_weak_references_alive(proxy: LentConnection) -> None:
    """A WeakSet must remember `tx` for as long as its connection is open."""
    if weakref.getweakrefcount(proxy):
        _remembered[:] = [earlier for earlier in _remembered if not _is_closed(earlier._lender)] + [proxy]


def _is_closed(connection: Any) -> bool:
    return bool(connection.closed if hasattr(connection, "closed") else connection.is_closed())
