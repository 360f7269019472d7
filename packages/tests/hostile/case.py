"""A case: one function, and the messages that its source delivers."""

from dataclasses import dataclass

# The packages keep this much of each invocation for their answer, in seconds.
RESERVE = 1
# More runs than any message has.
ALWAYS = 1000


@dataclass(frozen=True)
class Fault:
    """What a bad handler does. `act` is one of menu.ACTS, menu.SPOILING or menu.DEFECTS."""

    act: str
    # It does so in its first runs, and is good afterwards.
    runs: int = ALWAYS
    is_before_write: bool = False
    then_throws: bool = False
    # For an act that ends by itself.
    seconds: float = 0


@dataclass(frozen=True)
class Message:
    number: int
    group: str | None = None
    # How long its handler waits for a remote call, after its write.
    seconds: float = 0
    publishes: bool = False
    fault: Fault | None = None
    # The first invocation that may get it.
    arrives: int = 1

    @property
    def name(self):
        return f"message-{self.number}"


@dataclass(frozen=True)
class Release:
    """A bad release. It is deployed when its first message arrives."""

    fault: Fault
    # The numbers of the messages that arrive in its time.
    numbers: range
    # It breaks one of so many messages.
    every: int
    # It is rolled back after so many invocations at the latest.
    invocations: int = ALWAYS

    def breaks(self, message):
        return message.number % self.every == 0


@dataclass(frozen=True)
class Case:
    language: str
    # "own" is exactlyOnce, "bulk" is bulkHandler, "redis" is onceOnRedis, and "dynamodb" is createDynamoDBInbox.
    form: str
    client: str
    messages: tuple[Message, ...]
    source: str = "sqs"
    pool: int = 10
    concurrency: int = 1
    # The function's timeout.
    seconds: float = 3
    # How SQS delivers again: "same", "shuffled", or "mixed" with duplicates of acknowledged messages.
    redelivery: str = "same"
    has_idle_thread: bool = False
    seed: int = 0
    releases: tuple[Release, ...] = ()
    # This part of the requests to DynamoDB meets a fault.
    fault_rate: float = 0

    @property
    def is_sqs(self):
        return self.source in ("sqs", "fifo")

    def was_starved(self, invocation):
        """Whether the machine has taken a large part of the handlers' time away."""
        return invocation.starved > (self.seconds - RESERVE) / 4

    def before(self, message):
        """The earlier messages of its group."""
        return [it for it in self.messages if message.group and it.group == message.group and it.number < message.number]
