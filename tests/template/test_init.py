"""The templates of `init --tool sam` have the list, for every source."""

import copy
import itertools
import json
import pathlib
import re
import string
import subprocess
import sys
import tempfile
import unittest

from against_the_list import LIST, differences
from blocked_group import assert_detects_a_blocked_group
from expanded import ROOT, outputs, refusals, resources
from printed_lines import merged
from samcli.yamlhelper import yaml_parse
from support import BROKER, CLUSTER, DATABASE_OUTPUTS, OUTGOING, of_type, variables

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

LANGUAGES = ("typescript", "python", "rust")
GIVEN = {"AlarmTopicArn": "topic", "SourceArn": "arn:aws:kafka:eu-central-1:111122223333:cluster/shop/1", "DatabaseSecretArn": "secret"}


def with_the_inbox(content: dict, folder: pathlib.Path, inbox: dict | None) -> dict:
    """Replaces each reference to an output of inbox.yaml with its value."""
    values = outputs(inbox["Properties"]["Parameters"], str(folder / "inbox.yaml")) if inbox else {}
    return json.loads(re.sub(r"Inbox\.Outputs\.(\w+)", lambda name: values[name[1]], json.dumps(content)))


def deployed(folder: pathlib.Path, template: str = "template.yaml", **more: str) -> dict:
    """The resources of the stack and of its nested ones."""
    found = resources(GIVEN | more, str(folder / template))
    found = with_the_inbox(found, folder, found.get("Inbox"))
    for name in found.keys() & {"Inbox", "Alarms"}:
        found |= resources(found[name]["Properties"]["Parameters"], str(folder / f"{name.lower()}.yaml"))
    return found


def outputs_of(folder: pathlib.Path, **more: str) -> dict:
    template = str(folder / "template.yaml")
    return with_the_inbox(outputs(GIVEN | more, template), folder, resources(GIVEN | more, template)["Inbox"])


