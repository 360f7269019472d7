"""What `once` returns to the run that makes a call and to later runs, and what it logs."""

import io
import json
import logging
import re
from collections import OrderedDict, namedtuple
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from urllib.response import addinfourl
from uuid import UUID

from python.calling import BOTH_KINDS, Calling, pay, raising
from support import record

from lambda_inbox import JsonPointer, NotDone  # isort: skip

LIMIT = 256 * 1024
never = raising(AssertionError("the call was repeated"))


def returning(value):
    return lambda: value


class Tier(str, Enum):
    GOLD = "secret"


class Results(Calling):
    def assert_both_runs_get(self, values, **options):
        def test(name):
            for id, returned in enumerate(values):
                first, second = (self.run_call(name, id, call, **options) for call in (returning(returned), never))
                self.assertEqual(repr(first.values + second.values), repr([returned] * 2))
                self.assertEqual([seen.log.count("a call was skipped, and its stored result was used") for seen in (first, second)], [0, 1])
                self.assertEqual(first.warnings, [])
                self.assertNotIn("secret", first.log + second.log)

        self.for_each(BOTH_KINDS, test)

    def test_every_run_gets_the_text_or_json_value_that_the_call_returned(self):
        values = ["x" * 513, "ü" * (LIMIT // 2), "", "12", "null", "\0\ud800", 0, 2**64, False, None, {"lines": [0.1, None]}]
        self.assert_both_runs_get(values)
        self.assert_both_runs_get(values, json=True)

    def test_a_result_that_would_change_fails_every_run_until_the_handler_declines_it(self):
        circular = []
        circular.append(circular)
        cases = [
            ("secret" * LIMIT, "it is larger than 256 KiB"),
            ({"seats": {1: "secret"}}, "result.seats .*key of type int"),
            ({Tier.GOLD: 1}, "result .*key of type Tier"),
            ([1, namedtuple("Fee", "cents")("secret")], r"result\[1\] .*Fee"),
            ({"tax": {"rate": Decimal(1)}}, "result.tax.rate .*Decimal"),
            ({"score": float("nan")}, "result.score .*not finite"),
            (circular, "result is circular"),
            *(
                (value, f"result is not plain JSON .{type(value).__name__}")
                for value in (Tier.GOLD, UUID(int=7), (1,), OrderedDict(), object())
            ),
        ]

        async def catches(context):
            with suppress(Exception):
                await context.once(returning(cases[context.id][0]))

        def test(name):
            function = self.function(name, catches)
            for id, (_, problem) in enumerate(cases):
                first = self.send(function, id)
                self.assert_ends(first, "poison", f"{problem}.*result=False")
                self.assertNotIn("secret", first.log)
                self.assert_ends(self.run_call(name, id, never), "poison", "is missing.*result=False.*inboxctl calls done")
                self.assertEqual(self.run_call(name, id, never, result=False).values, [None])

        self.for_each(BOTH_KINDS, test)

    def test_an_operator_can_supply_a_missing_result(self):
        self.run_call("connect", 1, object)
        attempt = re.search(r"inboxctl calls done (\S+) --replace", self.run_call("connect", 1, never).reason)[1]
        self.sql(f"SELECT lambda_inbox.replace_result('{attempt}', '[7]', kind => 'json')")
        self.assertEqual(self.run_call("connect", 1, never).values, [[7]])

    def test_a_declined_result_is_neither_stored_nor_returned(self):
        def test(name):
            self.run_call(name, "stored", self.charge)
            self.run_call(name, "checked", raising(TimeoutError()))
            for empty in None, set(), iter([1]), OSError(), addinfourl(io.BytesIO(), {}, "", 404):
                self.assert_ends(self.run_call(name, "checked", never, check=returning(empty), result=False), "failed", "raise NotDone")
            for id, call in ("new", returning("secret")), ("new", never), ("stored", never), ("checked", never):
                seen = self.run_call(name, id, call, check=object, result=False)
                self.assertEqual((seen.values, seen.warnings), ([None], []))
            self.assertEqual(self.stored(), {"new": "", "stored": "ch-1", "checked": ""})

        self.for_each(BOTH_KINDS, test)

    def test_an_object_from_a_check_leaves_the_outcome_unknown(self):
        self.run_call("connect", 1, raising(TimeoutError()))
        self.assert_ends(self.run_call("connect", 1, never, check=returning({"page": object()})), "poison", "check.*result.page")
        self.assertEqual(self.stored(), {"1": None})

    def test_the_option_json_decides_only_how_a_result_without_a_kind_is_read(self):
        self.sql("SELECT lambda_inbox.end_call('payments', 'charge', 'old', gen_random_uuid(), '12')")
        self.run_call("connect", "text", returning("12"))
        self.run_call("connect", "json", returning(12), json=True)
        for id, expected in ("old", ["12", 12]), ("text", ["12", "12"]), ("json", [12, 12]):
            self.assertEqual([self.run_call("connect", id, never, json=option).values[0] for option in (False, True)], expected)

    def test_a_record_serves_another_scope_only_if_the_call_is_shared_or_the_scope_is_fixed(self):
        def send(key, shop, id, **options):
            async def work(context):
                await context.write(await context.once(returning(shop), str(key.scope_at), **options) + f" for {shop} {id}")

            return self.send(self.function("connect", work, key=key), record(json.dumps({"shop": shop, "id": id})))

        by_shop = JsonPointer("/id", scope_at="/shop")
        for id in 1, 2:
            send(by_shop, "north", id)
        for id in str(UUID(int=0)), 1:
            seen = send(by_shop, "south", id)
            self.assert_ends(seen, "poison", '"north".*"south".*in the call\'s ID.*`shared`')
        send(by_shop, "south", 1, shared=True)
        for scope in "old", "new":
            send(JsonPointer("/id", scope), scope, 1)
        self.assertEqual(self.effects(), ["north for north 1", "north for north 2", "north for south 1", "old for new 1", "old for old 1"])

    def test_any_clients_response_needs_a_2xx_status(self):
        for id, (status, outcome) in enumerate([(204, "processed"), (402, "failed")]):
            self.assert_ends(self.run_call("connect", id, returning(addinfourl(io.BytesIO(), {}, "", status)), result=False), outcome)

    def test_a_check_returns_the_calls_type_and_an_empty_search_does_not_count_as_done(self):
        for id, found in enumerate([{"id": 4}, 4]):
            self.run_call("connect", id, raising(TimeoutError()))
            for empty in None, False, [], {}, (), iter([]), 0:
                self.assert_ends(self.run_call("connect", id, never, check=returning(empty)), "failed", "raise NotDone")
            for check in returning(found), never:
                self.assertEqual(self.run_call("connect", id, never, check=check).values, [found])

    def test_one_warning_says_that_an_outcome_has_become_unknown(self):
        def test(name):
            for error, count in (NotDone(), 0), (TimeoutError(), 1), (TimeoutError(), 0):
                self.assertEqual(self.run_call(name, 1, raising(error)).log.count("the outcome of a call is unknown"), count)
            (warning,) = self.run_call(name, 2, raising(TimeoutError()), check=never).warnings
            self.assertIn("a later delivery runs its check", warning)

        self.for_each(BOTH_KINDS, test)

    def test_a_replay_that_cannot_decode_its_result_runs_neither_the_call_nor_its_check(self):
        def test(name):
            self.run_call(name, 1, returning(["x" * LIMIT]), check=never)
            self.assert_ends(self.run_call(name, 1, never, check=returning({"id": 3})), "poison", "with under 128 KiB")
            self.assertEqual(self.stored(), {"1": ""})

        self.for_each(BOTH_KINDS, test)

    def own_check_of(self, name, id, **options):
        """Returns a function that delivers the same message each time, with a call that is its own check."""
        message = record(json.dumps(id))
        return lambda call: self.run_call(name, message, call, check=call, **options)

    def test_a_call_that_is_its_own_check_may_return_nothing_and_its_refusal_leaves_the_outcome_unknown(self):
        def test(name):
            for id, result in ("a", None), ("b", False):
                retry = self.own_check_of(name, id)
                retry(raising(TimeoutError()))
                self.assert_ends(retry(raising(NotDone())), "failed", "the service refused it")
                self.assert_ends(retry(returning(addinfourl(io.BytesIO(), {}, "", 503))), "failed", "return its result")
                self.assertIsNone(self.stored()[id])
                self.assert_ends(retry(returning(result)), "processed")
            retry = self.own_check_of(name, "c", result=False)
            retry(raising(TimeoutError()))
            self.assert_ends(retry(bytes), "processed")
            self.assertEqual(self.stored(), {"a": "null", "b": "false", "c": ""})

        self.for_each(BOTH_KINDS, test)

    def test_a_call_that_is_its_own_check_is_done_even_if_its_result_is_not_stored(self):
        def test(name):
            for id, result, outcome in ("a", False, "processed"), ("b", True, "poison"):
                retry = self.own_check_of(name, id, result=result)
                retry(raising(TimeoutError()))
                # Like the responses of urllib and urllib3, a stream is an iterator.
                self.assert_ends(retry(io.BytesIO), outcome)
            self.assertEqual(self.stored(), {"a": "", "b": ""})

        self.for_each(BOTH_KINDS, test)

    def test_only_the_message_that_made_an_attempt_repeats_it_because_a_resend_has_another_idempotency_key(self):
        def test(name):
            original, resend = self.own_check_of(name, "a"), self.own_check_of(name, "a")
            original(raising(TimeoutError()))
            self.assert_ends(resend(never), "failed", "made by another message")
            self.assertEqual(original(returning("first")).values + resend(never).values, ["first", "first"])

        self.for_each(BOTH_KINDS, test)

    def test_a_call_that_is_made_again_after_its_check_logs_one_warning(self):
        def test(name):
            self.run_call(name, "a", raising(TimeoutError()))
            repeated, *others = (self.run_call(name, id, self.charge, check=raising(NotDone())) for id in ("a", "a", "new"))
            self.assertEqual(repeated.warnings, ["a call is made again, because its check found nothing"])
            self.assertEqual([seen.warnings for seen in others], [[], []])
            fields = json.loads(repeated.log.splitlines()[0])["fields"]
            self.assertEqual((fields["name"], fields["call"], fields["id"]), ("charge", "charge", "a"))
            self.assertTrue(fields["message_id"])

        self.for_each(BOTH_KINDS, test)

    def test_a_standard_logger_gets_the_lines_about_calls(self):
        self.run_call("connect", "1", self.charge)
        with self.assertLogs("shop") as logs:
            self.send(self.function("connect", pay, logger=logging.getLogger("shop")))
        (line,) = (line for line in logs.records if "a call was skipped" in line.msg)
        self.assertEqual((line.name, line.call, line.id), ("shop", "charge", "1"))
        self.assertTrue(line.message_id)

    def test_a_refused_id_is_shortened(self):
        self.assert_ends(self.run_call("connect", "x" * 600, never), "failed", r'"x{32}\.\.\." was not made.*512 bytes')
