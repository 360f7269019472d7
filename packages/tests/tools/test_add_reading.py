"""How `inboxctl add` reads a template. Each test merges the printed lines as a user would."""

import json
import sys

from support import ROOT
from support.commands import command
from tools.test_add import AddCase

sys.path.append(str(ROOT / "tests/template"))

from printed_lines import add_printed_lines, merged, parse

SHOP = parse("""
Transform: AWS::Serverless-2016-10-31
Resources:
  Parcels:
    Type: AWS::SQS::Queue
    Properties:
      RedrivePolicy: { deadLetterTargetArn: !Sub "${Lost.Arn}", maxReceiveCount: "4" }
  Lost: { Type: AWS::SQS::Queue }
  Audit: { Type: AWS::SQS::Queue }
  Notices: { Type: AWS::SNS::Topic }
  Shipping:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: provided.al2023
      Timeout: 40
      Events:
        Queued: { Type: SQS, Properties: { Queue: !GetAtt Parcels.Arn } }
""")
SECOND = """
Resources:
  Returns: { Type: AWS::SQS::Queue, Properties: { FifoQueue: true } }
  Refunding:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.12
      Environment: { Variables: { NOTICES: !Ref Notices, AUDIT: !Ref Audit } }
      Events:
        Returned: { Type: SQS, Properties: { Queue: !GetAtt Returns.Arn } }
"""
LIVE = "Parameters: { Stage: { Type: String, Default: test } }\nConditions: { Live: !Equals [!Ref Stage, live] }\n"


def function(properties):
    return f"Resources: {{ Shipping: {{ Properties: {{ {properties} }} }} }}\n"


def shop(*changes):
    template = SHOP
    for change in changes:
        template = merged(template, parse(change))
    return json.dumps(template, indent=1, separators=(",", " : "))


def variables(resources, name="Shipping"):
    return resources[name]["Properties"]["Environment"]["Variables"]


def parameters(resources, name="LambdaInbox"):
    return resources[name]["Properties"]["Parameters"]


