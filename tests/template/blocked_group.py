"""Simulates the failures of a message that blocks its FIFO group, and how CloudWatch evaluates them."""

import bisect
import itertools
import sys
import unittest
from unittest import mock

from expanded import ROOT

sys.path.append(str(ROOT / "packages/python"))

from lambda_inbox._core.pause.length import Rules, failed_of, pauses

DAY = 86_400


def failure_times(visibility: int, backoff_max: int | None, jitter: float = 0, duration: int = 1, first_receive: int = 1) -> list[int]:
    """Returns the seconds at which a message fails during its first two days, if each attempt takes `duration`.

    The delays come from the Python package. Rust and Node have the same schedule, in backoff/delay.rs and pause/length.js.
    """
    queue = Rules(visibility, retention=14 * DAY, receives_max=min(1000, 4 * DAY // visibility + 40))
    times, received = [], 0
    for receive in itertools.count(first_receive):
        if received > 2 * DAY:
            return times
        times.append(received + duration)
        record = {"receiptHandle": "receipt", "attributes": {"ApproximateReceiveCount": str(receive)}}
        message = failed_of(record, "group", "later")._replace(age=received)
        with mock.patch("random.random", return_value=jitter):
            delays = pauses([message], queue, backoff_max)
        # A retry delay starts when the function sets it, but the queue's timeout starts with the receive.
        received = times[-1] + delays[0][1] if delays else received + visibility


def states(alarm: dict, failures: list[int], end: int) -> list[bool]:
    """Returns whether the alarm is in the ALARM state at each minute until `end`.

    CloudWatch evaluates a sliding window every minute, and a period without a failure is not breaching. It may also use some older data
    points if others are missing, which we don't rely on. Source: Amazon CloudWatch User Guide, "Alarm evaluation".
    """
    window = alarm["Period"] * alarm["EvaluationPeriods"]

    def breaching_periods(now: int) -> int:
        recent = failures[bisect.bisect_right(failures, now - window) : bisect.bisect_right(failures, now)]
        return len({(now - second) // alarm["Period"] for second in recent})

    return [breaching_periods(now) >= alarm["DatapointsToAlarm"] for now in range(0, end, 60)]


def assert_detects_a_blocked_group(
    test: unittest.TestCase, alarm: dict, visibility: int, duration: int = 1, backoff_max: int | None = None
):
    test.assertEqual((alarm["Statistic"], alarm["Threshold"], alarm["TreatMissingData"]), ("Sum", 0, "notBreaching"))
    # CloudWatch's limit for periods of less than an hour.
    test.assertLessEqual(alarm["Period"] * alarm["EvaluationPeriods"], DAY)
    # After an outage, a message's first failure may already be followed by the longest delay.
    for jitter, first_receive in itertools.product([0, 1], [1, 5]) if backoff_max else [(0, 1)]:
        with test.subTest(visibility=visibility, backoff_max=backoff_max, jitter=jitter, first_receive=first_receive):
            failures = failure_times(visibility, backoff_max, jitter, duration, first_receive)
            from_third_failure = states(alarm, failures, failures[-1])[failures[2] // 60 + 1 :]
            test.assertEqual(set(from_third_failure), {True})
            test.assertNotIn(True, states(alarm, failures[:2], DAY), "a message succeeds at its third attempt")
    test.assertNotIn(True, states(alarm, list(range(100, 400)), DAY), "many messages fail for five minutes")
    if not backoff_max:
        unrelated = list(range(0, DAY, max(3600, 2 * visibility)))
        test.assertNotIn(True, states(alarm, unrelated, DAY), "unrelated messages fail once each, all day")
    test.assertIn('"A FIFO group is blocked"', alarm["AlarmDescription"])
    test.assertIn("# A FIFO group is blocked\n", (ROOT / "docs/guide/operating.md").read_text())
