"""The inbox on Redis. We claim a message's key, run its handler, and then mark the key as done or release it."""

from __future__ import annotations

import inspect
import re
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial, wraps
from logging import ERROR, INFO, WARNING
from typing import TYPE_CHECKING, Any, Literal

from ..batch.invocation import OUTSIDE_OF_LAMBDA, RESERVE, end_process
from ..batch.report import _count, _text, _warn_of_nil, warn_of_lasting_id
from ..batch.response import Function
from ..batch.turns import HELD, Turns, Waiting, hold, in_order, is_patient
from ..ground.deadline import Stopped, _stopped_after, clean_up_after, time_to_clean_up
from ..ground.driver import _finish
from ..ground.errors import printable
from ..ground.log import Log, log, log_of
from ..key.expiring import kept_ms, name_of
from ..key.fingerprint import agrees
from ..key.key import cause_of_mismatch, check_consumer, idempotency_key
from ..record.messages import Message, read_event
from ..record.reading import Envelope, reading_of
from ..settings import mismatch_of, warn_of_variables
from ..source.item import Record
from .store import Store

if TYPE_CHECKING:
    from ..key.strategy import KeyOption

RedisHandler = Callable[[Record, str], Any]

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
    # The message whose handler was started.
    runner: Message | None = None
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


_Batch = list[tuple[Message, "_Claim | None"]]


def once_on_redis(
    consumer: str,
    client: Any,
    *,
    key: KeyOption | None = None,
    attribute: str | None = None,
    unwrap: Sequence[Envelope] = (),
    may_differ: Sequence[str] = (),
    handles_s3_test_events: bool | None = None,
    mismatch: Literal["report", "skip"] | None = None,
    retention: str | None = None,
) -> Callable[[RedisHandler], Function]:
    """Turns a handler of one message into a Lambda function for SQS, with the inbox on Redis or Valkey.

    A message that is done never runs again while its key is kept, and two handlers never run for it at once. After a crash between the
    effect and the mark in Redis, the message runs again. If the effect is in Postgres, use `exactly_once` instead.

    The handler gets the record and an idempotency key for the services that it calls: a UUID that depends only on `consumer` and the
    message's key, and is the same in Rust and Node. If it raises, the message comes back. It may be an `async def`, and must finish
    all its work before it returns. Messages run one after the other, and each is marked before the next starts.

    A message starts only if it is likely to finish; the guide "Time" has the rule. A handler that takes too long is stopped, and keeps its
    claim until the function's timeout. A thread or task that it has started goes on, perhaps beside the next delivery. If Redis cannot be
    used and no message is done, on Lambda the process ends, so that the next one has new connections.

    `client` is from redis-py or valkey-py, also for a cluster or for asyncio. `retention` says how long a key is kept, such as "14d" or
    "1d 12h"; we add 12 hours. The default is LAMBDA_INBOX_RETENTION, or else "14d". The other options are as in `exactly_once`. So by
    default a known key with another body is acknowledged with a warning.
    """
    check_consumer(consumer)
    if not hasattr(client, "pipeline"):
        raise TypeError("once_on_redis takes a name, and a client of redis-py or valkey-py")
    policy = mismatch_of(mismatch)
    reports, kept = policy == "report", kept_ms(retention)
    reading = reading_of(
        key=key, attribute=attribute, unwrap=unwrap, may_differ=may_differ, handles_s3_test_events=handles_s3_test_events, mismatch=policy
    )
    # The user's own code makes the client from REDIS_URL.
    warn_of_variables(["RETENTION", "MISMATCH_POLICY", "REDIS_URL"], log_of(consumer))

    def decorate(handler: RedisHandler) -> Function:
        @wraps(handler)
        def function(event: dict[str, Any], context: Any) -> dict[str, Any]:
            messages, is_whole = read_event(event, reading)
            if is_whole:
                raise TypeError("the inbox on Redis takes only events of SQS; other sources need exactly_once and Postgres")
            total = context.get_remaining_time_in_millis() / 1000 if context else OUTSIDE_OF_LAMBDA
            _warn_of_nil(consumer, messages)
            claims: dict[str, _Claim] = {}
            batch = [(message, _claim_of(consumer, message, claims)) for message in messages]
            ends = time.monotonic() + total
            store = Store(client, _call, kept, ends)
            _Run(store, batch, reports, total, ends).run(handler, log_of(consumer))
            problem = next(iter(store.problems.values()), None)

            for message, claim in batch:
                message.done = _has_passed(message, claim, ("done",), reports)
                message.outcome, level, text = _explain(message, claim)
                if text:
                    log.log(level, "%s, message %s %s", consumer, printable(message.record["messageId"]), text)
                if message.outcome == "duplicates":
                    warn_of_lasting_id(message, log_of(consumer))
                # The command `invoke` has it.
                if hasattr(context, "print_outcome"):
                    context.print_outcome(message.record["messageId"], message.outcome)
            if problem:
                log.error("%s cannot use Redis: %s", consumer, problem)
            weak = ["weak_ids" for message in messages if message.key and message.key.is_weak]
            outcomes = ["mismatches" if message.outcome == "mismatch" else message.outcome for message in messages]
            _count(consumer, outcomes + weak + (["outages"] if problem else []))
            if problem and not any(message.done for message in messages):
                end_process(log_of(consumer), "ends, and the whole batch comes again; what is done will be skipped")
            failed = dict.fromkeys(message.record["messageId"] for message in messages if not message.done)
            return {"batchItemFailures": [{"itemIdentifier": id} for id in failed]}

        return function

    return decorate


