"""The inbox on Redis, with real clients on a real server."""

import json
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from support import ROOT, Consumer, record
from support.redis_mailer import ASYNCIO, NODE, PYTHON, Mailer, WithRedis, ids, key, states
from support.redis_server import Proxy, Server, start_cluster
from support.waiting import wait_until

CLIENTS = [NODE, ("node", "redis"), PYTHON, ASYNCIO]
MORE_CLIENTS = [("node", "iovalkey"), ("node", "redis with bytes"), ("python", "valkey with texts"), ("python", "redis and async def")]
CLUSTER_CLIENTS = [("node", "redis cluster"), ("node", "ioredis cluster")] + [
    ("python", f"{module} cluster") for module in ("redis", "redis.asyncio", "valkey")
]
HOUR_MS = 3_600_000


def mended(*messages):
    return [message | {"body": ""} for message in messages]


class OnRedis(WithRedis):
    def check_the_usual(self, mailer):
        good, bad = [record() for _ in range(8)], record("fails")
        self.assertEqual(mailer.deliver([bad, *good]), ids(bad), mailer.logged())
        self.assertEqual(mailer.outcomes(), ["failed"] + 8 * ["processed"])
        self.assertEqual(mailer.deliver([*mended(bad), *good]), [])
        self.assertEqual(mailer.outcomes(), ["processed"] + 8 * ["duplicate"])
        self.assertCountEqual(mailer.sent(), ids(bad, *good, bad))

    def test_each_client_skips_what_is_done_and_runs_again_what_has_failed(self):
        self.each(CLIENTS + MORE_CLIENTS, lambda package: self.check_the_usual(self.start(package)))

    def test_clients_for_clusters_do_the_same(self):
        nodes = start_cluster(self.keep)
        self.each(CLUSTER_CLIENTS, lambda package: self.check_the_usual(self.start(package, nodes[0].url)))
        self.assertTrue(all(node.client.dbsize() for node in nodes))

    def test_round_trips(self):
        def check(case):
            # The server gets nothing until a whole pipeline is there, so a client that waits for an earlier answer fails.
            package, options, group, ends_of_pipelines = case
            proxy = self.keep(Proxy(self.server, lambda scripts: None if scripts in ends_of_pipelines else "hold"))
            mailer = self.start(package, proxy.url, **options)
            self.assertEqual(mailer.deliver([record(group=group) for _ in range(6)]), [], mailer.logged())
            self.assertEqual((proxy.scripts, proxy.pipelines), (ends_of_pipelines[-1], len(ends_of_pipelines)))

        # In Python, a mark and the next claim share a pipeline. In Node, the next claim follows the mark.
        cases = [(NODE, {}, None, [6, 12]), (("node", "redis"), {}, None, [6, 12]), (NODE, {}, "a", range(6, 18))]
        self.each([*cases, (PYTHON, {}, None, [6, 8, 10, 12, 14, 16, 17])], check)

    def test_a_permanent_error_is_poison_and_the_log_says_why_its_group_waits(self):
        def check(package):
            mailer, batch = self.start(package), [record("is poison", "a"), record("", "a")]
            self.assertEqual(mailer.deliver(batch), ids(*batch))
            self.assertEqual(mailer.outcomes(), ["poison", "not_started"])
            self.assertRegex(mailer.logged(), "(?s)poison there is no such mailbox.*an earlier message of its group")
            self.assertEqual(states(self.redis, batch), [None, None])

        self.each([NODE, PYTHON], check)

    def test_a_group_waits_behind_a_message_that_is_not_done(self):
        def check(package):
            mailer = self.start(package)
            batch = [record(body, group) for body, group in [("", "a"), ("fails", "a"), ("", "b"), ("", "a"), ("", "c"), ("", "c")]]
            self.redis.set(key(batch[4]), "claim:another")
            self.assertEqual(mailer.deliver(batch), ids(batch[1], *batch[3:]))
            self.assertEqual(mailer.outcomes(), ["processed", "failed", "processed", "not_started", "busy", "not_started"])
            self.assertEqual(states(self.redis, batch), ["done:", None, "done:", None, "claim:another", None])
            self.assertCountEqual(mailer.sent(), ids(*batch[:3]))

        self.each([NODE, PYTHON], check)

    def test_a_key_runs_once_if_a_batch_has_it_twice(self):
        def check(package):
            mailer = self.start(package, attribute="ref")
            for group in None, "a":
                batch = [record(body, group, {"ref": f"{package} {group} {body}"}) for body in ("", "", "fails", "fails")]
                self.assertEqual(mailer.deliver(batch), ids(*batch[2:]))
                self.assertEqual(mailer.outcomes(), ["processed", "duplicate", "failed", "busy"])
            self.assertEqual(len(mailer.sent()), 4)

        self.each([NODE, PYTHON], check)

    def test_two_deliveries_never_run_at_once_and_a_lost_claim_is_not_marked(self):
        def check(packages):
            first, second = map(self.start, packages)
            message = record("waits")
            with ThreadPoolExecutor() as pool:
                answer = pool.submit(first.deliver, [message])
                wait_until(first.sent)
                self.assertEqual(second.deliver([message]), ids(message))
                self.assertEqual((second.outcomes(), second.sent()), (["busy"], []))
                # As after a failover that has forgotten the first claim.
                self.redis.set(key(message), "claim:another")
                first.go_on()
                self.assertEqual(answer.result(), ids(message))
            self.assertEqual((first.outcomes(), self.redis.get(key(message))), (["unknown"], "claim:another"))

        self.each([(NODE, PYTHON), (PYTHON, NODE)], check)

    def test_node_environments_that_were_restored_from_one_snapshot_do_not_share_a_claim(self):
        restored = {"NODE_OPTIONS": "--require ./restored-snapshot.js"}
        Mailer.idle["node"] += [Consumer("node", "", "", program="mailer", variables=restored) for _ in range(2)]
        first, second = self.start(NODE), self.start(NODE)
        for mailer in first, second:
            self.addCleanup(mailer.process.wait)
            self.addCleanup(mailer.process.kill)
        # If the second ran its handler, it would not wait for the test.
        second.go_on()
        message = record("waits")
        with ThreadPoolExecutor() as pool:
            answer = pool.submit(first.deliver, [message])
            wait_until(first.sent)
            returned = second.deliver([message])
            first.go_on()
        self.assertEqual((returned, second.outcomes(), second.sent()), (ids(message), ["busy"], []))
        self.assertEqual(answer.result(), [])

    def test_a_message_that_has_waited_for_its_turn_runs_only_if_it_still_has_its_claim(self):
        def check(case):
            package, options, group = case
            mailer, batch = self.start(package, **options), [record(body, group) for body in ("waits", "", "", "")]
            with ThreadPoolExecutor() as pool:
                answer = pool.submit(mailer.deliver, batch)
                wait_until(mailer.sent)
                # A failover has lost three claims. Another delivery has finished one of the messages, and is at work on another.
                self.redis.mset({key(batch[1]): "done:", key(batch[3]): "claim:another"})
                self.redis.delete(key(batch[2]))
                mailer.go_on()
                self.assertEqual(answer.result(), ids(batch[3]))
            self.assertEqual(mailer.sent(), ids(batch[0], batch[2]))
            self.assertEqual(mailer.outcomes(), ["processed", "duplicate", "processed", "busy"])

        self.each([(NODE, {"concurrency": 1}, None), (NODE, {}, "a"), (PYTHON, {}, None), (PYTHON, {}, "a")], check)

    def test_a_mark_waits_for_a_failover(self):
        def check(package):
            server = self.keep(Server())
            mailer, batch = self.start(package, server.url), [record("waits", "a"), record("", "a")]
            with ThreadPoolExecutor() as pool:
                answer = pool.submit(mailer.deliver, batch)
                wait_until(mailer.sent)
                server.client.replicaof("127.0.0.1", silent.getsockname()[1])
                mailer.go_on()
                # Each try has a mark and a claim.
                wait_until(lambda: answer.done() or server.client.info("errorstats").get("errorstat_READONLY", {}).get("count", 0) >= 8)
                server.client.replicaof("NO", "ONE")
                self.assertEqual(answer.result(), [], mailer.logged())
            self.assertEqual(mailer.sent(), ids(*batch))

        with socket.create_server(("127.0.0.1", 0)) as silent:
            self.each(CLIENTS, check)

    def test_a_handler_that_ends_during_the_last_pipeline_is_marked(self):
        def decide(scripts):
            # The third script releases the message that had no time to start.
            if scripts == 3:
                mailer.go_on()
                wait_until(lambda: "a handler has stopped waiting" in mailer.logged())

        mailer, batch = self.start(NODE, self.keep(Proxy(self.server, decide)).url), [record("waits", "a"), record("", "a")]
        self.assertEqual(mailer.deliver(batch, seconds=2, still_clock=True), ids(batch[1]), mailer.logged())
        self.assertEqual(states(self.redis, batch), ["done:", None])

    def test_a_handler_that_returns_after_its_share_of_the_time_is_marked(self):
        def check(package):
            # After the first success, its share is 2 s, because so many others wait.
            mailer, batch = self.start(package), [record(), record("is late"), *(record() for _ in range(40))]
            self.assertNotIn(batch[1]["messageId"], mailer.deliver(batch, seconds=5, still_clock=True), mailer.logged())

        self.each([PYTHON, ASYNCIO, ("python", "redis in a thread")], check)

    def test_a_slow_handler_counts_against_the_concurrency(self):
        def check(options):
            mailer, batch = self.start(NODE, **options), [record("hangs"), record()]
            self.assertEqual(mailer.deliver(batch, still_clock=True), ids(*batch))
            self.assertEqual((mailer.sent(), self.redis.get(key(batch[1]))), (ids(batch[0]), None))

        one, two = ({"variables": {"LAMBDA_INBOX_CONCURRENCY": number}} for number in "12")
        self.each([one, two | {"concurrency": 1}], check)

    def test_after_a_kill_only_what_was_not_marked_runs_again(self):
        def check(case):
            package, kill_at, runs_again = case

            def decide(scripts):
                if kill_at and scripts >= kill_at:
                    first.process.kill()
                    return "cut"
                # Node writes each claim by itself. An answer to the first would start its handler before we see the third.
                return "hold" if scripts < 3 else None

            first = self.start(package, self.keep(Proxy(self.server, decide)).url)
            second = self.start(package)
            batch = [record("dies" if kill_at is None and position == 1 else "", "a") for position in range(3)]
            self.assertIsNone(first.deliver(batch, seconds=4, still_clock=True))
            # The claims end by themselves.
            wait_until(lambda: set(states(self.redis, batch)) <= {None, "done:"})
            self.assertEqual(second.deliver(mended(*batch)), [])
            self.assertEqual(first.sent() + second.sent(), ids(*batch[: runs_again + 1], *batch[max(runs_again, 0) :]))

        # Scripts 1 to 3 are the claims, and 4, 6 and 8 the marks. 5 and 7 renew a claim.
        steps = [(3, -1), (4, 0), (None, 1), (8, 2)]
        self.each([(package, *step) for package in (NODE, PYTHON) for step in steps], check)

    def test_a_lost_answer_is_asked_again(self):
        def check(package):
            # The first answer to the claim gets lost, and the first answer to the mark.
            proxy = self.keep(Proxy(self.server, dict.fromkeys([1, 3], "lose the answer").get))
            mailer, message = self.start(package, proxy.url), record()
            self.assertEqual(mailer.deliver([message]), [], mailer.logged())
            self.assertEqual((mailer.outcomes(), mailer.sent(), proxy.scripts), (["processed"], ids(message), 4))

        self.each(CLIENTS, check)

    def test_a_handler_that_hangs_keeps_its_claim_and_its_neighbours_are_marked(self):
        def check(case):
            package, body, options = case
            mailer, batch = self.start(package, **options), [record(), record(body), record()]
            self.assertEqual(mailer.deliver([record()]), [])
            self.assertEqual(mailer.deliver(batch, still_clock=True), ids(batch[1]), mailer.logged())
            self.assertEqual([value[:5] for value in self.redis.mget(map(key, batch))], ["done:", "claim", "done:"])
            self.assertEqual(mailer.outcomes()[1:], ["processed", "failed", "processed"])

        on_lambda = {"function": "mailer"}
        cases = [(NODE, "hangs", {}), (NODE, "hangs", on_lambda | {"concurrency": 1})]
        cases += [(package, f"hangs{how}", on_lambda) for package in (PYTHON, ASYNCIO) for how in ("", " and catches", " elsewhere")]
        self.each(cases, check)

    def test_work_that_is_not_awaited_is_not_done(self):
        def check(case):
            mailer, message = self.start(case[0]), record("not awaited")
            self.assertEqual(mailer.deliver([message, record()]), ids(message))
            self.assertNotEqual(states(self.redis, [message]), ["done:"])
            self.assertIn(case[1], mailer.logged())

        self.each([(NODE, "returned no promise"), (PYTHON, "has not run"), (ASYNCIO, "has not run")], check)

    def test_no_further_handler_starts_while_redis_does_not_answer(self):
        def check(case):
            package, answered, outcome = case
            # The first delivery takes two scripts.
            proxy = self.keep(Proxy(self.server, lambda scripts: "hold" if scripts > 2 + answered else None))
            mailer, batch = self.start(package, proxy.url, **({"concurrency": 1} if package[0] == "node" else {})), [record(), record()]
            self.assertEqual(mailer.deliver([record()]), [])
            self.assertEqual(mailer.deliver(batch, seconds=20), ids(*batch))
            self.assertEqual(mailer.outcomes(), ["processed", outcome, "not_started"])
            self.assertIn("cannot use Redis", mailer.logged())

        self.each([(NODE, 0, "not_started"), (PYTHON, 0, "not_started"), *((package, 2, "unknown") for package in CLIENTS)], check)

    def test_on_lambda_the_process_ends_if_redis_is_down_or_refuses_and_logs_no_password(self):
        def check(case):
            mailer = self.start(case[0], case[1].replace("//", "//default:s3cret@"), function="mailer")
            mailer.process.stdin.write(json.dumps({"event": {"Records": [record()]}, "seconds": 2}) + "\n")
            output = mailer.process.communicate(timeout=30)[0]
            self.assertEqual((mailer.process.returncode, mailer.sent()), (1, []))
            self.assertEqual([json.loads(it)["lambda_inbox.inbox.outages"] for it in output.splitlines() if '"_aws"' in it], [1])
            self.assertIn("cannot use Redis", output)
            self.assertNotIn("s3cret", mailer.logged() + output)
            mailer.process.stdin = None

        down = self.keep(Proxy(self.server, lambda _: "cut"))
        # This one quotes the commands that it does not know, with the password.
        quoting = self.keep(Server("--rename-command", "AUTH", "", "--rename-command", "HELLO", "", "--rename-command", "EVAL", ""))
        self.each([(package, url) for package in (NODE, PYTHON) for url in (down.url, quoting.url)], check)

    def test_a_full_server_takes_the_mark_but_no_new_claim(self):
        for package in NODE, PYTHON:
            self.redis.config_set("maxmemory", 0)
            mailer, first, second = self.start(package), record("waits"), record()
            with ThreadPoolExecutor() as pool:
                answer = pool.submit(mailer.deliver, [first])
                wait_until(mailer.sent)
                self.redis.config_set("maxmemory", 1)
                mailer.go_on()
                self.assertEqual(answer.result(), [], mailer.logged())
            self.assertEqual(mailer.deliver([first, second]), ids(second))
            self.assertRegex(mailer.logged(), "cannot use Redis.*command not allowed when used memory")

    def test_a_server_that_evicts_is_refused_unless_that_is_allowed(self):
        for package, option in (NODE, "allowEviction"), (PYTHON, "allow_eviction"):
            self.redis.config_set("maxmemory-policy", "allkeys-lfu", "maxmemory", "64mb")
            mailer, only = self.start(package), record()
            for _ in range(2):
                self.assertEqual((mailer.deliver([only]), mailer.sent()), (ids(only), []))
            self.assertRegex(mailer.logged(), f"noeviction.*{option}")
            for allowing in {option: True}, {"variables": {"LAMBDA_INBOX_REDIS_ALLOW_EVICTION": "on"}}:
                self.assertEqual(self.start(package, **allowing).deliver([record()]), [])
            self.redis.config_set("maxmemory", 0)
            self.assertEqual(mailer.deliver([only]), [])

    def test_a_server_that_hides_its_policy_is_accepted(self):
        self.redis.config_set("maxmemory-policy", "allkeys-lfu", "maxmemory", "64mb")
        self.redis.execute_command("ACL", "SETUSER", "default", "-info")
        for package in NODE, PYTHON:
            self.assertEqual(self.start(package).deliver([record()]), [])

    def test_a_returned_error_fails_its_message(self):
        for package in NODE, PYTHON:
            mailer, only = self.start(package), record("returns an error")
            self.assertEqual((mailer.deliver([only]), self.redis.get(key(only))), (ids(only), None))

    def test_a_foreign_value_fails_its_record_and_stays_and_no_body_is_logged(self):
        def check(package):
            mailer, batch = self.start(package, function="mailer"), [record(), record(), record('{"iban": DE89 s3cret'), record()]
            self.redis.set(key(batch[0]), "s3cret")
            self.redis.rpush(key(batch[1]), "s3cret")
            self.assertEqual(mailer.deliver(batch), ids(*batch[:3]), mailer.logged())
            self.assertEqual(mailer.outcomes(), ["failed", "failed", "failed", "processed"])
            self.assertEqual((self.redis.get(key(batch[0])), self.redis.llen(key(batch[1]))), ("s3cret", 1))
            self.assertNotRegex(mailer.logged(), "s3cret|DE89")

        self.each(CLIENTS, check)

    def test_retention(self):
        def check(case):
            package, variable, options, hours = case
            mailer, message = self.start(package, variables={"LAMBDA_INBOX_RETENTION": variable}, **options), record()
            if hours:
                self.assertEqual(mailer.deliver([message]), [], mailer.logged())
                self.assertEqual(round(self.redis.pttl(key(message)) / HOUR_MS), hours)
            else:
                self.assertEqual(mailer.process.wait(30), 1)
                self.assertIn("such as 14d", mailer.logged())

        cases = [(" ", {}, 348), ("1d 120m", {}, 38), ("1d", {"retention": "9" * 30 + "d"}, 876_012), ("14", {}, 0)]
        self.each([(package, *case) for package in (NODE, PYTHON) for case in cases], check)

    def test_other_sources_are_refused(self):
        for package in NODE, PYTHON:
            self.assertIn("only events of SQS", self.start(package).invoke({"eventSource": "aws:kafka", "records": {}})["error"])

    def test_the_packages_have_the_script_of_the_crate(self):
        node = ["node", "-e", "process.stdout.write(require('./node/core/redis/store').STEP)"]
        python = [sys.executable, "-Bc", "from python.lambda_inbox._core.redis.store import STEP; print(STEP, end='')"]
        for command in node, python:
            script = subprocess.check_output(command, cwd=ROOT / "packages", text=True)
            self.assertEqual(script, (ROOT / "crates/lambda-inbox/src/redis/step.lua").read_text())
