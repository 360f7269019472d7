"""Says whether a program was right, refused or wrong. It looks at a message's rows after each delivery."""

import re
from dataclasses import dataclass

from .program import TABLES, Program


@dataclass
class Delivery:
    # The fault that this message or another of the batch has met.
    fault: dict | None
    # The reason in the log, or None if the message was acknowledged.
    failure: str | None
    rows: list

    @property
    def refusal(self):
        """The cause, without the table and the fix."""
        found = not self.fault and re.match(r"BoundaryViolation: ([^:;\n]+)", self.failure or "")
        return found and re.sub("|".join(TABLES), "T", re.sub(r" \(.*?(\)|$)", "", found[1]))

    def __str__(self):
        fault = "{act} after step {after}, ".format(**self.fault) if self.fault else ""
        return f"{' '.join(self.rows) or 'no rows'} ({fault}{(self.failure or 'acknowledged').splitlines()[0]})"


@dataclass
class Verdict:
    program: Program
    name: str
    cause: str = ""
    faults: tuple = ()
    details: str = ""

    def __str__(self):
        return f"== {self.name} {self.cause}\n{self.details}\n{self.program}\n"


def judge(program, rows_alone, histories):
    lines, mistakes = [], []
    for number, (rows, history) in enumerate(zip(rows_alone, histories)):
        lines += [f"message {number}", f"  alone:    {' '.join(rows) or 'no rows'}", *(f"  delivery: {it}" for it in history)]
        mistakes += _mistakes(program, program.messages[number], rows, history)
    refusals = [it[-1].refusal for it in histories if it[-1].refusal]
    name, cause = ("wrong", mistakes[0]) if mistakes else ("refused", refusals[0]) if refusals else ("right", "")
    faults = tuple(it["act"] for it in program.faults if any(delivery.fault is it for history in histories for delivery in history))
    return Verdict(program, name, cause, faults, "\n".join(lines))


def _mistakes(program, message, rows_alone, history):
    may_be_stored = False
    for delivery in history:
        # A kill or a cut can hide a neighbour's COMMIT.
        has_lost_answer = delivery.fault and delivery.fault["act"] != "throw" and len(program.messages) > 1
        may_be_stored = may_be_stored or has_lost_answer or not delivery.failure
        if not delivery.failure and delivery.rows != rows_alone:
            yield "the rows differ from those alone"
        if delivery.failure and delivery.rows and (delivery.refusal or not may_be_stored or delivery.rows != rows_alone):
            yield "a failed message has stored rows"
    if history[-1].failure and not history[-1].refusal:
        yield "a message fails, and no cause is named"
    if history[-1].refusal and message.is_plain:
        yield "a plain message is refused"
    if message.must_fail and not all(delivery.failure for delivery in history):
        yield "a message is acknowledged after an error that joining has caused"
    if message.is_plain and any(delivery.failure and not _may_fail(program, message, delivery) for delivery in history):
        yield "a message fails without a fault of its own"


def _may_fail(program, message, delivery):
    """A throw may fail only the handler call in which it happens. A cut or a kill can also fail other messages and later deliveries."""
    if any(fault["act"] != "throw" for fault in program.faults):
        return True
    return bool(delivery.fault) and (program.is_bulk or delivery.fault["after"] in message.numbers)
