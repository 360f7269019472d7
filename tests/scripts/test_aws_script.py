"""scripts/test-aws, with a stub of the AWS CLI for what MiniStack cannot do. tests/deploy/rehearsal.py has the rest."""

import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts"))

from aws_test import blocked_group
from aws_test.checks import GROUP, check_batches, poison_message
from aws_test.commands import Failed, run, wait_for
from aws_test.results import Results, Skipped

ACCOUNT = "111122223333"
DATABASE = f"arn:aws:cloudformation:eu-west-1:{ACCOUNT}:stack/run-database/1"
CONSUMER = f"arn:aws:cloudformation:eu-west-1:{ACCOUNT}:stack/run-sqs/2"
QUEUE = f"https://sqs.eu-west-1.amazonaws.com/{ACCOUNT}/run-sqs-Queue-A"
# Finds the first key of answers.json whose words are all in the call. It gives that key's answers in turn, and repeats the last.
# A string is an error message, except that "Ctrl-C" interrupts the script.
AWS = f"""#!{sys.executable} -IS
import json, os, signal, sys
folder = os.path.dirname(__file__)
with open(folder + "/calls", "a") as calls:
    print(*sys.argv[1:], file=calls)
answers = json.load(open(folder + "/answers.json"))
key = next(key for key in answers if set(key.split()) <= set(sys.argv))
answer = answers[key].pop(0) if len(answers[key]) > 1 else answers[key][0]
json.dump(answers, open(folder + "/answers.json", "w"))
if answer == "Ctrl-C":
    os.killpg(0, signal.SIGINT)
sys.exit(answer) if isinstance(answer, str) else print(json.dumps(answer))
"""


def setUpModule():
    # A background job inherits an ignored SIGINT, and the script would then ignore Ctrl-C too.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def stack(stack_id: str, *statuses: str) -> dict:
    reason = "The following resource(s) failed to delete: [SubnetA]."
    answers = [{"Stacks": [{"StackId": stack_id, "StackStatus": status, "StackStatusReason": reason}]} for status in statuses]
    return {f"describe-stacks {stack_id}": answers}


def resources(**ids: str) -> dict:
    types = {"queue": "AWS::SQS::Queue", "database": "AWS::RDS::DBInstance", "logs": "AWS::Logs::LogGroup"}
    types["other_logs"] = types["logs"]
    return {"StackResourceSummaries": [{"ResourceType": types[kind], "PhysicalResourceId": value} for kind, value in ids.items()]}


