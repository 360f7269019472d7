"""Runs the messages of a batch on Redis."""

from __future__ import annotations

import inspect
import re
import threading
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from typing import Any

from ..batch.report import _text
from ..batch.turns import Turns, Waiting, in_order, is_patient, postpone
from ..ground import clock
from ..ground.deadline import RESERVE, Stopped, _stopped_after, clean_up_after, time_to_clean_up
from ..ground.driver import _finish
from ..ground.errors import real_error
from ..ground.log import Log
from ..key.expiring import name_of
from ..key.fingerprint import agrees
from ..key.key import cause_of_mismatch, idempotency_key
from ..outcome.returned import raise_if_failure
from ..record.messages import Message
from ..record.state import Attempt, hindered
from ..source.item import Permanent, Record
from .store import Store

RedisHandler = Callable[[Record, str], Any]
InSpan = Callable[[Message], AbstractContextManager[object]]

# The time for a coroutine to end after it was cancelled, and for a handler to return after a long call into C, in seconds.
GRACE = 0.1

# The same loop each time, because connections belong to a loop. Each thread has its own.
_thread = threading.local()


@dataclass
class _Claim:
    """One key of the batch. Messages with the same key share it, and only one of them runs."""

    name: str
    idempotency_key: str
    token: str
    # asked, ours, abandoned, succeeded, failed, released, done, busy or foreign.
    state: str = "asked"
    # The message whose handler was started, and what that has raised.
    runner: Message | None = None
    error: BaseException | None = None
    # That of the body for which the key is done, or will be. Earlier releases have stored none.
    fingerprint: str = ""

    def learn(self, answer: str | None, if_ok: str, if_none: str) -> None:
        if answer is None or answer == "ok":
            self.state = if_ok if answer else if_none
        elif re.fullmatch("done:[0-9a-fA-F]*", answer):
            self.state, self.fingerprint = "done", answer.removeprefix("done:")
        else:
            self.state = "busy" if answer.startswith("claim:") else "foreign"

    def is_for_another_body(self, message: Message) -> bool:
        return self.runner is not message and not agrees(message.fingerprint or "", self.fingerprint)

    def attempt_of(self, message: Message) -> Attempt | None:
        """What has happened to a message by the end of its batch. Each reason follows the message's id in the log."""
        if self.runner is message:
            if self.error is not None and isinstance(real_error(self.error), Permanent):
                return Attempt("claimed", self.error)
            if self.error is not None:
                return hindered("aborted", _text(self.error))
            if self.state == "done":
                return Attempt("committed")
            return hindered(
                "unconfirmed", "was handled, but Redis did not confirm that it is marked as done, so it comes back AND MAY RUN AGAIN"
            )
        if self.state == "done":
            return Attempt("known")
        if self.state == "foreign":
            return hindered("aborted", "comes back, because its Redis key holds a value that no inbox wrote")
        return hindered("contended", "comes back, because another delivery has claimed it") if self.state == "busy" or self.runner else None


def _claim_of(consumer: str, message: Message, claims: dict[str, _Claim]) -> _Claim | None:
    if not message.key:
        return None
    name = name_of(consumer, message.key)
    return claims.setdefault(name, _Claim(name, idempotency_key(consumer, message.key), f"claim:{uuid.uuid4()}"))


