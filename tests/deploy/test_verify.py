"""`inboxctl verify` on planted faults. The functions are deployed by hand, which is quick. The projects of `init` are verified in their own tests."""

import functools
import http.server
import io
import json
import os
import pathlib
import secrets
import subprocess
import threading
import unittest
import urllib.request
import zipfile

import boto3
import psycopg
from project import ROOT, TARGET, Database, Project, aws, scratch

MODULES = TARGET / "packages/node/node_modules"
PROBED = ROOT / "tests/deploy/probed"
PROBE_CHECKS = ["commit", "response", "queue", "duplicate"]
RUNTIMES = {"node": "nodejs22.x", "python": "python3.11", "rust": "provided.al2023"}


@functools.cache
def zip_of(language: str, handler: str) -> bytes:
    """The emulator runs functions on this machine, so a zip only has to load the code."""
    if language == "node":
        packages = scratch() / f"node-{handler}"
        packages.mkdir()
        (packages / "lambda-inbox").symlink_to(ROOT / "packages/node")
        if not MODULES.exists():
            subprocess.run([ROOT / "scripts/dev/test-packages", "--install"], check=True)
        name = "index.js"
        text = f"process.env.NODE_PATH = '{packages}:{MODULES}'; require('module')._initPaths(); module.exports = require('{PROBED}/node')"
    elif language == "python":
        paths = [str(it) for it in (PROBED, ROOT / "packages/python", pathlib.Path(psycopg.__file__).parents[1])]
        name, text = "index.py", f"import sys\nsys.dont_write_bytecode = True\nsys.path[:0] = {paths}\nfrom python import *"
    else:
        name, text = "bootstrap", f"#!/bin/sh\nexec '{TARGET}/debug/{'lambda-inbox-prune' if handler == 'prune' else 'payments'}'"
    content, entry = io.BytesIO(), zipfile.ZipInfo(name)
    entry.external_attr = 0o100755 << 16
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr(entry, text)
    return content.getvalue()


class DeniesDeadLetterQueues(http.server.BaseHTTPRequestHandler):
    """Forwards requests for SQS to the emulator, which has no permissions of its own."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status, answer = 400, b'{"__type": "AccessDeniedException", "message": "denied"}'
        if b"dead-" not in body:
            with urllib.request.urlopen(urllib.request.Request(os.environ["AWS_ENDPOINT_URL"], body, dict(self.headers))) as response:
                status, answer = response.status, response.read()
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(answer)


class DeniesEverything(http.server.BaseHTTPRequestHandler):
    """Answers as SNS does if a permission is missing."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(403)
        self.end_headers()
        self.wfile.write(b"<ErrorResponse><Error><Code>AuthorizationError</Code></Error></ErrorResponse>")


