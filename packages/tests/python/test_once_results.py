"""What `once` returns to the run that makes a call and to later runs, and what it logs."""

import io
import json
import logging
import re
from collections import namedtuple
from contextlib import suppress
from decimal import Decimal
from functools import partial
from urllib.response import addinfourl
from uuid import UUID

from python.calling import BOTH_KINDS, Calling, pay, raising
from support import record

from lambda_inbox import JsonPointer, NotDone, create_inbox  # isort: skip

LIMIT = 256 * 1024
never = raising(AssertionError("the call was repeated"))


def returning(value):
    return lambda: value


async def use_result(use, context):
    use(await context.once(never))


def catch_error(result):
    with suppress(Exception):
        str(result)


class Results(Calling):
    def assert_both_runs_get(self, cases, **options):
        def test(name):
            for id, (returned, expected) in enumerate(cases):
                first, second = (self.run_call(name, id, call, **options) for call in (returning(returned), never))
                self.assertEqual(repr(first.values + second.values), repr([expected] * 2))
                self.assertEqual([seen.log.count("a call was skipped, and its stored result was used") for seen in (first, second)], [0, 1])
                self.assertEqual(first.warnings, [])
                self.assertNotIn("secret", first.log + second.log)

        self.for_each(BOTH_KINDS, test)

    def test_every_run_gets_the_text_or_json_value_that_the_call_returned(self):
        values = ["x" * 513, "ü" * (LIMIT // 2), "", "12", "null", "\0\ud800", 0, 2**64, False, None, {"lines": [0.1, None]}]
        self.assert_both_runs_get([*zip(values, values), (UUID(int=7), str(UUID(int=7))), ((1, "a"), [1, "a"])])

    def test_a_result_that_cannot_be_stored_reaches_the_first_run_and_a_later_run_fails_only_if_it_uses_it(self):
        def test(name):
            for id, value in enumerate(["x" * (LIMIT + 1), {1: 2}, [namedtuple("Fee", "cents")(5)], Decimal(1), object()]):
                first = self.run_call(name, id, returning(value))
                self.assertIs(first.values[0], value)
                self.assertEqual(["was not stored" in warning for warning in first.warnings], [True])
                self.assert_ends(self.run_call(name, id, never), "processed")
                self.assertEqual(self.run_call(name, id, never, check=returning("found")).values, ["found"])
            for use in str, bool, list, lambda it: it["id"], lambda it: it.id, lambda it: it == "a":
                self.assert_ends(self.send(self.function(name, partial(use_result, use)), 0), "poison", "is missing.*inboxctl calls done")
            self.assert_ends(self.send(self.function(name, partial(use_result, catch_error)), 0), "failed", "continued without.*is missing")

        self.for_each(BOTH_KINDS, test)

    def test_a_handler_may_return_a_result_that_is_missing(self):
        self.run_call("connect", 1, object)
        inbox = create_inbox("payments", self.client("connect").db)
        self.assert_ends(self.send(inbox.handler(lambda message, tx: inbox.once("charge", 1, never))), "processed")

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
            self.assert_ends(self.run_call("connect", id, returning(addinfourl(io.BytesIO(), {}, "", status))), outcome)

    def test_with_json_every_run_gets_the_same_decoded_copy(self):
        values = [{"lines": ["secret€" * 9000, None, 0.1]}, "", "12", 2**64, False, None, [], "\0\ud800"]
        self.assert_both_runs_get([*zip(values, values), ({1: (2,)}, {"1": [2]})], json=True)

    def test_a_json_result_that_cannot_be_stored_reaches_the_first_run_and_a_later_run_names_the_repair(self):
        def test(name):
            for id, value in enumerate([["secret" * LIMIT], {"secret": Decimal(1)}, [float("nan")], object()]):
                first = self.run_call(name, id, returning(value), json=True)
                self.assertIs(first.values[0], value)
                self.assertEqual(["was not stored" in warning for warning in first.warnings], [True])
                second = self.run_call(name, id, never, json=True)
                self.assert_ends(second, "poison")
                self.assertNotIn("secret", first.log + second.log)
                attempt = re.search(r"inboxctl calls done (\S+) --replace", second.reason)[1]
                self.sql(f"SELECT lambda_inbox.replace_result('{attempt}', '[7]')")
                self.assertEqual(self.run_call(name, id, never, json=True).values, [[7]])

        self.for_each(BOTH_KINDS, test)

    def test_a_check_returns_the_calls_type_and_an_empty_search_does_not_count_as_done(self):
        for id, is_json, found, expected in (1, True, {"id": 4}, {"id": 4}), (2, False, 4, 4):
            self.run_call("connect", id, raising(TimeoutError()))
            for empty in None, False, [], {}, (), iter([]) if is_json else 0:
                self.assert_ends(self.run_call("connect", id, never, check=returning(empty), json=is_json), "failed", "raise NotDone")
            for check in returning(found), never:
                self.assertEqual(self.run_call("connect", id, never, check=check, json=is_json).values, [expected])

    def test_one_warning_says_that_an_outcome_has_become_unknown(self):
        def test(name):
            for error, count in (NotDone(), 0), (TimeoutError(), 1), (TimeoutError(), 0):
                self.assertEqual(self.run_call(name, 1, raising(error)).log.count("the outcome of a call is unknown"), count)
            (warning,) = self.run_call(name, 2, raising(TimeoutError()), check=never).warnings
            self.assertIn("a later delivery runs its check", warning)

        self.for_each(BOTH_KINDS, test)

    def test_a_replay_that_cannot_decode_its_result_asks_the_check_and_never_calls_again(self):
        def test(name):
            label = ("x" * LIMIT,)
            self.run_call(name, 1, returning(label), check=never, json=True)
            for check, reason in (raising(NotDone()), "with under 128 KiB"), (raising(OSError("503")), "503"), (list, "raise NotDone"):
                self.assert_ends(self.run_call(name, 1, never, check=check, json=True), "failed", reason)
            self.assertTrue(self.run_call(name, 1, never, check=returning(label), json=True).values == [list(label)])
            self.assertEqual(self.stored(), {"1": ""})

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
