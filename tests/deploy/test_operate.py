"""Follows docs/guide/operating.md on a generated stack, as an on-call engineer who has AWS credentials but no route to the database.

The commands come from the page. Only the test itself connects to the database, to cause a fault and to count the effects.
"""

import json
import re
import socket
import subprocess
import sys

from harness import ROOT, Case, aws, is_empty, outputs_of, payment, send_to_queue, subscribed_topic
from project import IS_ARM, TARGET, Project
from reader import Engineer

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked


class Operate(Case):
    def test_python_without_the_operate_function_and_then_with_it(self):
        project = self.generate("python")
        self.deploy(project)
        self.assertNotIn("OperateFunctionName", self.outputs)
        self.a_payment_is_redriven(self.engineer(project), "p-2", earlier="p-1")

        # This is what the documented command builds, but without the wait for a release build.
        project.run(f"strip -o operate/bootstrap '{TARGET}/debug/lambda-inbox-operate'")
        self.deploy(project, Operate="arm64" if IS_ARM else "x86_64")
        self.follows_the_steps(project)

    def test_rust(self):
        project = self.generate("rust")
        self.deploy(project)
        self.follows_the_steps(project)

    def test_a_fifo_queue_keeps_its_order_after_an_outage(self):
        project = self.generate("python", "fifo")
        self.deploy(project, FifoPriority="progress")
        engineer, consumer = self.engineer(project), self.outputs["ConsumerFunctionName"]
        project.database.query("ALTER TABLE payment ADD position bigserial")
        engineer.run(marked("pause"))
        self.assertEqual(self.mapping()["State"], "Disabled")
        before = self.fifo_settings()
        keys = self.leave_a_backlog_as_an_outage_does()
        self.assertEqual(project.database.query("SELECT id FROM payment"), [(keys[0],)])
        self.assertIn("mentions it", engineer.run(marked("explain"), {"order-7": keys[3]}))

        engineer.run(marked("stack-variables"))
        engineer.run(marked("fifo-prepare"))
        self.assertEqual(sum(map(int, engineer.run(marked("fifo-wait-for-dlq")).split())), 10)
        engineer.run(marked("fifo-add-policy"))
        engineer.run(marked("fifo-add-mapping"))
        self.assert_lambda_could_read_the_dlq()
        self.wait_for(consumer, "An empty DLQ", lambda: engineer.run(marked("fifo-wait-for-dlq")).split() == ["0", "0"])
        # Before a message is deleted from the DLQ, the runbook stops the temporary mapping in this way.
        engineer.run(marked("pause"))
        self.assertEqual(self.mapping("DeadLetterQueueUrl")["State"], "Disabled")
        engineer.run(marked("fifo-delete-mapping"))
        self.wait_for(consumer, "The mapping's deletion", lambda: "UUID" not in engineer.run(marked("fifo-list-mappings")))
        engineer.run(marked("fifo-delete-policy"))
        report = json.loads(engineer.run("inboxctl doctor --json || true"))
        (fix,) = (finding["fix"] for finding in report["findings"] if finding["code"] == "fifo-group-overtaken")
        engineer.run(fix)
        engineer.run(marked("resume"))
        self.wait_for(consumer, "An empty queue", lambda: is_empty(self.arn("QueueUrl")))

        self.assertEqual([key for (key,) in project.database.query("SELECT id FROM payment ORDER BY position")], keys)
        self.assertTrue(is_empty(self.arn("DeadLetterQueueUrl")))
        self.assertEqual(self.fifo_settings(), before | {"receives": 1000})

    def test_a_blocked_fifo_group_is_explained_and_released(self):
        project = self.generate("rust", "fifo")
        self.deploy(project)
        engineer, consumer, query = self.engineer(project), self.outputs["ConsumerFunctionName"], project.database.query
        # With the deployed timeout, 22 receives would take over two hours.
        aws("sqs").set_queue_attributes(QueueUrl=self.outputs["QueueUrl"], Attributes={"VisibilityTimeout": "1"})
        query("ALTER TABLE payment ADD CONSTRAINT never_this_one CHECK (id <> 'p-1')")
        for key in "p-1", "p-2":
            send_to_queue(self.arn("QueueUrl"), key)
        self.wait_for(consumer, "22 receives", lambda: query("SELECT 1 FROM lambda_inbox.inbox_failure WHERE receive_count >= 22"))

        self.assertRegex(engineer.run(marked("fifo-causes")), r"(?s)1 failed: .*never_this_one.*groups: ann \(1\)")
        self.assertEqual(query("SELECT id FROM payment"), [])
        released = engineer.run(marked("fifo-release"), {"release": "release --yes"})
        self.assertRegex(released, "(?s)groups: ann.*Moved to the DLQ.*example: p-1")
        self.assertEqual((query("SELECT id FROM payment"), self.fifo_settings()["receives"]), ([("p-2",)], 1000))
        self.assertRegex(engineer.run("inboxctl status"), r"enabled +0 +0 +1 ")
        message_id = re.findall(r"MessageId ([0-9a-f-]+)", released)[-1]
        engineer.run(marked("fifo-discard"), {"MESSAGE_ID": f"{message_id} --yes"})
        self.assertTrue(is_empty(self.arn("DeadLetterQueueUrl")))

    def leave_a_backlog_as_an_outage_does(self) -> list[str]:
        """Ten payments reach the DLQ, although the first has committed. The next has used up its receives, and four more wait.

        The test receives the messages in Lambda's place, because the retries would take over two hours. Returns the keys in order.
        """
        sqs, queue, keys = aws("sqs"), self.outputs["QueueUrl"], [f"p-{number}" for number in range(15)]

        def use_up_the_receives(keys: list[str]) -> list[dict]:
            for key in keys:
                send_to_queue(self.arn("QueueUrl"), key)
            for _ in range(self.fifo_settings()["receives"]):
                messages = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]
                for message in messages:
                    sqs.change_message_visibility(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
            return messages

        first, *_ = use_up_the_receives(keys[:10])
        record = {"messageId": first["MessageId"], "body": first["Body"], "attributes": {"MessageGroupId": "ann"}}
        record |= {"eventSource": "aws:sqs", "eventSourceARN": self.arn("QueueUrl")}
        self.invoke(self.outputs["ConsumerFunctionName"], {"Records": [record]})
        use_up_the_receives(keys[10:11])
        for key in keys[11:]:
            send_to_queue(self.arn("QueueUrl"), key)
        return keys

    def assert_lambda_could_read_the_dlq(self):
        """The emulator checks neither the permissions nor the visibility timeout."""
        settings, dlq = self.fifo_settings(), self.arn("DeadLetterQueueUrl")
        (allowed,) = (it["Action"] for it in settings["statements"] if (it["Effect"], it["Resource"]) == ("Allow", dlq))
        self.assertLessEqual({"sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:GetQueueAttributes"}, set(allowed))
        self.assertGreaterEqual(settings["dlq_timeout"], 6 * settings["function_timeout"])
        self.assertEqual(self.mapping("DeadLetterQueueUrl")["FunctionResponseTypes"], ["ReportBatchItemFailures"])

    def fifo_settings(self) -> dict:
        """The settings that the FIFO runbook relies on or changes."""
        function = aws("lambda").get_function_configuration(FunctionName=self.outputs["ConsumerFunctionName"])
        iam, role = aws("iam"), function["Role"].rpartition("/")[2]
        policies = [iam.get_role_policy(RoleName=role, PolicyName=name) for name in iam.list_role_policies(RoleName=role)["PolicyNames"]]
        urls = self.outputs["QueueUrl"], self.outputs["DeadLetterQueueUrl"]
        queue, dlq = (aws("sqs").get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"] for url in urls)
        return {
            "statements": [statement for policy in policies for statement in policy["PolicyDocument"]["Statement"]],
            "receives": int(json.loads(queue["RedrivePolicy"])["maxReceiveCount"]),
            "dlq_timeout": int(dlq["VisibilityTimeout"]),
            "function_timeout": function["Timeout"],
        }

    def follows_the_steps(self, project: Project):
        self.cut_off_from_sqs(self.outputs["OperateFunctionName"])
        engineer = self.engineer(project)
        self.a_payment_is_redriven(engineer, "p-4", earlier="p-3")
        self.the_outbox_is_sent(engineer)
        self.the_prunes_schedule_is_checked(engineer)
        self.the_mapping_is_changed(engineer)

    def a_payment_is_redriven(self, engineer: Engineer, key: str, earlier: str):
        query, consumer = engineer.project.database.query, self.outputs["ConsumerFunctionName"]
        can_explain = "OperateFunctionName" in self.outputs
        message_id = self.fill_the_dlq(engineer.project, key, earlier)

        preview = engineer.run(marked("redrive-preview"))
        self.assertIn("2 would be redriven", preview)
        self.assertRegex(preview, f"(?s)1 failed: .*accounts_are_frozen.*example: {key}" if can_explain else "2 reason not looked up")
        if can_explain:
            explained = engineer.run(marked("explain"), {"order-7": key})
            self.assertIn("accounts_are_frozen", explained)
            self.assertIn(f"with the MessageId {message_id}", explained)

        engineer.run(marked("pause"))
        self.assertEqual(self.mapping()["State"], "Disabled")
        query("ALTER TABLE payment DROP CONSTRAINT accounts_are_frozen")
        engineer.run(marked("resume"))
        self.assertIn(" 0 failed", engineer.run(marked("operate-inboxctl-verify"), {"verify": "verify --yes"}))

        self.assertEqual(query("SELECT FROM payment WHERE id = %s", key), [])
        engineer.run(marked("redrive") if can_explain else marked("redrive-other-key"), {"redrive": "redrive --yes"})
        self.wait_for(consumer, "The processing of the redriven messages", lambda: is_empty(self.arn("QueueUrl")))
        self.assertTrue(is_empty(self.arn("DeadLetterQueueUrl")))
        self.assertEqual(query("SELECT id FROM payment WHERE id IN (%s, %s) ORDER BY id", earlier, key), [(earlier,), (key,)])
        if can_explain:
            explained = engineer.run(marked("explain"), {"order-7": key})
            self.assertIn(f"was processed by {engineer.project.name}", explained)

        # This comes last, because the commands above must need only the stack's name.
        engineer.run(marked("stack-variables"))
        self.assertRegex(engineer.run(marked("search-log")), f"{key}.*accounts_are_frozen|accounts_are_frozen.*{key}")

    def fill_the_dlq(self, project: Project, key: str, earlier: str) -> str:
        """The DLQ gets a payment that the database rejects, and a copy of one that was processed. Returns the first one's MessageId."""
        sqs, queue, consumer = aws("sqs"), self.outputs["QueueUrl"], self.outputs["ConsumerFunctionName"]
        sqs.send_message(QueueUrl=queue, MessageBody=payment(earlier))
        self.wait_for(consumer, "The earlier payment", lambda: is_empty(self.arn("QueueUrl")))
        project.database.query("ALTER TABLE payment ADD CONSTRAINT accounts_are_frozen CHECK (false) NOT VALID")

        # With the deployed settings, the retries would take an hour.
        deployed = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["VisibilityTimeout", "RedrivePolicy"])["Attributes"]
        policy = json.loads(deployed["RedrivePolicy"]) | {"maxReceiveCount": 2}
        sqs.set_queue_attributes(QueueUrl=queue, Attributes={"VisibilityTimeout": "1", "RedrivePolicy": json.dumps(policy)})
        message_id = sqs.send_message(QueueUrl=queue, MessageBody=payment(key))["MessageId"]
        self.wait_for(consumer, "The move to the DLQ", lambda: not is_empty(self.arn("DeadLetterQueueUrl")))
        sqs.set_queue_attributes(QueueUrl=queue, Attributes=deployed)
        sqs.send_message(QueueUrl=self.outputs["DeadLetterQueueUrl"], MessageBody=payment(earlier))
        return message_id

    def the_outbox_is_sent(self, engineer: Engineer):
        """The message has failed once, because its queue did not exist yet."""
        name, prune = f"{engineer.project.name}-receipts", self.outputs["PruneFunctionName"]
        destination = f"{self.arn('QueueUrl').rpartition(':')[0]}:{name}"
        self.set_variable(prune, "LAMBDA_INBOX_PUBLISH_TO", destination)
        engineer.project.database.query("SELECT lambda_inbox.publish(%s, 'paid')", destination)
        self.invoke(prune, {"relay": {}})

        self.assertRegex(engineer.run(marked("outbox-list")), f"{name}: .*(QueueDoesNotExist|NonExistentQueue)")
        self.assertIn("Outbox: 1 to send", engineer.run(marked("outbox-status")))
        receipts = aws("sqs").create_queue(QueueName=name)["QueueUrl"]
        engineer.run(marked("outbox-retry"))
        self.invoke(prune, {"relay": {}})
        self.assertNotIn("Outbox", engineer.run(marked("outbox-status")))
        self.assertEqual([it["Body"] for it in aws("sqs").receive_message(QueueUrl=receipts, MaxNumberOfMessages=10)["Messages"]], ["paid"])

    def the_prunes_schedule_is_checked(self, engineer: Engineer):
        self.assertIn("0 rows deleted", engineer.run(marked("prune-invoke"), {"prune": "prune --yes"}))
        # MiniStack has no `?a ?b` in its filter patterns.
        log = engineer.run(marked("prune-log"), {"payments": engineer.project.name, "?ERROR ?WARN": "prune.finished"})
        self.assertIn(self.outputs["PruneFunctionName"], log)
        # The function may also have a rule for the relay.
        (rule,) = re.findall(r"(\S+)\trate\(1 hour\)\tENABLED", engineer.run(marked("prune-describe-rule")))
        aws("events").disable_rule(Name=rule)
        self.assertIn("rate(1 hour)\tDISABLED", engineer.run(marked("prune-describe-rule")))
        engineer.run(marked("prune-enable-rule"), {"RULE": rule})
        self.assertIn("rate(1 hour)\tENABLED", engineer.run(marked("prune-describe-rule")))

    def the_mapping_is_changed(self, engineer: Engineer):
        (mapping,) = json.loads(engineer.run(marked("list-mappings")))["EventSourceMappings"]
        engineer.run(marked("set-batch-size"), {"UUID": mapping["UUID"]})
        engineer.run(marked("set-concurrency"), {"UUID": mapping["UUID"]})
        changed = self.mapping()
        self.assertEqual((changed["BatchSize"], changed["ScalingConfig"]), (1, {"MaximumConcurrency": 20}))

    def mapping(self, queue: str = "QueueUrl") -> dict:
        (mapping,) = aws("lambda").list_event_source_mappings(EventSourceArn=self.arn(queue))["EventSourceMappings"]
        return mapping

    def generate(self, language: str, source: str = "sqs") -> Project:
        project = Project(language, "git", self.addCleanup)
        project.init("sam", source)
        project.fit_to_the_emulator()
        for tool in "aws", "sam":
            subprocess.run([ROOT / "scripts/tool", tool, "--version"], check=True, stdout=subprocess.DEVNULL)
            project.add_to_path(TARGET / "tools" / tool / "bin" / tool)
        if language == "rust":
            project.install()
        else:
            project.add_to_path(project.inboxctl)
        return project

    def deploy(self, project: Project, **parameters: str):
        database, template = project.database, project.folder / "template.yaml"
        template.write_text(template.read_text().replace('"5432"', f'"{database.port}"'))
        parameters |= {"DatabaseHost": database.host, "DatabaseName": database.name, "DatabaseSecretArn": database.secret_arn}
        parameters["AlarmTopicArn"] = subscribed_topic(project.name)
        answers = "--no-confirm-changeset --parameter-overrides " + " ".join(f"{name}={value}" for name, value in parameters.items())
        project.run(project.next[2].replace("--guided", answers).replace(" --release", ""), SAM_CLI_POLL_DELAY="0.3")
        self.outputs = outputs_of(project.name)

    def engineer(self, project: Project) -> Engineer:
        engineer = Engineer(project)
        environment = engineer.shell.type("env")
        self.assertNotRegex(environment, r"(?m)^(DATABASE_URL|LAMBDA_INBOX_(?!STACK=)|PG)")
        self.assertNotRegex(environment, rf"[:=]{project.database.port}\b")
        return engineer

    def cut_off_from_sqs(self, function: str):
        """A generated VPC has no route to SQS. Here, the function's SQS endpoint is a port that refuses connections."""
        closed = socket.socket()
        self.addCleanup(closed.close)
        closed.bind(("127.0.0.1", 0))
        self.set_variable(function, "AWS_ENDPOINT_URL_SQS", f"http://127.0.0.1:{closed.getsockname()[1]}")

    def set_variable(self, function: str, name: str, value: str):
        variables = aws("lambda").get_function_configuration(FunctionName=function)["Environment"]["Variables"]
        aws("lambda").update_function_configuration(FunctionName=function, Environment={"Variables": variables | {name: value}})

    def arn(self, output: str) -> str:
        return aws("sqs").get_queue_attributes(QueueUrl=self.outputs[output], AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
