"""Saves the round trip that looks a batch's keys up. Each claim finds a duplicate anyway, as it does after a race."""

from __future__ import annotations

from ..batch.invocation import Invocation
from ..ground import clock
from ..record.messages import Message
from .look_up import query_with_retry

# After a longer pause, in seconds, a connection may be dead. The look-up or the early claim must detect that before a turn begins.
PAUSE_MAX = 5.0


class LookUpPolicy:
    """A run of batches whose messages were all new, and have committed. It is only for handlers that start after their claim."""

    _is_broken = False
    # By the wall clock, which goes on while the environment is frozen.
    _last_ended = float("-inf")

    def begin_batch(self, messages: list[Message], can_claim_ahead: bool) -> bool:
        """Returns whether the batch can skip the look-up. The streak is broken until `end_batch`."""
        continues = not self._is_broken and (can_claim_ahead or clock.wall_time() - self._last_ended < PAUSE_MAX)
        self._is_broken = True
        # In a group, a claim that gets no answer would hold up all messages behind it.
        return continues and all(not it.item and it.group is None and it.state.can_run and it.receives == 1 for it in messages)

    async def check_for_outage(self, invocation: Invocation, messages: list[Message]) -> None:
        """Without the look-up, nothing else would fail the invocation in an outage."""
        has_answered = any(it.state.is_done or it.state.is_past_claim for it in messages)
        if not has_answered and any(
            it.state.attempt and it.state.attempt.claim_error and not it.state.attempt.is_outage for it in messages
        ):
            await query_with_retry(invocation, "SELECT 'up'")

    def end_batch(self, messages: list[Message]) -> None:
        states = (it.state for it in messages)
        if messages and all(it.is_done and it.attempt and it.attempt.has_tried_to_commit and it.error is None for it in states):
            self._is_broken = False
            self._last_ended = clock.wall_time()
