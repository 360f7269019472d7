"""What one run of a handler knows about its calls of `once`. Any error of `once` fails the message, even if the handler catches it."""

from __future__ import annotations

from typing import NoReturn

INSIDE_ONE_CALL = "put a fallback, a retry loop or an optional call inside one call"
NOT_REACHED = "this attempt has not reached an earlier call of its message: see `inboxctl calls`"


class RunCalls:
    """Errors are kept as text, because an exception would keep the handler's objects."""

    # Whether begin_call has answered, and whether it has said that the run has reached all earlier calls of its message.
    has_asked = False
    has_caught_up = False
    # Whether the run fails because it has not.
    has_skipped = False
    # The first error that no retry can fix, with its type.
    refusal: tuple[type[Exception], str] | None = None
    # The first error of a call that is left for a later delivery. It overrides a permanent error, which would lose that call.
    postponed: str | None = None
    # The first error of any call, and of a call that is not independent.
    error: str | None = None
    dependent_error: str | None = None
    # The ID of the task in which the first failed call raised, and the monotonic time of that.
    first_failure: tuple[int, float] | None = None

    def __init__(self) -> None:
        # The calls that have begun and not ended, except those that wait for the run to catch up.
        self.active: set[object] = set()
        # The calls that are being recorded or sent. They extend the handler's turn.
        self.running: set[object] = set()
        # The calls that have failed and wait for the running ones before they raise, with their names.
        self.failed: dict[object, str] = {}
        # The call without an `id` for each name.
        self.without_id: dict[str, object] = {}

    def refuse(self, error_type: type[Exception], reason: str) -> NoReturn:
        self.refusal = self.refusal or (error_type, reason)
        raise error_type(reason)

    def postpone(self, reason: str) -> NoReturn:
        self.postponed = self.postponed or reason
        raise RuntimeError(reason)

    def note_error(self, reason: str, is_independent: bool) -> None:
        self.error = self.error or reason
        if not is_independent:
            self.dependent_error = self.dependent_error or reason

    def obstacle(self, may_skip: bool) -> str | None:
        """Returns the error after which such a call must not start, because it may be a fallback for the call that has failed."""
        if self.refusal:
            return self.refusal[1]
        return self.dependent_error if may_skip else self.error

    def raise_if_postponed(self) -> None:
        if self.postponed:
            raise RuntimeError(self.postponed) from None

    def raise_if_incomplete(self) -> None:
        """Call it after the handler has returned."""
        self.raise_if_postponed()
        if self.refusal:
            self.refuse(*self.refusal)
        if self.error:
            raise RuntimeError(f"the handler continued without a call's result, so nothing was stored: {INSIDE_ONE_CALL}; {self.error}")
        if self.has_asked and not self.has_caught_up:
            self.has_skipped = True
            raise RuntimeError(NOT_REACHED)
