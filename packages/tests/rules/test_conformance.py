"""Runs the cases of tests/conformance through the Python package. It needs no database, and nothing installed."""

import base64
import json
import pathlib
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "packages/python"))

from lambda_inbox._core.clients.join.errors import CONFLICTS, REFUSALS
from lambda_inbox._core.ground.errors import first_line
from lambda_inbox._core.ground.statement import write_of
from lambda_inbox._core.key.key import idempotency_key
from lambda_inbox._core.key.strategy import Attribute, Custom, DeduplicationId, EventBridgeId, JsonPointer, MessageId, SnsId
from lambda_inbox._core.outcome.actions import action_of
from lambda_inbox._core.outcome.returned import failure_in
from lambda_inbox._core.record.messages import read_event
from lambda_inbox._core.record.reading import reading_of
from lambda_inbox._core.source.item import Permanent
from lambda_inbox._core.streams.parking.table import row_id

FOLDER = ROOT / "tests/conformance"
CASES = [case for path in sorted(FOLDER.glob("*.json")) for case in json.loads(path.read_bytes())]
GAPS = json.loads((FOLDER / "gaps/python.json").read_bytes())

PARTS = {"name", "about", "settings", "event", "records", "refused"}
SETTINGS = {
    "attribute", "scope", "json_pointer", "scope_at", "sns_id", "event_bridge_id", "replays_run_again", "deduplication_id", "asserted_unique",
    "edi", "within", "base64", "with_date_time", "unwrap", "may_differ", "handles_s3_test_events", "ignoring_attributes", "with_content",
    "partition_order",
}
FIELDS = {
    "key", "poison", "ignored", "group", "id", "body", "attributes", "sent_at", "json", "idempotency_key", "fingerprint", "row_id", "parked",
    "reason", "kafka_key", "schemas", "detects_resends",
}


def mistakes(case):
    """What is wrong with how a case is written. No gap excuses it."""
    records = case.get("records", [])
    named = [("part", case, PARTS), ("setting", case.get("settings", {}), SETTINGS), *(("field", it, FIELDS) for it in records)]
    unknown = [f'unknown {kind} "{name}"' for kind, names, known in named for name in names if name not in known]
    unclear = [position for position, it in enumerate(records) if ("key" in it) == ("poison" in it)]
    return unknown + [f"record {position} needs exactly one of key and poison" for position in unclear]


def observe(message):
    """All that a case can expect of a record."""
    record, item, key = message.record, message.item, message.key
    seen = {"poison": key is None, "key": key and [key.source, key.id], "group": message.group, "row_id": row_id("payments", message)}
    seen["ignored"], seen["fingerprint"] = message.is_ignored, message.fingerprint
    seen["parked"] = item and json.loads(item.to_json())
    seen["reason"] = str(message.state.error or "")
    if not key:
        return seen
    if item and record["bytes"] is None:
        body = None
    else:
        body = {"base64": base64.b64encode(record["bytes"]).decode()} if item and "body" not in record else record.get("body")
    try:
        seen["json"] = json.loads(body)
    except (TypeError, ValueError, RecursionError):
        seen["json"] = None
    attributes = (message.raw.get("messageAttributes") or {}).items()
    system = record.get("attributes") or {}
    sent_at = str(system.get("SentTimestamp"))
    return seen | {
        "id": record["messageId"],
        "body": body,
        "attributes": {name: it.get("stringValue", {"base64": it.get("binaryValue")}) for name, it in attributes if it},
        "sent_at": int(sent_at) if sent_at.isdecimal() else None,
        "kafka_key": base64.b64decode(system["KafkaKey"]).hex() if "KafkaKey" in system else None,
        "schemas": [system.get(name) for name in ("KeySchemaId", "KeyDataFormat", "ValueSchemaId", "ValueDataFormat")],
        "detects_resends": key.detects_resends,
        "idempotency_key": idempotency_key("payments", key),
    }


def options_of(settings):
    """The options that a case's settings stand for."""
    get = settings.get
    keys = {
        "attribute": Attribute(get("attribute"), get("scope")),
        "json_pointer": JsonPointer(get("json_pointer"), get("scope"), get("scope_at")),
        "sns_id": SnsId(),
        "event_bridge_id": EventBridgeId(get("replays_run_again", False)),
        "deduplication_id": DeduplicationId(get("asserted_unique", False)),
        "with_content": MessageId(get("ignoring_attributes", False), with_content=True),
        "ignoring_attributes": MessageId(ignoring_attributes=True),
    }
    others = {name: value for name, value in settings.items() if name in ("unwrap", "may_differ", "handles_s3_test_events", "partition_order")}
    return {"key": next((key for name, key in keys.items() if name in settings), None), **others}