def _claim_of(consumer: str, message: Message, claims: dict[str, _Claim]) -> _Claim | None:
    if not message.key:
        return None
    name = name_of(consumer, message.key)
    return claims.setdefault(name, _Claim(name, idempotency_key(consumer, message.key), f"claim:{uuid.uuid4()}"))


def _has_passed(message: Message, claim: _Claim | None, states: tuple[str, ...], reports: bool) -> bool:
    """A mismatch that we report goes back to the queue, and holds up its group."""
    return claim is not None and claim.state in states and not (reports and claim.is_for_another_body(message))


class _Run:
    """Claims the keys of a batch, and then runs and marks one message after the other."""

    def __init__(self, store: Store, batch: _Batch, reports: bool, total: float, ends: float):
        self._store, self._batch, self._reports, self._ends = store, batch, reports, ends
        self._claims = {id(message): claim for message, claim in batch if claim}
        self._turns = Turns(total, workers=1, is_patient=is_patient([it for it, _ in batch], rolls_back=False))

    def run(self, handler: RedisHandler, log: Log) -> None:
        claims = list({claim.name: claim for claim in self._claims.values()}.values())
        self._step([], claims)
        for message, claim in self._batch:
            message.done = self._has_passed(message, "done")
            if claim and claim.state == "done" and claim.is_for_another_body(message):
                message.outcome = "mismatch"
        hold([message for message, _ in self._batch], log)
        self._run_each(handler, [message for message, _ in self._batch if not message.done])
        self._step([it for it in claims if it.state in ("succeeded", "failed", "ours", "asked")], [], is_last=True)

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
                self._attempt(handler, message, claim, limit)
            if not self._has_passed(message, "done", "succeeded"):
                waiting.remove_lane(message)

    def _attempt(self, handler: RedisHandler, message: Message, claim: _Claim, limit: float) -> None:
        claim.runner, claim.fingerprint, claim.state = message, message.fingerprint or "", "succeeded"
        if message.is_ignored:
            return
        self._turns.has_any_started, began = True, time.monotonic()
        cleanup = time_to_clean_up(self._ends - began - limit - GRACE)
        _, message.error = _call(partial(handler, message.record, claim.idempotency_key), limit, cleanup)
        if isinstance(message.error, Stopped):
            self._turns.was_any_stopped, claim.state = True, "abandoned"
            # The handler may use our client too.
            self._store.drop_idle_connections()
        elif message.error is not None:
            claim.state = "failed"
        else:
            self._turns.note_success(time.monotonic() - began)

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
        return self._turns.turn(self._ends - RESERVE - time.monotonic(), waiting, message.receives)

    def _can_run(self, message: Message) -> bool:
        """If a node has failed, each further success with a key on it could run again."""
        claim = self._claims.get(id(message))
        return claim is not None and claim.state == "ours" and not message.is_held and self._store.is_usable(claim.name)

    def _has_passed(self, message: Message, *states: str) -> bool:
        return _has_passed(message, self._claims.get(id(message)), states, self._reports)


def _call(function: Callable[[], Any], seconds: float, cleanup: float = GRACE) -> tuple[Any, BaseException | None]:
    """Calls the handler or the client, and awaits the result if it can be awaited. The error is `Stopped` if we have stopped it."""
    until, result, error, stops = time.monotonic() + seconds, None, None, list[Stopped]()

    async def call() -> Any:
        value = function()
        return _await(value, until - time.monotonic(), stops) if inspect.isawaitable(value) else value

    work = call()
    try:
        # The signal repeats, because Python drops an exception that lands in a finalizer.
        with _stopped_after(seconds, GRACE, repeats_in=work, cleanup=cleanup) as stops:
            result = _finish(work)
        if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("the handler returned work that has not run: is an await missing, or does it have a yield?")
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
    timer = loop.call_later(seconds, lambda: stops.extend([Stopped(f"it was stopped after {seconds:.1f} s")] if task.cancel() else []))
    try:
        return loop.run_until_complete(task)
    finally:
        timer.cancel()
        # The signal may have ended the loop before the timer ran.
        task.cancel()


def _explain(message: Message, claim: _Claim | None) -> tuple[str, int, str]:
    """The outcome of a message, and the level and text of what we log about it."""
    if not claim:
        return "poison", ERROR, f"can never be processed: {message.error}"
    if message.error is not None:
        return "failed", ERROR, f"failed and comes back: {_text(message.error)}"
    if message.done and claim.runner is message:
        return "ignored" if message.is_ignored else "processed", INFO, ""
    if claim.state == "done" and claim.is_for_another_body(message):
        why = f"the same key was marked for another body: {cause_of_mismatch(message.key)}"
        if message.done:
            return "mismatch", WARNING, f'is a mismatch, and IS SKIPPED; set mismatch="report" to keep such messages: {why}'
        return "mismatch", ERROR, f"is a mismatch and comes back: {why}"
    if message.done:
        return "duplicates", INFO, "was processed before, and is skipped"
    if claim.runner is message:
        return "unknown", ERROR, "has run, but Redis has not confirmed its mark, so it comes back AND MAY RUN AGAIN"
    if claim.state == "foreign":
        return "failed", ERROR, "comes back, because its key in Redis has a value that is not from the inbox"
    if claim.state == "busy" or claim.runner:
        return "busy", INFO, "comes back, because another delivery has claimed it"
    return "not_started", INFO, f"comes back: {HELD}" if message.is_held else "was not started, and comes back"
