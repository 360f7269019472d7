"""The checks. Each returns what it has observed, or raises Failed or Skipped."""

import shlex

from .commands import EMULATOR_URL, Failed, aws
from .consumer import Batch, Consumer, inboxctl
from .results import Skipped

# Lambda receives at most ten messages at once, so the last three wait behind nine invisible ones.
GROUP = ["poison", *(f"fifo-{number}" for number in range(1, 13))]


def expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Failed(f"{subject}: expected {expected}, but found {actual}")


def verify(consumer: Consumer) -> str:
    _, *command = shlex.split(consumer.outputs["VerifyCommand"])
    try:
        report = inboxctl(*command, "--wait", "10m")
    except Failed as error:
        lines = [line for status in ("FAILED", "not checked") for line in str(error).splitlines() if line.startswith(status)]
        raise Failed(" ".join(lines) or error) from error
    unchecked = {check["check"] for check in report["checks"] if check["status"] != "passed"}
    passed = {check["check"] for check in report["checks"]} - unchecked
    return f"{len(passed)} checks passed; not checked: {', '.join(sorted(unchecked))}"


def duplicate(consumer: Consumer) -> str:
    consumer.send(["twice", "twice"])
    consumer.wait_until_delivered(["twice", "twice"])
    expect("rows", consumer.request_rows(["twice"]), ["twice"])
    return "2 messages, 1 row"


def failed_message(consumer: Consumer) -> str:
    """Lambda chooses the batches, so this sends payments until one batch has both a failing and a healthy message."""
    payments: list[str] = []
    for attempt in range(5):
        new = [f"{kind}-{attempt}-{number}" for number in range(5) for kind in ("flaky", "healthy")]
        consumer.send(new)
        payments += new
        consumer.wait_until_delivered(new)
        if any(len({payment.split("-")[0] for payment, _ in batch}) == 2 for batch in consumer.batches(payments)):
            break
    else:
        raise Skipped("no batch had both a failing and a healthy message")
    consumer.wait_until_handled(payments)
    expect("rows", sorted(consumer.request_rows(payments)), sorted(payments))
    flaky = [payment for payment in payments if payment.startswith("flaky")]
    expect("deliveries", sorted(consumer.deliveries(payments)), sorted(payments + flaky))
    return f"{len(flaky)} failed messages were delivered twice, and {len(payments) - len(flaky)} healthy ones once; 1 row each"


def redrive(consumer: Consumer) -> str:
    consumer.send(["old"])
    consumer.wait_until_handled(["old"])
    consumer.send(["old", "new"], consumer.dlq)
    options = ["--consumer", consumer.outputs["ConsumerName"], "--key", "other", "--keys-kept", "28d"]
    # SQS's counts lag behind these new messages, so the command may suspect that it has missed some, and exit with 3.
    report = inboxctl("redrive", "--from", consumer.dlq, "--to", consumer.queue, *options, accepts_report=True)
    expect("redriven messages and error", (report["sent"], report["error"]), (2, None))
    consumer.wait_until_delivered(["old", "old", "new"])
    expect("rows", consumer.request_rows(["old", "new"]), ["old", "new"])
    return "a processed and a new payment were redriven; 1 row each"


def console_redrive(consumer: Consumer) -> str:
    if EMULATOR_URL:
        raise Skipped("MiniStack does not enforce queue policies")
    arn = aws("sqs", "get-queue-attributes", "--queue-url", consumer.dlq, "--attribute-names", "QueueArn")["Attributes"]["QueueArn"]
    try:
        aws("sqs", "start-message-move-task", "--source-arn", arn)
    except Failed as error:
        if "explicit deny" in str(error):
            return "StartMessageMoveTask was denied"
        raise
    raise Failed("SQS accepted StartMessageMoveTask although the DLQ's policy denies it")


def prune(consumer: Consumer) -> str:
    answer = inboxctl("prune", "--function", consumer.outputs["PruneFunctionName"])
    expected = {"finished": True, "dry_run": False, "rows": 0, "warnings": None}
    expect("the prune's report", {key: answer.get(key) for key in expected}, expected)
    return "the function reported that it finished and deleted 0 rows"


def second_migration(consumer: Consumer) -> str:
    answer = inboxctl("migrate", "--function", consumer.outputs["MigrateFunctionName"])
    expect("the tables' version before the migration", answer["before"], answer["after"])
    return f"the tables stayed at version {answer['after']}"


def poison_message(consumer: Consumer) -> str:
    if EMULATOR_URL:
        raise Skipped("MiniStack does not redeliver a FIFO message while later ones are invisible")
    consumer.send(GROUP[:10])
    consumer.send(GROUP[10:])
    failure = ""
    try:
        consumer.wait_until_handled(GROUP[-1:])
        expect("the DLQ", consumer.receive_from_dlq(), ["poison"])
        expect("rows", consumer.request_rows(GROUP), GROUP[1:])
    except Failed as error:
        failure = str(error)
    return check_batches(consumer.batches(GROUP), failure)


def check_batches(batches: list[Batch], failure: str = "") -> str:
    """Reports whether SQS redelivered the poison message early and whether it kept the order, even after a failure."""
    positions = [[GROUP.index(payment) for payment, _ in batch] for batch in batches]
    retries = 0
    disorder = ""
    for index, batch in enumerate(positions):
        # A message is still in the queue if it is delivered later, or if the poison message that blocked it is still there.
        invisible = set().union(*positions[:index]) - set(batch) if 0 in batch else set()
        waiting = invisible.union(*positions[index + 1 :]) - set(batch)
        retries += bool(invisible)
        if batch != sorted(batch) or (waiting and min(waiting) < max(batch)):
            disorder = disorder or f"batch {index + 1} broke the order"
    redelivery = f"redelivered {retries} times" if retries else "not redelivered"
    report = f"the poison message (0) was {redelivery} while later ones were invisible; {disorder or 'no logged batch broke the order'}"
    report += f"; batches: {positions}"
    if failure or disorder:
        raise Failed(f"{report}; {failure}" if failure else report)
    for payment in GROUP:
        counts = [count for batch in batches for delivered, count in batch if delivered == payment]
        if not counts or counts != list(range(1, len(counts) + 1)):
            raise Skipped(f"{report}; the log lacks a delivery of {payment}, whose receive counts are {counts}")
    if not retries:
        raise Skipped(report)
    return report