class Verify(unittest.TestCase):
    maxDiff = None

    def deploy(self, language="python", handler="consumer", suffix="", account="000000000000", alias=None, **variables):
        """A sound deployment. The emulator takes an access key of twelve digits for the account."""
        self.language, self.account, self.name = language, account, f"verify-{secrets.token_hex(4)}"
        session = functools.partial(boto3.client, aws_access_key_id=account, aws_secret_access_key="test")
        client = session if int(account) else aws
        self.functions, self.sqs, self.sns, self.cloudwatch = map(client, ("lambda", "sqs", "sns", "cloudwatch"))
        self.database = Database(self.name, self.addCleanup)
        self.inboxctl("migrate", "--yes", DATABASE_URL=self.database.url, **variables).check_returncode()
        self.database.query("CREATE TABLE seen (what text)")

        both = {"FifoQueue": "true"} if suffix else {}
        self.sqs.create_queue(QueueName=f"dead-{self.name}{suffix}", Attributes=both | {"MessageRetentionPeriod": "1209600"})
        self.queue_arn = f"arn:aws:sqs:eu-central-1:{account}:{self.name}{suffix}"
        # A FIFO group must wait for a day, and the queue keeps messages for four.
        receives, visibility = (500, "360") if suffix else (22, "190")
        redrive = json.dumps({"deadLetterTargetArn": self.queue_arn.replace(":verify", ":dead-verify"), "maxReceiveCount": receives})
        settings = both | {"VisibilityTimeout": visibility, "RedrivePolicy": redrive}
        self.queue = self.sqs.create_queue(QueueName=self.name + suffix, Attributes=settings)["QueueUrl"]
        defaults = {"LAMBDA_INBOX_PROBES": "on", "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES": "on"}
        self.invoked = self.function(self.name, handler, defaults | variables)
        if alias:
            version = self.functions.publish_version(FunctionName=self.name)["Version"]
            self.functions.create_alias(FunctionName=self.name, Name=alias, FunctionVersion=version)
            self.invoked += f":{alias}"
        self.mapping = self.map(self.invoked)

    def function(self, name, handler, variables):
        self.functions.create_function(
            FunctionName=name,
            Runtime=RUNTIMES[self.language.split()[0]],
            Handler=f"index.{handler}",
            Role=f"arn:aws:iam::{self.account}:role/any",
            Timeout=30,
            Code={"ZipFile": zip_of(self.language, handler)},
            Environment={"Variables": {"DATABASE_URL": self.database.url, "MODULES": str(MODULES)} | variables},
        )
        self.addCleanup(self.functions.delete_function, FunctionName=name)
        self.functions.get_waiter("function_active").wait(FunctionName=name, WaiterConfig={"Delay": 0.1, "MaxAttempts": 600})
        return name

    def set_log_level(self, level):
        """Waits for the update, because `verify` sends no probe to a function that is being changed."""
        logging = {"LogFormat": "JSON", "ApplicationLogLevel": level}
        self.functions.update_function_configuration(FunctionName=self.name, LoggingConfig=logging)
        self.functions.get_waiter("function_updated").wait(FunctionName=self.name, WaiterConfig={"Delay": 0.1, "MaxAttempts": 600})

    def prune_of(self, consumer, handler="prune"):
        variables = {"PRUNE_CONSUMERS": consumer, "RETENTION": "28d", "SOURCE_RETENTION": "18d"}
        return self.function(f"{self.name}-{consumer}", handler, {f"LAMBDA_INBOX_{name}": it for name, it in variables.items()})

    def map(self, function, prefix=""):
        queue_arn = self.queue_arn.replace(":verify", f":{prefix}verify")
        settings = {"FunctionResponseTypes": ["ReportBatchItemFailures"], "ScalingConfig": {"MaximumConcurrency": 10}}
        mapping = self.functions.create_event_source_mapping(FunctionName=function, EventSourceArn=queue_arn, **settings)["UUID"]
        self.addCleanup(self.functions.delete_event_source_mapping, UUID=mapping)
        return mapping

    def alarm(self, name, metric, dimension, topic, **settings):
        """The metric is a namespace and a name, and the dimension is a name and a value."""
        rule = {"Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 0, "ComparisonOperator": "GreaterThanThreshold"}
        watched = {"Namespace": metric[0], "MetricName": metric[1], "Dimensions": [{"Name": dimension[0], "Value": dimension[1]}]}
        self.cloudwatch.put_metric_alarm(AlarmName=f"{self.name}-{name}", AlarmActions=[topic], **watched, **rule, **settings)
        self.addCleanup(self.cloudwatch.delete_alarms, AlarmNames=[f"{self.name}-{name}"])

    def serve(self, handler):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def inboxctl(self, *arguments, **variables):
        variables = os.environ | {"AWS_ACCESS_KEY_ID": self.account} | variables
        command = [Project.inboxctl, *arguments]
        return subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def verify(self, code, *arguments, yes=("--yes",), seen=(), **variables):
        """Whatever the fault, no probe reaches the user's code. DATABASE_URL names another database, which must not count."""
        ran = self.inboxctl("verify", self.invoked, "--json", *yes, *arguments, **variables)
        self.said = ran.stderr
        self.assertEqual(ran.returncode, code, self.said)
        self.assertNotIn(self.account, ran.stdout)
        self.assertNotIn(self.database.password, ran.stdout + ran.stderr)
        self.assertEqual({what for (what,) in self.database.query("TABLE seen")}, set(seen))
        report = json.loads(ran.stdout)
        self.checks, self.warnings = report["checks"], report["warnings"]

    def assert_is(self, status, *checks, saying="."):
        for check in checks:
            (line,) = (it for it in self.checks if it["check"] == check)
            self.assertEqual((line["status"], "fix" in line), (status, status == "failed"), self.said)
            self.assertRegex(line["seen"] + line.get("fix", ""), saying)

    def assert_keys(self, count):
        keys = self.database.query("SELECT consumer, source, status::text FROM lambda_inbox.inbox")
        self.assertEqual(keys, [("payments", "inbox-probe", "ignored")] * count)

    def assert_the_queue_is_empty(self):
        attributes = self.sqs.get_queue_attributes(QueueUrl=self.queue, AttributeNames=["All"])["Attributes"]
        self.assertEqual({value for name, value in attributes.items() if name.startswith("Approximate")}, {"0"})

    def test_each_language_passes_until_the_prune_or_a_privilege_or_the_tables_are_wrong(self):
        for language in RUNTIMES:
            with self.subTest(language):
                self.deploy(language, suffix=".fifo")
                self.verify(0, "--prune", self.prune_of("payments"))
                self.assert_is("passed", "mapping", "function", *PROBE_CHECKS, "prune", "name", "batch", "retention")
                self.assert_is("passed", "inboxes", "redelivery", "dlq")
                self.assert_is("not_checked", "metrics", "alarm")
                self.assert_keys(2)

                self.database.query("UPDATE lambda_inbox.inbox SET consumer = 'paymnets', processed_at = now() - interval '99d'")
                self.verify(1, "--prune", self.prune_of("paymnets"))
                self.assert_is("failed", "prune", saying="wrong consumer name.*Add payments to LAMBDA_INBOX_PRUNE_CONSUMERS")
                self.assertEqual(self.database.query("SELECT count(*) FROM lambda_inbox.inbox"), [(4,)])

                self.database.query("REVOKE INSERT ON lambda_inbox.inbox FROM CURRENT_USER")
                self.verify(1)
                self.assert_is("failed", "commit", saying="permission denied")

                self.database.query("DROP SCHEMA lambda_inbox CASCADE")
                self.verify(1, "--prune", f"{self.name}-payments")
                self.assert_is("failed", "commit", "prune", saying="migrat")
                self.assert_is("not_checked", "queue", "duplicate")
                self.assert_the_queue_is_empty()

    def test_bulk_handlers_and_middy_pass(self):
        for language, handler in ("node", "bulk"), ("python", "bulk"), ("node", "middy"):
            with self.subTest(language=language, handler=handler):
                self.deploy(language, handler)
                self.verify(0)
                self.assert_keys(2)

    def test_the_time_ordered_layout_recognises_the_copy(self):
        self.deploy("rust", LAMBDA_INBOX_LAYOUT="time-ordered")
        self.verify(0, "--prune", self.prune_of("payments"))
        self.assert_is("not_checked", "prune", saying="time-ordered")

    def test_the_flag_is_off(self):
        self.deploy()
        self.functions.update_event_source_mapping(UUID=self.mapping, FunctionResponseTypes=[])
        self.verify(1)
        self.assert_is("failed", "mapping", saying="is off.*--function-response-types ReportBatchItemFailures")

    def test_the_flag_is_not_declared(self):
        self.deploy(LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES="off")
        self.verify(1)
        self.assert_is("failed", "mapping", saying="is not on.*set LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on")
        self.assert_is("passed", "commit", "response", "duplicate")
        self.assert_is("not_checked", "queue", saying="would exit")
        self.assert_the_queue_is_empty()
        self.functions.update_event_source_mapping(UUID=self.mapping, FunctionResponseTypes=[])
        self.verify(1)
        self.assert_is("failed", "mapping", saying="processes no message.*--function-response-types.*and then set")

    def test_the_mapping_is_disabled(self):
        self.deploy()
        self.functions.update_event_source_mapping(UUID=self.mapping, Enabled=False)
        self.verify(1)
        self.assert_is("failed", "queue", saying="disabled")
        self.assert_the_queue_is_empty()

    def test_a_function_without_an_inbox_gets_no_record(self):
        # With the variable, it cannot be told from a correct function that returns early.
        for declared, seen, code, status in ("", [], 1, "failed"), (" On ", ["0 records"], 3, "not_checked"):
            self.deploy(handler="no_inbox", LAMBDA_INBOX_PROBES=declared)
            self.verify(code, seen=seen)
            self.assert_is(status, "function", saying="no inbox")
            self.assert_is("not_checked", *PROBE_CHECKS)
            self.assert_the_queue_is_empty()

    def test_a_wrapper_that_would_do_harm_keeps_the_probe_out_of_the_queue(self):
        for handler, check, cause in ("drops_the_response", "response", "deletes failed messages"), ("parses_first", "commit", "JSON"):
            self.deploy("node", handler)
            self.verify(1)
            self.assert_is("failed", check, saying=cause)
            self.assert_is("not_checked", "queue")
            self.assert_the_queue_is_empty()

    def test_a_simulated_outage_finds_a_wrapper_that_swallows_errors(self):
        for language, handler, status, cause in [
            ("rust", "consumer", "passed", "reached Lambda"),
            ("node", "middy", "passed", "reported the message as failed"),
            ("node", "swallows_errors", "failed", "swallowed"),
        ]:
            with self.subTest(language=language, handler=handler):
                self.deploy(language, handler)
                # The function has no alarm, so that check fails.
                self.verify(1, "--alarm")
                self.assert_is(status, "outage", saying=cause)
                self.assert_keys(2)

    def test_a_wrapper_must_pass_on_and_report_the_whole_batch_unless_its_size_is_one(self):
        for language, handler, cause in [
            ("python", "passes_on_one_record", "received only 1 of 10"),
            ("node", "passes_on_one_record", "received only 1 of 10"),
            ("node", "returns_one_failure", "lists only 1 of 10"),
        ]:
            with self.subTest(language=language, handler=handler):
                self.deploy(language, handler)
                self.verify(1)
                self.assert_is("failed", "batch", saying=cause)
                self.assert_the_queue_is_empty()
        self.functions.update_event_source_mapping(UUID=self.mapping, BatchSize=1)
        self.verify(0)
        self.assert_is("passed", "batch")

    def test_the_batch_has_the_size_of_the_mappings_batches_up_to_100(self):
        self.deploy("node", "passes_on_25_records")
        for size, sent in (40, 40), (500, 100):
            self.functions.update_event_source_mapping(UUID=self.mapping, BatchSize=size, MaximumBatchingWindowInSeconds=1)
            self.verify(1)
            self.assert_is("failed", "batch", saying=f"received only 25 of {sent} ")
            self.assert_is("not_checked", "queue", saying="the batch check")

    def test_a_wrapper_that_gives_up_on_redeliveries_fails_until_that_is_accepted(self):
        self.deploy("node", "gives_up_on_redeliveries")
        self.verify(1)
        self.assert_is("failed", "redelivery", saying="receive 22")
        self.verify(0, "--accept", "redeliveries-dropped=we store them")

    def test_a_function_with_two_inboxes_is_not_verified(self):
        self.deploy(handler="ignores_another_inbox")
        self.verify(3)
        self.assert_is("not_checked", "inboxes", saying="receipts, payments")
        self.verify(0, "--accept", "several-inboxes=we merge them")

    def test_a_truncated_log_does_not_rule_out_a_second_inbox(self):
        self.deploy(handler="logs_much")
        self.verify(0)
        self.assert_is("not_checked", "inboxes", saying="incomplete log")

    def test_a_wrapper_that_throws_on_the_redelivered_probe_is_not_verified(self):
        self.deploy("node", "parses_what_it_gives_up")
        self.verify(3)
        self.assert_is("not_checked", "redelivery", saying="--accept 'redeliveries-dropped")

    def test_a_reader_of_the_dead_letter_queue_is_named_but_does_not_fail(self):
        self.deploy()
        self.map(self.function(f"{self.name}-drain", "no_inbox", {}), prefix="dead-")
        self.verify(0)
        self.assert_is("not_checked", "dlq", saying=f"read by {self.name}-drain")

    def test_a_second_prune_with_a_short_retention_fails_if_it_has_the_same_consumer(self):
        self.deploy()
        prune, short = self.prune_of("payments"), {"LAMBDA_INBOX_RETENTION": "1d", "LAMBDA_INBOX_PRUNE_CONSUMERS": "payments"}
        self.function(f"{self.name}-refunds", "prune", short | {"LAMBDA_INBOX_PRUNE_CONSUMERS": "refunds"})
        self.function(f"{self.name}-staging", "prune", short | {"LAMBDA_INBOX_SCHEMA": "staging"})
        self.verify(0, "--prune", prune)
        self.assert_is("passed", "retention")
        self.function(f"{self.name}-old", "prune", short)
        self.verify(1, "--prune", prune)
        self.assert_is("failed", "retention", saying=f"{self.name}-old is also configured")

    def test_a_short_prune_of_all_consumers_is_reported_unless_the_consumer_has_its_own_prune(self):
        self.deploy("rust")
        all_consumers = {"LAMBDA_INBOX_PRUNE_CONSUMERS": "*"}
        self.function(f"{self.name}-short", "prune", all_consumers | {"LAMBDA_INBOX_RETENTION": "1d"})
        self.verify(0, "--prune", self.prune_of("payments"))
        self.assert_is("passed", "retention")
        self.verify(0, "--prune", self.function(f"{self.name}-all", "prune", all_consumers | {"LAMBDA_INBOX_RETENTION": "28d"}))
        self.assert_is("not_checked", "retention", saying=f"if {self.name}-short prunes")

    def test_a_second_prune_that_is_only_too_short_for_a_redrive_is_reported(self):
        self.deploy()
        self.function(f"{self.name}-old", "prune", {"LAMBDA_INBOX_RETENTION": "7d", "LAMBDA_INBOX_PRUNE_CONSUMERS": "payments"})
        self.verify(0, "--prune", self.prune_of("payments"))
        self.assert_is("not_checked", "retention", saying="only 7d 12h")

    def test_two_handlers_with_one_consumer_name_do_not_count_as_one_inbox(self):
        self.deploy(handler="calls_its_inbox_twice")
        self.verify(0)
        self.assert_is("not_checked", "inboxes", saying="several responses")

    def test_a_function_that_names_the_consumer_without_a_retention_may_not_be_a_prune(self):
        self.deploy(suffix=".fifo")
        self.function(f"{self.name}-operate", "no_inbox", {"LAMBDA_INBOX_PRUNE_CONSUMERS": "payments"})
        self.verify(0, "--prune", self.prune_of("payments"))
        self.assert_is("not_checked", "retention", saying=f"if {self.name}-operate prunes")

    def test_accepting_a_shared_name_does_not_accept_a_changed_one(self):
        self.deploy()
        self.verify(0)
        self.database.query("UPDATE lambda_inbox.inbox SET consumer = 'billing'")
        self.database.query("UPDATE lambda_inbox.inbox_reader SET consumer = 'billing'")
        self.verify(1, "--accept", "consumer-name-shared=the same work")
        self.assert_is("failed", "name", saying="from billing to payments.*consumer-name-changed")
        self.verify(0, "--accept", "consumer-name-changed=the queue was empty")

    def test_a_queue_that_may_not_be_read_is_not_verified(self):
        self.deploy()
        self.verify(3, AWS_ENDPOINT_URL_SQS=self.serve(DeniesDeadLetterQueues))
        self.assert_is("passed", *PROBE_CHECKS)
        self.assert_is("not_checked", "dlq", saying="sqs:GetQueueUrl")

    def test_a_wrapper_that_reports_committed_messages_fails(self):
        self.deploy("node", "fails_all")
        self.verify(1)
        self.assert_is("failed", "commit", saying="lists a committed message")

    def test_a_correct_function_that_expects_a_record_gets_none_and_does_not_fail(self):
        for language, handler, cause in [
            ("node", "returns_early", "returns early"),
            ("node", "reads_the_first_record", r"Records\[0\]"),
            ("python", "reads_the_first_record", r"Records\[0\]"),
        ]:
            with self.subTest(language=language, handler=handler):
                self.deploy(language, handler)
                self.verify(3)
                self.assert_is("not_checked", "function", saying=cause)
                self.assert_keys(0)

    def test_a_wrapper_that_throws_if_all_records_fail_does_not_fail(self):
        self.deploy("node", "throws_if_all_fail")
        self.verify(3)
        self.assert_is("not_checked", "response", saying="all records failed")

    def test_a_misspelt_function_is_not_verified(self):
        self.deploy()
        for option in "--prune", "--function":
            self.verify(3, option, "misspelt")
            self.assertIn("there is no function misspelt", self.said)

    def test_a_shared_consumer_name_fails_until_it_is_accepted(self):
        for language in RUNTIMES:
            with self.subTest(language):
                self.deploy(language)
                # The probes stay out of the queue, which saves time. The first run starts the function's ten minutes between checks.
                self.functions.update_event_source_mapping(UUID=self.mapping, Enabled=False)
                self.verify(1)
                self.assert_is("passed", "name")
                self.database.query("SELECT lambda_inbox.note_reader('payments', 'refunds', 'another-queue')")
                self.verify(1)
                self.assert_is("failed", "name", saying="refunds reads another-queue")
        self.verify(1, "--accept", "consumer-name-shared=the same work")
        self.assert_is("not_checked", "name", saying="Accepted: the same work")
        self.assertNotIn("no finding has this code", self.said)
        self.database.query("UPDATE lambda_inbox.inbox_reader SET is_accepted = true")
        self.verify(1)
        self.assert_is("passed", "name")

    def test_a_retention_in_the_code_overrides_a_sound_variable(self):
        for language in "node", "python":
            with self.subTest(language):
                self.deploy(language)
                self.verify(1, "--prune", self.prune_of("payments", "short_prune"))
                self.assert_is("failed", "retention", saying="keeps keys for 1d 12h.*at least 4d")
                self.assertEqual([it["check"] for it in self.checks if it["status"] == "failed"], ["retention"])

    def test_a_retention_that_is_too_short_for_a_redrive_has_not_passed(self):
        self.deploy()
        variables = {"PRUNE_CONSUMERS": "payments", "RETENTION": "5d", "SOURCE_RETENTION": "4d"}
        self.verify(
            0, "--prune", self.function(f"{self.name}-prune", "prune", {f"LAMBDA_INBOX_{name}": it for name, it in variables.items()})
        )
        self.assert_is("not_checked", "retention", saying="never redrive")

    def test_a_missing_dead_letter_queue_is_not_verified(self):
        self.deploy()
        self.sqs.delete_queue(QueueUrl=self.sqs.get_queue_url(QueueName=f"dead-{self.name}")["QueueUrl"])
        self.verify(3)
        self.assert_is("passed", *PROBE_CHECKS)
        self.assertRegex(self.said, r"(?s)deleted.*sqs:GetQueueUrl.*Not verified: \d+ passed, 0 failed, \d+ not checked.\n$")

    def test_nothing_is_invoked_without_consent(self):
        self.deploy(handler="no_inbox")
        self.verify(3, "--prune", self.prune_of("payments"), yes=())
        self.assert_is("not_checked", "function", "prune", saying="--yes")
        self.assertIn("roll back", self.said)

    def test_a_password_in_the_functions_error_is_left_out(self):
        self.deploy(handler="quotes_its_url")
        self.verify(1)
        self.assert_is("failed", "function", saying=r"no way to postgres://\w+:\*\*\*@")

    def test_the_prune_of_another_database_with_the_same_consumer_does_not_pass(self):
        self.deploy()
        self.verify(0, "--prune", staging := self.prune_of("payments"))
        self.deploy()
        self.verify(0, "--prune", staging)
        self.assert_is("not_checked", "prune", saying="same database")

    def test_no_probe_is_sent_with_several_mappings(self):
        self.deploy()
        self.map(self.function(f"{self.name}-other", "no_inbox", {}))
        self.verify(1)
        self.assert_is("not_checked", "commit", saying="several mappings")
        self.assert_keys(0)

    def test_an_alias_gets_probes_unless_it_is_weighted(self):
        self.deploy(alias="live")
        self.verify(0)
        self.functions.update_function_configuration(FunctionName=self.name, MemorySize=512)
        weights = {self.functions.publish_version(FunctionName=self.name)["Version"]: 0.1}
        self.functions.update_alias(FunctionName=self.name, Name="live", RoutingConfig={"AdditionalVersionWeights": weights})
        self.verify(3)
        self.assert_is("not_checked", "commit", saying="weighted")
        self.assert_keys(2)

    def test_a_filter_leaves_only_the_queue_unchecked(self):
        self.deploy()
        self.functions.update_event_source_mapping(UUID=self.mapping, FilterCriteria={"Filters": [{"Pattern": '{"body": {"a": [1]}}'}]})
        self.verify(3)
        self.assert_is("not_checked", "queue", saying="filters")
        self.assert_is("passed", "commit", "duplicate")

    def test_a_probe_that_still_waits_has_not_passed(self):
        self.deploy(suffix=".fifo")
        self.sqs.set_queue_attributes(QueueUrl=self.queue, Attributes={"DelaySeconds": "900"})
        self.verify(3, "--wait", "1s")
        self.assert_is("not_checked", "queue", saying="delay")
        self.assert_keys(1)

    def test_a_handler_with_its_own_transaction_gets_no_probe(self):
        self.deploy("node", "own_transaction")
        self.verify(3)
        self.assert_is("not_checked", "commit", saying="exactlyOnce")

    def test_metric_and_alarm_in_an_account_that_looks_real(self):
        self.deploy(account="111122223333")
        # The probe stays out of the queue, so that nothing depends on the short wait.
        self.functions.update_event_source_mapping(UUID=self.mapping, Enabled=False)
        self.verify(1, "--alarm", "--wait", "0s")
        self.assert_is("not_checked", "metrics", saying="--wait 10m")
        self.assert_is("failed", "alarm")

        function = [{"Name": "function_name", "Value": self.name}]
        metric = {"MetricName": "lambda_inbox.inbox.ignored", "Dimensions": function, "Value": 1}
        self.cloudwatch.put_metric_data(Namespace="lambda-inbox", MetricData=[metric])
        rule = {"Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 0, "ComparisonOperator": "GreaterThanThreshold"}
        watched = {"Namespace": "lambda-inbox", "MetricName": "lambda_inbox.inbox.outages", "Dimensions": function}
        self.sns.subscribe(TopicArn=self.sns.create_topic(Name="pager")["TopicArn"], Protocol="sqs", Endpoint=f"{self.queue_arn}-pager")
        for action, options, fires in ("sns", [], False), ("lambda", ["--alarm"], False), ("sns", ["--alarm"], True):
            actions = [f"arn:aws:{action}:eu-central-1:111122223333:pager"]
            self.cloudwatch.put_metric_alarm(AlarmName=self.name, AlarmActions=actions, **watched, **rule)
            self.verify(1, *options, "--wait", "0s")
            self.assert_is("passed", "metrics")
            # The emulator's history has no actions.
            self.assert_is("not_checked", "alarm")
            history = self.cloudwatch.describe_alarm_history(AlarmName=self.name)["AlarmHistoryItems"]
            self.assertEqual(any("to ALARM" in it["HistorySummary"] for it in history), fires, history)

    def test_a_topic_that_cloudwatch_cannot_use_fails_also_for_an_alarm_of_lambda(self):
        self.deploy()
        tickets = aws("sns").create_topic(Name=f"{self.name}-tickets", Attributes={"KmsMasterKeyId": "alias/aws/sns"})["TopicArn"]
        self.alarm("errors", ("AWS/Lambda", "Errors"), ("FunctionName", self.name), tickets)
        self.verify(1)
        self.assertIn(f"{self.name}-tickets (alarm-topic-closed)", self.said)

    def test_alarms_that_can_reach_nobody_are_shown_last_and_only_a_topic_without_subscribers_fails(self):
        self.deploy()
        pager = aws("sns").create_topic(Name=f"{self.name}-pager")["TopicArn"]
        tickets = aws("sns").create_topic(Name=f"{self.name}-tickets")["TopicArn"]
        others = aws("sns").create_topic(Name=f"{self.name}-others")["TopicArn"]
        errors = ("AWS/Lambda", "Errors")
        self.alarm("outage", ("lambda-inbox", "lambda_inbox.inbox.outages"), ("function_name", self.name), pager)
        self.alarm(
            "dlq", ("AWS/SQS", "ApproximateNumberOfMessagesVisible"), ("QueueName", f"dead-{self.name}"), pager, ActionsEnabled=False
        )
        self.alarm("errors", errors, ("FunctionName", self.name), tickets, ActionsEnabled=False)
        self.alarm("others", errors, ("FunctionName", "another-team"), others, ActionsEnabled=False)
        self.set_log_level("WARN")

        self.verify(1, "--alarm")
        failed = [it["seen"].partition(": ")[0].removeprefix(self.name) for it in self.checks if it["status"] == "failed"]
        self.assertEqual(failed, ["-pager (alarm-topic-unsubscribed)", "-tickets (alarm-topic-unsubscribed)"])

        self.verify(0, "--accept", "alarm-topic-unsubscribed=staging")
        self.assertEqual(
            [it["seen"].partition(": ")[0].removeprefix(self.name) for it in self.warnings],
            ["-dlq and 1 more (alarm-actions-disabled)", " (metrics-dropped)"],
        )
        self.assertIn(f"--region eu-central-1 --alarm-names '{self.name}-dlq' '{self.name}-errors'", self.warnings[0]["fix"])
        self.assertRegex(self.said, r"(?m)^WARNING .*\n(( .*|WARNING .*)\n)+\nVerified: .* Alarms may reach nobody.*\n\Z")
        doctor = self.inboxctl("doctor", self.name, DATABASE_URL="")
        self.assertEqual((doctor.returncode, doctor.stdout.splitlines()[-1]), (0, "4 notes."), doctor.stdout)

        self.verify(0, "--accept", "metrics-dropped=we have other metrics", AWS_ENDPOINT_URL_SNS=self.serve(DeniesEverything))
        self.assertEqual(len(self.warnings), 1, self.said)
        self.assertEqual(self.checks[-1]["status"], "not_checked")
        self.assertIn("allow sns:GetTopicAttributes", self.checks[-1]["seen"])

        for topic in pager, tickets:
            aws("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=f"{self.queue_arn}-inbox-of-the-team")
        self.cloudwatch.enable_alarm_actions(AlarmNames=[f"{self.name}-dlq", f"{self.name}-errors"])
        self.set_log_level("INFO")
        self.verify(0)
        self.assertEqual(self.warnings, [])
        self.assertNotIn("reach nobody", self.said)

        aws("sns").delete_topic(TopicArn=tickets)
        self.verify(1)
        self.assertIn("The alarms' topic does not exist.", self.said)
        self.assertIn(f"create-topic --region eu-central-1 --name '{self.name}-tickets'", self.said)
