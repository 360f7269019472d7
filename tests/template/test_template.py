"""What the template must hold, whatever its parameters are."""

import itertools
import json
import pathlib
import re
import sys
import unittest

# It comes with SAM; Python has its own since 3.11.
import tomlkit

sys.path.insert(0, str(pathlib.Path(__file__).parent))

from against_the_list import DEFAULTS, default, differences
from alarms import Alarms  # noqa: F401 - unittest runs it.
from expanded import CONSUMER, ROOT, refusals, resources, source
from support import (
    DATABASE_OUTPUTS,
    OUTGOING,
    QUEUE,
    STACKS,
    Refusing,
    listed,
    logical_ids,
    of_type,
    on_every_stack,
    statements,
    variables,
)

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

DAY = 86_400
FUNCTIONS = ("ConsumerFunction", "PruneFunction", "MigrateFunction")


def manifest(path):
    return tomlkit.parse(path.read_text()).unwrap()


class EveryStack(unittest.TestCase):
    @on_every_stack
    def test_the_mapping_reports_batch_item_failures(self, parameters, found):
        """Without it Lambda ignores the response and deletes what failed."""
        mappings = of_type(found, "AWS::Lambda::EventSourceMapping")
        self.assertEqual(list(mappings), ["ConsumerFunctionMessages"])
        for mapping in mappings.values():
            self.assertEqual(mapping["FunctionResponseTypes"], ["ReportBatchItemFailures"])
            self.assertNotIn("FilterCriteria", mapping)
        for name in "REPORT_BATCH_ITEM_FAILURES", "FAILURE_LOG":
            self.assertEqual(variables(found, "ConsumerFunction")[f"LAMBDA_INBOX_{name}"], "on")

    def test_a_fifo_queue_gets_batches_of_one_unless_a_size_is_chosen(self):
        for source_queue, size in ("fifo", 1), (f"{QUEUE}.fifo,{QUEUE}-dead.fifo", 1), ("standard", 10), (QUEUE, 10):
            for chosen, expected in ({}, size), ({"BatchSize": "7"}, 7):
                mapping = resources(DATABASE_OUTPUTS | {"SourceQueue": source_queue} | chosen)["ConsumerFunctionMessages"]["Properties"]
                self.assertEqual((int(mapping["BatchSize"]), mapping.get("MaximumBatchingWindowInSeconds")), (expected, None))

    @on_every_stack
    def test_only_a_dlq_of_its_own_denies_the_consoles_redrive(self, parameters, found):
        own = [name for name in of_type(found, "AWS::SQS::Queue") if "DeadLetter" in name]
        denied = [
            (policy["Queues"], it["Effect"], it["Action"], it["Resource"])
            for policy in of_type(found, "AWS::SQS::QueuePolicy").values()
            for it in policy["PolicyDocument"]["Statement"]
        ]
        self.assertEqual(denied, [([name], "Deny", "sqs:StartMessageMoveTask", f"{name}.Arn") for name in own])

    @on_every_stack
    def test_a_message_is_handed_out_often_enough_and_then_kept(self, parameters, found):
        queues = of_type(found, "AWS::SQS::Queue")
        self.assertEqual(len(queues), 0 if QUEUE in parameters.get("SourceQueue", "") else 2)
        for queue in queues.values():
            self.assertEqual(queue["MaximumMessageSize"], 2**20)
            policy = queue.get("RedrivePolicy")
            if policy:
                self.assertGreaterEqual(int(policy["maxReceiveCount"]), 5)
                dead = policy["deadLetterTargetArn"].removesuffix(".Arn")
                self.assertEqual(queues[dead]["MessageRetentionPeriod"], 14 * DAY)
                self.assertEqual(queue.get("FifoQueue"), queues[dead].get("FifoQueue"))

    @on_every_stack
    def test_a_queue_that_exists_is_read_and_watched(self, parameters, found):
        if QUEUE not in parameters.get("SourceQueue", ""):
            return
        self.assertEqual(found["ConsumerFunctionMessages"]["Properties"]["EventSourceArn"], QUEUE)
        has_dead_letters = "," in parameters["SourceQueue"]
        watched = {"OldestMessageAlarm": "orders"} | ({"DeadLettersAlarm": "orders-dead"} if has_dead_letters else {})
        for name, queue in watched.items():
            self.assertEqual(found[name]["Properties"]["Dimensions"], [{"Name": "QueueName", "Value": queue}])
        self.assertEqual("DeadLettersAlarm" in found, has_dead_letters)

    @on_every_stack
    def test_concurrency_is_bounded_by_the_mapping_and_nothing_is_reserved(self, parameters, found):
        """Reserved concurrency throttles polls, which use receives up."""
        for function in of_type(found, "AWS::Lambda::Function").values():
            self.assertNotIn("ReservedConcurrentExecutions", function)
        mapping = found["ConsumerFunctionMessages"]["Properties"]
        self.assertGreaterEqual(int(mapping["ScalingConfig"]["MaximumConcurrency"]), 2)
        self.assertNotIn("ProvisionedPollerConfig", mapping)

    @on_every_stack
    def test_keys_outlive_every_message(self, parameters, found):
        """A FIFO queue's clock starts over on the move to the dead-letter queue."""
        queues = of_type(found, "AWS::SQS::Queue")
        kept = [queue["MessageRetentionPeriod"] for queue in queues.values()]
        comes_back = sum(kept) if "FifoQueue" in queues else max(kept, default=14 * DAY)
        variables = found["PruneFunction"]["Properties"]["Environment"]["Variables"]
        self.assertEqual(variables["LAMBDA_INBOX_PRUNE_CONSUMERS"], "*")
        days = {name: int(variables[name].removesuffix("d")) * DAY for name in (
            "LAMBDA_INBOX_RETENTION", "LAMBDA_INBOX_SOURCE_RETENTION")}
        self.assertGreaterEqual(days["LAMBDA_INBOX_SOURCE_RETENTION"], comes_back)
        self.assertGreaterEqual(days["LAMBDA_INBOX_RETENTION"], days["LAMBDA_INBOX_SOURCE_RETENTION"])

    @on_every_stack
    def test_every_star_has_a_reason_and_no_action_has_one(self, parameters, found):
        for role, statement in statements(found):
            reasons = found[role].get("Metadata", {}).get("Wildcards", {})
            for action in listed(statement["Action"]):
                self.assertNotIn("*", action, role)
            starred = [it for it in listed(statement["Resource"]) if "*" in str(it)]
            if starred:
                services = {"rds-db": "database", "kms": "key", "ec2": "network"}
                policy = services[listed(statement["Action"])[0].partition(":")[0]]
                self.assertTrue(reasons.get(policy), f"{role}: no reason for {starred}")

    @on_every_stack
    def test_each_function_has_a_role_of_its_own_with_what_it_needs_and_no_more(self, parameters, found):
        need = {
            "ConsumerRole": {"logs", "sqs", "rds-db", "ec2"},
            "PruneRole": {"logs", "rds-db", "ec2"},
            "MigrateRole": {"logs", "secretsmanager", "kms", "ec2"},
            "OperateRole": {"logs", "rds-db", "ec2"} | ({"sqs"} if "PublishTo" in parameters else set()),
        }
        functions = of_type(found, "AWS::Lambda::Function")
        roles = {name: function["Role"] for name, function in functions.items()}
        self.assertEqual(
            roles,
            {f"{role.removesuffix('Role')}Function": f"{role}.Arn" for role in need},
        )
        for role, services in need.items():
            if "DatabaseUrl" in parameters:
                services = services - {"rds-db", "secretsmanager", "kms", "ec2"}
            allowed = {
                action.partition(":")[0]
                for name, statement in statements(found)
                if name == role and statement["Effect"] == "Allow"
                for action in listed(statement["Action"])
            }
            if "PublishTo" in parameters and role in ("ConsumerRole", "OperateRole"):
                services = services | {"sns"}
            self.assertEqual(allowed, services, role)
            self.assertNotIn("ManagedPolicyArns", found[role]["Properties"])

    @on_every_stack
    def test_a_function_may_connect_as_its_own_database_user_only(self, parameters, found):
        for role, user in (("ConsumerRole", "consumer"), ("PruneRole", "prune")):
            connects = [s for name, s in statements(found) if name == role and s["Action"] == "rds-db:connect"]
            self.assertEqual(len(connects), 0 if "DatabaseUrl" in parameters else 1)
            function = found[role.replace("Role", "Function")]["Properties"]
            for statement in connects:
                self.assertTrue(statement["Resource"].endswith(f"/lambda_inbox_{user}"))
                variables = function["Environment"]["Variables"]
                self.assertEqual(variables["LAMBDA_INBOX_DB_USER"], f"lambda_inbox_{user}")
                self.assertEqual(variables["LAMBDA_INBOX_DB_AUTH"], "iam")

    @on_every_stack
    def test_the_migration_may_decrypt_its_secret_and_nothing_else(self, parameters, found):
        for _, statement in statements(found):
            if "kms:" in str(statement["Action"]):
                conditions = statement["Condition"]["StringEquals"]
                self.assertEqual(conditions["kms:EncryptionContext:SecretARN"], parameters["OwnerSecretArn"])
                self.assertEqual(conditions["kms:ViaService"], "secretsmanager.eu-central-1.amazonaws.com")

    @on_every_stack
    def test_the_functions_code_is_denied_what_only_lambda_needs(self, parameters, found):
        for function in of_type(found, "AWS::Lambda::Function").values():
            if "VpcConfig" not in function:
                continue
            role = function["Role"].removesuffix(".Arn")
            of_role = [s for name, s in statements(found) if name == role and "ec2" in str(s["Action"])]
            self.assertEqual({s["Effect"] for s in of_role}, {"Allow", "Deny"})
            denied = next(s for s in of_role if s["Effect"] == "Deny")
            self.assertEqual(denied["Condition"], {"Null": {"lambda:SourceFunctionArn": "false"}})

    @on_every_stack
    def test_the_consumer_calls_sqs_if_it_has_a_way_there(self, parameters, found):
        calls_sqs = "ReachesSqs" in parameters
        self.assertEqual("LAMBDA_INBOX_RETRY_PAUSE_MAX_S" in variables(found, "ConsumerFunction"), calls_sqs)
        actions = {
            action
            for name, statement in statements(found)
            if name == "ConsumerRole" and statement["Effect"] == "Allow"
            for action in listed(statement["Action"])
        }
        self.assertEqual("sqs:ChangeMessageVisibility" in actions, calls_sqs)

    @on_every_stack
    def test_what_handlers_publish_goes_where_it_may_and_nowhere_else(self, parameters, found):
        publishes = "PublishTo" in parameters
        self.assertEqual(variables(found, "ConsumerFunction").get("LAMBDA_INBOX_SEND_OUTBOX"), "on" if publishes else None)
        may_publish = {name: listed(it["Resource"]) for name, it in statements(found) if "sns:Publish" in listed(it["Action"])}
        self.assertEqual(may_publish, {"ConsumerRole": OUTGOING, "OperateRole": OUTGOING} if publishes else {})
        schedule = found["OperateFunctionOutbox"]["Properties"]
        self.assertEqual(schedule["State"], "ENABLED" if "ReachesSqs" in parameters else "DISABLED")
        self.assertEqual(json.loads(schedule["Target"]["Input"]), {"relay": {}})

    @on_every_stack
    def test_a_second_stack_in_the_account_has_names_of_its_own(self, parameters, found):
        schedules = of_type(found, "AWS::Scheduler::Schedule")
        self.assertEqual(len(schedules), 2)
        for schedule in schedules.values():
            self.assertNotIn("Name", schedule)

    @on_every_stack
    def test_a_second_stack_on_the_database_has_roles_of_its_own(self, parameters, found):
        if "DatabaseUrl" in parameters:
            return
        roles = {
            schema: {variables(resources(parameters | {"InboxSchema": schema}), name)["LAMBDA_INBOX_DB_USER"] for name in FUNCTIONS[:2]}
            for schema in ("lambda_inbox", "invoices")
        }
        self.assertEqual(roles["invoices"], {"invoices_consumer", "invoices_prune"})
        self.assertFalse(roles["invoices"] & roles["lambda_inbox"])

    def test_host_port_and_database_are_read_from_one_parameter(self):
        host = "db.abc.eu-central-1.rds.amazonaws.com"
        for address, expected in [
            (host, (host, "5432", "inbox")),
            (f"{host}:6000", (host, "6000", "inbox")),
            (f"{host}:6000/shop", (host, "6000", "shop")),
            (f"{host}/shop", (host, "5432", "shop")),
        ]:
            for proxy in ("", "proxy.example"):
                found = resources(DATABASE_OUTPUTS | {"Database": f"{address},{proxy}" if proxy else address})
                for function in FUNCTIONS:
                    has = variables(found, function)
                    has = tuple(has[f"LAMBDA_INBOX_DB_{name}"] for name in ("HOST", "PORT", "NAME"))
                    through_proxy = proxy and function == "ConsumerFunction"
                    self.assertEqual(has, (proxy, "5432", expected[2]) if through_proxy else expected)

    @on_every_stack
    def test_the_functions_have_the_same_schema(self, parameters, found):
        for schema in (None, "other"):
            if schema:
                found = resources(parameters | {"InboxSchema": schema})
            schemas = {variables(found, function)["LAMBDA_INBOX_SCHEMA"] for function in FUNCTIONS}
            self.assertEqual(schemas, {schema or "lambda_inbox"})

    def test_the_migration_runs_again_for_another_database(self):
        """CloudFormation calls a custom resource again when its properties change, and not otherwise."""

        def database(parameters):
            return resources(parameters)["Tables"]["Properties"]["Database"]

        usual = database(DATABASE_OUTPUTS)
        for name, value in {"Database": "other.example", "InboxSchema": "other"}.items():
            self.assertNotEqual(usual, database(DATABASE_OUTPUTS | {name: value}))
        outside = STACKS["a database outside of RDS"]
        self.assertNotIn("u:p", json.dumps(resources(outside)["Tables"]))

    @on_every_stack
    def test_the_migration_knows_whether_the_consumer_comes_through_a_proxy(self, parameters, found):
        is_pooled = "," in parameters.get("Database", "")
        timeout = found["ConsumerFunction"]["Properties"]["Timeout"]
        self.assertEqual(found["Tables"]["Properties"]["Pooled"], timeout if is_pooled else "off")
        pooled = variables(found, "MigrateFunction")["LAMBDA_INBOX_CONSUMER_POOLED"]
        self.assertEqual(pooled, f"{timeout}s" if is_pooled else "off")
        self.assertEqual(variables(found, "ConsumerFunction")["LAMBDA_INBOX_DB_POOLED"], "on" if is_pooled else "off")

    @on_every_stack
    def test_the_consumer_comes_after_the_tables(self, parameters, found):
        for function in ("ConsumerFunction", "PruneFunction"):
            self.assertIn("Tables", listed(found[function].get("DependsOn", [])))
        tables = found["Tables"]["Properties"]
        self.assertEqual(tables["ServiceToken"], "MigrateFunction.Arn")
        for way in of_type(found, "AWS::EC2::SecurityGroupEgress"):
            if way.startswith("MigrateTo"):
                self.assertIn(way, tables["After"])

    @on_every_stack
    def test_lambda_does_not_repeat_a_scheduled_run(self, parameters, found):
        limits = of_type(found, "AWS::Lambda::EventInvokeConfig").values()
        limits = {it["FunctionName"]: (it["MaximumEventAgeInSeconds"], it["MaximumRetryAttempts"]) for it in limits}
        self.assertEqual(limits, {"PruneFunction": (3600, 0), "OperateFunction": (60, 0)})

    def test_poison_messages_are_retried_sooner_only_on_request(self):
        fifo = STACKS["FIFO"] | {"ReachesSqs": "true", "FifoPriority": "progress"}
        for parameters, expected in (fifo, None), (fifo | {"PoisonRetrySeconds": "5"}, "5"):
            self.assertEqual(refusals(parameters), [])
            found = resources(parameters)
            self.assertEqual(variables(found, "ConsumerFunction").get("LAMBDA_INBOX_POISON_RETRY_S"), expected)
            self.assertEqual(found["FifoQueue"]["Properties"]["RedrivePolicy"]["maxReceiveCount"], 22)
        self.assertIn("Set ReachesSqs to true", str(refusals(DATABASE_OUTPUTS | {"PoisonRetrySeconds": "5"})))

    def test_provisioned_pollers_replace_the_concurrency_limit_and_allow_large_fifo_batches(self):
        parameters = STACKS["FIFO"] | {"ProvisionedPollers": "7", "BatchSize": "500"}
        self.assertEqual(refusals(parameters), [])
        mapping = resources(parameters)["ConsumerFunctionMessages"]["Properties"]
        self.assertEqual(mapping["ProvisionedPollerConfig"], {"MinimumPollers": 2, "MaximumPollers": "7"})
        self.assertEqual(mapping["MaximumBatchingWindowInSeconds"], 1)
        self.assertNotIn("ScalingConfig", mapping)

    @on_every_stack
    def test_the_consumer_has_no_alias(self, parameters, found):
        """SAM publishes no version if a parameter changes, so an alias would keep the database from before a restore."""
        aliases = {alias["FunctionName"] for alias in of_type(found, "AWS::Lambda::Alias").values()}
        self.assertEqual(aliases, {"MigrateFunction"})
        self.assertEqual(found["ConsumerFunctionMessages"]["Properties"]["FunctionName"], "ConsumerFunction")

    def test_logical_ids_are_the_ones_that_were_deployed_before(self):
        self.assertEqual(*logical_ids(STACKS, CONSUMER))

    def test_the_functions_log_in_as_the_roles_that_the_migration_makes(self):
        found = resources(DATABASE_OUTPUTS)
        variables = {
            name: found[name]["Properties"]["Environment"]["Variables"]
            for name in ("ConsumerFunction", "PruneFunction", "MigrateFunction")
        }
        made = variables["MigrateFunction"]
        self.assertEqual(made["LAMBDA_INBOX_CONSUMER_ROLES"], variables["ConsumerFunction"]["LAMBDA_INBOX_DB_USER"])
        self.assertEqual(made["LAMBDA_INBOX_PRUNE_ROLE"], variables["PruneFunction"]["LAMBDA_INBOX_DB_USER"])
        scripts = ROOT / "crates" / "lambda-inbox-store" / "roles"
        for name, script in (("CONSUMER_ROLES", "consumer.sql"), ("PRUNE_ROLE", "prune.sql")):
            self.assertIn(f'CREATE ROLE "{made[f"LAMBDA_INBOX_{name}"]}"', (scripts / script).read_text())

    def test_a_build_by_sam_has_the_features_and_unwinds_on_a_panic(self):
        """SAM hands cargo-lambda a binary's name and nothing else, and cargo-lambda aborts where a profile says nothing."""
        workspace = manifest(ROOT / "Cargo.toml")
        self.assertEqual(workspace["profile"]["release"]["panic"], "unwind")
        packages = {
            binary["name"]: manifest(path)["package"]
            for members in workspace["workspace"]["members"]
            for path in ROOT.glob(f"{members}/Cargo.toml")
            for binary in [{"name": path.parent.name}, *manifest(path).get("bin", [])]
        }
        built = [it["Metadata"]["BuildProperties"] for it in source()["Resources"].values() if "CodeUri" in it.get("Properties", {})]
        self.assertEqual(len(built), 4)
        for properties in built:
            with self.subTest(**properties):
                self.assertEqual(list(properties), ["Binary"])
                package = packages[properties["Binary"]]
                build = package["metadata"]["lambda"]["build"]
                self.assertEqual(build, {"packages": [package["name"]], "all_features": True})

    def test_each_new_build_runs_its_migration(self):
        """CloudFormation calls a custom resource again when its properties change, and not otherwise."""

        def build(code):
            found = resources(DATABASE_OUTPUTS, code=code)
            version = found["Tables"]["Properties"]["Build"]
            self.assertIn(version, found)
            return version

        self.assertEqual(build("one"), build("one"))
        self.assertNotEqual(build("one"), build("another"))

    @on_every_stack
    def test_messages_outlive_the_stack(self, parameters, found):
        queues = [it for it in found.values() if it["Type"] == "AWS::SQS::Queue"]
        for queue in queues:
            self.assertEqual((queue["DeletionPolicy"], queue["UpdateReplacePolicy"]), ("RetainExceptOnCreate", "Retain"))


