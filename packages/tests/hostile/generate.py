"""Draws a case. The same seed and the same choices give the same case."""

import random
from dataclasses import dataclass, replace

from . import menu
from .case import ALWAYS, RESERVE, Case, Fault, Message, Release


@dataclass(frozen=True)
class Choices:
    """What the command line has narrowed. An empty list allows everything."""

    language: str
    forms: tuple[str, ...] = ()
    clients: tuple[str, ...] = ()
    sources: tuple[str, ...] = ()
    acts: tuple[str, ...] = ()
    timeout: float | None = None
    bad_releases: bool = False

    def setups(self):
        """Each form with a client and a source. What is listed twice is drawn twice as often."""
        return [
            (form, client, source)
            for form in _among(menu.FORMS, self.forms or menu.USUAL_FORMS)
            for client in _among(menu.CLIENTS[self.language, form], self.clients)
            for source in _among(["sqs"] * 4 + ["fifo"] * 2 + (menu.SOURCES if menu.FORMS[form] == "postgres" else ["sqs", "fifo"]), self.sources)
            if _among(menu.acts_for(form), self.acts) and not (self.bad_releases and source in ("sqs", "fifo"))
        ]


def generate(seed, choices):
    dice = random.Random(seed)
    form, client, source = dice.choice(choices.setups())
    concurrency = dice.choice([1, 1, 2, 4]) if menu.can_run_at_once(choices.language, form, client) else 1
    case = Case(
        choices.language,
        form,
        client,
        messages=(),
        source=source,
        pool=dice.choice([size for size in (1, 2, 10) if size >= concurrency]),
        concurrency=dice.choice([concurrency, 100]) if (choices.language, form) == ("node", "redis") else concurrency,
        seconds=max(dice.choice([2.5, 3]), choices.timeout or 0),
        redelivery=dice.choice(["same", "same", "shuffled", "mixed"]),
        has_idle_thread=choices.language == "python" and dice.random() < 0.4,
        seed=seed,
        fault_rate=dice.choice([0, 0.1, 0.2]) if form == "dynamodb" else 0,
    )
    if choices.bad_releases or (not case.is_sqs and not choices.acts and seed % 4 == 0):
        return _with_bad_releases(dice, case)
    bad = 1 if source == "activemq" else dice.choice([1, 1, 1, 2, 3] + ([] if choices.acts else [0, 0]))
    messages = _good_messages(dice, case, has_bad=bad > 0)
    for place in dice.sample(range(len(messages)), min(bad, len(messages) - 1)):
        messages[place] = replace(messages[place], fault=_fault(dice, case, messages, _among(menu.acts_for(form), choices.acts)))
    return replace(case, messages=tuple(messages))


def _among(names, chosen):
    return [name for name in names if not chosen or name in chosen]


def _with_bad_releases(dice, case):
    """One that breaks every record, and one that breaks one type of event. The timeout is long, so that a busy machine fails no record."""
    groups = [None] if case.source in ("rabbitmq", "activemq") else [f"group-{it}" for it in range(dice.choice([1, 3, 8]))]
    messages = [Message(number, dice.choice(groups), publishes=case.form in menu.CREATE_INBOX_FORMS and dice.random() < 0.2) for number in range(1, 31)]
    first, second = (Fault(dice.choice(list(menu.DEFECTS)), is_before_write=dice.random() < 0.5) for _ in range(2))
    releases = Release(first, range(3, 17), 1, dice.randrange(5, 40)), Release(second, range(19, 31), 3)
    return replace(case, messages=tuple(messages), releases=releases, seconds=30)


def _good_messages(dice, case, has_bad):
    """A batch may need several invocations, but not so many that the template's maxReceiveCount is too low for any consumer."""
    count = dice.choice([2, 3, 5, 10, 10] + ([30] if case.source != "fifo" else []))
    whole = case.seconds - RESERVE
    budget = whole * (2 if has_bad else 5)
    if case.source == "activemq":
        # It has so few deliveries that the inbox also counts those in which a record has not started.
        budget, count = whole / 8, min(count, 10)
    pace = dice.choice(["quick", "quick", "alike", "unlike"] if has_bad else ["alike", "alike", "unlike"])
    usual = min(dice.uniform(0.1, 0.7) * whole, budget / count)
    groups = dice.choice([1, 2, count]) if case.source in ("fifo", "kinesis", "dynamodb", "kafka") else 0
    messages = []
    for number in range(1, count + 1):
        seconds = {"quick": 0, "alike": usual, "unlike": dice.choice([0, 0, dice.uniform(0.05, 0.7) * whole])}[pace]
        seconds = round(seconds, 2) if seconds <= budget + 0.001 else 0
        budget = max(budget - seconds, usual if pace == "alike" else 0)
        group = f"group-{dice.randrange(groups)}" if groups else None
        messages.append(Message(number, group, seconds, publishes=case.form in menu.CREATE_INBOX_FORMS and dice.random() < 0.2))
    if case.is_sqs and case.redelivery == "mixed":
        for arrives in sorted(dice.choices(range(2, 7), k=3)):
            messages.append(Message(len(messages) + 1, dice.choice(messages).group, arrives=arrives))
    return messages


def _fault(dice, case, messages, acts):
    act = dice.choice(acts + _among(acts, menu.LEAVING))
    runs = dice.choice([1, 1, 2, 4, ALWAYS, ALWAYS])
    # On SQS, each further message that always fails takes receives from the others.
    if runs == ALWAYS and case.is_sqs and any(it.fault and it.fault.runs == ALWAYS for it in messages):
        runs = 2
    if case.source == "activemq" and act in menu.DEADLY + menu.HANGING:
        runs = min(runs, 2)
    whole = case.seconds - RESERVE
    seconds = dice.choice([0.001, 0.02, 0.3, whole]) if act in menu.LEAVING else round(dice.uniform(0.55, 1.3) * whole, 2)
    if act in menu.SPOILING:
        return Fault(act, runs)
    return Fault(act, runs, is_before_write=dice.random() < 0.5, then_throws=act != "throws" and dice.random() < 0.25, seconds=seconds)