class Reading(AddCase):
    def adopt(self, template, *arguments, folder=None, name="ship", is_complete=True):
        """Returns the output and the merged resources. A complete result satisfies the doctor, and needs no more lines."""
        self.last = folder = folder or self.project(template)
        printed = self.add("inboxctl", folder, *arguments, name=name)
        resources = add_printed_lines(folder / "template.yaml", printed)["Resources"]
        if is_complete:
            self.assert_healthy(folder)
            self.assertIn("needs no more lines", self.add("inboxctl", folder, *arguments, name=name))
        return printed, resources

    def test_a_plain_consumer_gets_a_connection_and_safe_queue_settings(self):
        printed, resources = self.adopt(shop())
        self.assertRegex(
            printed, r"(?s)MaximumConcurrency: 10.*VisibilityTimeout: 240\n.*maxReceiveCount: 22 #.*  Lost:.*1209600.*sam sync"
        )
        self.assertEqual(variables(resources)["LAMBDA_INBOX_DB_HOST"], parameters(resources)["DatabaseHost"])
        self.assertNotRegex(printed, "PublishTo|BatchSize|Assumed|Subnet|is short|keeps its")
        self.assertRegex(printed, r"(?s)--publish-to.*never sent.*Cargo Lambda")

    def test_a_second_consumer_extends_the_first_ones_resources(self):
        template = shop(SECOND, function("Environment: { Variables: { AUDIT: !Ref Audit } }"))
        self.adopt(template, "--function", "Shipping", is_complete=False)
        inbox = "\nResources: { LambdaInbox: { Properties: { Parameters: { DatabasePort: 6000, Schema: shop } } } }\n"
        add_printed_lines(self.last / "template.yaml", inbox + "\n" + function("Environment: { Variables: { LAMBDA_INBOX_SCHEMA: shop } }"))
        printed, resources = self.adopt(None, "--function", "Refunding", folder=self.last, name="refund")
        self.assertIn("Refunding uses the same database as LambdaInbox", printed)
        self.assertEqual((parameters(resources)["ConsumerName"], parameters(resources)["KeyRetention"]), ("ship,refund", "42d"))
        self.assertEqual(parameters(resources)["PublishTo"], parse('!Join [",", [!GetAtt Audit.Arn, !Ref Notices]]'))
        for alarms, name in ("LambdaInboxAlarms", "Shipping"), ("LambdaInboxAlarmsRefunding", "Refunding"):
            self.assertEqual(parameters(resources, alarms)["Consumer"], {"Ref": name})
        second = variables(resources, "Refunding")
        self.assertEqual((second["LAMBDA_INBOX_DB_PORT"], second["LAMBDA_INBOX_SCHEMA"]), (6000, "shop"))
        self.assertIn("needs no more lines", self.add("inboxctl", self.last, "--function", "Shipping", name="ship"))

    def test_a_second_consumer_needs_its_own_name_and_the_same_schema(self):
        schema = "Resources: { Refunding: { Properties: { Environment: { Variables: { LAMBDA_INBOX_SCHEMA: refunds } } } } }"
        self.adopt(shop(SECOND, schema), "--function", "Shipping", is_complete=False)
        for name, remedy in ("ship", "give Refunding a name of its own"), ("refund", 'prunes "lambda_inbox": use that schema'):
            self.assertIn(remedy, self.add("inboxctl", self.last, "--function", "Refunding", name=name, code=3))

    def test_a_function_keeps_its_consumer_name(self):
        self.adopt(shop())
        self.assertIn("Shipping already has the consumer name ship:", self.add("inboxctl", self.last, name="send", code=3))

    def test_the_doctor_proposes_the_same_receives(self):
        for template in shop(), shop().replace("RedrivePolicy", "Tags"):
            folder = self.project(template)
            self.assertIn("maxReceiveCount: 22", command("inboxctl", "doctor", "template.yaml", cwd=folder).stdout)
            self.assertIn("maxReceiveCount: 22", self.add("inboxctl", folder))

    def test_alarms_get_only_the_parameters_that_their_file_declares(self):
        self.adopt(shop(SECOND), "--function", "Shipping", is_complete=False)
        self.use_alarms_without_periods(self.last)
        printed, resources = self.adopt(None, "--function", "Refunding", folder=self.last, name="refund")
        self.assertNotIn("EvaluationPeriods", parameters(resources, "LambdaInboxAlarmsRefunding"))
        self.assertIn("EvaluationPeriods to at least 4", printed)

    def test_a_fifo_queue_behind_a_merge_key_gets_batches_of_one_and_four_days_of_receives(self):
        template = """
Transform: AWS::Serverless-2016-10-31
Metadata: { Ordered: &ordered { FifoQueue: true }, Url: &url { Variables: { DATABASE_URL: "postgres://db/shop" } } }
Resources:
  Parcels: { Type: AWS::SQS::Queue, Properties: { <<: *ordered } }
  Shipping:
    Type: AWS::Serverless::Function
    Properties: { Runtime: provided.al2023, Environment: *url, Events: { In: { Type: SQS, Properties: { Queue: !GetAtt Parcels.Arn } } } }
"""
        printed, resources = self.adopt(template)
        self.assertRegex(printed, r"(?s)BatchSize: 1 .*VisibilityTimeout: 360\n.*maxReceiveCount: 1000 .*KeyRetention: 42d")
        self.assertEqual(resources["ParcelsDeadLetters"]["Properties"], {"FifoQueue": True, "MessageRetentionPeriod": 1209600})
        self.assertNotIn("LAMBDA_INBOX_DB_HOST", variables(resources))
        self.assertRegex(printed, r"(?s)Shipping keeps its DATABASE_URL.*Timeout is short")
        self.assertEqual(parameters(resources, "LambdaInboxAlarms")["EvaluationPeriods"], 4)

    def test_only_a_fifo_queue_with_backoff_gets_alarms_that_cover_its_delays(self):
        fifo = "Resources: { Parcels: { Properties: { FifoQueue: true } }, Lost: { Properties: { FifoQueue: true } } }"
        backoff = "Resources: { Shipping: { Properties: { Environment: { Variables: { LAMBDA_INBOX_RETRY_PAUSE_MAX_S: 3600 } } } } }"
        _, resources = self.adopt(shop(fifo, backoff))
        self.assertEqual(parameters(resources, "LambdaInboxAlarms")["EvaluationPeriods"], 40)
        self.assertNotIn("EvaluationPeriods: 40", self.add("inboxctl", self.project(shop(backoff))))

    def test_a_fifo_queue_that_prefers_progress_keeps_few_receives(self):
        fifo = "Resources: { Parcels: { Properties: { FifoQueue: true } }, Lost: { Properties: { FifoQueue: true } } }"
        accepted = shop(fifo, "Metadata: { inboxctl: { accept: { fifo-group-overtaken: speed } } }")
        self.assertRegex(self.adopt(accepted, is_complete=False)[0], r"(?s)BatchSize: 1 .*maxReceiveCount: 22 ")

    def test_retentions_are_raised_and_never_lowered(self):
        _, resources = self.adopt(shop("Resources: { Parcels: { Properties: { MessageRetentionPeriod: 1800 } } }"))
        self.assertEqual(resources["Parcels"]["Properties"]["MessageRetentionPeriod"], 1209600)
        inbox = "\nResources: { LambdaInbox: { Properties: { Parameters: { SourceRetention: 18d, KeyRetention: 90d } } } }\n"
        add_printed_lines(self.last / "template.yaml", inbox)
        _, resources = self.adopt(None, folder=self.last)
        self.assertEqual((parameters(resources)["SourceRetention"], parameters(resources)["KeyRetention"]), ("28d", "90d"))

    def test_only_a_login_that_the_inbox_reads_counts_as_a_connection(self):
        for runtime, variable in ("provided.al2023", "LAMBDA_INBOX_DB_TLS"), ("nodejs22.x", "DYNAMO_DB_TABLE"), ("python3.12", "PGHOST"):
            _, resources = self.adopt(shop(function(f"Runtime: {runtime}, Environment: {{ Variables: {{ {variable}: verify-full }} }}")))
            self.assertIn("LAMBDA_INBOX_DB_SECRET_ARN", variables(resources))

    def test_a_login_that_one_branch_lacks_is_an_assumption(self):
        for otherwise, is_assumed in ("!Ref AWS::NoValue", True), ("b", False):
            folder = self.project(shop(LIVE, function(f"Environment: {{ Variables: {{ DATABASE_URL: !If [Live, a, {otherwise}] }} }}")))
            self.assertEqual("Shipping has DATABASE_URL wherever you deploy it" in self.add("inboxctl", folder), is_assumed)

    def test_the_maximum_concurrency_never_exceeds_the_reserved_one(self):
        for reserved, expected in (1, "too low for a MaximumConcurrency"), (2, "MaximumConcurrency: 2 "):
            printed = self.add("inboxctl", self.project(shop(function(f"ReservedConcurrentExecutions: {reserved}"))))
            self.assertIn(expected, printed)
            self.assertEqual(printed.count("MaximumConcurrency"), 1)

    def test_no_line_replaces_conditional_variables(self):
        branches = "!If [Live, { DATABASE_URL: a }, { DATABASE_URL: b }]"
        for change, advice in [
            (f"Globals: {{ Function: {{ Environment: {{ Variables: {branches} }} }} }}", "Globals"),
            ("Globals: { Function: { Environment: !If [Live, { Variables: { DATABASE_URL: a } }, !Ref AWS::NoValue] } }", "Globals"),
            (function(f"Environment: {{ Variables: {branches} }}"), "each branch of the Environment of Shipping"),
        ]:
            printed, resources = self.adopt(shop(LIVE, change), is_complete=False)
            self.assertNotIn("LAMBDA_INBOX", json.dumps(resources))
            self.assertRegex(printed, f"(?s){advice}.*LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES")
            self.assertNotIn("LAMBDA_INBOX_DB_HOST:", printed)

    def test_the_supporting_functions_join_the_consumers_vpc(self):
        vpc = function("VpcConfig: { SubnetIds: [!Ref Private, subnet-2], SecurityGroupIds: !Split [/, sg-1/sg-2] }")
        printed, resources = self.adopt(shop("Resources: { Private: { Type: AWS::EC2::Subnet } }", vpc))
        self.assertEqual(parameters(resources)["SubnetIds"], parse('!Join [",", [!Ref Private, subnet-2]]'))
        self.assertIn("a route to Secrets Manager and S3", printed)

    def test_every_sqs_mapping_gets_the_flag_and_alarms_and_no_other_event_does(self):
        more = """
Resources:
  Live: { Type: AWS::Lambda::Alias, Properties: { FunctionName: !Ref Shipping, Name: live } }
  Imported: { Type: AWS::Lambda::EventSourceMapping, Properties: { FunctionName: !Ref Live, EventSourceArn: !ImportValue crates } }
  Foreign: { Type: AWS::Lambda::EventSourceMapping, Properties: { FunctionName: packing, EventSourceArn: !GetAtt Audit.Arn } }
"""
        events = function("""Events: {
          Weekly: { Type: Schedule, Properties: { DeadLetterConfig: { Type: SQS } } },
          Queued: { Properties: { FunctionResponseTypes: !If [Live, [ReportBatchItemFailures], []] } } }""")
        printed, resources = self.adopt(shop(LIVE, more, events), is_complete=False)
        self.assertEqual(printed.count("FunctionResponseTypes: [ReportBatchItemFailures]"), 2)
        self.assertNotIn("Weekly", printed)
        self.assertEqual(parameters(resources, "LambdaInboxAlarms")["Queue"], parse('!Select [5, !Split [":", !ImportValue crates]]'))
        self.assertEqual(parameters(resources, "LambdaInboxAlarmsShipping")["Queue"], parse("!GetAtt Parcels.QueueName"))
        self.assertRegex(printed, r"(?s)\${Shipping}:live .*not in this template.*standard queue; --fifo.*Foreign doesn't invoke Shipping")
        self.assertIn("BatchSize: 1", self.add("inboxctl", self.last, "--fifo", name="ship"))

    def test_an_unknown_value_is_named_with_its_assumption(self):
        declared = "Parameters: { Seconds: { Type: Number }, Hidden: { Type: Number, Default: 70 } }"
        queue = "Resources: { Parcels: { Properties: { VisibilityTimeout: !Ref Hidden } } }"
        folder = self.project(shop(declared, queue, function("Timeout: !Ref Seconds")))
        self.assertRegex(self.add("inboxctl", folder), r"(?s)VisibilityTimeout: 5400 #.*Hidden=70, the default.*Timeout of Shipping is 900")
        printed = self.add("inboxctl", folder, "--parameter", "Seconds=50", "--parameter", "Hidden=400")
        self.assertNotRegex(printed, "VisibilityTimeout|Assumed")

    def test_a_function_that_is_off_by_default_passes_on_its_condition_and_alias(self):
        conditional = "Resources: { Shipping: { Condition: Live } }\nGlobals: { Function: { AutoPublishAlias: !Ref Stage } }"
        printed, resources = self.adopt(shop(LIVE, conditional), is_complete=False)
        self.assert_healthy(self.last, "--parameter", "Stage=live")
        self.assertEqual(printed.count("    Condition: Live\n"), 3)
        self.assertEqual(parameters(resources, "LambdaInboxAlarms")["Alias"], {"Ref": "Stage"})
        self.assertIn("verify ${Shipping}:${Stage} ", printed)

    def test_existing_permissions_and_dependencies_are_kept(self):
        _, resources = self.adopt(shop(function("Policies: AWSXrayWriteOnlyAccess"), "Resources: { Shipping: { DependsOn: Audit } }"))
        self.assertEqual(resources["Shipping"]["Properties"]["Policies"][0], "AWSXrayWriteOnlyAccess")
        self.assertEqual(resources["Shipping"]["DependsOn"], "Audit")
        connected = shop(function("Environment: { Variables: { DATABASE_URL: a } }"), "Resources: { Shipping: { DependsOn: Audit } }")
        self.assertEqual(self.adopt(connected)[1]["Shipping"]["DependsOn"], ["Audit", "LambdaInbox"])
        self.assertIn("Remove LambdaInbox from the DependsOn", self.add("inboxctl", self.last, "--publish-to", "Audit", name="ship"))
        _, resources = self.adopt(shop(function("Role: !GetAtt Own.Arn"), "Resources: { Own: { Type: AWS::IAM::Role } }"))
        self.assertEqual(resources["Own"]["Properties"]["ManagedPolicyArns"], [parse("!GetAtt LambdaInbox.Outputs.DatabaseAccess")])
        self.assertIn("attach these managed policies", self.adopt(shop(function("Role: 'arn:aws:iam::1:role/own'")))[0])

    def test_destinations_exclude_the_functions_inputs_and_keep_their_conditions(self):
        used = function("Environment: { Variables: { A: !Ref Parcels, B: !Ref Lost, C: !If [Live, !Ref Notices, none] } }")
        _, resources = self.adopt(shop(LIVE, used, "Resources: { Notices: { Condition: Live } }"))
        self.assertEqual(parameters(resources)["PublishTo"], parse('!Join [",", [!If [Live, !Ref Notices, !Ref AWS::NoValue]]]'))
        _, resources = self.adopt(shop(), "--publish-to", "Audit", "--publish-to", "arn:aws:sns:eu-west-1:1:news")
        self.assertEqual(parameters(resources)["PublishTo"], parse('!Join [",", [!GetAtt Audit.Arn, "arn:aws:sns:eu-west-1:1:news"]]'))

    def test_a_queue_that_only_globals_names_is_no_destination_if_a_function_reads_it(self):
        shared = "Globals: { Function: { Environment: { Variables: { A: !Ref Returns, B: !Ref Audit } } } }"
        own = function("Environment: { Variables: { A: !Ref Returns } }")
        for changes, expected in ([], "!GetAtt Audit.Arn"), ([own], '!Join [",", [!GetAtt Audit.Arn, !GetAtt Returns.Arn]]'):
            _, resources = self.adopt(shop(SECOND, shared, *changes), "--function", "Shipping", is_complete=False)
            self.assertEqual(parameters(resources)["PublishTo"], parse(expected))

    def test_a_resource_without_the_consumers_condition_refers_to_conditional_ones_with_if(self):
        conditions = "Resources: { Refunding: { Condition: Live }, Audit: { Condition: Live } }"
        self.adopt(shop(LIVE, SECOND, conditions), "--function", "Shipping", is_complete=False)
        options = "--function", "Refunding", "--publish-to", "Audit"
        _, resources = self.adopt(None, *options, folder=self.last, name="refund", is_complete=False)
        self.assertEqual(parameters(resources)["PublishTo"], parse('!Join [",", [!If [Live, !GetAtt Audit.Arn, !Ref AWS::NoValue]]]'))
        self.assertEqual(variables(resources, "Refunding")["LAMBDA_INBOX_SEND_OUTBOX"], "on")

        role = "Resources: { Shipping: { Condition: Live }, Own: { Type: AWS::IAM::Role } }"
        _, resources = self.adopt(shop(LIVE, role, function("Role: !GetAtt Own.Arn")))
        policy = parse("!If [Live, !GetAtt LambdaInbox.Outputs.DatabaseAccess, !Ref AWS::NoValue]")
        self.assertEqual(resources["Own"]["Properties"]["ManagedPolicyArns"], [policy])

    def test_the_commands_build_a_template_in_another_folder_with_the_users_tools(self):
        for runtime, expected in [
            ("python3.11", r"Runtime: python3.11\n.*sam build --template 'my stacks/app.json'"),
            ("provided.al2023", r"Architecture: arm64\n.*--arm64 --manifest-path 'my stacks/inbox/functions'/Cargo.toml"),
        ]:
            folder = self.project(shop(function(f"Runtime: {runtime}, Architectures: [arm64]")), "my stacks/app.json")
            printed = self.add("inboxctl", folder, "--template", "my stacks/app.json")
            self.assertRegex(printed, f"(?s){expected}")
            self.assertEqual("arm64" in printed, runtime == "provided.al2023")
            self.assertTrue((folder / "my stacks/inbox/inbox.yaml").is_file())

    def test_a_refusal_names_the_fix_and_writes_nothing(self):
        subscription = function("Events: { News: { Type: SNS, Properties: { Topic: !Ref Notices, SqsSubscription: true } } }")
        for template, arguments, expected in [
            (shop(), ["--template", "sam.yaml"], "give --template"),
            (shop().replace('"SQS"', '"SNS"'), [], "add an SQS event"),
            ("[1]", [], "add an SQS event"),
            (shop(SECOND), [], "with --function: Refunding, Shipping"),
            (shop(), ["--function", "Lost"], "give --function one of Shipping"),
            (shop(), ["--publish-to", "Shipping"], "its logical ID in the template"),
            (shop(subscription), [], "declare the queue and its subscription yourself"),
            (shop(function("Environment: { Variables: { LAMBDA_INBOX_DYNAMODB_TABLE: keys } }")), [], "needs no migration"),
        ]:
            self.assertIn(expected, self.add("inboxctl", folder := self.project(template), *arguments, code=3))
            self.assertFalse((folder / "inbox").exists())