class TheList(unittest.TestCase):
    """The template is written by hand, and must agree with deploy/alarms-and-rights.json."""

    def test_the_template_has_the_lists_alarms_permissions_and_queues(self):
        for kind, source_queue in ("sqs", "standard"), ("fifo", "fifo"):
            usual = DATABASE_OUTPUTS | {"SourceQueue": source_queue, "AlarmTopicArn": OUTGOING[1]}
            found = resources(usual | {"ReachesSqs": "true", "PublishTo": OUTGOING[0]})
            # ReachesSqs also enables backoff, for which this alarm evaluates more periods.
            found["FailuresAlarm"] = resources(usual)["FailuresAlarm"]
            # In every other deployment, the prune function sends the outbox.
            (relay,) = found["OutboxAlarm"]["Properties"]["Dimensions"]
            self.assertEqual(relay["Value"], "OperateFunction")
            relay["Value"] = "PruneFunction"
            # The list's descriptions are read in other repositories.
            for alarm in of_type(found, "AWS::CloudWatch::Alarm").values():
                alarm["AlarmDescription"] = alarm["AlarmDescription"].replace("docs/", "lambda-inbox's docs/")
            self.assertEqual(differences(found, kind, ["network", "iamLogin", "retryPause", "outbox"]), [])

    def test_the_functions_have_the_lists_defaults(self):
        found = resources(DATABASE_OUTPUTS)
        properties = {name: resource["Properties"] for name, resource in found.items()}
        defaults = {
            "timeout": int(properties["ConsumerFunction"]["Timeout"]),
            "memory": properties["ConsumerFunction"]["MemorySize"],
            "keyRetention": variables(found, "PruneFunction")["LAMBDA_INBOX_RETENTION"],
            "queueLifetime": variables(found, "PruneFunction")["LAMBDA_INBOX_SOURCE_RETENTION"],
            "pruneSchedule": properties["PruneFunctionSchedule"]["ScheduleExpression"],
            "relaySchedule": properties["OperateFunctionOutbox"]["ScheduleExpression"],
            "pruneTimeout": properties["PruneFunction"]["Timeout"],
            "migrateTimeout": properties["MigrateFunction"]["Timeout"],
            "operateTimeout": properties["OperateFunction"]["Timeout"],
            "logRetentionDays": properties["ConsumerLogs"]["RetentionInDays"],
        }
        self.assertEqual(defaults, {name: DEFAULTS[name] for name in defaults})


