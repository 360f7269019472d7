"""The handlers that migrate and prune, and the command `prune`, in Node and in Python."""

import hashlib
import json
import os
import subprocess
import sys
import threading
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg
from support import LATEST_VERSION, MODULES, ROOT, TESTS, Database, emulator
from support.endpoint import Endpoint

ENVIRONMENT = {"PATH": os.environ["PATH"], "NODE_PATH": MODULES, "PYTHONPATH": str(ROOT / "packages/python"), "PYTHONDONTWRITEBYTECODE": "1"}
PRUNE = {"PRUNE_CONSUMERS": "payments", "RETENTION": "28d", "SOURCE_RETENTION": "18d"}
NO_SERVER = "postgres://owner:hunter2@127.0.0.1:1/shop"
PRUNE_LOCK = "SELECT pg_advisory_xact_lock(hashtextextended('lambda_inbox/prune/lambda_inbox', 0))"
# What `inboxctl prune --function` sends if it is given no option.
OF_INBOXCTL = {"retention": None, "retentions": {}, "failure_retention": None, "batch_rows": None, "force": None, "dry_run": False}


class CloudFormation(HTTPServer):
    """Takes the answers of a custom resource. It gives the statuses in `refusals` first."""

    def __init__(self, *refusals):
        self.answers, self.requests = [], []
        statuses = list(refusals)

        class Handler(BaseHTTPRequestHandler):
            def do_PUT(self):
                self.server.answers.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.server.requests.append((self.path, self.headers.get("Content-Type") or None))
                self.send_response(statuses.pop(0) if statuses else 200)
                self.end_headers()

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def request(self, kind, **more):
        url = f"http://127.0.0.1:{self.server_port}/a%3Ab%7Cc?Signature=s%2Bg"
        return {"RequestType": kind, "ResponseURL": url, "StackId": "s", "RequestId": "r", "LogicalResourceId": "Tables", **more}

    def stop(self):
        self.shutdown()
        self.server_close()


