"""Django's models always use the message's connection. A connection proxy also makes autocommit and the outermost `atomic` work."""

from __future__ import annotations

from functools import partial
from typing import Any

from ...ground.errors import BoundaryViolation
from ..base import PlainLink, replaced
from ..django import postpone_close
from ..loan import Commit
from .loan import JoinedLoan


class JoinedDjangoLoan(JoinedLoan):
    def __init__(self, connection: Any, link: PlainLink):
        super().__init__(link)
        self.tx = connection
        # The on_commit hooks of each of the application's transactions. They run after the real COMMIT.
        self._hooks: list[list[Any]] = []

    async def start(self, connection: Any) -> None:
        self.lent = connection
        self.fences.enter_context(replaced(self.tx, on_commit=self._on_commit, run_and_clear_commit_hooks=self._keep_hooks))
        self.fences.enter_context(replaced(self.tx, close=self._close, close_if_unusable_or_obsolete=partial(postpone_close, self)))
        self.fences.enter_context(replaced(self.tx, connection=self.new_proxy()))

    async def commit(self, send: Commit, has_hooks: bool = False) -> None:
        self._check_block()
        await super().commit(send, bool(self._hooks))
        if self._hooks:
            self.outer.link.restore()
        for hooks in self._hooks:
            self.tx.run_on_commit = hooks
            try:
                self.tx.run_and_clear_commit_hooks()
            except Exception as error:  # noqa: BLE001 - as in Django, a failing hook cancels only the later hooks of its own transaction
                self.hook_errors.append(error)

    async def end(self) -> None:
        await super().end()
        self._check_block()
        if not self.is_committed:
            # Tell a backend such as django-tenants that its SET may have been undone. The link sends the actual ROLLBACK.
            with replaced(self.tx, _rollback=lambda: None):
                self.tx.rollback()

    def _on_commit(self, *arguments: Any, **options: Any) -> None:
        # Outside of `atomic`, Django would call the hook at once.
        with replaced(self.tx, in_atomic_block=True):
            type(self.tx).on_commit(self.tx, *arguments, **options)
        if not self.tx.in_atomic_block:
            self._keep_hooks()

    def _keep_hooks(self) -> None:
        if self.tx.run_on_commit:
            self._hooks.append(self.tx.run_on_commit)
        self.tx.run_on_commit = []

    def _close(self) -> None:
        self._check_block()
        postpone_close(self, is_forced=True)

    def _check_block(self) -> None:
        if self.tx.in_atomic_block or not self.tx.autocommit:
            self.fail(
                BoundaryViolation(
                    "the handler returned or closed Django's connection within its own transaction: commit or roll back first"
                )
            )