class Deploying(unittest.TestCase):
    def test_no_questions_are_recommended_that_cannot_be_answered(self):
        """SAM asks for a NoEcho parameter without a default, and again for ever where the answer is empty."""
        unanswerable = [
            name for name, it in source()["Parameters"].items() if it.get("NoEcho") and it.get("Default") == ""
        ]
        self.assertEqual(unanswerable, ["DatabaseUrl"])
        for path in ("template.yaml", "README.md"):
            self.assertEqual(re.findall(r"sam deploy[^\n`]*--guided", (ROOT / path).read_text()), [], path)

    def test_a_deployment_needs_no_arguments(self):
        deploy = manifest(ROOT / "samconfig.toml")["default"]
        has = deploy["global"]["parameters"] | deploy["deploy"]["parameters"]
        self.assertTrue(has["stack_name"])
        self.assertEqual(has["capabilities"], "CAPABILITY_IAM")
        self.assertIs(has["resolve_s3"], True)
        self.assertIs(has["confirm_changeset"], True)

    def test_no_role_has_a_name(self):
        """CAPABILITY_IAM would not be enough."""
        for parameters in STACKS.values():
            for role in of_type(resources(parameters), "AWS::IAM::Role").values():
                self.assertNotIn("RoleName", role)

    def test_another_templates_folder_has_no_configuration(self):
        """SAM looks for it beside the template, also where --config-file is relative."""
        self.assertIn('--config-file "$PWD/samconfig.toml"', marked("deploy-another-template"))


