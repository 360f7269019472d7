"""The command `add` of both packages and of inboxctl. tests/deploy and tests/localstack deploy its results."""

import json
import re
import sys

from support import ROOT
from support.commands import command
from tools.test_init import PROGRAMS, URL, Case, contents

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

EXISTING = (ROOT / "tests/template/existing/template.yaml").read_text().replace("RUNTIME", "python3.12")
FLAG = r"FunctionResponseTypes: \[ReportBatchItemFailures]"
# A stack whose queue needs no change. It has long-form intrinsic functions, comments, and the Type after the Properties.
SOUND = """
Resources:
    # Retired:
    #     Type: AWS::SQS::Queue
    Shipping:
        Properties:
            Runtime: nodejs22.x # Timeout: 900
            Architectures:
            - arm64
            VpcConfig: {SubnetIds: [subnet-1], SecurityGroupIds: [sg-1]}
            Environment: {Variables: {DATABASE_URL: "{{resolve:ssm:url}}", OWN_QUEUE: !Ref Parcels}}
            Events:
                Api: {Type: HttpApi}
                Queued:
                    Properties:
                        Queue:
                            Fn::GetAtt:
                                - Parcels
                                - Arn
                    Type: 'SQS'
        Type: AWS::Serverless::Function
    Parcels:
        Type: AWS::SQS::Queue
        Properties:
            VisibilityTimeout: 1200
            RedrivePolicy: {deadLetterTargetArn: !Sub "${Lost.Arn}", maxReceiveCount: "30"}
    Lost: {Type: AWS::SQS::Queue, Properties: {MessageRetentionPeriod: 1209600}}
    Notices: {Type: AWS::SNS::Topic}
    Audit: {Type: AWS::SQS::Queue}
"""


def mapping(function, source, **more):
    properties = {"FunctionName": {"Ref": function}, "EventSourceArn": source, **more}
    return {"Type": "AWS::Lambda::EventSourceMapping", "Properties": properties}


