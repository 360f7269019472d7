"""The doctor on the topic that the alarms of a deployed queue notify."""

import json
import os
import subprocess
import unittest

from harness import Project, aws


def watched_queue(name: str, **of_topic: str) -> str:
    """The ARN of a new queue, whose alarm notifies a new topic with these attributes."""
    topic = aws("sns").create_topic(Name=name, Attributes=of_topic)["TopicArn"]
    url = aws("sqs").create_queue(QueueName=name)["QueueUrl"]
    aws("cloudwatch").put_metric_alarm(
        AlarmName=name,
        Namespace="AWS/SQS",
        MetricName="ApproximateNumberOfMessagesVisible",
        Dimensions=[{"Name": "QueueName", "Value": name}],
        Statistic="Maximum",
        Period=60,
        EvaluationPeriods=1,
        Threshold=0,
        ComparisonOperator="GreaterThanThreshold",
        AlarmActions=[topic],
    )
    return aws("sqs").get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]


def about_topics(queue: str, code: str = "alarm-topic-closed") -> tuple[str, str]:
    """What the doctor has found, and what it has not checked."""
    variables = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"}
    report = json.loads(
        subprocess.run([Project.inboxctl, "doctor", "--json", queue], env=variables, stdout=subprocess.PIPE, check=False).stdout
    )
    found = [it["seen"] for it in report["findings"] if it["code"] == code]
    return "".join(found), "".join(it for it in report["not_checked"] if "topic" in it)


class Topics(unittest.TestCase):
    def test_a_closed_topic_is_found_only_for_its_own_queue(self):
        only_tls = {"Effect": "Deny", "Principal": "*", "Action": "sns:Publish", "Condition": {"Bool": {"aws:SecureTransport": "false"}}}
        self.assertIn("The topic's policy", about_topics(watched_queue("only-tls", Policy=json.dumps({"Statement": [only_tls]})))[0])
        self.assertIn("alias/aws/sns", about_topics(watched_queue("key-of-aws", KmsMasterKeyId="alias/aws/sns"))[0])
        self.assertEqual(about_topics(watched_queue("default-policy")), ("", ""))

    def test_what_cannot_be_read_is_no_finding(self):
        found, not_checked = about_topics(watched_queue("own-key", KmsMasterKeyId="alias/team"))
        self.assertEqual(found, "")
        self.assertIn("the key of", not_checked)

    def test_a_deleted_topic_is_a_finding(self):
        gone = watched_queue("topic-gone")
        aws("sns").delete_topic(TopicArn=gone.replace(":sqs:", ":sns:"))
        self.assertEqual(about_topics(gone, "alarm-topic-unsubscribed"), ("The alarms' topic does not exist.", ""))