class Init(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        temporary = tempfile.TemporaryDirectory()
        cls.addClassCleanup(temporary.cleanup)
        cls.projects = {source: pathlib.Path(temporary.name, source) for source in LIST["rights"]["source"]}
        # A language changes only how the code is named. tests/deploy gives every combination to cfn-lint and the doctor.
        for (source, folder), language in zip(cls.projects.items(), itertools.cycle(LANGUAGES)):
            options = ["--tool", "sam", "--language", language, "--source", source, "--from", ROOT]
            subprocess.run(["node", ROOT / "packages/node/cli/main.js", "init", folder, *options], check=True, stdout=subprocess.DEVNULL)

    def test_each_source_gets_the_alarms_rights_and_defaults_of_the_list(self):
        for source, folder in self.projects.items():
            with self.subTest(source):
                self.assertEqual(differences(deployed(folder), source), [])

    def test_a_blocked_fifo_group_fires_an_alarm(self):
        found = deployed(self.projects["fifo"])
        visibility = found["Queue"]["Properties"]["VisibilityTimeout"]
        assert_detects_a_blocked_group(self, found["FailuresAlarm"]["Properties"], visibility, duration=30)

    def test_a_project_has_the_databases_template(self):
        self.assertEqual((self.projects["sqs"] / "database.yaml").read_text(), (ROOT / "database.yaml").read_text())

    def test_the_migrations_log_outlives_a_rollback_and_has_no_name_that_a_second_attempt_would_need(self):
        for group in deployed(self.projects["sqs"])["Logs"], resources(DATABASE_OUTPUTS)["MigrateLogs"]:
            self.assertEqual((group["DeletionPolicy"], group["Properties"]), ("Retain", {"RetentionInDays": 30}))

    def test_the_workflows_checkout_keeps_no_credentials(self):
        workflow = yaml_parse((self.projects["sqs"] / ".github/workflows/lambda-inbox.yml").read_text())
        (checkout,) = (step for step in workflow["jobs"]["test"]["steps"] if step.get("uses", "").startswith("actions/checkout@"))
        self.assertIs(checkout["with"]["persist-credentials"], False)

    def test_the_alarms_of_a_stream_speak_of_no_dead_letters(self):
        self.assertNotIn("letter", (self.projects["kinesis"] / "alarms.yaml").read_text())

    def test_the_store_dynamodb_gets_its_part_of_the_list_and_a_table_that_stays(self):
        folder = self.projects["sqs"].with_name("on-dynamodb")
        init = ["node", ROOT / "packages/node/cli/main.js", "init", folder, "--store", "dynamodb", "--from", ROOT]
        subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
        self.assertFalse((folder / "database.yaml").exists())
        found = deployed(folder)
        self.assertEqual(differences(found, "sqs", store="dynamodb"), [])
        self.assertEqual(("SharedNameAlarm" in found, "OutboxAlarm" in found), (True, False))
        self.assertEqual(found["Keys"]["DeletionPolicy"], "RetainExceptOnCreate")
        self.assertEqual(found["Keys"]["Properties"]["TimeToLiveSpecification"], {"AttributeName": "expires_at", "Enabled": True})

        del found["DatabaseAccess"]["Properties"]["PolicyDocument"]["Statement"][-1]["Condition"]
        self.assertIn("dynamodb:UpdateItem is allowed outside of a transaction", differences(found, "sqs", store="dynamodb"))

    def test_alarms_need_a_topic_or_an_explicit_none(self):
        folder = self.projects["sqs"]
        template = str(folder / "template.yaml")
        for given in ({}, {"AlarmTopicArn": "alarms"}):
            self.assertRegex(str(refusals(given, template)), "AlarmTopicArn .* SNS topic, or .*none")
        for choice, actions in ((OUTGOING[1], (OUTGOING[1],)), ("none", ())):
            self.assertEqual(refusals({"AlarmTopicArn": choice}, template), [])
            alarms = of_type(deployed(folder, AlarmTopicArn=choice), "AWS::CloudWatch::Alarm").values()
            self.assertEqual({tuple(it["AlarmActions"]) for it in alarms}, {actions})

    def test_without_a_relay_one_prune_fires_the_outboxs_alarm_and_the_hour_between_two_changes_nothing(self):
        alarm = deployed(self.projects["sqs"])["OutboxAlarm"]["Properties"]
        self.assertEqual((alarm["Dimensions"][0]["Value"], alarm["EvaluationPeriods"], alarm["TreatMissingData"]), ("Prune", 1, "ignore"))

    def test_one_parameter_sets_up_publishing(self):
        for destinations in [], OUTGOING:
            found = deployed(self.projects["sqs"], PublishTo=",".join(destinations), Operate="arm64")
            senders = {name for name, role in of_type(found, "AWS::IAM::Role").items() if "OutboxAccess" in role["ManagedPolicyArns"]}
            self.assertEqual(senders, {"ConsumerRole", "PruneRole", "OperateFunctionRole"} if destinations else set())
            self.assertEqual(found["PruneRelay"]["Properties"]["State"], "ENABLED" if destinations else "DISABLED")
            self.assertEqual("LAMBDA_INBOX_SEND_OUTBOX" in variables(found, "Consumer"), bool(destinations))
            for function in "Migrate", "Prune":
                self.assertEqual(variables(found, function).get("LAMBDA_INBOX_PUBLISH_TO", ""), ",".join(destinations))

    def test_the_last_receive_is_even(self):
        self.assertEqual(deployed(self.projects["sqs"])["Queue"]["Properties"]["RedrivePolicy"]["maxReceiveCount"] % 2, 0)

    def test_a_fifo_project_keeps_keys_for_one_redrive_and_progress_changes_only_the_receive_count(self):
        on_dynamodb = self.projects["fifo"].with_name("fifo-on-dynamodb")
        options = ["--source", "fifo", "--store", "dynamodb", "--from", ROOT]
        subprocess.run(["node", ROOT / "packages/node/cli/main.js", "init", on_dynamodb, *options], check=True, stdout=subprocess.DEVNULL)
        self.assertEqual(differences(deployed(on_dynamodb), "fifo", store="dynamodb"), [])
        for folder, function in (self.projects["fifo"], "Prune"), (on_dynamodb, "Consumer"):
            found = deployed(folder)
            self.assertEqual(variables(found, function)["LAMBDA_INBOX_RETENTION"], LIST["defaults"]["fifoKeyRetention"])
            found["Queue"]["Properties"]["RedrivePolicy"]["maxReceiveCount"] = 22
            self.assertEqual(deployed(folder, FifoPriority="progress"), found)
        prune = variables(deployed(self.projects["fifo"]), "Prune")
        self.assertEqual(prune["LAMBDA_INBOX_SOURCE_RETENTION"], LIST["defaults"]["fifoQueueLifetime"])
        self.assertIn("--accept fifo-group-overtaken=", outputs_of(self.projects["fifo"], FifoPriority="progress")["VerifyCommand"])

    def test_a_brokers_alarm_watches_what_the_list_says(self):
        listed = {f"{alarm['name']}Alarm": alarm["properties"] for alarm in LIST["brokerAlarms"]}
        names = {"Cluster": "shop", "Group": "stack", "Topic": "orders", "Broker": "shop", "QueueName": "orders"}
        for source, name, field, more in [
            ("kafka", "GroupLagAlarm", "Dimensions", {"SourceArn": CLUSTER, "Topic": "orders"}),
            ("rabbitmq", "NoReaderAlarm", "Metrics", {"SourceArn": BROKER, "QueueName": "orders", "VirtualHost": "/shop"}),
            ("activemq", "NoReaderAlarm", "Metrics", {"SourceArn": BROKER, "QueueName": "orders"}),
        ]:
            ours = string.Template(json.dumps(listed[name][field])).substitute(names, VirtualHost=more.get("VirtualHost", "/"))
            self.assertEqual(deployed(self.projects[source], **more)[name]["Properties"][field], json.loads(ours))

    def test_the_default_virtual_host_is_left_out_so_that_the_mapping_can_change(self):
        for host in ("/", "/shop"):
            self.assertEqual("VIRTUAL_HOST" in str(deployed(self.projects["rabbitmq"], VirtualHost=host)["Mapping"]), host != "/")

    def test_the_operate_function_is_off_by_default_and_gets_the_chosen_architecture(self):
        for source in "sqs", "fifo":
            folder = self.projects[source]
            # `sam deploy` needs the folder even if the condition is false.
            self.assertTrue((folder / "operate/README.md").exists())
            self.assertNotIn("OperateFunction", deployed(folder))
            self.assertNotIn("Operate", str(outputs_of(folder)))
            for architecture in "arm64", "x86_64":
                found = deployed(folder, Operate=architecture)
                properties = found["OperateFunction"]["Properties"]
                self.assertEqual((properties["Architectures"], properties["Runtime"]), ([architecture], "provided.al2023"))
                self.assertEqual(differences(found, source), [])
            given = outputs_of(folder, Operate="arm64")
            self.assertEqual(given["OperateFunctionName"], "OperateFunction")
            self.assertEqual(given["VerifyCommand"], "inboxctl verify Consumer --prune Prune --function OperateFunction")

    def test_a_rust_project_builds_its_own_operate_function_with_the_settings_of_its_prune(self):
        folder = self.projects["kinesis"]
        self.assertIn("run_operate()", (folder / "src/bin/inbox_functions.rs").read_text())
        self.assertFalse((folder / "operate").exists())
        found = deployed(folder)
        self.assertLessEqual(variables(found, "OperateFunction").items(), variables(found, "Prune").items())
        for name in "Architectures", "VpcConfig":
            self.assertEqual(found["OperateFunction"]["Properties"][name], found["Prune"]["Properties"][name])

    def test_the_outputs_name_what_the_runbooks_need(self):
        self.assertEqual(
            outputs_of(self.projects["kinesis"], SourceArn="arn:aws:kinesis:eu-central-1:111122223333:stream/clicks"),
            {
                "ConsumerName": "kinesis",
                "ConsumerFunctionName": "Consumer",
                "MigrateFunctionName": "Migrate",
                "PruneFunctionName": "Prune",
                "OperateFunctionName": "OperateFunction",
                "StreamName": "clicks",
                "DiscardedRecordsBucket": "DiscardedRecords",
            },
        )

    def test_each_variable_of_the_runbooks_is_set_by_inboxctl_env_and_by_terraforms_output(self):
        pages = [ROOT / "docs/guide/operating.md", *ROOT.glob("docs/guide/repairs.md"), *ROOT.glob("docs/runbooks/*.md")]
        used = set(re.findall(r"\$\{?((?:[A-Z][a-z]+){2,})\b", "".join(page.read_text() for page in pages)))
        self.assertIn("ConsumerFunctionName", used)
        printed = set(re.findall(r'"(\w+)"', (ROOT / "crates/inboxctl/src/commands/env.rs").read_text()))
        self.assertEqual(used - printed, set())
        for language in LANGUAGES:
            declared = set()
            for option in "--source=sqs", "--source=kinesis", "--store=dynamodb":
                folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
                options = ["--name", "shop", "--tool", "terraform", "--language", language, option, "--from", ROOT]
                subprocess.run(
                    ["node", ROOT / "packages/node/cli/main.js", "init", folder, *options], check=True, stdout=subprocess.DEVNULL
                )
                declared |= set(re.findall(r'"(?:export )?(\w+)=', (folder / "main.tf").read_text()))
            self.assertEqual(used - declared, set(), language)

    def test_a_stack_with_the_guides_additions_the_outbox_and_operate_has_the_list_too(self):
        folder = self.projects["sqs"]
        template = yaml_parse((folder / "template.yaml").read_text())
        template = merged(template, yaml_parse(marked("sam-additions")))
        (folder / "whole.json").write_text(json.dumps(template))
        self.assertEqual(differences(deployed(folder, "whole.json", Operate="arm64", PublishTo=OUTGOING[0]), "sqs", ["outbox"]), [])

    def test_the_guides_login_passes_the_linter_and_takes_the_owners_secret_from_the_consumer(self):
        folder = self.projects["sqs"]
        addition = yaml_parse(marked("login-template"))
        template = merged(yaml_parse((folder / "template.yaml").read_text()), {"Resources": addition})
        template["Resources"]["Consumer"]["Properties"]["Policies"].remove(yaml_parse(marked("login-owners-policy")))
        (folder / "login.json").write_text(json.dumps(template))
        subprocess.run([ROOT / "scripts/tool", "cfn-lint", folder / "login.json"], check=True)

        found = deployed(folder, "login.json", DatabaseSecretArn="owners-secret")
        self.assertNotRegex(str([found["Consumer"], found["ConsumerRole"]]), "owners-secret|DatabaseAccess")
        role = variables(found, "Migrate")["LAMBDA_INBOX_CONSUMER_ROLES"]
        self.assertEqual(variables(found, "Consumer")["LAMBDA_INBOX_DB_USER"], role)
        connect, deny = found["ConsumerRole"]["Properties"]["Policies"][-1]["PolicyDocument"]["Statement"]
        self.assertRegex(connect["Resource"], f":dbuser:.*/{role}$")
        self.assertIn(deny, found["DatabaseAccess"]["Properties"]["PolicyDocument"]["Statement"])

    def test_the_comparison_notices_what_is_changed(self):
        def policy(found):
            return found["DatabaseAccess"]["Properties"]["PolicyDocument"]["Statement"][0]

        def watched(found, alarm):
            return found[alarm]["Properties"]["Dimensions"][0]

        cases = {
            "no alarm watches lambda_inbox.inbox.poison": lambda it: it.pop("PoisonAlarm"),
            "Threshold is 1": lambda it: it["PoisonAlarm"]["Properties"].update(Threshold=1),
            "tells nobody": lambda it: it["WeakIdsAlarm"]["Properties"].pop("AlarmActions"),
            "their own part": lambda it: watched(it, "PruneNotFinishedAlarm").update(Value="Consumer"),
            "secretsmanager:* is not in the list": lambda it: policy(it).update(Action="secretsmanager:*"),
            "nobody may secretsmanager": lambda it: policy(it).update(Effect="Deny"),
            "allowed on everything": lambda it: policy(it).update(Resource="*"),
            "FunctionResponseTypes": lambda it: it["Mapping"]["Properties"].pop("FunctionResponseTypes"),
            "VisibilityTimeout is 30": lambda it: it["Queue"]["Properties"].update(VisibilityTimeout=30),
        }
        usual = deployed(self.projects["sqs"])
        for text, change in cases.items():
            with self.subTest(text):
                changed = copy.deepcopy(usual)
                change(changed)
                self.assertIn(text, "\n".join(differences(changed, "sqs")))

    def test_no_code_runs_before_the_tables_and_new_code_migrates_again(self):
        found = resources(GIVEN, str(self.projects["sqs"] / "template.yaml"))
        self.assertIn("Inbox.Outputs.", str(found["Consumer"]))
        parameters = found["Inbox"]["Properties"]["Parameters"]
        old, new = (resources(parameters, str(self.projects["sqs"] / "inbox.yaml"), code) for code in ("old", "new"))
        self.assertEqual(old["Prune"]["DependsOn"], "Tables")
        self.assertNotEqual(old["Tables"], new["Tables"])

    def test_the_supporting_functions_get_the_consumers_database_runtime_and_architecture(self):
        folder = self.projects["fifo"]
        text = (folder / "template.yaml").read_text()
        (folder / "moved.yaml").write_text(text.replace("5432", "6432").replace("python3.13", "python3.12").replace("e arm64", "e x86_64"))
        found = deployed(folder, "moved.yaml", DatabaseHost="db.example")
        for function in "Consumer", "Migrate", "Prune":
            properties, settings = found[function]["Properties"], variables(found, function)
            self.assertEqual((properties["Runtime"], properties["Architectures"]), ("python3.12", ["x86_64"]))
            self.assertEqual((settings["LAMBDA_INBOX_DB_HOST"], settings["LAMBDA_INBOX_DB_PORT"]), ("db.example", "6432"))


if __name__ == "__main__":
    unittest.main()