class RedisBatch:
    """Claims the keys of a batch, and then runs and marks one message after the other."""

    def __init__(
        self,
        consumer: str,
        client: Any,
        messages: list[Message],
        kept: int,
        mismatch: str,
        total: float,
        in_span: InSpan,
        *,
        checks_eviction: bool,
    ):
        by_name: dict[str, _Claim] = {}
        self._claims = {id(it): claim for it in messages if (claim := _claim_of(consumer, it, by_name))}
        self._messages, self._mismatch, self._ends = messages, mismatch, clock.now() + total
        self._in_span = in_span
        self._store = Store(client, _call, kept, self._ends, checks_eviction)
        self._turns = Turns(total, workers=1, is_patient=is_patient(messages, rolls_back=False))

    def run(self, handler: RedisHandler, log: Log) -> str | None:
        """Returns why Redis has left a step without an answer, if it has."""
        claims = list({claim.name: claim for claim in self._claims.values()}.values())
        self._step([], claims)
        self._note_marks()
        postpone(self._messages, log)
        self._run_each(handler, [message for message in self._messages if not message.state.is_done])
        self._step([it for it in claims if it.state in ("succeeded", "failed", "ours", "asked")], [], is_last=True)
        self._note_marks()
        for message in self._messages:
            if (claim := self._claims.get(id(message))) and (attempt := claim.attempt_of(message)):
                message.state.note_attempt(attempt)
        return next(iter(self._store.problems.values()), None)

    def _note_marks(self) -> None:
        for message in self._messages:
            if not (claim := self._claims.get(id(message))) or claim.state != "done":
                continue
            if claim.is_for_another_body(message):
                message.state.note_mismatch(
                    f"the same key was already processed with another body: {cause_of_mismatch(message.key)}", self._mismatch
                )
            else:
                message.state.note_key_found()

    def _run_each(self, handler: RedisHandler, messages: list[Message]) -> None:
        waiting, groups = Waiting(messages, self._can_run), dict[object, list[Message]]()
        last: _Claim | None = None
        for message in in_order(messages):
            waiting.remove(message)
            ahead = groups.get(message.group, []) if message.group is not None else []
            groups[message.group] = [*ahead, message]
            if not self._can_run(message) or not all(self._has_passed(it, "done", "succeeded") for it in ahead):
                continue
            claim, turn = self._claims[id(message)], partial(self._turn, message, waiting.besides(message))
            # A failover may have lost the claim while other handlers ran, or while we waited for another node.
            if (last or self._store.problems) and turn():
                self._step([last] if last and last.state in ("succeeded", "failed") else [], [claim])
            if not (limit := turn()):
                return
            if self._can_run(message) and all(self._has_passed(it, "done") for it in ahead):
                last = claim
                with self._in_span(message):
                    self._attempt(handler, message, claim, limit)
            if not self._has_passed(message, "done", "succeeded"):
                waiting.remove_lane(message)

    def _attempt(self, handler: RedisHandler, message: Message, claim: _Claim, limit: float) -> None:
        claim.runner, claim.fingerprint, claim.state = message, message.fingerprint or "", "succeeded"
        if message.is_ignored:
            return
        self._turns.has_any_started, began = True, clock.now()
        cleanup = time_to_clean_up(self._ends - began - limit - GRACE)
        _, claim.error = _call(partial(handler, message.record, claim.idempotency_key), limit, cleanup, raise_if_failure)
        if isinstance(claim.error, Stopped):
            self._turns.was_any_stopped, claim.state = True, "abandoned"
            # The handler may use our client too.
            self._store.drop_idle_connections()
        elif claim.error is not None:
            claim.state = "failed"
        else:
            self._turns.note_success(clock.now() - began)

    def _step(self, ending: list[_Claim], starting: list[_Claim], is_last: bool = False) -> None:
        """Marks or releases the claims that end, and makes or renews the others."""
        steps = [(it.name, it.token, f"done:{it.fingerprint}" if it.state == "succeeded" else "") for it in ending]
        answers = self._store.ask(steps + [(it.name, it.token, it.token) for it in starting], is_last)
        for it, answer in zip(ending, answers):
            if it.state == "succeeded":
                # The last step tries a mark again.
                it.learn(answer, "done", "succeeded")
            else:
                it.state = "released"
        for it, answer in zip(starting, answers[len(ending) :]):
            it.learn(answer, "ours", "asked")

    def _turn(self, message: Message, waiting: int) -> float | None:
        return self._turns.turn(self._ends - RESERVE - clock.now(), waiting, message.receives)

    def _can_run(self, message: Message) -> bool:
        """If a node has failed, each further success with a key on it could run again."""
        claim = self._claims.get(id(message))
        return claim is not None and claim.state == "ours" and not message.state.is_postponed and self._store.is_usable(claim.name)

    def _has_passed(self, message: Message, *states: str) -> bool:
        """A mismatch that we report goes back to the queue, and holds up its group."""
        claim = self._claims.get(id(message))
        return claim is not None and claim.state in states and not (self._mismatch == "report" and claim.is_for_another_body(message))


def _call(
    function: Callable[[], Any], seconds: float, cleanup: float = GRACE, check: Callable[[Any], None] = lambda _: None
) -> tuple[Any, BaseException | None]:
    """Calls the handler or the client, and awaits the result if it can be awaited. The error is `Stopped` if we have stopped it.
    `check` raises if the result reports a failure."""
    until, result, error, stops = clock.now() + seconds, None, None, list[Stopped]()

    async def call() -> Any:
        value = function()
        return _await(value, until - clock.now(), stops) if inspect.isawaitable(value) else value

    work = call()
    try:
        # The signal repeats, because Python drops an exception that lands in a finalizer.
        with _stopped_after(seconds, GRACE, repeats_in=work, cleanup=cleanup) as stops:
            result = _finish(work)
        if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("the handler returned work that has not run: is an await missing, or does it have a yield?")
        check(result)
    except BaseException as raised:
        # A person's Ctrl-C, or an exit.
        if type(raised) in (KeyboardInterrupt, SystemExit):
            raise
        if stops:
            clean_up_after(raised)
        result, error = None, raised
    # A handler may have caught the exception that stopped it.
    return result, stops[0] if stops else error


def _await(work: Any, seconds: float, stops: list[Stopped]) -> Any:
    import asyncio

    loop = _thread.loop = getattr(_thread, "loop", None) or asyncio.new_event_loop()
    task = asyncio.ensure_future(work, loop=loop)
    timer = clock.call_later(
        loop, seconds, lambda: stops.extend([Stopped(f"it was stopped after {seconds:.1f} s")] if task.cancel() else [])
    )
    try:
        return loop.run_until_complete(task)
    finally:
        timer.cancel()
        # The signal may have ended the loop before the timer ran.
        task.cancel()
