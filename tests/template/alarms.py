"""The template's alarms and its dashboard. test_template.py runs these tests."""

import itertools
import json
import re
import unittest

from blocked_group import assert_detects_a_blocked_group
from expanded import CONSUMER, ROOT, outputs, resources, source
from support import DATABASE_OUTPUTS, QUEUE, of_type, on_every_stack

BACKOFF_BY_REACHES_SQS = {"false": None, "true": 3600}


def rings(alarm: dict, failures: list[int]) -> bool:
    """Whether failures at these seconds ring the alarm, whenever its periods begin."""
    for offset in range(alarm["Period"]):
        periods = sorted({(second + offset) // alarm["Period"] for second in failures})
        spans = zip(periods, periods[alarm["DatapointsToAlarm"] - 1 :])
        if not any(last - first < alarm["EvaluationPeriods"] for first, last in spans):
            return False
    return True


class Alarms(unittest.TestCase):
    def test_a_message_that_keeps_failing_alone_rings_with_every_timeout(self):
        """OldestMessageAlarm does not see it after its third receive."""
        timeouts = source()["Parameters"]["FunctionTimeout"]["AllowedValues"]
        queues = {"standard": "Queue", "fifo": "FifoQueue"}
        for timeout, reaches_sqs, kind in itertools.product(timeouts, ("false", "true"), queues):
            found = resources(DATABASE_OUTPUTS | {"FunctionTimeout": timeout, "ReachesSqs": reaches_sqs, "SourceQueue": kind})
            hidden = found[queues[kind]]["Properties"]["VisibilityTimeout"]
            even = [hidden] * 4
            growing = [max(hidden, min(hidden * 4**earlier, 3600)) for earlier in range(4)]
            # A function that crashes sets no pause, and neither does one in Node or Python.
            cases = [("ConsumerErrorsAlarm", even), ("FailuresAlarm", even)] + [("FailuresAlarm", growing)] * (reaches_sqs == "true")
            for name, pauses in cases:
                with self.subTest(name, timeout=timeout, reaches_sqs=reaches_sqs, kind=kind, pauses=pauses):
                    alarm = found[name]["Properties"]
                    self.assertTrue(rings(alarm, [0, *itertools.accumulate(pauses)]))
                    self.assertTrue(rings(alarm, list(range(0, 900, 60))), "many messages fail for a quarter of an hour")
                    self.assertFalse(rings(alarm, [0]), "one message fails once")
                    # CloudWatch's limit.
                    self.assertLessEqual(alarm["Period"] * alarm["EvaluationPeriods"], 86_400)

    def test_a_blocked_fifo_group_fires_an_alarm_until_it_continues_with_every_timeout(self):
        timeouts = source()["Parameters"]["FunctionTimeout"]["AllowedValues"]
        for timeout, (reaches_sqs, backoff_max) in itertools.product(timeouts, BACKOFF_BY_REACHES_SQS.items()):
            found = resources(DATABASE_OUTPUTS | {"FunctionTimeout": timeout, "ReachesSqs": reaches_sqs, "SourceQueue": "fifo"})
            visibility = found["FifoQueue"]["Properties"]["VisibilityTimeout"]
            # With a longer timeout, slow attempts can let the alarm clear between two failures.
            duration = int(timeout) if int(timeout) <= 300 else 60
            assert_detects_a_blocked_group(self, found["FailuresAlarm"]["Properties"], visibility, duration, backoff_max)

    def test_an_existing_fifo_queue_is_watched_for_a_blocked_group(self):
        for reaches_sqs, backoff_max in BACKOFF_BY_REACHES_SQS.items():
            found = resources(DATABASE_OUTPUTS | {"SourceQueue": f"{QUEUE}.fifo", "ReachesSqs": reaches_sqs})
            assert_detects_a_blocked_group(self, found["FailuresAlarm"]["Properties"], visibility=360, backoff_max=backoff_max)

    def test_the_alarms_of_another_accounts_queue_are_named_as_missing(self):
        foreign = QUEUE.replace("111122223333", "444455556666")
        for queue, missing in ((QUEUE, None), (foreign, "OldestMessageAlarm,DeadLettersAlarm")):
            parameters = DATABASE_OUTPUTS | {"SourceQueue": f"{queue},{queue}-dead"}
            alarms = of_type(resources(parameters), "AWS::CloudWatch::Alarm").values()
            self.assertEqual(sum(it["Namespace"] == "AWS/SQS" for it in alarms), 0 if missing else 2)
            self.assertEqual(outputs(parameters, CONSUMER).get("MissingAlarms"), missing)

    def test_one_invocation_that_lambda_drops_as_a_loop_rings(self):
        alarm = resources(DATABASE_OUTPUTS)["RecursionAlarm"]["Properties"]
        self.assertEqual((alarm["Namespace"], alarm["MetricName"]), ("AWS/Lambda", "RecursiveInvocationsDropped"))
        self.assertEqual(alarm["Dimensions"], [{"Name": "FunctionName", "Value": "ConsumerFunction"}])
        self.assertEqual((alarm["Threshold"], alarm["EvaluationPeriods"]), (0, 1))

    def test_one_warning_of_a_shared_name_rings_and_a_quiet_night_does_not_end_the_alarm(self):
        alarm = resources(DATABASE_OUTPUTS)["SharedNameAlarm"]["Properties"]
        self.assertTrue(rings(alarm, [0]))
        self.assertTrue(12 * 3600 < alarm["Period"] * alarm["EvaluationPeriods"] <= 86_400)
        section = re.search('"(.*)"', alarm["AlarmDescription"])[1]
        self.assertIn(f"# {section}\n", (ROOT / "docs/guide/operating.md").read_text())

    def test_each_region_has_its_own_dashboard(self):
        self.assertEqual(resources(DATABASE_OUTPUTS)["Dashboard"]["Properties"]["DashboardName"], "stack-inbox-eu-central-1")

    @on_every_stack
    def test_alarms_look_at_what_moves(self, parameters, found):
        """NumberOfMessagesSent of a dead-letter queue stays at zero."""
        alarms = of_type(found, "AWS::CloudWatch::Alarm")
        self.assertNotIn("NumberOfMessagesSent", json.dumps(alarms))
        self.assertEqual(alarms["OldestMessageAlarm"]["MetricName"], "ApproximateAgeOfOldestMessage")
        watched = {
            dimension["Value"].removesuffix(".QueueName")
            for alarm in alarms.values()
            for dimension in alarm.get("Dimensions", [])
            if dimension["Name"] == "QueueName"
        }
        self.assertLessEqual(set(of_type(found, "AWS::SQS::Queue")), watched)
        self.assertEqual(alarms["PruneNotFinishedAlarm"]["TreatMissingData"], "breaching")

    @on_every_stack
    def test_an_outage_of_an_hour_makes_no_dead_letters_and_rings_within_two_minutes(self, parameters, found):
        for queue in of_type(found, "AWS::SQS::Queue").values():
            if "RedrivePolicy" in queue:
                tries = int(queue["RedrivePolicy"]["maxReceiveCount"]) - 1
                self.assertGreaterEqual(tries * queue["VisibilityTimeout"], 3600)
        alarm = found["OutageAlarm"]["Properties"]
        self.assertLessEqual(alarm["Period"] * alarm["EvaluationPeriods"], 60)

    def test_alarms_reach_the_topic_where_there_is_one(self):
        topic = "arn:aws:sns:eu-central-1:111122223333:alarms"
        for alarm in of_type(resources(DATABASE_OUTPUTS | {"AlarmTopicArn": topic}), "AWS::CloudWatch::Alarm").values():
            self.assertEqual(alarm["AlarmActions"], [topic])
        for alarm in of_type(resources(DATABASE_OUTPUTS), "AWS::CloudWatch::Alarm").values():
            self.assertNotIn("AlarmActions", alarm)

    def test_every_metric_that_is_shown_or_watched_is_counted_somewhere(self):
        counted = set()
        for path in ROOT.glob("crates/*/src/metrics.rs"):
            counted |= set(re.findall(r'"((?:lambda_inbox|messaging)\.[a-z_.]+)"', path.read_text()))
        text = (ROOT / "template.yaml").read_text() + (ROOT / "deploy/alarms-and-rights.json").read_text()
        used = set(re.findall(r"\b((?:lambda_inbox|messaging)\.[a-z_]+\.[a-z_]+)\b", text))
        self.assertLessEqual(used, counted)
        self.assertIn("lambda_inbox.inbox.failed", used)

    @on_every_stack
    def test_the_dashboard_is_json(self, parameters, found):
        body = found["Dashboard"]["Properties"]["DashboardBody"]
        self.assertGreater(len(json.loads(body)["widgets"]), 5)

    def test_alarms_and_dashboard_look_at_this_stacks_functions_alone(self):
        """Two stacks in one account count under the same names."""
        found = resources(DATABASE_OUTPUTS)
        alarms = of_type(found, "AWS::CloudWatch::Alarm").values()
        ours = [alarm["Dimensions"] for alarm in alarms if alarm["Namespace"] == "lambda-inbox"]
        self.assertEqual(len(ours), 9)
        for dimensions in ours:
            self.assertEqual(["function_name"], [dimension["Name"] for dimension in dimensions])
        body = json.loads(found["Dashboard"]["Properties"]["DashboardBody"])
        shown = [metric for widget in body["widgets"] for metric in widget["properties"]["metrics"] if metric[0] == "lambda-inbox"]
        self.assertGreater(len(shown), 10)
        for metric in shown:
            self.assertEqual(metric[2], "function_name")
            self.assertFalse(any(isinstance(part, str) for part in metric[4:]), metric)
