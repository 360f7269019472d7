"""Prints a case and its history in plain words, and counts what a run has covered."""

from collections import Counter, defaultdict

from .case import ALWAYS
from .judge import is_undecided
from .menu import TIMED
from .repeats import repeats

FORMS = {"own": "exactlyOnce", "createInbox": "createInbox", "bulk": "bulkHandler", "redis": "onceOnRedis", "dynamodb": "createDynamoDBInbox"}
LOG_LINES = 25


def failure(case, history, findings):
    lines = [f"{name.upper()}: {finding}" for name, finding in findings.items()]
    lines += ["", setup(case), *(f"  {_message(it)}" for it in case.messages), "", "The invocations (4x2 is message-4 at its second receive):"]
    lines += [f"  {number}. {_invocation(it)}" for number, it in enumerate(history.invocations, 1)]
    return "\n".join([*lines, "", "The end of the log:", *(f"  {line[:300]}" for line in history.log.splitlines()[-LOG_LINES:])])


def setup(case):
    parts = [case.language, FORMS[case.form], f"client '{case.client}'", f"concurrency {case.concurrency}", f"timeout {case.seconds} s"]
    parts += [f"pool of {case.pool}"] * (case.form in ("own", "createInbox", "bulk")) + ["an idle thread"] * case.has_idle_thread
    parts += [f"faults in {case.fault_rate:.0%} of the requests"] * bool(case.fault_rate)
    parts += [f"a release that {it.fault.act} for 1 of {it.every} messages" for it in case.releases]
    return f"Seed {case.seed}: {', '.join(parts)}, source {case.source}" + f", redelivery {case.redelivery}" * case.is_sqs


def _message(message):
    parts = [f"takes {message.seconds} s" if message.seconds else "is quick"] + ["publishes"] * message.publishes
    parts += [f"is in {message.group}"] * bool(message.group) + [f"arrives for invocation {message.arrives}"] * (message.arrives > 1)
    text = f"{message.name} {', '.join(parts)}"
    if not (fault := message.fault):
        return text
    runs = {ALWAYS: "each run", 1: "its first run"}.get(fault.runs, f"its first {fault.runs} runs")
    act = fault.act + f" ({fault.seconds} s)" * (fault.act in TIMED)
    return f"{text}. In {runs} it {act} {'before' if fault.is_before_write else 'after'} its write" + ", and then throws" * fault.then_throws


def _invocation(invocation):
    def run(it):
        end = f"{it.ended - invocation.began:.2f} {'ok' if it.has_succeeded else 'threw'}" if it.ended else "never ended"
        return f"{it.message.number} ({it.began - invocation.began:.2f} to {end})"

    parts = {
        "its release": [invocation.release.fault.act] if invocation.release else [],
        "got": [f"{it.number}x{receives}" for it, receives in invocation.batch],
        "ran": [run(it) for it in invocation.runs],
        invocation.end: [f"after {invocation.ended - invocation.began:.2f} s"],
        "acknowledged": [it.number for it in invocation.acknowledged],
        "dead letters": [it.number for it in invocation.dead],
        "parked": sorted(invocation.stored.parked),
        "stored or due": sorted(invocation.stored.waiting),
        "had no processor for": [f"{invocation.starved:.2f} s"] * (invocation.starved > 0.1),
    }
    return "; ".join(f"{name} {' '.join(map(str, values))}" for name, values in parts.items() if values)


class Counts:
    def __init__(self):
        self.kinds = defaultdict(Counter)
        self.undecided = []

    def add(self, case, history):
        self.kinds["cases by form"][FORMS[case.form]] += 1
        self.kinds["cases by source"][case.source] += 1
        self.kinds["cases by client"][case.client] += 1
        self.kinds["bad releases"].update(it.fault.act for it in case.releases)
        if is_undecided(case, history):
            self.undecided.append(str(case.seed))
        self.kinds["messages"].update(it.fault.act if it.fault else "good and slow" if it.seconds else "good" for it in case.messages)
        self.kinds["invocations"].update(it.end for it in history.invocations)
        self.kinds["faults of DynamoDB"].update(history.invocations[-1].stored.faults)
        if case.form == "redis":
            self.kinds["repeats on Redis"].update(excuse or "no reason" for _, _, excuse in repeats(case, history))

    def __str__(self):
        listed = [(name, kinds) for name, kinds in self.kinds.items() if kinds]
        lines = [f"{it.total()} {name}: {', '.join(f'{kind} {n}' for kind, n in it.most_common())}" for name, it in listed]
        if self.undecided:
            lines.append(f"A good message was given up while the machine was too busy. Run these seeds again: {','.join(self.undecided)}")
        return "\n".join(lines)