class WithStub(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.record = self.folder / "lambda-inbox/test-aws/run.json"
        self.record.parent.mkdir(parents=True)
        self.install("aws", AWS)
        self.environment = {"PATH": f"{self.folder}:{os.environ['PATH']}", "XDG_STATE_HOME": folder.name, "AWS_REGION": "eu-west-1"}
        self.environment["AWS_PROFILE"] = "test"

    def install(self, program: str, script: str):
        (self.folder / program).write_text(script)
        (self.folder / program).chmod(0o755)

    def start(self, answers: dict, *arguments: str) -> subprocess.Popen:
        defaults = {
            "get-caller-identity": [{"Account": ACCOUNT}],
            "list-stack-resources": [resources()],
            "delete-stack": [{}],
            "delete-queue": [{}, "An error occurred (AWS.SimpleQueueService.NonExistentQueue) when calling the DeleteQueue operation"],
            "delete-log-group": [{}, "An error occurred (ResourceNotFoundException) when calling the DeleteLogGroup operation"],
            "rb": [{}, "fatal error: An error occurred (NoSuchBucket) when calling the ListObjectsV2 operation"],
        }
        (self.folder / "answers.json").write_text(
            json.dumps(answers | {key: value for key, value in defaults.items() if key not in answers})
        )
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        command = [sys.executable, "-B", ROOT / "scripts/test-aws", *arguments]
        script = subprocess.Popen(command, env=self.environment, text=True, start_new_session=True, **pipes)
        self.addCleanup(script.__exit__, None, None, None)
        self.addCleanup(script.kill)
        return script

    def finish(self, script: subprocess.Popen, answer: str = "") -> int:
        self.output, _ = script.communicate(answer, timeout=120)
        return script.returncode

    def deletions(self) -> list[str]:
        calls = (self.folder / "calls").read_text().splitlines()
        return [call.removesuffix(" --output json") for call in calls if " delete-" in call or " rb " in call]


class Cleanup(WithStub):
    def resume(self, recorded: dict[str, str], answers: dict) -> subprocess.Popen:
        self.record.write_text(json.dumps({"prefix": "run", "account": ACCOUNT, "region": "eu-west-1", "resources": recorded}))
        script = self.start(answers, "--cleanup", "run")
        self.first_line = os.read(script.stdout.fileno(), 100).decode()
        return script

    def test_a_failed_deletion_is_retried(self):
        answers = stack(DATABASE, "CREATE_COMPLETE", "DELETE_FAILED", "DELETE_COMPLETE")
        script = self.resume({DATABASE: "stack"}, answers | {"list-stack-resources": [resources(database="run-db")]})
        self.assertEqual(self.finish(script), 0, self.output)
        self.assertEqual(self.deletions().count(f"cloudformation delete-stack --stack-name {DATABASE}"), 2)
        self.assertFalse(self.record.exists())

    def test_a_queue_that_was_created_during_the_deletion_is_deleted(self):
        answers = stack(CONSUMER, "CREATE_IN_PROGRESS", "DELETE_COMPLETE")
        script = self.resume({CONSUMER: "stack"}, answers | {"list-stack-resources": [resources(), resources(queue=QUEUE)]})
        self.assertEqual(self.finish(script), 0, self.output)
        self.assertIn(f"sqs delete-queue --queue-url {QUEUE}", self.deletions())

    def test_ctrl_c_ends_the_waiting_only_after_every_deletion_was_requested(self):
        answers = stack(DATABASE, "CREATE_COMPLETE", "DELETE_FAILED") | stack(CONSUMER, "CREATE_COMPLETE", "DELETE_COMPLETE")
        script = self.resume({"run": "bucket", DATABASE: "stack", CONSUMER: "stack"}, answers)
        os.killpg(script.pid, signal.SIGINT)
        self.assertEqual(self.finish(script), 1, self.output)
        requests = [f"cloudformation delete-stack --stack-name {stack_id}" for stack_id in (DATABASE, CONSUMER)]
        self.assertEqual(self.deletions()[:3], [*requests, "s3 rb --force s3://run"])
        remaining = self.output.partition("may still exist")[2]
        for words in "up to $40 a month", "[SubnetA]", "Leftover network interfaces", "AWS_PROFILE=test make test-aws CLEANUP=run":
            self.assertIn(words, remaining)
        self.assertNotIn("delete-stack", remaining)
        self.assertNotIn(CONSUMER, remaining)
        self.assertTrue(self.record.exists())

    def test_the_cleanup_continues_after_the_terminal_is_closed(self):
        script = self.resume({DATABASE: "stack"}, stack(DATABASE, "CREATE_COMPLETE", "DELETE_IN_PROGRESS", "DELETE_COMPLETE"))
        script.stdout.close()
        os.killpg(script.pid, signal.SIGHUP)
        self.assertEqual(script.wait(120), 0)
        self.assertFalse(self.record.exists())

    def test_an_error_does_not_count_as_a_deletion(self):
        denied = ["An error occurred (AccessDenied)"]
        answers = stack(DATABASE, "CREATE_COMPLETE") | {"list-stack-resources": denied, "delete-queue": denied}
        script = self.resume({DATABASE: "stack", QUEUE: "queue"}, answers)
        script.terminate()
        self.assertEqual(self.finish(script), 1)
        self.assertEqual(self.output.partition("may still exist")[2].count("AccessDenied"), 2, self.output)
        self.assertIn(f"AWS_PROFILE=test aws --region eu-west-1 sqs delete-queue --queue-url {QUEUE}", self.output)
        self.assertIn(f"cloudformation delete-stack --stack-name {DATABASE}", self.deletions())

    def test_nothing_is_deleted_or_forgotten_with_another_accounts_credentials(self):
        other = {"Account": "444455556666"}
        for identities in [other], [{"Account": ACCOUNT}, other]:
            script = self.resume({"run": "bucket"}, {"get-caller-identity": identities})
            script.terminate()
            script.wait(120)
            self.assertIn(f"the account {ACCOUNT}", self.first_line + script.stdout.read())
            self.assertEqual((self.deletions(), self.record.exists()), ([], True))

    def test_without_a_record_the_refusal_names_what_to_look_for(self):
        for prefix in "lost", "":
            self.assertEqual(self.finish(self.start({}, "--cleanup", prefix)), 1)
            stacks = f"{prefix}-sqs, {prefix}-fifo, {prefix}-blocked and {prefix}-database"
            self.assertIn(f"the bucket {prefix} and the stacks {stacks}", self.output)
            self.assertFalse((self.folder / "calls").exists())


class Creation(WithStub):
    def setUp(self):
        super().setUp()
        self.install_inboxctl("there is no function")
        self.environment["INBOXCTL"] = str(self.folder / "inboxctl")
        self.install("cargo", "#!/bin/sh\n")
        self.install("cargo-lambda", "#!/bin/sh\n")

    def install_inboxctl(self, doctor_error: str):
        # Node's `init` writes the same files as inboxctl's, and needs no build.
        init = f'exec node "{ROOT}/packages/node/cli/main.js" "$@" --language rust --tool sam'
        self.install("inboxctl", f'#!/bin/sh\n[ "$1" = init ] && {init}\necho "error: {doctor_error}" >&2\nexit 3\n')

    def test_credentials_that_inboxctl_cannot_use_are_refused_before_the_question(self):
        self.install_inboxctl("no AWS credentials were found")
        self.assertEqual(self.finish(self.start({}), ACCOUNT), 1)
        self.assertIn("AWS_PROFILE=NAME make test-aws", self.output)
        self.assertNotIn("type the account number", self.output)

    def export_credentials(self, minutes: int, form: str = "%FT%TZ"):
        self.environment |= dict.fromkeys(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"], "test")
        self.environment["AWS_CREDENTIAL_EXPIRATION"] = time.strftime(form, time.gmtime(time.time() + minutes * 60))

    def test_exported_credentials_that_would_expire_are_refused_before_any_request(self):
        for minutes, form in (-5, "%FT%TZ"), (60, "%FT%T.123456789Z"), (200, "%FT%T+02:00"), (600, "tomorrow"):
            self.export_credentials(minutes, form)
            self.assertEqual(self.finish(self.start({})), 1)
            self.assertRegex(self.output, "^scripts/test-aws: .*(need 90 minutes|expected a time)")
            self.assertFalse((self.folder / "calls").exists())

    def test_a_blocked_group_needs_credentials_that_last_longer(self):
        self.export_credentials(200)
        self.assertEqual(self.finish(self.start({}, "--blocked-group")), 1)
        self.assertIn("need 240 minutes", self.output)

    def test_the_blocked_groups_project_keeps_our_defaults(self):
        self.install("cargo-lambda", f'#!/bin/sh\ncp template.yaml "{self.folder}/${{PWD##*/}}.yaml"\n')
        self.finish(self.start({}, "--blocked-group"), "no")
        self.assertRegex(self.output, "(?s)3 consumers.*about 190 minutes")
        template = (self.folder / "payments-blocked.yaml").read_text()
        self.assertRegex(template, "(?s)FifoQueue: true.*VisibilityTimeout: 360 .*BatchSize: 1 ")
        self.assertNotIn("POISON_RETRY", template)

    def test_other_exported_credentials_are_accepted_with_a_warning_if_their_expiry_is_unknown(self):
        for form in "%FT%T+00:00", "":
            self.export_credentials(120, form)
            self.finish(self.start({"mb": ["AccessDenied"]}), ACCOUNT)
            self.assertIn("| Clean up |", self.output)
            self.assertEqual("credentials are temporary" in self.output, not form)

    def test_an_expiry_that_is_left_over_from_unset_credentials_is_ignored(self):
        self.environment["AWS_CREDENTIAL_EXPIRATION"] = "2020-01-01T00:00:00Z"
        self.finish(self.start({}), "no")
        self.assertIn("type the account number", self.output)

    def test_inboxctl_does_not_get_the_settings_of_the_users_own_inbox(self):
        self.environment |= {"DATABASE_URL": "postgres:///shop", "LAMBDA_INBOX_SCHEMA": "shop"}
        self.install_inboxctl("[$DATABASE_URL$LAMBDA_INBOX_SCHEMA$AWS_PROFILE]")
        self.finish(self.start({}))
        self.assertIn("error: [test]", self.output)

    def test_a_missing_inboxctl_is_reported(self):
        self.environment["INBOXCTL"] = "/nope"
        self.assertEqual(self.finish(self.start({})), 1)
        self.assertRegex(self.output, r"^scripts/test-aws: .*/nope")

    def test_any_other_answer_creates_nothing(self):
        for answer in "no\n", "":
            self.assertEqual(self.finish(self.start({}), answer), 1)
            self.assertIn("that is not the account number", self.output)
            self.assertEqual(set((self.folder / "calls").read_text().splitlines()), {"sts get-caller-identity --output json"})

    def test_ctrl_c_saves_the_logs_and_a_log_that_cannot_be_read_does_not_stop_the_cleanup(self):
        creating, deleted = stack(DATABASE, "CREATE_IN_PROGRESS", "DELETE_COMPLETE")[f"describe-stacks {DATABASE}"]
        answers = {"mb": [{}], "package": [{}], "create-stack": [{"StackId": DATABASE}], "describe-stacks": [creating, "Ctrl-C", deleted]}
        answers["list-stack-resources"] = [resources(other_logs="run-denied", logs="run-logs")]
        answers["filter-log-events"] = ["An error occurred (AccessDenied)", ["the evidence"]]
        self.assertEqual(self.finish(self.start(answers), ACCOUNT), 1)
        self.assertRegex(self.output, r"(?s)\| interrupted \|.*\| Clean up \| passed")
        self.assertEqual([file.read_text() for file in self.record.parent.iterdir()], ['["the evidence"]\n'])

    def test_the_database_is_a_t3_micro_unless_a_variable_names_another_class(self):
        answers = {"mb": [{}], "package": [{}], "create-stack": ["An error occurred (AccessDenied)"]}
        for variable, expected in ("", "db.t3.micro"), ("db.t4g.small", "db.t4g.small"):
            self.environment["DATABASE_CLASS"] = variable
            self.assertEqual(self.finish(self.start(answers), ACCOUNT), 1)
            self.assertIn(f"Database {expected}, without a standby", self.output)
            *_, request = (call for call in (self.folder / "calls").read_text().splitlines() if " create-stack " in call)
            self.assertIn(json.dumps({"ParameterKey": "DatabaseClass", "ParameterValue": expected}), request)

    def test_a_failed_build_creates_nothing(self):
        self.install("cargo-lambda", "#!/bin/sh\nexit 1\n")
        self.assertEqual(self.finish(self.start({}), ACCOUNT), 1)
        self.assertIn("cargo-lambda failed", self.output)
        self.assertEqual((self.folder / "calls").read_text(), "sts get-caller-identity --output json\n")

    def test_a_stack_that_somebody_else_has_created_under_the_name_is_not_deleted(self):
        answers = {"mb": [{}], "package": [{}], "create-stack": ["An error occurred (AlreadyExistsException)"]}
        self.assertEqual(self.finish(self.start(answers), ACCOUNT), 1)
        self.assertIn("| Clean up | passed |", self.output)
        self.assertEqual({call.split()[0] for call in self.deletions()}, {"s3"})

    def test_a_stack_is_deleted_if_the_response_to_its_creation_was_lost(self):
        found = stack(DATABASE, "CREATE_IN_PROGRESS")[f"describe-stacks {DATABASE}"]
        answers = {"mb": [{}], "package": [{}], "create-stack": ["Read timeout on endpoint URL"]}
        answers["describe-stacks"] = [*found, "An error occurred (ValidationError): Stack with id run-database does not exist"]
        self.assertEqual(self.finish(self.start(answers), ACCOUNT), 1)
        self.assertIn("| Clean up | passed |", self.output)
        self.assertIn(f"cloudformation delete-stack --stack-name {DATABASE}", self.deletions())


class Commands(unittest.TestCase):
    def test_a_failed_poll_is_retried(self):
        self.assertEqual(wait_for("the stack", mock.Mock(side_effect=[Failed("throttled"), "done"])), "done")

    def test_the_last_error_is_reported_at_the_deadline(self):
        with self.assertRaisesRegex(Failed, "for the stack; the last error was: throttled"):
            wait_for("the stack", mock.Mock(side_effect=Failed("throttled")), minutes=0)

    def test_a_command_that_hangs_is_stopped(self):
        for timeout in 0.1, -1:
            with self.assertRaisesRegex(Failed, "timed out"):
                run("sleep", "60", timeout=timeout)


class Table(unittest.TestCase):
    def test_an_error_appears_without_what_identifies_the_account(self):
        private = [
            f"arn:aws:sts::{ACCOUNT}:assumed-role/admin/ann@example.com",
            QUEUE,
            ACCOUNT,
            "ASIAABCDEFGHIJKLMNOP",
            "run.abcdefgh.eu-west-1.rds.amazonaws.com",
            "postgres://owner:hunter2@db/inbox",
            "Password=hunter2",
            "ann+aws@example.com",
        ]
        results = Results(["first", "second"])
        with self.assertRaises(Failed), results.step("first"):
            raise Failed("password authentication failed:\n" + " ".join(private))
        expected = [f"| first | FAILED | password authentication failed:{' ***' * 8} |", "| second | not run |  |"]
        self.assertEqual(results.table().splitlines()[2:], expected)

    def test_a_skipped_step_is_a_success_only_on_an_emulator(self):
        results = Results(["first"])
        with results.step("first"):
            raise Skipped("nothing was proved")
        for url, is_success in (None, False), ("http://127.0.0.1:24000", True):
            with mock.patch("aws_test.results.EMULATOR_URL", url):
                self.assertEqual(results.is_success(), is_success)


class FifoOrder(unittest.TestCase):
    """Each batch lists positions in the group, where 0 is the poison message."""

    FIRST_TEN, NINE, LAST_THREE = range(10), range(1, 10), range(10, 13)

    def batches(self, *positions) -> list:
        delivered = []
        batches = []
        for batch in positions:
            delivered += batch
            batches.append([(GROUP[position], delivered.count(position)) for position in batch])
        return batches

    def test_the_poison_message_is_retried_alone(self):
        self.assertIn("redelivered 2 times", check_batches(self.batches(self.FIRST_TEN, [0], [0], range(1, 11), [11, 12])))

    def test_the_last_three_arrive_with_the_poison_message_as_on_localstack(self):
        with self.assertRaisesRegex(Failed, "batch 2 broke the order"):
            check_batches(self.batches(self.FIRST_TEN, [0, *self.LAST_THREE], range(1, 11), [11, 12]))

    def test_the_last_three_arrive_once_the_poison_message_has_left(self):
        with self.assertRaisesRegex(Failed, "batch 3 broke the order"):
            check_batches(self.batches(self.FIRST_TEN, [0], self.LAST_THREE, self.NINE))

    def test_a_batch_is_out_of_order(self):
        with self.assertRaisesRegex(Failed, "batch 4 broke the order"):
            check_batches(self.batches(self.FIRST_TEN, [0], self.NINE, [12, 11, 10]))

    def test_a_queue_that_locks_the_whole_group_proves_nothing(self):
        with self.assertRaisesRegex(Skipped, "not redelivered while later ones were invisible"):
            check_batches(self.batches(self.FIRST_TEN, self.FIRST_TEN, self.LAST_THREE))

    @mock.patch("aws_test.checks.EMULATOR_URL", None)
    def test_a_timeout_says_that_the_poison_message_was_not_redelivered(self):
        consumer = mock.Mock()
        consumer.wait_until_handled.side_effect = Failed("waited 10 minutes")
        consumer.batches.return_value = self.batches(range(3))
        with self.assertRaisesRegex(Failed, r"not redelivered while later ones were invisible.*\[\[0, 1, 2\]\]; waited 10 minutes"):
            poison_message(consumer)

    def test_a_message_passes_an_invisible_one_that_is_never_redelivered(self):
        with self.assertRaisesRegex(Failed, "batch 2 broke the order"):
            check_batches(self.batches(self.FIRST_TEN, [0, *self.LAST_THREE]), "waited 10 minutes")

    def test_a_delivery_that_the_log_lacks_could_hide_a_violation(self):
        batches = self.batches(self.FIRST_TEN, [0], [10], range(1, 11), [11, 12])
        del batches[2]
        with self.assertRaisesRegex(Skipped, "lacks a delivery of fifo-10"):
            check_batches(batches)


class BlockedGroup(unittest.TestCase):
    """What SQS and Lambda might do on AWS, but MiniStack never does."""

    FAILURES = tuple(("blocked", count) for count in range(1, 23))
    LATER = (("later-1", 1), ("later-2", 1), ("later-3", 1))

    @mock.patch("aws_test.blocked_group.EMULATOR_URL", None)
    def age_metric(self, ages: list[int]) -> str:
        consumer = mock.Mock(queue=QUEUE)
        consumer.batches.return_value = [self.FAILURES[:6]]
        # CloudWatch returns its data points in any order.
        points = [{"Timestamp": f"2030-01-31T18:0{minute}:00Z", "Maximum": float(age)} for minute, age in enumerate(ages)][::-1]
        with mock.patch("aws_test.blocked_group.aws", return_value={"Datapoints": points}) as aws, mock.patch("aws_test.blocked_group.say"):
            report = blocked_group.age_metric(consumer)
        self.assertEqual([call.args[0] for call in aws.call_args_list], ["cloudwatch"], "on AWS, the queue's settings must not change")
        return report

    def test_an_age_that_keeps_rising_passes(self):
        self.assertIn("[1210, 1270, 1330, 1390, 1450]", self.age_metric([1210, 1270, 1330, 1390, 1450]))

    def test_an_age_that_is_missing_zero_frozen_or_reset_fails(self):
        for ages in [], [1210, 1500], [0] * 8, [1080] * 8, [130, 190, 250, 310, 10, 70, 140], [1210, 1270, 0, 0, 1450]:
            with self.subTest(ages), self.assertRaisesRegex(Failed, "OldestMessageAlarm needs"):
                self.age_metric(ages)

    def test_later_messages_pass_only_at_their_first_receive_after_the_last_failure(self):
        self.assertIn("at their first receive", blocked_group.check_later_deliveries([*self.FAILURES, *self.LATER]))
        cases = {
            "the poller received them too": [*self.FAILURES, *((payment, 17) for payment, _ in self.LATER)],
            "they passed the failing message": [*self.FAILURES[:6], *self.LATER, *self.FAILURES[6:]],
            "they changed their order": [*self.FAILURES, *self.LATER[::-1]],
        }
        for name, delivered in cases.items():
            with self.subTest(name), self.assertRaises(Failed):
                blocked_group.check_later_deliveries(delivered)


if __name__ == "__main__":
    unittest.main()