class Timeouts(unittest.TestCase):
    def test_the_visibility_timeout_is_six_times_the_functions_and_the_window(self):
        """One parameter moves both."""
        timeouts = source()["Parameters"]["FunctionTimeout"]["AllowedValues"]
        self.assertIn("1800", timeouts)
        for timeout, (kind, queue), size in itertools.product(timeouts, {"standard": "Queue", "fifo": "FifoQueue"}.items(), ("10", "1000")):
            if kind == "fifo" and size != "10":
                continue
            with self.subTest(timeout=timeout, kind=kind, size=size):
                found = resources(DATABASE_OUTPUTS | {"FunctionTimeout": timeout, "SourceQueue": kind, "BatchSize": size})
                window = found["ConsumerFunctionMessages"]["Properties"].get("MaximumBatchingWindowInSeconds", 0)
                # Lambda's rule.
                self.assertEqual(window > 0, int(size) > 10)
                least = 6 * int(found["ConsumerFunction"]["Properties"]["Timeout"]) + window
                made = found[queue]["Properties"]
                self.assertGreaterEqual(made["VisibilityTimeout"], least)
                # Otherwise a message expires before it is a dead letter.
                self.assertLess(made["VisibilityTimeout"] * made["RedrivePolicy"]["maxReceiveCount"], made["MessageRetentionPeriod"])

    def test_a_failing_message_blocks_its_fifo_group_for_four_days_with_every_timeout(self):
        for timeout in source()["Parameters"]["FunctionTimeout"]["AllowedValues"]:
            queue = resources(STACKS["FIFO"] | {"FunctionTimeout": timeout})["FifoQueue"]["Properties"]
            receives = queue["RedrivePolicy"]["maxReceiveCount"]
            self.assertIn(receives, range(22, 1001, 2), timeout)
            self.assertTrue(4 * DAY <= (receives - 1) * queue["VisibilityTimeout"] < 4.5 * DAY, timeout)

    def test_progress_changes_only_the_receive_count(self):
        expected = resources(STACKS["FIFO"])
        expected["FifoQueue"]["Properties"]["RedrivePolicy"]["maxReceiveCount"] = 22
        self.assertEqual(resources(STACKS["FIFO"] | {"FifoPriority": "progress"}), expected)


