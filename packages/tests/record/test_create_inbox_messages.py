"""What a handler of createInbox gets, and what becomes of a message that cannot be processed."""

import json

from support import conformance, record
from support.create_inbox import SideBySide, for_each, ids, message
from support.events import WAKE_UP, kinesis

PRIVATE = "DE02120300000000202051"


class Messages(SideBySide):
    @for_each
    def test_a_handler_gets_the_body_without_its_envelope(self, function):
        body = {"does": "tells", "order": {"id": "o-1"}}
        envelope = {
            "Type": "Notification",
            "MessageId": "5d1c0a3e-2b4f-4c6d-8e7f-0a1b2c3d4e5f",
            "TopicArn": "arn:aws:sns:eu-central-1:123456789012:orders",
            "Timestamp": "2025-01-01T00:00:00.000Z",
            "Message": json.dumps(body),
            "MessageAttributes": {"shop": {"Type": "String", "Value": "north"}},
        }
        options = {"unwrap": ["sns"], "key": "/order/id"}
        self.assert_back(function, [record(json.dumps(envelope), "a", receives=2)], [], options=options)
        told = function.lines("told")[0]["told"]
        key = list(function.sql("SELECT source, message_id FROM lambda_inbox.inbox").fetchone())
        self.assertEqual(key[1], "o-1")
        self.assertEqual(told, told | {"body": body, "key": key, "group": "a", "attributes": {"shop": "north"}, "count": 2})

    @for_each
    def test_both_forms_give_the_idempotency_key_of_rust_and_the_context(self, function):
        case = conformance("stamp_and_outbox")[0]
        for form in "createInbox", "exactlyOnce":
            function.forget()
            self.assert_back(function, [message("tells") | {"messageId": case["event"]["Records"][0]["messageId"]}], [], form=form)
            told = function.lines("told")[0]["told"]
            self.assertEqual((told["idempotency"], told["request"]), (case["records"][0]["idempotency_key"], "request-1"))

    @for_each
    def test_a_body_that_does_not_fit_the_schema_is_poison_and_reaches_no_log(self, function):
        good = message(amount=5, currency="EUR")
        bad = [message(amount=PRIVATE, currency="EUR"), message(amount=5, currency=PRIVATE)]
        bad += [record(f'{{"iban": {PRIVATE}'), record(PRIVATE)]
        self.assert_back(function, [*bad, good], bad, options={"schema": True, "failureLog": True})
        self.assert_booked(function, good)
        self.assertEqual([function.report(it)["outcome"] for it in bad], ["poison"] * 4)
        self.assertIn("amount", function.report(bad[0])["reason"])
        errors = function.sql("SELECT error FROM lambda_inbox.inbox_failure").fetchall()
        self.assertEqual(len(errors), 4)
        self.assertNotIn(PRIVATE[:8], function.logged() + str(errors))

    @for_each
    def test_the_failure_log_has_a_row_for_each_failure_if_it_is_on(self, function):
        batch = [message("fails"), message("is poison"), message("breaks a deferred constraint"), message()]
        columns = "consumer, transport_message_id, outcome, sqlstate, receive_count"
        rows = f"SELECT {columns} FROM lambda_inbox.inbox_failure"
        self.assert_back(function, batch, batch[:3])
        self.assertEqual(function.sql(rows).fetchall(), [])
        self.assert_back(function, batch, batch[:3], options={"failureLog": True})
        expected = zip(["payments"] * 3, ids(*batch), ["failed", "poison", "failed"], [None, None, "23505"], [1] * 3)
        self.assertCountEqual(function.sql(rows).fetchall(), expected)

    @for_each
    def test_no_log_has_the_login_path_or_query_of_a_url(self, function):
        failing = message("quotes a url")
        self.assert_back(function, [failing], [failing], options={"failureLog": True})
        (stored,) = function.sql("SELECT error FROM lambda_inbox.inbox_failure").fetchone()
        for reason in stored, function.report(failing)["reason"]:
            self.assertIn("401 for https://...@tax.example/...", reason)
        self.assertNotIn("hunter2", function.logged())

    @for_each
    def test_the_failure_log_has_only_the_groups_of_a_fifo_queue(self, function):
        fair = message("fails")
        fair["attributes"]["MessageGroupId"] = "fair"
        for event in {"Records": [message("fails", "ordered")]}, {"Records": [fair]}, kinesis(("k1", "partition", '{"does": "fails"}')):
            function.invoke(event, options={"failureLog": True})
        groups = function.sql("SELECT group_id FROM lambda_inbox.inbox_failure ORDER BY 1").fetchall()
        function.sql("DELETE FROM lambda_inbox.inbox_parked")
        self.assertEqual(groups, [("ordered",), (None,), (None,)])

    @for_each
    def test_the_server_gives_up_on_a_locked_failure_log(self, function):
        batch = [message("fails"), message()]
        with function.database.connection.transaction():
            function.sql("LOCK lambda_inbox.inbox_failure")
            self.assert_back(function, batch, batch[:1], options={"failureLog": True}, still_clock=True)
        (warning,) = (fields for fields in function.warnings() if fields["message"] == "the failure log was not written")
        self.assertIn("lock timeout", warning["reason"])
        self.assert_booked(function, batch[1])

    @for_each
    def test_a_record_of_a_stream_holds_up_its_group_until_it_is_parked(self, function):
        hasty = self.start(function, LAMBDA_INBOX_PARK_AFTER_S="0", LAMBDA_INBOX_OVERTAKE="on")
        event = kinesis(("a1", "a", "{}"), ("a2", "a", '{"does": "fails"}'), ("b1", "b", "no JSON"), ("b2", "b", "{}"), ("a3", "a", "{}"))
        parked = "SELECT message_id, failures FROM lambda_inbox.inbox_parked WHERE status = 'parked' ORDER BY 1"
        for _ in range(2):
            self.assertIn("the whole batch comes again", hasty.invoke(event).get("error", ""), hasty.logged())
            self.assert_booked(hasty, {"messageId": "a1"}, {"messageId": "b2"})
        self.assertEqual(hasty.invoke(event), {"batchItemFailures": []}, hasty.logged())
        self.assertEqual(hasty.sql(parked).fetchall(), [("a2", 3), ("b1", 1)])
        hasty.sql("UPDATE lambda_inbox.inbox_parked SET status = 'due' WHERE message_id = 'a2'")
        self.assertEqual(hasty.invoke(WAKE_UP), {"batchItemFailures": []}, hasty.logged())
        self.assertEqual(hasty.sql(parked).fetchall(), [("a2", 4), ("b1", 1)])
        self.assert_booked(hasty, *({"messageId": id} for id in ("a1", "b2", "a3")))