class Functions:
    """All tests of a language share one database, and one process that runs the handlers."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        cls.process = subprocess.Popen(cls.PROGRAM, cwd=TESTS, env=ENVIRONMENT, text=True, **pipes)
        cls.addClassCleanup(cls.process.communicate)
        cls.addClassCleanup(cls.process.kill)

    def setUp(self):
        self.execute = self.database.connection.execute
        self.execute("DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_failure; DELETE FROM lambda_inbox.outbox")
        self.schema = f"Own_{uuid.uuid4().hex}"

    def invoke(self, handler, event, options=None, seconds=60, environment=None, **variables):
        """Returns the answer, or the error's text. `variables` get the prefix LAMBDA_INBOX_."""
        variables = {f"LAMBDA_INBOX_{name}": value for name, value in variables.items()}
        variables |= {"DATABASE_URL": self.database.url, "AWS_LAMBDA_FUNCTION_NAME": "nightly"} | (environment or {})
        request = {"handler": handler, "options": options or {}, "variables": variables, "event": event, "seconds": seconds}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        self.log = ""
        for line in self.process.stdout:
            if line.startswith('{"result"'):
                (result,) = json.loads(line)["result"].values()
                return result
            self.log += line
        raise AssertionError(f"the process has ended: {self.log}")

    def migrate(self, event=None, **more):
        """Most tests pass their script in the event, so they allow that unless `options` says otherwise."""
        more["options"] = {"sql_from_event": True} | more.get("options", {})
        return self.invoke("migrate", event, **{"SCHEMA": self.schema} | more)

    def prune(self, event=None, **more):
        return self.invoke("prune", event, **PRUNE | more)

    def command(self, line, **variables):
        variables = ENVIRONMENT | {"DATABASE_URL": self.database.url} | variables
        ran = subprocess.run([*self.COMMAND, "prune", *line.split()], cwd=TESTS, env=variables, capture_output=True, text=True, check=False)
        return ran.returncode, ran.stdout + ran.stderr

    def metrics(self):
        """What CloudWatch would take from the last invocation's log."""
        found = {}
        for line in (json.loads(it) for it in self.log.splitlines() if '"_aws"' in it):
            (directive,) = line["_aws"]["CloudWatchMetrics"]
            self.assertEqual((directive["Namespace"], directive["Dimensions"]), ("lambda-inbox", [["function_name"]]))
            self.assertEqual(line["function_name"], "nightly")
            found |= {it["Name"].removeprefix("lambda_inbox."): line[it["Name"]] for it in directive["Metrics"]}
        return found

    def cloud_formation(self, *refusals):
        server = CloudFormation(*refusals)
        self.addCleanup(server.stop)
        return server

    def hold(self, sql):
        """Runs `sql` in a transaction that stays open until the test ends."""
        other = psycopg.connect(self.database.url)
        self.addCleanup(other.close)
        other.execute(sql)

    def has_table(self, name):
        return self.database.one(f"SELECT to_regclass('{name}') IS NOT NULL")

    def add_keys(self, consumer, age, count=1):
        self.execute(
            """INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint, processed_at)
            SELECT %s, 'queue', %s || ' ' || n, '', now() - %s::interval FROM generate_series(1, %s) AS n""",
            [consumer, age, age, count],
        )

    def keys(self):
        return [key for (key,) in self.execute("SELECT consumer || ' ' || message_id FROM lambda_inbox.inbox ORDER BY 1")]

    def publish(self, arn, count=1, group=None):
        sql = "SELECT lambda_inbox.publish(%s, n::text, '{}', %s) FROM generate_series(1, %s) AS n"
        self.execute(sql, [arn, group, count])

    def test_on_citus_it_registers_the_table_for_two_phase_commits(self):
        self.execute((ROOT / "tests/citus/stand_in.sql").read_text())
        self.addCleanup(self.execute, "DROP TABLE pg_dist_partition; DROP FUNCTION citus_add_local_table_to_metadata")
        self.migrate()
        self.assertRegex(self.database.one("SELECT logicalrelid::text FROM pg_dist_partition"), r"\.inbox_two_phase$")

    def test_a_plain_invocation_migrates_and_then_runs_the_users_scripts(self):
        table = f'"{self.schema}".own'
        options = {"sql": f"CREATE TABLE IF NOT EXISTS {table} AS SELECT '100% ?' AS id; SELECT FROM \"{self.schema}\".inbox"}
        as_in_rust = {"schema": self.schema, "before": 0, "after": LATEST_VERSION, "layout": "keyed", "partitions_created": [], "roles": []}
        self.assertEqual(self.migrate(options=options), as_in_rust)
        again = self.migrate({"sql": f"UPDATE {table} SET id = id || '!'"}, options=options)
        self.assertEqual((again["before"], self.database.one(f"SELECT id FROM {table}")), (LATEST_VERSION, "100% ?!"))

    def test_a_script_that_fails_leaves_nothing_and_fails_the_invocation(self):
        error = self.migrate({"sql": "CREATE TABLE half (); SELECT 1 / 0"})
        self.assertIn("your own SQL failed: division by zero", error)
        self.assertEqual((self.has_table("half"), self.has_table(f'"{self.schema}".inbox')), (False, True))

    def test_an_error_in_a_script_names_its_line_and_quotes_no_string(self):
        start = "\ufeffBEGIN; CREATE TABLE crate AS -- a; b\r\nSELECT '📦📦📦;é' AS label, $$;$$;\r\n/* c; */ -- d;\r\n"
        for rest, message in [
            ("x;\r\n", 'syntax error at or near "x"'),
            ("ALTER ROLE a 'hunter2'", "syntax error"),
            ("SELECT 'hunter2;\r\nSELECT", "unterminated quoted string"),
            ("CREATE TABLE\r\ncrate (); COMMIT", 'relation "crate" already exists'),
            ("DO $$ BEGIN PERFORM 1;\r\nPERFORM 1 / 0; END $$ -- end", "division by zero"),
        ]:
            error = self.invoke("migrate", {}, {"sql": start + rest})
            self.assertEqual(error, f"the inbox's tables are ready, but line 4 of your own SQL failed: {message}")
            self.assertFalse(self.has_table("crate"))

    def test_the_search_for_a_line_runs_nothing_that_the_script_has_not_reached(self):
        counter = f"counter_{uuid.uuid4().hex}"
        self.execute(f"CREATE SEQUENCE {counter}")
        script = f"SET LOCAL statement_timeout = '50ms'; SELECT pg_sleep(1); SELECT nextval('{counter}')"
        self.assertIn("statement timeout", self.invoke("migrate", {}, {"sql": script}))
        self.assertEqual(self.database.connection.execute(f"SELECT is_called FROM {counter}").fetchone(), (False,))

    def test_by_default_an_event_runs_only_the_script_whose_hash_is_deployed(self):
        script = f"CREATE TABLE \"{self.schema}\".menu AS SELECT 'café'"
        deployed = {"SCHEMA": self.schema, "SQL_SHA256": hashlib.sha256(script.encode()).hexdigest()}
        for sql, variables in (script, {"SCHEMA": self.schema}), (f"{script}; SELECT", deployed):
            self.assertIn("runs no SQL from an event", self.invoke("migrate", {"sql": sql}, **variables))
        self.assertEqual(self.invoke("migrate", {"sql": script}, **deployed)["before"], 0)
        self.assertTrue(self.has_table(f'"{self.schema}".menu'))
        self.assertNotIn("WARN", self.log)

    def test_the_migration_fails_without_a_route_to_a_destination_of_the_outbox(self):
        queue = emulator.Queue()
        topic = emulator.topic(queue, is_raw=True)
        without_sns = emulator.variables() | {"AWS_ENDPOINT_URL_SNS": "http://127.0.0.1:1"}
        # Other tests must not get the client that this one leaves in the process.
        elsewhere = topic.replace(emulator.REGION, "ap-south-1")
        self.assertIn(f"no route to {elsewhere}", self.migrate(environment=without_sns, PUBLISH_TO=f"{queue.arn},{elsewhere}"))
        # An error from the service proves the route too.
        self.assertEqual(self.migrate(environment=emulator.variables(), PUBLISH_TO=f"{queue.arn}-missing,{topic}")["before"], 0)

    def test_sql_in_an_event_can_be_refused(self):
        server, options = self.cloud_formation(), {"sql_from_event": False}
        self.assertIn("runs no SQL from an event", self.migrate({"sql": "SELECT"}, options=options))
        for kind in "Create", "Delete":
            self.migrate(server.request(kind, ResourceProperties={"Sql": "SELECT"}), options=options)
        self.assertEqual([it["Status"] for it in server.answers], ["FAILED", "SUCCESS"])
        self.assertIn("must be", self.migrate(options={"sql_from_event": "false"}))
        self.assertEqual(self.migrate({"sql": ""}, options=options)["before"], 0)

    def test_a_script_in_another_encoding_is_refused_before_anything_runs(self):
        for encoding in "cp1252", "utf-16-le":
            script = "CREATE TABLE first ();\n" + "SELECT 'Málaga'".encode(encoding).decode(errors="replace")
            for error in self.migrate({"sql": script}), self.migrate(options={"sql": script}):
                self.assertRegex(error, "nothing was migrated, because line 2 of your own SQL .* save the file as UTF-8")
        self.assertIn("has a NUL", self.migrate({"sql": "SELECT 1;\0SELECT 2"}))
        self.assertEqual(self.migrate({"sql": r"SELECT 'Málaga', U&'\FFFD'"})["before"], 0)

    def test_a_function_waits_for_a_database_that_wakes_up_and_a_command_does_not(self):
        endpoint = Endpoint(self)
        variables = {"DATABASE_URL": endpoint.url(self.database.url)}
        endpoint.refusals = [None, "57P03"]
        self.assertEqual(self.invoke("migrate", {}, environment=variables)["after"], LATEST_VERSION)
        endpoint.refusals = ["57P03"] * 100
        self.assertIn("is starting up", self.migrate(environment=variables, seconds=8))
        endpoint.refusals = ["57P03"]
        self.assertIn("is starting up", self.command("--consumer a --retention 2d --source-retention 1d", **variables)[1])
        endpoint.refusals = ["28P01"]
        self.assertIn("password authentication failed", self.migrate(environment=variables))

    def test_with_alternating_users_all_belongs_to_the_first_user(self):
        first = f"packages_{uuid.uuid4().hex}"
        clone, info = f"{first}_clone", self.database.connection.info
        for user in first, clone:
            self.execute(f"CREATE ROLE {user} LOGIN PASSWORD 'p'; GRANT CREATE ON DATABASE {info.dbname} TO {user}")
            self.addCleanup(self.execute, f"DROP OWNED BY {user} CASCADE; DROP ROLE {user}")

        def deploy(user, sql):
            url = f"postgres://{user}:p@{info.host}:{info.port}/{info.dbname}"
            return self.migrate({"sql": f'SET search_path = "{self.schema}"; {sql}'}, environment={"DATABASE_URL": url})

        # Without the membership it is no clone, and keeps what it makes.
        deploy(clone, "CREATE TABLE early (id serial)")
        self.execute(f"GRANT {first} TO {clone}")
        self.assertIn("rotate the secret once more", deploy(first, ""))
        self.assertIsInstance(deploy(clone, "COMMIT; CREATE TABLE late ()"), dict)
        self.assertIsInstance(deploy(first, "DROP TABLE early, late; DROP FUNCTION claim"), dict)

        # The first user may own no function in this schema, so the clone must keep its objects and its rights.
        self.execute(f"CREATE SCHEMA {first}; GRANT ALL ON SCHEMA {first} TO {clone}")
        self.execute(f"CREATE FUNCTION {first}.f() RETURNS int RETURN 1; ALTER FUNCTION {first}.f OWNER TO {clone}")
        self.assertIsInstance(deploy(clone, f"DROP FUNCTION {first}.f"), dict)

    def test_a_script_from_windows_runs_and_does_not_wait_long_for_a_lock(self):
        table = f'"{self.schema}".own'
        answer = self.migrate({"sql": f"\ufeffBEGIN;\r\nCREATE TABLE {table} AS SELECT current_setting('lock_timeout');\r\nCOMMIT;\r\n"})
        self.assertIsInstance(answer, dict)
        self.assertEqual(self.database.one(f"TABLE {table}"), "10s")

    def test_a_named_role_can_claim_but_not_prune(self):
        role = f"Packages_{uuid.uuid4().hex}"
        self.assertEqual(self.migrate(CONSUMER_ROLES=f" {role}, ")["roles"], [role])
        self.addCleanup(self.execute, f'RESET ROLE; DROP OWNED BY "{role}"; DROP ROLE "{role}"')
        self.execute(f'SET ROLE "{role}"')
        with self.database.connection.transaction(force_rollback=True):
            self.assertTrue(self.database.one(f"""SELECT "{self.schema}".claim('payments', 'm-1', 'queue')"""))
        with self.assertRaises(psycopg.errors.InsufficientPrivilege):
            self.execute(f'DELETE FROM "{self.schema}".inbox')
        self.assertIn("LAMBDA_INBOX_CONSUMER_ROLES", self.migrate(CONSUMER_ROLES="a'b"))

    def test_cloud_formation_gets_success_under_one_id_and_a_delete_needs_no_database(self):
        server = self.cloud_formation()
        self.migrate(server.request("Create", ResourceProperties={"Sql": f'CREATE TABLE "{self.schema}".own ()'}))
        self.migrate(server.request("Update", PhysicalResourceId="earlier"))
        self.migrate(server.request("Delete", PhysicalResourceId="earlier"), environment={"DATABASE_URL": ""})
        data = {"Schema": self.schema, "VersionBefore": "0", "VersionAfter": str(LATEST_VERSION)}
        created = {"Status": "SUCCESS", "Reason": "done", "PhysicalResourceId": "lambda-inbox-tables", "Data": data}
        self.assertEqual(server.answers[0], created | {"StackId": "s", "RequestId": "r", "LogicalResourceId": "Tables"})
        self.assertEqual([(it["Status"], it["PhysicalResourceId"]) for it in server.answers[1:]], [("SUCCESS", "earlier")] * 2)
        self.assertEqual(server.requests[0], ("/a%3Ab%7Cc?Signature=s%2Bg", None))
        self.assertTrue(self.has_table(f'"{self.schema}".own'))

    def test_cloud_formation_gets_each_failure_with_its_reason(self):
        server = self.cloud_formation()
        long_error = "DO $$ BEGIN RAISE '%', repeat('é', 5000); END $$"
        for reason, event, more in [
            ("no connection to the database", server.request("Create"), {"environment": {"DATABASE_URL": NO_SERVER}}),
            ("DATABASE_URL is not set", server.request("Create"), {"environment": {"DATABASE_URL": ""}}),
            ("LAMBDA_INBOX_SCHEMA", server.request("Create"), {"SCHEMA": "my-schema"}),
            ("RequestType is none of", server.request("Rename"), {}),
            ("sql must be", server.request("Update", ResourceProperties={"Sql": ["SELECT"]}), {}),
            ("your own SQL failed", server.request("Update", ResourceProperties={"Sql": long_error}), {}),
            ("time ran out", server.request("Update", ResourceProperties={"Sql": "SELECT pg_sleep(600)"}), {"seconds": 6}),
        ]:
            with self.subTest(reason):
                self.assertIsNone(self.migrate(event, **more))
                answer = server.answers.pop()
                self.assertEqual(answer["Status"], "FAILED")
                self.assertIn(reason, answer["Reason"])
                self.assertLessEqual(len(answer["Reason"]), 900)
                self.assertNotIn("hunter2", answer["Reason"] + self.log)

    def test_an_answer_is_repeated_if_the_server_fails_but_not_if_it_refuses(self):
        server = self.cloud_formation(503, 403)
        self.assertEqual(self.migrate(server.request("Delete")), "127.0.0.1 answered with status 403")
        self.assertEqual(len(server.answers), 2)
        self.assertEqual(self.migrate(server.request("Delete", ResponseURL="ftp://127.0.0.1/")), "ResponseURL is not an HTTPS URL")

    def test_a_prune_deletes_only_its_consumers_keys_and_only_after_the_grace(self):
        self.add_keys("payments", "28 days 13 hours", 2500)
        self.add_keys("payments", "28 days 11 hours")
        self.add_keys("orders", "90 days")
        answer = self.prune({"source": "aws.events", "detail-type": "Scheduled Event"})
        self.assertEqual(self.keys(), ["orders 90 days 1", "payments 28 days 11 hours 1"])
        self.assertEqual(round(answer.pop("oldest_seconds") / 3600), 28 * 24 + 11)
        outbox = {"sent": 0, "parked": 0, "oldest_seconds": 0}
        self.assertEqual(answer.pop("consumers_with_keys"), ["payments"])
        self.assertEqual(answer, {"rows": 2500, "finished": True, "stopped": None, "dry_run": False, "warnings": [], "outbox": outbox})
        metrics = self.metrics()
        self.assertEqual((metrics["prune.rows"], metrics["prune.finished"], round(metrics["prune.oldest_key"] / 3600)), (2500, 1, 683))
        of_rust = (ROOT / "crates/lambda-inbox-functions/src/metrics.rs").read_text().split('"lambda_inbox.')[1:]
        self.assertEqual(set(metrics), {it.partition('"')[0] for it in of_rust})

    def test_a_prune_continues_until_the_expired_results_are_gone(self):
        self.addCleanup(self.execute, "DELETE FROM lambda_inbox.inbox_call")
        self.add_keys("payments", "40 days")
        self.execute(
            """INSERT INTO lambda_inbox.inbox_call SELECT 'payments', 'notice', n, gen_random_uuid(), now(), 0, 'sent',
                now() - CASE n WHEN 1 THEN interval '28 days' ELSE '41 days' END FROM generate_series(1, 25000) AS n"""
        )
        answer = self.prune()
        self.assertEqual((answer["rows"], answer["finished"]), (1, True))
        self.assertEqual(self.database.one("SELECT array_agg(id) FROM lambda_inbox.inbox_call"), ["1"])

    def test_the_rows_of_inbox_parked_keep_their_keys_and_become_metrics(self):
        self.add_keys("payments", "90 days", 4)
        self.addCleanup(self.execute, "DELETE FROM lambda_inbox.inbox_parked")
        self.execute(
            """INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, key, reason, failures, first_failed_at, record)
            SELECT gen_random_uuid(), consumer, status, 'kafka:orders', '90 days ' || n, '', 1, now() - n * interval '1 hour', ''
            FROM (VALUES ('payments', 'parked', 3), ('payments', 'due', 2), ('orders', 'failing', 4)) AS rows (consumer, status, n)"""
        )
        self.prune()
        self.assertEqual(self.keys(), ["payments 90 days 2", "payments 90 days 3"])
        self.assertEqual((self.metrics()["prune.parked_records"], round(self.metrics()["prune.oldest_waiting_record"] / 3600)), (1, 2))

    def test_old_failures_and_sent_messages_go_by_their_own_retentions(self):
        for consumer in "payments", "orders":
            self.execute("SELECT lambda_inbox.log_failed_attempt(%s, 'q', 'k', 'm', 'failed', NULL, 'why', 1, NULL)", [consumer])
        self.execute("UPDATE lambda_inbox.inbox_failure SET failed_at = now() - interval '29 days'")
        self.publish("arn:aws:sqs:eu-central-1:123456789012:next", 2)
        self.execute("UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now() - interval '6 days' WHERE body = '1'")
        self.assertEqual(self.prune()["rows"], 0)
        self.assertEqual(self.prune(FAILURE_RETENTION="28d", OUTBOX_RETENTION="5d")["rows"], 2)
        self.assertEqual(self.database.one("SELECT array_agg(consumer) FROM lambda_inbox.inbox_failure"), ["orders"])
        self.assertEqual(self.database.one("SELECT array_agg(body) FROM lambda_inbox.outbox"), ["2"])

    def test_options_win_over_variables(self):
        for consumer, age in ("payments", "41 days"), ("orders", "41 days"), ("orders", "39 days"):
            self.add_keys(consumer, age)
        self.prune(options={"consumers": ["orders"], "retention": "39d 24h", "source_retention": "30d"}, SOURCE_RETENTION="50d")
        self.assertEqual(self.keys(), ["orders 39 days 1", "payments 41 days 1"])

    def test_a_prune_of_all_consumers_keeps_each_ones_own_retention(self):
        self.addCleanup(self.execute, "DELETE FROM lambda_inbox.inbox_retention")
        self.prune(PRUNE_CONSUMERS="declared", RETENTION="60d")
        for consumer in "payments", "edi", "declared":
            self.add_keys(consumer, "30 days")
            self.add_keys(consumer, "90 days")
        answer = self.prune(PRUNE_CONSUMERS=" * ", RETENTION_PER_CONSUMER="edi = 34d 12h, absent=20d,")
        self.assertEqual(self.keys(), ["declared 30 days 1", "edi 30 days 1"])
        self.assertEqual((answer["rows"], sorted(answer["consumers_with_keys"]), answer["warnings"]), (4, ["declared", "edi"], []))
        self.prune(options={"consumers": ["*"], "retention_per_consumer": {"edi": "20d"}}, RETENTION_PER_CONSUMER="edi=35d")
        self.assertEqual(self.keys(), ["declared 30 days 1"])

    def test_a_dry_run_reports_a_single_retention_only_if_no_consumer_can_have_another(self):
        self.add_keys("payments", "25 days")
        for variables, days, rows in ({"RETENTION_PER_CONSUMER": "payments=20d"}, 20.5, 1), ({"PRUNE_CONSUMERS": "*"}, 28.5, 0):
            self.execute("DELETE FROM lambda_inbox.inbox_retention")
            answer = self.prune({"dry_run": True}, **variables)
            (entry,) = answer["consumers"]
            self.assertEqual((entry["consumer"], entry["kept_seconds"] / 86_400, entry["rows"]), ("payments", days, rows))
            self.assertNotIn("retention_seconds", answer)

    def test_wrong_settings_delete_nothing_and_name_the_fix(self):
        self.add_keys("payments", "90 days")
        for expected, variables in [
            *((f"LAMBDA_INBOX_{name}) is not set", {name: ""}) for name in PRUNE),
            ("names no consumer", {"PRUNE_CONSUMERS": ","}),
            ("LAMBDA_INBOX_RETENTION) must be a text such as 14d", {"RETENTION": "28"}),
            ("keep keys for 18 days or more", {"RETENTION": "17d"}),
            ("increase LAMBDA_INBOX_RETENTION to keep keys for 1 day or more", {"RETENTION": "1h", "SOURCE_RETENTION": "2h"}),
            ("LAMBDA_INBOX_QUEUE_RETENTION works only in the prune for Rust", {"QUEUE_RETENTION": "100d"}),
            ("must be either * or a list of names", {"PRUNE_CONSUMERS": "payments,*"}),
            ("increase the value for payments in LAMBDA_INBOX_RETENTION_PER_CONSUMER", {"RETENTION_PER_CONSUMER": "payments=17d"}),
            ("must give each consumer a duration, such as edi=35d", {"RETENTION_PER_CONSUMER": "100d"}),
            ("must give each consumer a duration, such as edi=35d", {"RETENTION_PER_CONSUMER": "orders=99d;payments=100d"}),
            ("must give each consumer a duration, such as edi=35d", {"options": {"retention_per_consumer": ["payments=100d"]}}),
            ("must be a text such as 14d", {"RETENTION_PER_CONSUMER": "payments=100"}),
            ("consumer's name must be", {"RETENTION_PER_CONSUMER": "*=100d"}),
            ("LAMBDA_INBOX_PUBLISH_TO) must name each queue or topic by its ARN", {"PUBLISH_TO": "next"}),
            ("run the migrations", {"SCHEMA": self.schema}),
        ]:
            with self.subTest(expected):
                self.assertIn(expected, self.prune(**variables))
                self.assertEqual((len(self.keys()), self.metrics().get("prune.finished")), (1, None))

    def test_a_dry_run_only_counts(self):
        self.add_keys("payments", "90 days", 3)
        for event in {"dry_run": True}, OF_INBOXCTL | {"dry_run": True}, {"dry_run": True, "relay": {}}:
            answer = self.prune(event)
            self.assertEqual((answer["rows"], answer["dry_run"], len(self.keys()), self.metrics()), (3, True, 3, {}))
            self.assertEqual(answer["retention_seconds"], 28 * 86_400)

    def test_an_event_that_asks_for_something_else_deletes_nothing(self):
        self.add_keys("payments", "90 days")
        for name, value in {"retention": "100d", "consumers": ["orders"], "retentions": {"payments": "100d"}, "dry-run": True}.items():
            self.assertIn(f'nothing was pruned, because this prune takes no "{name}"', self.prune(OF_INBOXCTL | {name: value}))
        self.assertEqual(self.prune(OF_INBOXCTL)["rows"], 1)

    def test_a_wrong_name_fires_the_alarm_and_hides_no_parked_record_but_a_new_consumer_fires_nothing(self):
        self.addCleanup(self.execute, "DELETE FROM lambda_inbox.inbox_parked; DELETE FROM lambda_inbox.inbox_retention")
        self.assertEqual(self.prune()["warnings"], [])
        self.add_keys("Payments", "1 day")
        self.execute(
            "INSERT INTO lambda_inbox.inbox_parked (id, consumer, status, source, reason, failures, record) "
            "VALUES (gen_random_uuid(), 'Payments', 'parked', 'kafka:orders', '', 1, '')"
        )
        for words, metrics in ("nobody prunes the keys of Payments", [0, 1]), ("there are no keys of payments, but", [1, 0]):
            (warning,) = self.prune()["warnings"]
            self.assertIn(words, warning)
            self.assertIn(words, self.log)
            self.assertEqual([self.metrics()[f"prune.{it}"] for it in ("finished", "parked_records")], metrics)
            self.prune(PRUNE_CONSUMERS="Payments", environment={"AWS_LAMBDA_FUNCTION_NAME": "its-own-prune"})

    def test_it_neither_prunes_nor_sends_until_outdated_tables_are_migrated(self):
        database = Database(scripts=[(ROOT / "crates/lambda-inbox/tests/formats/28.sql").read_text(encoding="utf-8")])
        self.addCleanup(database.drop)
        database.connection.execute("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '100 days'")
        keys, url = "SELECT count(*) FROM lambda_inbox.inbox", {"DATABASE_URL": database.url}
        before = database.one(keys)
        errors = [self.prune(event, environment=url) for event in (None, {"dry_run": True}, {"relay": {}})]
        code, printed = self.command("--consumer payments --retention 28d --source-retention 18d", **url)
        for error in *errors, printed:
            self.assertRegex(error, "older than schema version .* migrate")
        self.assertNotEqual(code, 0)
        self.assertEqual(database.one(keys), before)

        self.invoke("migrate", None, environment=url)
        self.assertGreater(self.prune(environment=url)["rows"], 0)
        self.assertLess(database.one(keys), before)

    def test_keys_in_the_time_ordered_table_keep_the_prune_from_finishing(self):
        self.execute("CREATE TABLE lambda_inbox.inbox_by_time AS SELECT 'payments' AS consumer, now() AS sent_at, now() AS processed_at")
        self.addCleanup(self.execute, "DROP TABLE lambda_inbox.inbox_by_time")
        self.assertIn("inbox_by_time", self.prune()["warnings"][0])
        self.assertEqual(self.metrics()["prune.finished"], 0)

    def test_the_outbox_is_sent_in_order_and_only_to_the_named_destinations(self):
        fifo, plain, behind_topic, foreign = emulator.Queue(is_fifo=True), emulator.Queue(), emulator.Queue(), emulator.Queue()
        topic, missing = emulator.topic(behind_topic, is_raw=True), f"{plain.arn}-missing"
        self.publish(fifo.arn, 12, "group")
        for arn, count in (missing, 11), (plain.arn, 101), (topic, 1), (foreign.arn, 1):
            self.publish(arn, count)
        self.add_keys("payments", "90 days")
        answer = self.prune({"relay": {}}, environment=emulator.variables(), PUBLISH_TO=f"{missing},{fifo.arn}, {plain.arn},{topic}")
        self.assertEqual((list(answer), answer["outbox"]["sent"], len(self.keys())), (["outbox"], 114, 1))
        self.assertEqual([it["body"] for it in fifo.drain()], [str(n) for n in range(1, 13)])
        self.assertEqual((plain.attribute("ApproximateNumberOfMessages"), len(behind_topic.drain())), ("101", 1))
        left = self.execute("SELECT DISTINCT destination, error IS NOT NULL FROM lambda_inbox.outbox WHERE done_at IS NULL")
        self.assertEqual(dict(left.fetchall()), {missing: True, foreign.arn: False})
        self.assertEqual((self.metrics()["outbox.sent"], self.metrics()["outbox.oldest"] > 0), (114, True))

    def test_long_groups_do_not_make_the_relay_search_the_blocked_groups_again(self):
        fifo = emulator.Queue(is_fifo=True)
        # 1,050 blocked groups fill eleven pages. The first, sixth and last page also have a group that takes three rounds.
        self.execute(
            """INSERT INTO lambda_inbox.outbox (id, destination, group_id, status, body, attributes, delay_seconds)
            SELECT gen_random_uuid(), %s, n, 'parked', 'tea', '{}', 0 FROM generate_series(1001, 2050) AS n""",
            [fifo.arn],
        )
        for group in "0", "1550a", "z":
            self.publish(fifo.arn, 21, group)
        self.execute(
            """CREATE TABLE searches (id serial, after text);
            ALTER FUNCTION lambda_inbox.find_unsent SET SCHEMA public;
            CREATE FUNCTION lambda_inbox.find_unsent(text, text) RETURNS text LANGUAGE sql
                AS 'INSERT INTO public.searches (after) VALUES ($2); SELECT public.find_unsent($1, $2)'"""
        )
        self.addCleanup(self.execute, "ALTER FUNCTION public.find_unsent SET SCHEMA lambda_inbox")
        self.addCleanup(self.execute, "DROP FUNCTION lambda_inbox.find_unsent; DROP TABLE searches")
        answer = self.prune({"relay": {}}, environment=emulator.variables(), PUBLISH_TO=fifo.arn)
        self.assertEqual(answer["outbox"]["sent"], 3 * 21)
        cursors = self.database.one("SELECT array_agg(after ORDER BY id) FROM searches")
        self.assertEqual(len(cursors), 11 + 3 * 3)
        self.assertEqual(len(set(cursors[:11])), 11, "every page gets a turn before any gets a second")

    def test_messages_that_nobody_sends_are_reported_with_the_variable(self):
        self.prune()
        self.assertNotIn("WARN", self.log)
        self.publish("arn:aws:sqs:eu-central-1:123456789012:next")
        self.prune()
        self.assertIn("LAMBDA_INBOX_PUBLISH_TO", self.log)
        self.assertGreater(self.metrics()["outbox.oldest"], 0)

    def test_the_outbox_is_sent_although_the_prune_fails(self):
        queue = emulator.Queue()
        self.publish(queue.arn)
        self.assertIn("the prune failed", self.prune(environment=emulator.variables(), PUBLISH_TO=queue.arn, RETENTION="1d"))
        self.assertEqual((len(queue.drain()), self.metrics()["outbox.sent"]), (1, 1))

    def test_a_failure_of_the_outbox_is_raised_after_the_prune_has_reported(self):
        self.execute("ALTER FUNCTION lambda_inbox.outbox_backlog RENAME TO away")
        self.addCleanup(self.execute, "ALTER FUNCTION lambda_inbox.away RENAME TO outbox_backlog")
        self.add_keys("payments", "90 days")
        self.assertRegex(self.prune(), "^the outbox was not sent")
        self.assertEqual(self.metrics()["prune.rows"], 1)

    def test_a_backlog_stops_at_the_deadline_and_leaves_time_for_the_outbox(self):
        self.execute(
            """CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.4); RETURN NULL; END';
            CREATE TRIGGER slow AFTER DELETE ON lambda_inbox.inbox EXECUTE FUNCTION public.slow()"""
        )
        self.addCleanup(self.execute, "DROP FUNCTION slow CASCADE")
        self.add_keys("payments", "90 days", 20_000)
        answer = self.prune(seconds=10)
        self.assertEqual((answer["stopped"], answer["rows"]), ("deadline", 20_000 - len(self.keys())))
        self.assertEqual((self.metrics()["prune.finished"], self.metrics()["outbox.oldest"]), (0, 0))

    def test_a_prune_gives_way_to_another(self):
        self.add_keys("payments", "90 days")
        self.hold(PRUNE_LOCK)
        answer = self.prune(seconds=10)
        self.assertEqual((answer["finished"], answer["stopped"], len(self.keys())), (False, "another_runner", 1))

    def test_its_sql_runs_at_read_committed_whatever_the_databases_default(self):
        self.execute(
            f"""ALTER DATABASE {self.database.name} SET default_transaction_isolation = serializable;
            CREATE TABLE seen (level text);
            CREATE FUNCTION note_level() RETURNS trigger LANGUAGE plpgsql AS
                $$BEGIN INSERT INTO public.seen VALUES (current_setting('transaction_isolation')); RETURN NULL; END$$;
            CREATE TRIGGER note_level AFTER DELETE ON lambda_inbox.inbox EXECUTE FUNCTION public.note_level()"""
        )
        self.addCleanup(self.execute, f"DROP FUNCTION note_level CASCADE; DROP TABLE seen; ALTER DATABASE {self.database.name} RESET ALL")
        self.add_keys("payments", "90 days")
        self.assertEqual(self.prune()["rows"], 1)
        self.assertEqual(self.database.one("SELECT array_agg(DISTINCT level) FROM seen"), ["read committed"])

    def test_the_command_counts_prunes_and_refuses(self):
        for consumer in "payments", "orders", "mail":
            self.add_keys(consumer, "90 days")
        line = "--consumer payments --consumer orders --source-retention 18d"
        self.assertEqual(self.command(f"{line} --dry-run", LAMBDA_INBOX_RETENTION="28d"), (0, "2 rows can be deleted.\n"))
        for arguments, code, expected in (line, 2, "--retention (or LAMBDA_INBOX_RETENTION) is not set"), (f"{line} --retention 1d", 3, "18 days"):
            found, output = self.command(arguments)
            self.assertEqual((found, expected in output), (code, True), output)
        found, output = self.command(f"{line} --retention 28d")
        self.assertEqual((found, output.splitlines()[0], self.keys()), (0, "2 rows deleted.", ["mail 90 days 1"]))


class Node(Functions, unittest.TestCase):
    PROGRAM = ("node", "node/operations.js")
    COMMAND = ("node", ROOT / "packages/node/cli/main.js")


class Python(Functions, unittest.TestCase):
    PROGRAM = (sys.executable, "python/operations.py")
    COMMAND = (sys.executable, "-m", "lambda_inbox")
