"""How `once` recognizes a call: by its message or its `id`, and by its request."""

import asyncio
import hashlib
import json
import random
from contextlib import suppress
from enum import Enum
from functools import partial

from python.calling import BOTH_KINDS, Calling, raising
from support import record

from lambda_inbox import JsonPointer  # isort: skip
from lambda_inbox._core.ground.driver import _value  # isort: skip

never = raising(AssertionError("neither a call nor a check may run"))


def booking(id="b-1", hotel="ritz"):
    return record(json.dumps({"id": id, "hotel": hotel}))


def reserve(context, call, request=None, **options):
    return _value(context.inbox.once("reserve", request or {"nights": 2}, call, **options))


class DefaultId(Calling):
    def deliver(self, name, work, *records, key="/id"):
        return self.send(self.function(name, work, key=key), *records or [booking()])

    def test_a_resend_gets_the_stored_result_and_another_tenant_its_own_call(self):
        async def work(context):
            await context.write(await reserve(context, partial(self.charge, context.id["hotel"])))
            if faults:
                raise faults.pop()

        def test(name):
            faults.append(OSError())
            for hotel, outcome in ("ritz", "failed"), ("ritz", "processed"), ("savoy", "processed"):
                self.assert_ends(self.deliver(name, work, booking(hotel=hotel), key=JsonPointer("/id", scope_at="/hotel")), outcome)
            self.assertEqual((self.charges, self.effects()), (["ritz", "savoy"], ["ch-ritz", "ch-savoy"]))
            rows = self.sql(
                "SELECT id, message_source, message_id, scope FROM lambda_inbox.inbox_call WHERE name <> '' ORDER BY 1"
            ).fetchall()
            self.assertEqual(rows, [(f"key:{hotel}#b-1", hotel, "b-1", None) for hotel in self.charges])

        faults = []
        self.for_each(BOTH_KINDS, test)

    def test_a_call_without_an_id_needs_a_key_that_detects_resends_and_cannot_be_shared(self):
        async def work(context, **options):
            with suppress(Exception):
                await reserve(context, self.charge, **options)

        self.assert_ends(self.deliver("connect", work, key=None), "failed", "key from the body.*id from the body")
        self.assert_ends(self.deliver("connect", work, booking("0" * 32)), "failed", "key from the body")
        self.assert_ends(self.deliver("connect", partial(work, shared=True)), "failed", "shared needs an id")
        self.assertEqual((self.charges, self.stored()), ([], {}))

    def test_a_second_call_with_the_same_name_fails_the_message(self):
        async def in_turn(context):
            for room in "12":
                with suppress(Exception):
                    await reserve(context, partial(self.charge, room))

        async def together(context):
            await asyncio.gather(*(reserve(context, partial(self.charge, room)) for room in "12"), return_exceptions=True)

        def test(case):
            name, work, charges = case
            self.assert_ends(self.deliver(name, work), "failed", "give each call an id from the body")
            self.assertEqual(self.charges, charges)

        self.for_each([("connect", in_turn, ["1"]), ("async connect", in_turn, ["1"]), ("async connect", together, [])], test)

    def test_a_rerun_is_not_a_second_call(self):
        async def deadlocks(context):
            await reserve(context, self.charge)
            await context.sql(queries.pop(0))

        queries = ["DO $$ BEGIN RAISE deadlock_detected; END $$", "SELECT 1"]
        self.assert_ends(self.deliver("connect", deadlocks, booking("b-2")), "processed")
        self.assertEqual((self.charges, queries), (["1"], []))

    def test_no_fallback_is_called_after_the_message_has_failed(self):
        async def work(context):
            with suppress(Exception):
                await reserve(context, object)
            await context.once(id="fallback")

        self.assert_ends(self.deliver("connect", work), "failed", "its message has failed.*not plain JSON")
        self.assertEqual(self.charges, [])

    def test_attempts_differ_although_the_random_generator_repeats(self):
        self.addCleanup(random.setstate, random.getstate())
        for id in "12":
            random.seed(5)
            self.run_call("connect", id, self.charge)
        self.assertEqual(self.sql("SELECT count(DISTINCT attempt) FROM lambda_inbox.inbox_call WHERE name <> ''").fetchone(), (2,))


class Requests(Calling):
    def test_the_hash_is_the_fingerprint_of_the_json_before_the_call(self):
        class Currency(str, Enum):
            EURO = "€"

        request = {"secret": (1, None), "in": Currency.EURO}
        seen = self.run_call("connect", 1, request.clear, request=request)
        self.assertNotIn("secret", seen.log)
        expected = b"\1" + hashlib.sha256('{"in":"€","secret":[1,null]}'.encode()).digest()
        self.assertEqual(self.sql("SELECT request_hash FROM lambda_inbox.inbox_call WHERE name <> ''").fetchone(), (expected,))
        self.assert_ends(self.run_call("connect", 1, never, request={"in": "€", "secret": [1, None]}), "processed")

    def test_another_request_fails_before_any_call_or_check_until_an_operator_accepts_the_result(self):
        async def work(context):
            with suppress(Exception):
                await context.write(await context.once(never, request={"amount": 900}, check=never, check_after_seconds=0))

        def test(name):
            self.run_call(name, "done", self.charge)
            self.run_call(name, "unknown", raising(OSError()))
            function = self.function(name, work)
            self.assert_ends(self.send(function, "done", "unknown"), "poison", "different request.*inboxctl calls accept")
            self.sql("SELECT lambda_inbox.accept_call(attempt) FROM lambda_inbox.inbox_call WHERE id = 'done'")
            self.assert_ends(self.send(function, "done"), "processed")
            self.assertEqual(self.effects(), ["ch-1"])

        self.for_each(BOTH_KINDS, test)
