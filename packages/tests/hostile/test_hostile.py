"""The short form of the generator of hostile handlers, and a planted fault for each of its judgements."""

import unittest
from concurrent.futures import ThreadPoolExecutor

from hostile import plants, words
from hostile.case import Case, Fault, Message, Release
from hostile.generate import Choices, generate
from hostile.judge import judge
from hostile.play import play
from hostile.source import RECEIVES_MAX

# Each of them takes few invocations. A change to the generator gives them other cases, so look at the time afterwards.
SEEDS = {"node": [34, 450, 637, 1617, 3217], "python": [70, 189, 351, 490, 6619]}
# The torture has each source in each language.
SEEDS_OF_RELEASES = {"node": [1, 2], "python": [3, 4]}
SEEDS_IN_BULK = {"node": [1], "python": [2]}
SEEDS_ON_DYNAMODB = {"node": [299], "python": [666]}


def planted(form, source="sqs", runs=1, act="throws"):
    """Its timeout is long, so that a busy machine excuses nothing. None of its handlers waits."""
    group = "group-0" if source == "fifo" else None
    messages = (Message(1, group), Message(2, group, fault=Fault(act, runs, is_before_write=True)))
    return Case("node", form, {"redis": "ioredis", "dynamodb": "plain values"}.get(form, "pg"), messages, source, seconds=30)


def released(act):
    messages = tuple(Message(number, f"group-{number}") for number in range(1, 7))
    return Case("node", "createInbox", "pg", messages, "kafka", seconds=30, releases=(Release(Fault(act), range(1, 7), 1, 1),))


PLANTED = [
    (plants.AcknowledgesAll, planted("createInbox"), {"lost"}),
    (plants.ForgetsKeys, planted("own"), {"twice", "without key"}),
    (plants.ForgetsKeys, planted("redis"), {"repeated", "run after done"}),
    (plants.RunsBackwards, planted("createInbox", "fifo"), {"out of order"}),
    (plants.AnswersNothingAfterAFailure, planted("createInbox", runs=RECEIVES_MAX), {"given up"}),
    (plants.StaysBroken, planted("createInbox"), {"broken afterwards"}),
    (plants.ParksAll, released("refuses"), {"parked by a release"}),
    (plants.KeepsRows, released("throws"), {"left after the retry"}),
    (plants.IgnoresCancellations, planted("dynamodb"), {"lost", "run after done"}),
    (plants.WritesOutside, planted("dynamodb", act="returns nothing"), {"twice", "without key", "forbidden write"}),
    (plants.RunsBackwards, planted("dynamodb", "fifo"), {"out of order"}),
]


class Hostile(unittest.TestCase):
    def test_drawn_cases_keep_each_promise(self):
        cases = [generate(seed, Choices(language)) for language, seeds in SEEDS.items() for seed in seeds]
        cases += [generate(seed, Choices(language, bad_releases=True)) for language, seeds in SEEDS_OF_RELEASES.items() for seed in seeds]
        cases += [generate(seed, Choices(language, ("dynamodb",))) for language, seeds in SEEDS_ON_DYNAMODB.items() for seed in seeds]
        cases += [generate(seed, Choices(language, ("bulk",), bad_releases=True)) for language, seeds in SEEDS_IN_BULK.items() for seed in seeds]
        # The judge skips a check if a process got too little CPU time, so only a few cases run at once.
        with ThreadPoolExecutor(6) as threads:
            histories = list(threads.map(play, cases))
        for case, history in zip(cases, histories):
            option = " --bad-releases" if case.releases else " --store dynamodb" * (case.form == "dynamodb")
            option += " --form bulk" * (case.form == "bulk")
            with self.subTest(f'make hostile ARGS="--language {case.language} --seed {case.seed}{option}"'):
                if findings := judge(case, history):
                    self.fail(words.failure(case, history, findings))

    def test_each_judgement_finds_its_planted_fault(self):
        with ThreadPoolExecutor(len(PLANTED)) as threads:
            histories = [threads.submit(play, case, plant) for plant, case, _ in PLANTED]
        for (plant, case, expected), history in zip(PLANTED, histories):
            with self.subTest(plant.__name__, form=case.form):
                findings = judge(case, history.result())
                self.assertEqual(set(findings), expected, words.failure(case, history.result(), findings))
