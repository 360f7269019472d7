"""The short form of the generator of service code, and proof that its judge can object."""

import unittest
from dataclasses import replace

from support import is_chosen
from support.clients import included

from services.generate import generate
from services.judge import Delivery, judge
from services.play import play_all
from services.program import CLIENTS


def drawn(language, each):
    """So many programs for each client. It leaves out what is slow: Node's refusals, and the new start of an ORM after a kill."""
    programs = [generate(language, seed) for seed in range(400)]
    programs = [it for it in programs if it.is_plain or language == "python"]
    programs = [it for it in programs if all(fault["act"] != "kill" for fault in it.faults)]
    # The test without join needs psycopg2.
    clients = [client for client in CLIENTS[language] if included(language, [client]) or client == "psycopg2"]
    return [program for client in clients for program in [it for it in programs if it.client == client][:each]]


def killed(language, client):
    programs = (generate(language, seed) for seed in range(10_000))
    return next(it for it in programs if it.client == client and it.is_plain and [fault["act"] for fault in it.faults] == ["kill"])


PROGRAMS = [*drawn("node", 6), killed("node", "pg"), *drawn("python", 6), killed("python", "psycopg2")]


class Services(unittest.TestCase):
    def test_joined_programs_store_the_rows_that_they_store_alone(self):
        verdicts = play_all(it for it in PROGRAMS if is_chosen(it.language, it.client))
        if wrong := [str(it) for it in verdicts if it.name == "wrong"]:
            self.fail("\n".join(wrong))
        if len(verdicts) == len(PROGRAMS):
            for language in CLIENTS:
                met = {act for it in verdicts if it.program.language == language for act in it.faults}
                self.assertEqual(met, {"throw", "cut", "kill"})

    def test_without_join_programs_are_wrong_but_only_after_a_fault(self):
        verdicts = play_all((it for it in PROGRAMS if it.client in ("pg", "psycopg2")), "unjoined")
        found = {(it.program.language, it.cause) for it in verdicts}
        self.assertLessEqual({(language, "a failed message has stored rows") for language in CLIENTS}, found)
        self.assertEqual({it.name for it in verdicts if not it.faults}, {"right"})

    def test_the_judge_excuses_only_a_named_refusal_that_stores_nothing(self):
        refusal = "BoundaryViolation: a cause: its fix"
        for is_plain, failure, rows, expected in [
            (True, None, ["row"], "right"),
            (True, None, [], "wrong"),
            (True, None, ["row", "row"], "wrong"),
            (True, refusal, [], "wrong"),
            (False, refusal, [], "refused"),
            (False, refusal, ["row"], "wrong"),
            (False, "TypeError", [], "wrong"),
        ]:
            verdict = judge(replace(PROGRAMS[0], is_plain=is_plain), [["row"]], [[Delivery(None, failure, rows)]])
            self.assertEqual(verdict.name, expected, str(verdict))
