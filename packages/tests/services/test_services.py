"""The short form of the generator of service code, and proof that its judge can object."""

import unittest
from dataclasses import replace

from support import is_chosen

from services.generate import generate
from services.judge import Delivery, judge
from services.play import play_all
from services.program import CLIENTS, FEATURES, Message

# The faults of the program that is drawn for each feature. None is a kill, because an ORM takes long to start again.
FAULTS = {(): [], **{(feature,): ["throw"] for feature in FEATURES}, ("deferred",): ["cut"]}


def is_quick(program):
    """Node's refusals of overlapping connections are slow. So is a second database for a client, which needs its own processes."""
    may_stall = program.language == "node" and any(message.expectation == "may be refused" for message in program.messages)
    return program.has_constraints and not may_stall


def drawn(language):
    """For each client, one program for each feature, and one without any."""
    clients = CLIENTS[language]
    chosen = {}
    for seed in range(2000):
        program = generate(language, seed)
        acts = [fault["act"] for fault in program.faults]
        if program.client in clients and FAULTS.get(tuple(program.features)) == acts and is_quick(program):
            chosen.setdefault((program.client, *program.features), program)
    return list(chosen.values())


def killed(language, client):
    programs = (generate(language, seed) for seed in range(10_000))
    quick = (program for program in programs if program.client == client and program.is_plain and is_quick(program))
    return next(program for program in quick if [fault["act"] for fault in program.faults] == ["kill"])


def judged(messages, faults, histories):
    """The verdict on messages that each store one row alone."""
    program = replace(PROGRAMS[0], is_bulk=False, messages=messages, faults=faults)
    return judge(program, [["row"]] * len(messages), histories)


PROGRAMS = [*drawn("node"), killed("node", "pg"), *drawn("python"), killed("python", "psycopg2")]
REFUSAL = "BoundaryViolation: a cause: its fix"


class Services(unittest.TestCase):
    def test_joined_programs_store_the_rows_that_they_store_alone(self):
        verdicts = play_all(it for it in PROGRAMS if is_chosen(it.language, it.client))
        if wrong := [str(it) for it in verdicts if it.name == "wrong"]:
            self.fail("\n".join(wrong))
        if len(verdicts) == len(PROGRAMS):
            for language in CLIENTS:
                met = {act for it in verdicts if it.program.language == language for act in it.faults}
                self.assertEqual(met, {"throw", "cut", "kill"})
                used = {feature for program in PROGRAMS if program.language == language for feature in program.features}
                self.assertEqual(used, set(FEATURES))

    def test_without_join_and_strict_programs_are_wrong_but_only_after_a_fault(self):
        verdicts = play_all((it for it in PROGRAMS if it.client in ("pg", "psycopg2")), "unjoined")
        found = {(it.program.language, it.cause) for it in verdicts}
        self.assertLessEqual({(language, "a failed message has stored rows") for language in CLIENTS}, found)
        self.assertEqual({it.name for it in verdicts if not it.faults}, {"right"})

    def test_the_judge_excuses_only_a_named_refusal_that_stores_nothing(self):
        for is_plain, must_fail, failure, rows, expected in [
            (True, False, None, ["row"], "right"),
            (True, False, None, [], "wrong"),
            (True, False, None, ["row", "row"], "wrong"),
            (True, False, REFUSAL, [], "wrong"),
            (False, False, REFUSAL, [], "refused"),
            (False, False, REFUSAL, ["row"], "wrong"),
            (False, False, "TypeError", [], "wrong"),
            (False, True, REFUSAL, [], "refused"),
            (False, True, None, ["row"], "wrong"),
        ]:
            verdict = judged([Message([], range(1, 2), is_plain, must_fail)], [], [[Delivery(None, failure, rows)]])
            self.assertEqual(verdict.name, expected, str(verdict))

    def test_the_judge_does_not_let_a_message_fail_because_of_its_neighbour(self):
        messages = [Message([], range(1, 2), True, False), Message([], range(2, 3), True, False)]
        fault = {"act": "throw", "after": 1}
        retried = [Delivery(fault, "Error", []), Delivery(None, None, ["row"])]
        acknowledged = [Delivery(fault, None, ["row"])]
        self.assertEqual(judged(messages, [fault], [retried, acknowledged]).name, "right")
        self.assertEqual(judged(messages, [fault], [retried, retried]).name, "wrong")
