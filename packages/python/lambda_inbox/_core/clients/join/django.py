"""Django's models use the message's connection anyway. On a connection proxy, its autocommit and its outermost `atomic` also work as alone."""

from __future__ import annotations

from typing import Any

from ...ground.errors import BoundaryViolation
from ..base import PlainLink, replaced
from ..loan import Commit
from .loan import JoinedLoan


class JoinedDjangoLoan(JoinedLoan):
    def __init__(self, connection: Any, link: PlainLink):
        super().__init__(link)
        self.tx = connection
        # Those of on_commit. They wait for the real COMMIT.
        self._hooks: list[Any] = []

    async def start(self, connection: Any) -> None:
        self.lent = connection
        self.fences.enter_context(replaced(self.tx, on_commit=self._on_commit, run_and_clear_commit_hooks=self._keep_hooks))
        self.fences.enter_context(replaced(self.tx, close=self._check_block, close_if_unusable_or_obsolete=lambda: None))
        self.fences.enter_context(replaced(self.tx, connection=self.new_proxy()))

    async def commit(self, send: Commit, has_hooks: bool = False) -> None:
        self._check_block()
        await super().commit(send, bool(self._hooks))
        if self._hooks:
            self.outer.link.restore()
            self.tx.run_on_commit = self._hooks
            self.tx.run_and_clear_commit_hooks()

    async def end(self) -> None:
        self._check_block()

    def _on_commit(self, *arguments: Any, **options: Any) -> None:
        # Outside of `atomic`, Django would call the hook at once.
        with replaced(self.tx, in_atomic_block=True):
            type(self.tx).on_commit(self.tx, *arguments, **options)
        if not self.tx.in_atomic_block:
            self._keep_hooks()

    def _keep_hooks(self) -> None:
        self._hooks += self.tx.run_on_commit
        self.tx.run_on_commit = []

    def _check_block(self) -> None:
        if self.tx.in_atomic_block or not self.tx.autocommit:
            self.fail(
                BoundaryViolation("the handler has returned or has closed Django's connection within its own transaction: end that first")
            )
