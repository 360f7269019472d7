"""The checks of --blocked-group, for what AWS doesn't document about a FIFO group whose first message keeps failing.

They run in this order, on a generated project whose queue and mapping are unchanged. evidence.rs always fails the payment `blocked`.
"""

import json
import time

from .checks import expect
from .commands import EMULATOR_URL, Failed, aws, say, wait_for
from .consumer import Consumer, inboxctl
from .results import Skipped

BLOCKED = "blocked"
LATER = [f"later-{number}" for number in range(1, 4)]
# `inboxctl release` moves a message that has had this many receives. With a visibility timeout of six minutes, they take 126 minutes.
RECEIVES_FOR_RELEASE = 22
# OldestMessageAlarm fires if five data points exceed 900 seconds.
ALARM_DATAPOINTS, ALARM_SECONDS = 5, 900
# With the wait of `inboxctl release`, and time for the log to arrive.
MINUTES = 150


def age_metric(consumer: Consumer) -> str:
    """The message is still alone, because the age of a later one would hide that SQS ignores it."""
    if EMULATOR_URL:
        shorter = json.dumps({"VisibilityTimeout": "3"})
        aws("sqs", "set-queue-attributes", "--queue-url", consumer.queue, "--attributes", shorter)
    consumer.send([BLOCKED])
    # A standard queue ignores a message from its third receive on. By the sixth, this one has been too old for a quarter of an hour.
    wait_for_receives(consumer, 6)
    ages = recent_ages(consumer)
    if EMULATOR_URL and not ages:
        raise Skipped("MiniStack does not publish ApproximateAgeOfOldestMessage")
    return check_ages(ages)


def release(consumer: Consumer) -> str:
    consumer.send(LATER)
    wait_for_receives(consumer, RECEIVES_FOR_RELEASE)
    before = settings(consumer)
    expect("messages in the DLQ before the release", consumer.receive_from_dlq(wait_seconds=1), [])
    options = ["--consumer", consumer.outputs["ConsumerName"], "--function", consumer.outputs["OperateFunctionName"]]
    say("  Running `inboxctl release`, which waits for a visibility timeout and a minute.")
    report = inboxctl("release", "--queue", consumer.queue, *options)
    expect("the DLQ", consumer.receive_from_dlq(), [BLOCKED])
    expect("the groups that the command listed", [cause.get("groups") for cause in report["moved"]], [{"ann": 1}])
    expect("the visibility timeout and maxReceiveCount", settings(consumer), before)
    timeout, receives = before
    return f"only that message moved, and maxReceiveCount is {receives} again; the visibility timeout was {timeout} s"


def later_messages(consumer: Consumer) -> str:
    consumer.wait_until_handled(LATER)
    expect("rows", consumer.request_rows([BLOCKED, *LATER]), LATER)
    return check_later_deliveries(deliveries(consumer))


def check_ages(ages: list[int]) -> str:
    report = f"in the ten minutes before the sixth receive, the ages in seconds were {ages}"
    if len(ages) < ALARM_DATAPOINTS or min(ages) <= ALARM_SECONDS or ages[-1] <= ages[0]:
        raise Failed(f"{report}, but OldestMessageAlarm needs {ALARM_DATAPOINTS} that keep rising above {ALARM_SECONDS}")
    return report


def check_later_deliveries(delivered: list[tuple[str, int]]) -> str:
    """A receive count also includes the receives for which Lambda's poller did not invoke the function."""
    first = next((index for index, (payment, _) in enumerate(delivered) if payment != BLOCKED), len(delivered))
    expect("deliveries and receive counts from the first later message on", delivered[first:], [(payment, 1) for payment in LATER])
    return f"{len(LATER)} messages waited until the release, and were then processed in order at their first receive"


def wait_for_receives(consumer: Consumer, wanted: int) -> None:
    """Fails soon if SQS stops delivering the message, instead of at the end of the whole wait."""

    def newer_count() -> int:
        return max((count for payment, count in deliveries(consumer) if payment == BLOCKED and count > seen), default=0)

    seen = 0
    while seen < wanted:
        seen = wait_for("the next receive of the failing message", newer_count, minutes=15)
        say(f"  The failing message has had {seen} of {wanted} receives.")


def deliveries(consumer: Consumer) -> list[tuple[str, int]]:
    return [delivery for batch in consumer.batches([BLOCKED, *LATER]) for delivery in batch]


def recent_ages(consumer: Consumer) -> list[int]:
    """The queue's age metric for each of the last ten minutes that has one, oldest first."""
    start, end = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - seconds)) for seconds in (600, 0))
    queue = f"Name=QueueName,Value={consumer.queue.rpartition('/')[2]}"
    metric = ["--namespace", "AWS/SQS", "--metric-name", "ApproximateAgeOfOldestMessage", "--dimensions", queue]
    window = ["--start-time", start, "--end-time", end, "--period", "60", "--statistics", "Maximum"]
    points = aws("cloudwatch", "get-metric-statistics", *metric, *window).get("Datapoints", [])
    return [round(point["Maximum"]) for point in sorted(points, key=lambda point: point["Timestamp"])]


def settings(consumer: Consumer) -> tuple[int, int]:
    """The queue's visibility timeout and maxReceiveCount."""
    names = ["VisibilityTimeout", "RedrivePolicy"]
    attributes = aws("sqs", "get-queue-attributes", "--queue-url", consumer.queue, "--attribute-names", *names)["Attributes"]
    return int(attributes["VisibilityTimeout"]), int(json.loads(attributes["RedrivePolicy"])["maxReceiveCount"])