class Retention(unittest.TestCase):
    def test_a_retention_is_accepted_exactly_if_keys_outlive_their_messages(self):
        for queue, dlq_days, days in itertools.product(("standard", "fifo", QUEUE), (10, 14), range(32)):
            parameters = {"SourceQueue": queue, "DeadLetterRetentionDays": str(dlq_days), "KeyRetentionDays": str(days)}
            minimum = 4 + dlq_days if queue == "standard" else 28
            self.assertEqual(not refusals(DATABASE_OUTPUTS | parameters), days >= minimum, parameters)

    def test_the_queues_and_functions_get_the_chosen_retention(self):
        for queue, days, dlq_days, keys, lifetime, queue_days in [
            ("standard", "14", "10", "14d", "14d", [4, 10]),
            ("fifo", "28", "10", "28d", "28d", [10, 14]),
            ("fifo", "60", "14", "60d", "28d", [14, 14]),
            ("fifo", "", "14", default("keyRetention", "fifo"), default("queueLifetime", "fifo"), [14, 14]),
            (f"{QUEUE}.fifo", "", "14", "42d", "28d", []),
            (QUEUE, "60", "10", "60d", "18d", []),
        ]:
            with self.subTest(queue=queue, days=days):
                parameters = DATABASE_OUTPUTS | {"SourceQueue": queue, "KeyRetentionDays": days, "DeadLetterRetentionDays": dlq_days}
                self.assertEqual(refusals(parameters), [])
                found = resources(parameters)
                for function in ("PruneFunction", "OperateFunction"):
                    self.assertEqual(variables(found, function)["LAMBDA_INBOX_RETENTION"], keys)
                self.assertEqual(variables(found, "PruneFunction")["LAMBDA_INBOX_SOURCE_RETENTION"], lifetime)
                queues = of_type(found, "AWS::SQS::Queue").values()
                self.assertEqual(sorted(it["MessageRetentionPeriod"] / DAY for it in queues), queue_days)