def differences(case):
    """Each field that is not as expected, with a text that says how."""
    settings, expected = case.get("settings", {}), case.get("records", [])
    if "edi" in settings:
        return [(field, "the package lacks a setting") for record in [["records"], *expected] for field in record]
    reading = reading_of(**options_of(settings), needs_text=True)
    try:
        messages, _ = read_event(case["event"], reading)
    except TypeError as error:
        words = case.get("refused")
        return [] if words is True or (words and words in str(error)) else [("refused", str(error))]
    if "refused" in case or len(messages) != len(expected):
        wanted = "a refusal" if "refused" in case else len(expected)
        return [("records", f"the event has {len(messages)}, the case expects {wanted}")]
    return [
        (field, f"record {position} has {seen.get(field)!a}, expected {value!a}")
        for position, (record, seen) in enumerate(zip(expected, map(observe, messages)))
        for field, value in record.items()
        if field not in seen or (value not in seen[field] if field == "reason" else seen[field] != value)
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
                self.assertEqual(mistakes(case), [])
                found, gaps = differences(case), [gap for gap in GAPS if covers(gap, case)]
                self.assertEqual([it for it in found if not any(excuses(gap, it[0]) for gap in gaps)], [])
                closed = [gap for gap in gaps if not any(excuses(gap, field) for field, _ in found)]
                self.assertEqual(closed, [], "the case passes: remove this gap, or narrow it")

    def test_each_gap_has_a_reason_and_a_case(self):
        self.assertEqual([gap for gap in GAPS if not gap.get("reason")], [], "give this gap a reason")
        idle = [gap for gap in GAPS if not any(covers(gap, case) for case in CASES)]
        self.assertEqual(idle, [], "this gap covers no case, so correct its names or remove it")

    def test_a_mistake_in_a_case_is_named(self):
        self.assertEqual(mistakes({"options": {}}), ['unknown part "options"'])
        self.assertEqual(mistakes({"settings": {"edi": True, "header": "ref"}, "refused": True}), ['unknown setting "header"'])
        self.assertEqual(mistakes({"records": [{"poison": True, "lane": None}]}), ['unknown field "lane"'])
        neither_and_both = mistakes({"records": [{}, {"key": ["sqs", "m"], "poison": False}]})
        self.assertEqual(neither_and_both, [f"record {position} needs exactly one of key and poison" for position in (0, 1)])

    def test_a_case_may_expect_that_a_record_is_not_ignored_and_must_expect_each_record(self):
        event = {"Records": [{"messageId": "m"}]}
        self.assertEqual(differences({"event": event, "records": [{"key": ["sqs", "m"], "ignored": False}]}), [])
        self.assertEqual(differences({"event": event, "records": []}), [("records", "the event has 1, the case expects 0")])

    def test_an_error_of_postgres_has_its_action(self):
        for case in json.loads((FOLDER / "errors/actions.json").read_bytes()):
            error = type("DriverError", (Exception,), {"sqlstate": case["sqlstate"]})()
            self.assertEqual(action_of(case["stage"], error), case["action"], case["name"])

    def test_an_error_is_logged_without_logins_and_queries(self):
        for case in json.loads((FOLDER / "errors/redaction.json").read_bytes()):
            self.assertEqual(first_line(OSError(case["error"])), f"OSError: {case['logged']}", case["name"])

    def test_the_error_of_a_key_function_is_redacted_too(self):
        def refuse(_):
            raise Permanent("no order in /hooks?key=hunter2")

        (message,), _ = read_event({"Records": [{"messageId": "m", "body": "{}"}]}, reading_of(key=Custom("orders", refuse)))
        self.assertEqual(str(message.state.error), "no order in /hooks?...")

    def test_a_write_is_told_from_a_read(self):
        for case in json.loads((FOLDER / "handlers/writes.json").read_bytes()):
            self.assertEqual(write_of(case["sql"]), case["write"], case["sql"])

    def test_join_has_exactly_the_listed_errors_that_a_handler_cannot_catch(self):
        cases = json.loads((FOLDER / "handlers/joined_errors.json").read_bytes())
        listed = {case["sqlstate"]: case["outcome"] for case in cases if case["outcome"] != "catchable"}
        self.assertEqual(dict.fromkeys(CONFLICTS, "retry") | dict.fromkeys(REFUSALS, "fail"), listed)

    def test_a_result_may_mean_failure(self):
        for case in json.loads((FOLDER / "handlers/results.json").read_bytes()):
            self.assertEqual(bool(failure_in(case["result"])), case["is_failure"], case["result"])


if __name__ == "__main__":
    unittest.main()
