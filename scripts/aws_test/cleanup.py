"""Deletes the resources in a record, and lists those that remain."""

import re
import shlex

from . import interrupts
from .commands import EMULATOR_URL, INLINE_PROFILE, RESUME_COMMAND, Failed, attempts, aws, current_account, run_aws, say
from .record import Record

# Lambda takes up to 20 minutes to release its network interfaces, and the VPC cannot be deleted before that.
MINUTES = 60
# Neither an unexpected response nor a full disk may stop the other deletions.
ERRORS = (Failed, LookupError, OSError, ValueError)
# For each kind of resource: the command that deletes it, and a pattern for the error if it does not exist. Stacks come first,
# because they are what costs money, and because they add their queues and log groups to the record.
KINDS = {
    "stack": ("cloudformation delete-stack --stack-name {}", r"Stack with id \S+ does not exist"),
    "queue": ("sqs delete-queue --queue-url {}", "NonExistentQueue|QueueDoesNotExist"),
    "log group": ("logs delete-log-group --log-group-name {}", "ResourceNotFoundException"),
    "bucket": ("s3 rb --force s3://{}", "NoSuchBucket"),
}
BLOCKED_STACK = 'If a subnet or security group remains, see "Leftover network interfaces" in scripts/test-aws --help.'


def clean_up(record: Record) -> bool:
    """Repeats every deletion until AWS reports in one round that nothing exists. Returns whether it got that far."""
    interrupts.block()
    say("Deleting the test's resources, which can take 40 minutes. Ctrl-C stops the waiting, but not the deletion of the stacks.")
    remaining: dict[str, str] = {}
    for _ in attempts(MINUTES):
        # After Ctrl-C, one more whole round runs. The first round is never the last, because it cannot confirm its own deletions.
        is_last_round = bool(remaining) and interrupts.is_pending()
        previous = remaining
        remaining = request_deletions(record)
        if not remaining:
            record.delete_file()
            say("Everything is deleted.")
            return True
        if is_last_round:
            break
        for resource, state in remaining.items():
            if state != previous.get(resource):
                say(f"  {resource}: {state}")

    cli = f"{INLINE_PROFILE}aws --region {record.region}" + (f" --endpoint-url {EMULATOR_URL}" if EMULATOR_URL else "")
    say("\nThese resources may still exist. If the database stack is among them, it costs up to $40 a month until it is deleted.")
    for resource, state in remaining.items():
        advice = BLOCKED_STACK if state.startswith("DELETE_FAILED") else f"{cli} {shlex.join(deletion(record, resource))}"
        say(f"  {record.resources[resource]} {resource}: {state}\n    {advice}")
    say(f"To resume the cleanup, run: {RESUME_COMMAND}{record.prefix}")
    return False


def request_deletions(record: Record) -> dict[str, str]:
    """Returns the state of each resource that may still exist."""
    try:
        # In any other account, every resource would seem to be deleted.
        if current_account() != record.account:
            raise Failed(f"the credentials are not for the account {record.account}")
    except ERRORS as error:
        return dict.fromkeys(record.resources, str(error))
    remaining = {}
    for kind, (_, not_found) in KINDS.items():
        for resource in record.ids(kind):
            try:
                if kind != "stack":
                    run_aws(*deletion(record, resource))
                    remaining[resource] = "deletion requested"
                elif state := delete_stack(record, resource):
                    remaining[resource] = state
            except ERRORS as error:
                if not re.search(not_found, str(error)):
                    remaining[resource] = str(error)
    return remaining


def delete_stack(record: Record, resource: str) -> str:
    """Starts the deletion, or retries one that has failed. Returns the stack's state, which is empty once it is deleted."""
    (stack,) = aws("cloudformation", "describe-stacks", "--stack-name", resource)["Stacks"]
    status = stack["StackStatus"]
    try:
        record.fetch_retained_resources(stack["StackId"])
    finally:
        if status not in ("DELETE_IN_PROGRESS", "DELETE_COMPLETE"):
            aws("cloudformation", "delete-stack", "--stack-name", stack["StackId"])
    if status == "DELETE_COMPLETE":
        return ""
    return f"{status}: {stack.get('StackStatusReason')}" if status == "DELETE_FAILED" else "deletion requested"


def deletion(record: Record, resource: str) -> list[str]:
    command, _ = KINDS[record.resources[resource]]
    return [word.format(resource) for word in command.split()]