class Refusals(unittest.TestCase, Refusing):
    def test_what_cannot_work_is_refused_before_anything_is_deployed_and_says_why(self):
        usual = DATABASE_OUTPUTS
        cases = [
            ({}, "Set Database, which is an output"),
            (usual | {"MaximumConcurrency": "1"}, "from 2 to 1000"),
            (usual | {"MaximumConcurrency": "1001"}, "from 2 to 1000"),
            (usual | {"ProvisionedPollers": "1"}, "at least two pollers"),
            (usual | {"ProvisionedPollers": "10001"}, "from 2 to 10000"),
            (usual | {"BatchSize": "10001"}, "from 1 to 10000"),
            (usual | {"SourceQueue": "fifo", "BatchSize": "100"}, "10 messages at most"),
            (usual | {"SourceQueue": "orders"}, "standard, fifo, or the ARNs"),
            # The template of 0.2.0 accepts these three.
            (usual | {"SourceQueue": "standard,keys=100d"}, "KeyRetentionDays=100"),
            (usual | {"SourceQueue": "arn:aws:kinesis:eu-central-1:111122223333:stream/orders,retention=7d"}, "template of 0.2.0"),
            (usual | {"SourceQueue": "kafka.example:9092,topic=orders,retention=7d,network=subnet-a,subnet-b,sg-c"}, "template of 0.2.0"),
            (usual | {"FunctionTimeout": "45"}, "visibility timeout"),
            (usual | {"Architecture": "arm"}, "Architecture"),
            (usual | {"Database": "https://db"}, "host:port/database"),
            (usual | {"Database": "db.example,proxy.example:5432"}, "a proxy's host"),
            (usual | {"SubnetIds": "subnet-0123456789abcdef0"}, "two or more"),
            (usual | {"SubnetIds": ""}, "set SubnetIds"),
            (usual | {"SecurityGroupId": ""}, "set SecurityGroupId"),
            (usual | {"OwnerSecretArn": ""}, "set OwnerSecretArn"),
            # IAM matches the whole ARN.
            (usual | {"OwnerSecretArn": usual["OwnerSecretArn"].removesuffix("-AbCdEf")}, "six characters"),
            (usual | {"OwnerSecretArn": "arn:aws:rds-db:eu-central-1:111122223333:dbuser:*/postgres"}, "dbuser:db-"),
            (usual | {"DatabaseUrl": "postgres://u:p@h/d"}, "both set"),
            ({"DatabaseUrl": "mysql://h/d"}, "postgres://"),
            (usual | {"ReachesSqs": "true", "PoisonRetrySeconds": "0.5"}, "a whole number of seconds"),
            *((usual | {"KeyRetentionDays": days}, "a whole number of days") for days in ("14.0", "014", "60d", " ")),
            (usual | {"SourceQueue": "fifo", "KeyRetentionDays": "18"}, "KeyRetentionDays to 28 or more"),
            (usual | {"KeyRetentionDays": "14"}, "DeadLetterRetentionDays to 10"),
            (usual | {"AlarmTopicArn": "alarms"}, "SNS topic"),
            (usual | {"AlarmTopicArn": ""}, "or to none"),
            (usual | {"PublishTo": "invoices"}, "ARNs of SQS queues"),
            (usual | {"PublishTo": OUTGOING[0]}, "ReachesSqs to true"),
            (usual | {"InboxSchema": "pg_inbox"}, "not with pg_"),
            (usual | {"InboxSchema": "1nbox"}, "beginning with no digit"),
            (usual | {"InboxSchema": "a" * 51}, "at most 50"),
        ]
        self.assert_refused(cases)

    def test_every_parameter_is_explained(self):
        self.assert_described(source())


if __name__ == "__main__":
    unittest.main()
