"""Notices when a call of `once`, or its check, writes in the message's transaction. A retry would skip the call, and so lose that write.

A write belongs to the calls around the code that makes it. For SQLAlchemy that is the code that changes an object, whoever flushes it."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import cache, wraps
from typing import Any

from ..ground.driver import is_a
from ..ground.patches import patch_session_changes
from ..ground.statement import write_of
from ..ground.threads import current_calls, current_scope, within_calls


class CallWrites:
    """The writes of one call, including those of a task or thread that it leaves running until its handler ends."""

    # The first write, such as "UPDATE stock".
    first: str | None = None
    # Runs before that write is sent, if the call or its check is still running.
    on_first: Callable[[], None] | None = None

    def __init__(self, run: Any):
        # The run refers to its calls, and a reference cycle would keep the batch in memory.
        self.run = weakref.ref(run)
        if is_a(run.shared, "sqlalchemy", "Engine") or hasattr(run.loan.tx, "identity_map"):
            _watch_sessions()


def note_write(write: str | None, is_in_transaction: Callable[[Any], bool]) -> None:
    for call in current_calls():
        if write and not call.first and (run := call.run()) and not run.is_over and is_in_transaction(run):
            call.first = write
            if record := call.on_first:
                record()


def note_query(driver: Any, sql: str) -> None:
    if current_calls():
        note_write(write_of(sql), lambda run: run.driver is driver)


def _note_change(verb: str, session: Any, model: type) -> None:
    def is_in_transaction(run: Any) -> bool:
        if session is getattr(run.loan.tx, "sync_session", run.loan.tx):
            return True
        # A session without a bind raises, and so does Flask's outside of its context.
        with suppress(Exception):
            return bool(run.joins and session.get_bind(model).engine.pool is run.shared.pool and current_scope() is run)
        return False

    note_write(f"{verb} {getattr(model, '__tablename__', model.__name__)}", is_in_transaction)


@cache
def _watch_sessions() -> None:
    def wrap_change(usual_change: Any) -> Any:
        def change(state: Any, *arguments: Any, **options: Any) -> Any:
            if current_calls() and state.session:
                _note_change("UPDATE", state.session, state.class_)
            return usual_change(state, *arguments, **options)

        return change

    def wrap_delete(usual_delete: Any) -> Any:
        @wraps(usual_delete)
        def delete(session: Any, instance: Any) -> None:
            _note_change("DELETE", session, type(instance))
            usual_delete(session, instance)

        return delete

    patch_session_changes(lambda session, added: _note_change("INSERT", session, type(added)), wrap_change, wrap_delete, within_calls(()))
