"""Runs the cases of tests/conformance/time through the Python package. It needs no database, and nothing installed."""

import json
import pathlib
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "packages/python"))

from lambda_inbox._core.batch.turns import Turns, at_once, in_order, is_patient, lanes_of, postpone
from lambda_inbox._core.ground.deadline import RESERVE
from lambda_inbox._core.record.messages import Message


def message_of(receives, id="", group=None, found=None):
    message = Message({"messageId": id, "attributes": {"ApproximateReceiveCount": str(receives)}}, group)
    state = message.state
    {None: lambda: None, "duplicate": state.note_key_found, "mismatch": lambda: state.note_mismatch("another body", "report")}[found]()
    return message


def turn_of(time, elapsed, waiting, receives, longest_success, **others):
    turns = Turns(time / 1000, longest_success=longest_success and longest_success / 1000, **others)
    turn = turns.turn((time - 1000 * RESERVE - elapsed) / 1000, waiting, receives)
    return turn and round(1000 * turn)


def may_start_call(time, elapsed, handler_started, longest_call):
    turns = Turns(time / 1000, workers=1, is_patient=False, longest_call=longest_call and longest_call / 1000)
    return turns.may_start_call((time - 1000 * RESERVE - elapsed) / 1000, handler_started / 1000)


def patience_of(engine, source, concurrency, receives):
    messages = [message_of(it) for it in receives]
    for message in messages:
        message.item = {"sqs": None, "other": object()}[source]
    return is_patient(messages, rolls_back={"postgres": True, "redis": False}[engine]), at_once(messages, concurrency)


class Cases(unittest.TestCase):
    """Each field of a case is an argument, so an unknown field fails."""

    def test_each_case_passes(self):
        checks = {"turns": self.check_turn, "patience": self.check_patience, "order": self.check_order, "hold": self.check_hold}
        checks["calls"] = self.check_call
        files = {path.stem: path for path in (ROOT / "tests/conformance/time").glob("*.json")}
        self.assertEqual(files.keys(), checks.keys())
        for topic, path in files.items():
            for case in json.loads(path.read_bytes()):
                with self.subTest(case.pop("name")):
                    checks[topic](**case)

    def check_turn(self, given, turn):
        self.assertEqual(turn_of(**given), turn)

    def check_call(self, given, starts):
        self.assertEqual(may_start_call(**given), starts)

    def check_patience(self, given, is_patient, at_once):
        self.assertEqual(patience_of(**given), (is_patient, at_once))

    def check_order(self, messages, order):
        batch = [message_of(**it) for it in messages]
        expected = [id(batch[position]) for position in order]
        self.assertEqual([id(it) for it in in_order(batch)], expected)
        self.assertEqual([id(it) for lane in lanes_of(batch) for it in lane], expected)

    def check_hold(self, messages, held):
        batch, warnings = [message_of(**it) for it in messages], []
        postpone(batch, lambda *line: warnings.append(line))
        self.assertEqual([position for position, it in enumerate(batch) if it.state.is_postponed], held)
        self.assertEqual(len(warnings), 1 if held else 0)


if __name__ == "__main__":
    unittest.main()
