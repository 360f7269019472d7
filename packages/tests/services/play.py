"""Runs programs alone, and then delivers them to an inbox as a queue would."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

from support import record

from .judge import Delivery, Verdict, judge
from .process import Process
from .tables import Tables

# After a kill, the server may still hold the message's key for a moment.
RETRIES = 3


def play_all(programs, mode="joined", on_verdict=lambda _: None):
    """Returns the verdicts. Programs with the same client and tables share a database and two processes."""
    groups, stop = {}, threading.Event()
    for program in programs:
        groups.setdefault((program.language, program.client, program.has_constraints), []).append(program)
    with ThreadPoolExecutor(4) as threads:
        try:
            return [it for verdicts in threads.map(partial(_play_group, mode, on_verdict, stop), groups.values()) for it in verdicts]
        finally:
            # After Ctrl-C, no other program starts.
            stop.set()


def _play_group(mode, on_verdict, stop, programs):
    tables, verdicts = Tables(programs[0].has_constraints), []
    with ExitStack() as stack:
        stack.callback(tables.drop)
        start = partial(Process, programs[0].language, programs[0].client, tables)
        alone, function = (stack.enter_context(closing(start(it))) for it in ("alone", mode))
        for program in programs:
            try:
                verdicts.append(judge(program, _run_alone(program, tables, alone), _deliver(program, tables, function)))
            except ChildProcessError as error:
                verdicts.append(Verdict(program, "wrong", "a process has ended", details=f"{error}\nfaults: {program.faults}"))
            if stop.is_set():
                break
            on_verdict(verdicts[-1])
    return verdicts


def _bodies(program, tables):
    """The messages of one run share a cache, which starts empty."""
    owners = [tables.new_owner() for _ in program.messages]
    return [{"owner": owner, "cache": owners[0], "steps": message.steps} for owner, message in zip(owners, program.messages)]


def _run_alone(program, tables, process):
    bodies = _bodies(program, tables)
    process.ask({"bodies": bodies})
    return [tables.changes(it["owner"]) for it in bodies]


def _deliver(program, tables, process):
    bodies = _bodies(program, tables)
    records, histories = [record(json.dumps(it)) for it in bodies], [[] for _ in bodies]

    def deliver(numbers, fault=None):
        if not numbers:
            return
        for number in numbers:
            records[number]["attributes"]["ApproximateReceiveCount"] = str(len(histories[number]) + 1)
        answer, is_reached = process.ask({"event": {"Records": [records[it] for it in numbers]}, "bulk": program.is_bulk, "fault": fault})
        for number in numbers:
            failure = "killed" if answer is None else answer.get(records[number]["messageId"])
            histories[number].append(Delivery(fault if is_reached else None, failure, tables.changes(bodies[number]["owner"])))

    for fault in [*program.faults, *[None] * RETRIES]:
        deliver([number for number, it in enumerate(histories) if not it or (it[-1].failure and not it[-1].refusal)], fault)
    deliver([number for number, it in enumerate(histories) if not it[-1].failure])
    return histories