class Add(Case):
    def add(self, template, *arguments, file="template.yaml", code=0, origin=URL):
        """Returns the output and the files, after checking that all three programs agree and leave the template alone."""
        results = []
        template = template if isinstance(template, bytes) else template.encode()
        for program in PROGRAMS:
            path = (folder := self.folder()) / file
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(template)
            ran = command(program, "add", "ship:v2", "--from", origin, *arguments, cwd=folder)
            self.assertEqual((ran.returncode, path.read_bytes()), (code, template), f"{program}: {ran.stderr}")
            results.append((ran.stdout + ran.stderr, {name: text.decode("latin-1") for name, text in contents(folder).items() if text}))
        self.assertEqual(results[1:], 2 * results[:1])
        self.assertNotRegex(str(results[0]), "@@|%%")
        return results[0]

    def test_a_sound_stack_gets_about_40_lines_with_its_own_ids(self):
        printed, files = self.add(SOUND)
        (lines,) = re.findall(r"(?m)^\n((?:Parameters|Resources):\n(?:.+\n)+)", printed)
        context = ["Resources:", "Shipping:", "Properties:", "Environment:", "Variables:", "Events:", "Queued:", "Properties:"]
        self.assertLessEqual(len(lines.splitlines()) - len(context), 40)
        self.assertIn("MaximumConcurrency: 10", lines)
        self.assertRegex(lines, rf"(?s)  Shipping:\n    DependsOn: LambdaInbox\n.*FAILURES: \"on\".*Queued:\n +Properties:\n +{FLAG}")
        self.assertRegex(lines, r'(?s)ConsumerName: "ship:v2".*SubnetIds: !Ref.*Queue: !GetAtt Parcels.QueueName.*Lost.QueueName')
        self.assertNotRegex(lines, "PublishTo|LAMBDA_INBOX_DB_|Retention")
        self.assertRegex(files["inbox/inbox.yaml"], "(?s)Default: arm64.*Default: nodejs24.x")
        self.assertIn("EvaluationPeriods: 12 # The periods must cover", files["inbox/alarms.yaml"])

    def test_an_ordinary_stack_also_gets_a_connection_its_destination_and_safe_queue_settings(self):
        printed, files = self.add(EXISTING)
        self.assertRegex(printed, r"(?s)DatabaseAccess.*OutboxAccess.*DB_HOST.*SEND_OUTBOX.*PublishTo: !GetAtt ReceiptsQueue.Arn\n.*Relay")
        self.assertRegex(printed, r"(?s)VisibilityTimeout: 270\n.*maxReceiveCount: 22\n  OrdersDlq:.*1209600")
        self.assertRegex(files["inbox/inbox.yaml"], "(?s)Default: x86_64.*Default: python3.12")

    def test_a_file_from_windows_gives_the_same_result(self):
        expected, _ = self.add(SOUND)
        self.assertEqual(self.add(SOUND.lstrip().replace("\n", "\r\n").encode("utf-8-sig"))[0], expected)

    def test_the_user_can_name_the_destinations(self):
        printed, _ = self.add(SOUND, "--publish-to", "Audit", "--publish-to", "Notices", "--publish-to", "arn:aws:sqs:eu-west-1:1:a.fifo")
        self.assertIn('PublishTo: !Join [",", [!GetAtt Audit.Arn, !Ref Notices, arn:aws:sqs:eu-west-1:1:a.fifo]]', printed)
        self.assertIn("logical ID of a queue or topic", self.add(SOUND, "--publish-to", "Shipping", code=3)[0])

    def test_keys_outlive_a_queue_whose_retention_is_long_or_unknown(self):
        for retention, is_long in ("345600", False), ("345601", True), ("!Ref Days", True):
            printed, _ = self.add(SOUND.replace("VisibilityTimeout: 1200", f"MessageRetentionPeriod: {retention}"))
            self.assertEqual("SourceRetention: 28d\n        KeyRetention: 42d" in printed, is_long, retention)

    def test_a_fifo_queue_without_a_dlq_gets_one(self):
        printed, _ = self.add(re.sub("RedrivePolicy.*", "FifoQueue: True", SOUND))
        self.assertRegex(printed, r"(?s)!GetAtt ParcelsDeadLetters.Arn.*  ParcelsDeadLetters:\n    Type: AWS::SQS::Queue.*FifoQueue: true")

    def test_a_fifo_queue_gets_four_days_of_receives_and_keys_that_outlive_a_redrive(self):
        printed, files = self.add(SOUND.replace("VisibilityTimeout: 1200", "FifoQueue: true"))
        self.assertRegex(printed, r"VisibilityTimeout: 360\s+MessageRetentionPeriod: 1209600\s+RedrivePolicy:\s+maxReceiveCount: 1000\n")
        self.assertIn("SourceRetention: 28d\n        KeyRetention: 42d", printed)
        self.assertIn("EvaluationPeriods: 4 #", files["inbox/alarms.yaml"])

        slow = SOUND.replace("VisibilityTimeout: 1200", "FifoQueue: true\n            VisibilityTimeout: 5410")
        self.assertRegex(self.add(slow)[0], r"Properties:\s+MessageRetentionPeriod: 1209600\s+RedrivePolicy:\s+maxReceiveCount: 68\n")
        sound = slow.replace('"30"', "68").replace("5410", "5410\n            MessageRetentionPeriod: 1209600")
        self.assertNotIn("Merge these lines too", self.add(sound)[0])

    def test_each_sqs_mapping_of_the_chosen_function_gets_the_flag(self):
        function = {"Type": "AWS::Serverless::Function", "Properties": {"Runtime": "provided.al2023", "Role": "arn:aws:iam::1:role/own"}}
        resources = {
            "Billing": function,
            "Mailer": function,
            "Imported": mapping("Billing", {"Fn::ImportValue": "invoices"}),
            "Clicks": mapping("Billing", "arn:aws:kinesis:eu-west-1:1:stream/clicks", StartingPosition="LATEST"),
            "Live": {"Type": "AWS::Lambda::Alias", "Properties": {"FunctionName": {"Ref": "Billing"}}},
            "Flagged": mapping("Billing", {"Ref": "QueueArn"}, FunctionResponseTypes=["ReportBatchItemFailures"]),
            "Second": mapping("Live", {"Ref": "QueueArn"}),
            "Mails": mapping("Mailer", {"Ref": "QueueArn"}),
        }
        template = json.dumps({"Resources": resources}, indent="\t")
        options = {"file": "stacks/app.json"}
        refusal, files = self.add(template, "--template", "stacks/app.json", code=3, **options)
        self.assertIn("with --function: Billing, Mailer", refusal)
        self.assertEqual(list(files), ["stacks/app.json"])

        printed, files = self.add(template, "--template", "stacks/app.json", "--function", "Billing", **options)
        self.assertEqual(re.findall(rf"(\w+):\n +Properties:\n +{FLAG}", printed), ["Imported", "Second"])
        self.assertRegex(printed, r"(?s)ManagedPolicyArns.*KeyRetention: 42d.*Queue: !Ref InboxQueueName.*cargo lambda build")
        self.assertIn("run_operate()", files["stacks/inbox/functions/src/main.rs"])

    def test_release_files_are_where_the_functions_look_for_them(self):
        for runtime, manifest in ("nodejs24.x", "package.json"), ("python3.13", "requirements.txt"), ("provided.al2023", "Cargo.toml"):
            _, files = self.add(EXISTING.replace("python3.12", runtime), origin=str(self.dist()))
            needed = re.findall(r"(?:\.\./|\./inbox/)(vendor/[^\"\n]+)", files[f"inbox/functions/{manifest}"])
            self.assertEqual({"/".join(name.split("/")[1:3]) for name in files if "vendor/" in name}, set(needed))
            self.assertTrue(needed)

    def test_a_refusal_names_the_fix_and_changes_nothing(self):
        self.assertIn("give --template", self.add(SOUND, file="sam.yaml", code=3)[0])
        self.assertIn("add an SQS event", self.add(SOUND.replace("'SQS'", "SNS"), code=3)[0])
        for program in PROGRAMS:
            (folder := self.folder()).joinpath("template.yml").write_text(SOUND)
            self.assertEqual(command(program, "add", 'say "hi"', "--from", URL, cwd=folder).returncode, 2)
            (folder / "inbox").mkdir()
            for file, expected in ("alarms.yaml", "has alarms.yaml: rename"), ("inbox.yaml", "(?s)Kept the existing.*LambdaInbox:"):
                (folder / "inbox" / file).write_text("mine")
                before = contents(folder)
                ran = command(program, "add", "ship", "--from", URL, cwd=folder)
                self.assertRegex(ran.stdout + ran.stderr, expected)
                self.assertEqual(contents(folder), before)

    def test_a_mapping_that_might_invoke_the_consumer_is_never_left_without_the_flag(self):
        by_name = "    Hidden: {Type: AWS::Lambda::EventSourceMapping, Properties: {FunctionName: shipping-live}}\n"
        for template in SOUND + by_name, SOUND.replace("Api: {Type: HttpApi}", "Hidden: *queued"):
            self.assertIn("cannot tell whether Hidden invokes your consumer", self.add(template, code=3)[0])

    def test_events_on_one_line_are_refused_instead_of_missed(self):
        template = """Resources:
  Packer:
    Properties:
      Events: {Boxes: {Type: SQS, Properties: {Queue: !Ref BoxesArn}}}
  Crates: {Type: AWS::Lambda::EventSourceMapping, Properties: {FunctionName: !Ref Packer, EventSourceArn: !Ref CratesArn}}
"""
        self.assertIn("write the Events of Packer in block style", self.add(template, code=3)[0])

    def test_a_flag_that_depends_on_a_condition_counts_as_missing(self):
        for types, is_missing in ("[ReportBatchItemFailures]", False), ("!If [Partial, [ReportBatchItemFailures], []]", True):
            printed, _ = self.add(EXISTING.replace("OrdersQueue.Arn\n", f"OrdersQueue.Arn\n            FunctionResponseTypes: {types}\n"))
            self.assertEqual(bool(re.search(FLAG, printed)), is_missing, types)

    def test_the_functions_condition_alias_and_shared_variables_count(self):
        template = SOUND.replace(
            "        Type: AWS::Serverless::Function", "        Condition: 'Ships'\n        Type: AWS::Serverless::Function"
        )
        template = template.replace("DATABASE_URL", "DYNAMODB_TABLE").replace("Runtime: nodejs22.x", "Runtime: python3.8")
        template += """Globals:
  Function:
    AutoPublishAlias: blue-1
    DeadLetterQueue: {Type: SQS, TargetArn: !GetAtt Audit.Arn}
    Environment: {Variables: {NOTICES: !Ref Notices, FAILURES: !Ref Audit}}
"""
        printed, files = self.add(template)
        self.assertEqual(printed.count("    Condition: Ships\n"), 3)
        self.assertRegex(printed, r"(?s)LAMBDA_INBOX_DB_HOST.*PublishTo: !Ref Notices\n.*verify \${Shipping}:blue-1 ")
        self.assertIn("${Consumer}:blue-1", files["inbox/alarms.yaml"])
        self.assertIn("Default: python3.13", files["inbox/inbox.yaml"])

    def test_the_manuals_handlers_are_those_that_add_writes(self):
        for template, file, sample in (SOUND, "mjs", marked("migrate-function-ts")), (EXISTING, "py", marked("migrate-function-python")):
            written = self.add(template)[1][f"inbox/functions/operations.{file}"]
            self.assertLessEqual(set(sample.splitlines()), set(written.splitlines()))
