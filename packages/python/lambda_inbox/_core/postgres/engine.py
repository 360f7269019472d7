"""The steps of one invocation on Postgres. The router, the service and streams/ call them."""

from __future__ import annotations

from ..batch.invocation import Invocation
from ..batch.lanes import CrashDetector, Lanes, Parking
from ..batch.report import report, warn_about_nil_ids
from ..outcome.outcomes import Judged
from ..record.messages import Message
from .checks import check_deployment
from .look_up import count_outage, find_duplicates, query_with_retry
from .look_up_policy import LookUpPolicy


class PostgresEngine:
    def __init__(self, invocation: Invocation, look_up_policy: LookUpPolicy | None = None):
        """Without `look_up_policy`, every batch is looked up."""
        self.invocation = invocation
        self.look_up_policy = look_up_policy
        self._may_omit_look_up = False
        self._claims_ahead = False

    async def check_tables(self) -> None:
        """Raises unless the inbox's tables are safe to use. Call it before the first query for a key."""
        # `form` has the steps in which `create_inbox` and `exactly_once` differ.
        await self.invocation.form.check_tables(self.invocation)

    async def skip_duplicates(self, messages: list[Message]) -> None:
        """Marks the messages whose keys have already committed, logs any warnings about the keys, and
        checks the deployment. The look-up may be omitted, because the claim also detects a duplicate."""
        invocation = self.invocation
        if self.look_up_policy:
            can_claim_ahead = self._can_claim_ahead(messages)
            self._may_omit_look_up = self.look_up_policy.begin_batch(messages, can_claim_ahead)
            self._claims_ahead = self._may_omit_look_up and can_claim_ahead

        warn_about_nil_ids(messages, invocation.log)
        await self._look_up(messages, self._may_omit_look_up)
        if messages:
            await check_deployment(invocation, messages)

    async def run_handlers(
        self, messages: list[Message], parking: Parking | None = None, crash_detector: CrashDetector | None = None
    ) -> None:
        """Claims, handles and settles each remaining message. If the result of a COMMIT is unknown,
        the message counts as failed unless `confirm_commits` finds its key.

        `parking` and `crash_detector` record the failures and crashes of stream records.
        """
        await self._run_messages(messages, parking, crash_detector)
        if self._may_omit_look_up:
            await self._ping_if_claims_failed(messages)

    async def report_verdicts(self, messages: list[Message]) -> Judged:
        """Determines each message's verdict, and writes the logs, the metrics and the failure log."""
        verdicts = report(self.invocation, messages)
        if self.invocation.settings.has_failure_log:
            from .failure_log import write_failure_log

            await write_failure_log(self.invocation, verdicts)
        return verdicts

    def fail_on_outage(self, messages: list[Message]) -> None:
        """Fails the invocation if the database was unusable, unless a message can be acknowledged.
        That needs a response, so the next invocation then reports the outage."""
        attempts = (message.state.attempt for message in messages)
        error = next((attempt.claim_error for attempt in attempts if attempt and attempt.is_outage), None)
        # A stream cannot acknowledge individual records (`item`), so its skipped duplicates do not count.
        made_progress = any(message.state.is_done and (not message.item or message.state.attempt) for message in messages)
        if error and not made_progress:
            count_outage(self.invocation)
            self.invocation.form.give_up(self.invocation, error)

    def update_look_up_policy(self, messages: list[Message]) -> None:
        """Lets the next batch omit its look-up if all of these messages were new and have committed."""
        if self.look_up_policy:
            self.look_up_policy.end_batch(messages)

    async def database_name(self) -> object:
        return await query_with_retry(self.invocation, "SELECT CAST(current_database() AS text)")

    def _can_claim_ahead(self, messages: list[Message]) -> bool:
        """Returns whether the first claim can run before its message's time limit starts, and so detect
        a dead connection. With several workers, a timeout may only mean that the pool is busy."""
        has_one_worker = min(len(messages), self.invocation.settings.concurrency) == 1
        return has_one_worker and self.invocation.form.supports_early_claim

    async def _look_up(self, messages: list[Message], may_omit_look_up: bool) -> None:
        await find_duplicates(self.invocation, messages, may_omit_look_up)

    async def _run_messages(self, messages: list[Message], parking: Parking | None, crash_detector: CrashDetector | None) -> None:
        """Runs the messages in lanes. A lane is a list of messages that run in order, such as a FIFO
        group, and a worker runs one lane after the other."""
        await Lanes(self.invocation, messages, parking, crash_detector).run(claims_ahead=self._claims_ahead)

    async def _ping_if_claims_failed(self, messages: list[Message]) -> None:
        """If no claim succeeded and the cause is unclear, checks that the database is reachable. The
        query raises in an outage, as the omitted look-up would have."""
        if any(message.state.is_done or message.state.is_past_claim for message in messages):
            return
        attempts = (message.state.attempt for message in messages)
        if any(attempt and attempt.claim_error and not attempt.is_outage for attempt in attempts):
            await query_with_retry(self.invocation, "SELECT 'up'")
