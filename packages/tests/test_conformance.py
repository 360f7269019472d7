"""Runs the cases of tests/conformance through the Python package. It needs no database, and nothing installed."""

import base64
import json
import pathlib
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "packages/python"))

from lambda_inbox._key import idempotency_key
from lambda_inbox._messages import read_event
from lambda_inbox._parking import row_id

FOLDER = ROOT / "tests/conformance"
CASES = [case for path in sorted(FOLDER.glob("*.json")) for case in json.loads(path.read_bytes())]
GAPS = json.loads((FOLDER / "gaps/python.json").read_bytes())


def observe(message):
    """All that a case can expect of a record."""
    record, item, key = message.record, message.item, message.key
    seen = {"poison": key is None, "key": key and [key.source, key.id], "group": message.group, "row_id": row_id("payments", message)}
    seen["parked"] = item and json.loads(item.to_json())
    if not key:
        return seen
    if item and record["bytes"] is None:
        body = None
    else:
        body = {"base64": base64.b64encode(record["bytes"]).decode()} if item and "body" not in record else record.get("body")
    try:
        seen["json"] = json.loads(body)
    except (TypeError, ValueError):
        seen["json"] = None
    attributes = (record.get("messageAttributes") or {}).items()
    sent_at = str((record.get("attributes") or {}).get("SentTimestamp"))
    return seen | {
        "id": record["messageId"],
        "body": body,
        "attributes": {name: it.get("stringValue", {"base64": it.get("binaryValue")}) for name, it in attributes if it},
        "sent_at": int(sent_at) if sent_at.isdecimal() else None,
        "idempotency_key": idempotency_key("payments", key),
    }


def differences(case):
    """Each field that is not as expected, with a text that says how."""
    settings, expected = case.get("settings", {}), case.get("records", [])
    if settings.keys() - {"attribute"}:
        return [(field, "the package lacks a setting") for record in expected for field in record]
    try:
        messages, _ = read_event(case["event"], settings.get("attribute"))
    except TypeError as error:
        words = case.get("refused")
        return [] if words is True or (words and words in str(error)) else [("refused", str(error))]
    if "refused" in case or len(messages) != len(expected):
        return [("records", f"there are {len(messages)}")]
    return [
        (field, f"record {position} has {seen.get(field)!a}, expected {value!a}")
        for position, (record, seen) in enumerate(zip(expected, map(observe, messages)))
        for field, value in record.items()
        if field not in seen or seen[field] != value
    ]


def covers(gap, case):
    return (
        gap.get("case", case["name"]) == case["name"]
        and ("setting" not in gap or gap["setting"] in case.get("settings", {}))
        and ("field" not in gap or any(gap["field"] in record for record in case.get("records", [])))
    )


def excuses(gap, field):
    return gap.get("field", field) == field


class Conformance(unittest.TestCase):
    def test_each_case_passes_or_fails_as_its_gaps_say(self):
        self.assertTrue(CASES)
        for case in CASES:
            with self.subTest(case["name"]):
                found, gaps = differences(case), [gap for gap in GAPS if covers(gap, case)]
                self.assertEqual([it for it in found if not any(excuses(gap, it[0]) for gap in gaps)], [])
                closed = [gap for gap in gaps if not any(excuses(gap, field) for field, _ in found)]
                self.assertEqual(closed, [], "the case passes: remove this gap, or narrow it")

    def test_each_gap_has_a_reason_and_a_case(self):
        self.assertEqual([gap for gap in GAPS if not gap.get("reason") or not any(covers(gap, case) for case in CASES)], [])


if __name__ == "__main__":
    unittest.main()
