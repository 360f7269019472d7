"""The Terraform module and the projects that `init` writes for it. All runs with OpenTofu, and some also with Terraform if that is installed."""

import functools
import hashlib
import http.server
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest

from harness import ROOT, Case, Project, aws, subscribed_topic
from project import IS_ARM, TARGET, repository

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

FILES = ROOT / "tests/deploy/terraform"
MODULE = ROOT / "deploy/terraform"
MAPPING = "module.inbox.aws_lambda_event_source_mapping.consumer"
TERRAFORM = shutil.which("terraform")


@functools.cache
def installed() -> pathlib.Path:
    return pathlib.Path(subprocess.check_output([ROOT / "scripts/dev/opentofu"], text=True).strip())


def tofu() -> str:
    return str(installed() / "bin/tofu")


def offline() -> dict[str, str]:
    """With these variables, `init` asks no registry."""
    return {"TF_CLI_ARGS_init": f"-plugin-dir={installed()}/plugins", "TF_CLI_CONFIG_FILE": os.devnull, "CHECKPOINT_DISABLE": "1"}


def run(folder, *command, check=True) -> str:
    ran = subprocess.run(command, cwd=folder, env=os.environ | offline(), capture_output=True, text=True, check=False)
    assert ran.returncode == 0 or not check, f"{command} failed:\n{(ran.stdout + ran.stderr)[-6000:]}"
    return ran.stdout


def resources(module: dict) -> dict[str, dict]:
    """The values of all resources in a plan or a state, by address."""
    found = {it["address"]: it.get("values") for it in module.get("resources", [])}
    for child in module.get("child_modules", []):
        found |= resources(child)
    return found


class NoTags(http.server.BaseHTTPRequestHandler):
    """For a bucket's tags, the provider asks ACCOUNT.127.0.0.1, which is no host. As its proxy, this gets only those requests."""

    def do_GET(self):
        self.send_response(200 if "/v20180820/tags/" in self.path else 404)
        self.end_headers()
        self.wfile.write(b"<ListTagsForResourceResult><Tags/></ListTagsForResourceResult>")

    def log_message(self, *_):
        pass


class Deployments(Case):
    def prepare(self, language: str, source: str, origin: str, program: str, store: str = "postgres") -> Project:
        project = self.init(language, "terraform", source, origin, store)
        project.variables |= offline() | {"TF_CLI_ARGS_apply": "-auto-approve", "TF_CLI_ARGS_destroy": "-auto-approve"}
        # The project's commands say `terraform`.
        link = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "terraform")
        link.symlink_to(program)
        project.add_to_path(link)
        shutil.copy(FILES / "emulator.tf", project.folder)
        proxy = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), NoTags))
        threading.Thread(target=proxy.serve_forever).start()
        self.addCleanup(proxy.shutdown)
        project.variables["TF_VAR_proxy"] = f"http://127.0.0.1:{proxy.server_port}"
        database = {name: getattr(project.database, name) for name in ("secret_arn", "host", "port", "name")}
        topic = subscribed_topic(project.name)
        login = f"database = {json.dumps(database)}\n" if store == "postgres" else ""
        (project.folder / "terraform.tfvars").write_text(f'{login}alarm_topic_arn = "{topic}"\n')
        return project

    def assert_it_works(self, project: Project, source: str):
        project.run(project.next[2])
        self.assertNotIn(project.database.password, (project.folder / "terraform.tfstate").read_text())
        # A second plan knows all values.
        project.run("terraform plan -out plan")
        plan = json.loads(project.run("terraform show -json plan | tee plan.json"))
        self.assert_has_the_list(plan | {"values": plan["planned_values"]}, source, store=project.store)
        self.assert_the_doctor_finds_nothing(project, "plan.json")
        # It changes nothing, but the emulator forgets a stream's metrics_config.
        changes = {it["address"]: it["change"] for it in plan["resource_changes"] if it["change"]["actions"] != ["no-op"]}
        changed = {
            (address, name) for address, it in changes.items() for name, value in it["after"].items() if value != it["before"][name]
        }
        self.assertLessEqual(changed, {(MAPPING, "metrics_config")})

        mapping = resources(plan["planned_values"]["root_module"])[MAPPING]
        if project.store == "postgres":
            self.assert_books_once_and_prunes(project, mapping["event_source_arn"], f"{project.name}-prune")
        else:
            self.assert_books_once_on_dynamodb(mapping["event_source_arn"])
        if source == "sqs":
            self.assert_is_verified(project, project.run("terraform output -raw verify_command"))

    def assert_operate_zip_adds_the_function(self, project: Project):
        self.assertNotIn("--function", project.run("terraform output -raw verify_command"))
        self.assertIn("Set operate_zip to the path", project.run("! terraform plan -var operate_zip=bootstrap.zip 2>&1"))
        name = f"lambda-inbox-operate-{'arm64' if IS_ARM else 'x86_64'}.zip"
        project.run(f"strip -o bootstrap '{TARGET}/debug/lambda-inbox-operate' && python3 -m zipfile -c {name} bootstrap")
        project.run(f"""echo 'operate_zip = "{name}"' >>terraform.tfvars && terraform apply""")
        self.assertIn(f" --function {project.name}-operate", project.run("terraform output -raw verify_command"))
        status = f"""eval "$(terraform output -raw on_call)"; '{project.inboxctl}' status"""
        self.assertIn(project.name, project.run(status))

    def assert_a_boundary_and_a_log_key_replace_nothing(self, project: Project):
        arguments = {"permissions_boundary": BOUNDARY, "log_kms_key_arn": LOG_KEY}
        override = project.folder / "company_override.tf.json"
        override.write_text(json.dumps({"module": {"inbox": arguments}}))
        plan = json.loads(project.run("terraform plan -out plan >&2 && terraform show -json plan"))
        override.unlink()
        changes = {(it["type"], *it["change"]["actions"]) for it in plan["resource_changes"] if it["change"]["actions"] != ["no-op"]}
        self.assertEqual(changes, {(kind, "update") for kind in ("aws_iam_role", "aws_iam_role_policy", "aws_cloudwatch_log_group")})

    def destroy(self, project: Project) -> list[str]:
        """Runs the command in the project's README, and returns what is left."""
        (destroy,) = (line for line in (project.folder / "README.md").read_text().splitlines() if line.startswith("terraform destroy"))
        project.run(destroy)
        return [it for it in project.run("terraform state list").split() if "data." not in it]

    def test_python_on_a_queue_from_the_first_apply_to_the_destroy(self):
        project = self.prepare("python", "sqs", "git", tofu())
        self.assert_it_works(project, "sqs")
        names = project.run('eval "$(terraform output -raw on_call)"; echo "$PruneFunctionName ${DeadLetterQueueUrl##*/}"')
        self.assertEqual(names.split(), [f"{project.name}-prune", f"{project.name}-dead-letters"])

        self.assert_operate_zip_adds_the_function(project)
        self.assert_a_boundary_and_a_log_key_replace_nothing(project)

        def consumer_code():
            return aws("lambda").get_function_configuration(FunctionName=project.name)["CodeSha256"]

        # If a migration fails, the old code goes on running. The next apply migrates again.
        before = consumer_code()
        (project.folder / "dist/schema.sql").write_text("ALTER TABLE refund ADD COLUMN IF NOT EXISTS reason text")
        self.assertIn("refund", project.run("! terraform apply 2>&1"))
        self.assertEqual(consumer_code(), before)
        project.database.query("CREATE TABLE refund ()")
        project.run("terraform apply")
        self.assertEqual(project.database.query("SELECT reason FROM refund"), [])
        self.assertNotEqual(consumer_code(), before)

        self.assertEqual(self.destroy(project), ["aws_sqs_queue.dead_letters", "aws_sqs_queue.messages"])
        self.assertEqual(project.database.query("SELECT count(*) FROM lambda_inbox.inbox WHERE source <> 'inbox-probe'"), [(2,)])

    def test_python_with_the_store_dynamodb(self):
        project = self.prepare("python", "sqs", "git", tofu(), "dynamodb")
        self.assert_it_works(project, "sqs")
        self.assertIn("Set alarm_topic_arn in terraform.tfvars", project.run("! terraform plan -var alarm_topic_arn= 2>&1"))
        silent = json.loads(project.run("terraform plan -var alarm_topic_arn=none -out plan >&2 && terraform show -json plan"))
        self.assertFalse(any(it.get("alarm_actions") for it in resources(silent["planned_values"]["root_module"]).values()))
        theirs = ["aws_dynamodb_table.accounts", "aws_sqs_queue.dead_letters", "aws_sqs_queue.messages"]
        self.assertEqual(self.destroy(project), [*theirs, "module.inbox.aws_dynamodb_table.keys[0]"])

    def test_typescript_on_kinesis_from_the_packages(self):
        self.assert_it_works(self.prepare("typescript", "kinesis", "packages", TERRAFORM or tofu()), "kinesis")


class Files(unittest.TestCase):
    def test_the_module_is_formatted(self):
        run(ROOT, tofu(), "fmt", "-check", "-diff", "-recursive", MODULE, FILES)

    def test_the_guides_samples_can_be_planned(self):
        on_postgres, dynamodb_arguments = marked("terraform-postgres"), marked("terraform-dynamodb")
        environment = marked("terraform-environment")
        on_postgres = on_postgres.replace("URL", repository()).replace("COMMIT", run(ROOT, "git", "rev-parse", "HEAD").strip())
        on_dynamodb = re.sub(r"  (database|migrate|prune) .*\n", "", on_postgres).removesuffix("}\n") + dynamodb_arguments + "}\n"
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(FILES / "emulator.tf", folder)
        (folder / "code.zip").touch()
        (folder / "existing.tf").write_text((FILES / "guide/existing.tf").read_text().replace("# environment", environment))
        for call, resource in (on_postgres, "aws_lambda_invocation.migrate"), (on_dynamodb, "aws_dynamodb_table.keys"):
            (folder / "inbox.tf").write_text(call)
            run(folder, tofu(), "init")
            self.assertIn(f"module.inbox.{resource}", run(folder, tofu(), "plan", f"-var=owner_secret_arn={SECRET}"))

    def test_each_project_is_formatted_and_valid(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        calls = {}
        kinds = [*((it, "postgres") for it in ("sqs", "fifo", "kinesis", "dynamodb")), ("fifo", "dynamodb")]
        for language, (source, store) in itertools.product(("typescript", "python", "rust"), kinds):
            name = f"{language}-{source}-{store}"
            options = ("--language", language, "--source", source, "--store", store, "--tool", "terraform", "--from", ROOT)
            run(folder, "node", ROOT / "packages/node/cli/main.js", "init", name, *options)
            calls[name] = {"source": f"./{name}", "alarm_topic_arn": "none"}
            calls[name] |= {"database": {"secret_arn": SECRET}} if store == "postgres" else {}
            # A Rust project reads its zips already for `validate`.
            for binary in (name, "inbox_functions"):
                (folder / name / "target/lambda" / binary).mkdir(parents=True)
                (folder / name / "target/lambda" / binary / "bootstrap.zip").touch()
        run(folder, tofu(), "fmt", "-check", "-diff", "-recursive")
        # One run for all, because the provider is slow to start.
        (folder / "all.tf.json").write_text(json.dumps({"module": calls}))
        run(folder, tofu(), "init")
        run(folder, tofu(), "validate")


SECRET = "arn:aws:secretsmanager:eu-central-1:000000000000:secret:owner-AbCdEf"
BOUNDARY = "arn:aws:iam::000000000000:policy/boundary"
LOG_KEY = "arn:aws:kms:eu-central-1:000000000000:key/0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
PYTHON = {"zip": "code.zip", "runtime": "python3.13", "handler": "operations.handler"}
NEW_QUEUE = {"queue": "${aws_sqs_queue.orders}", "dead_letter_queue": "${aws_sqs_queue.dead}"}
STREAM = {"stream": "${aws_kinesis_stream.orders}"}
ON_DYNAMODB = {"store": "dynamodb", "database": None, "migrate": None, "prune": None}
LATER = "${terraform_data.later.id}"


def known_queue(receives=21, target="dead", **changes) -> dict:
    """A queue that exists already, so a plan knows all about it."""
    arn = "arn:aws:sqs:eu-central-1:000000000000:"
    policy = json.dumps({"deadLetterTargetArn": arn + target, "maxReceiveCount": receives})
    queue = {"arn": arn + "orders", "name": "orders", "message_retention_seconds": 345600, "visibility_timeout_seconds": 360}
    return {
        "queue": queue | {"redrive_policy": policy} | changes,
        "dead_letter_queue": {"arn": arn + "dead", "name": "dead", "message_retention_seconds": 1209600},
    }


class PlansOfOpenTofu(unittest.TestCase):
    """Each test has many calls of the module in one plan, because the provider is slow to start."""

    program = staticmethod(tofu)

    def plan(self, calls: dict[str, dict]) -> list[str]:
        """Returns the errors and warnings."""
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(FILES, self.folder, dirs_exist_ok=True)
        shutil.copytree(MODULE, self.folder / "inbox")
        (self.folder / "code.zip").touch()
        usual = {"source": "./inbox", "function": "${aws_lambda_function.consumer}", "database": {"secret_arn": SECRET}}
        usual["alarm_topic_arn"] = "none"
        calls = {name: usual | {"consumer": name, "migrate": PYTHON, "prune": PYTHON} | it for name, it in calls.items()}
        (self.folder / "calls.tf.json").write_text(json.dumps({"module": calls}))
        run(self.folder, self.program(), "init")
        lines = map(json.loads, run(self.folder, self.program(), "plan", "-json", "-out=plan", check=False).splitlines())
        return ["{summary}: {detail}".format(**it["diagnostic"]) for it in lines if "diagnostic" in it]

    def planned(self, calls: dict[str, dict]) -> dict[str, dict]:
        self.assertEqual(self.plan(calls), [])
        text = run(self.folder, self.program(), "show", "-json", "plan")
        (self.folder / "plan.json").write_text(text)
        return resources(json.loads(text)["planned_values"]["root_module"])

    def assert_refuses(self, cases: dict[str, dict]):
        """Each call gives one error, which has the words of its key."""
        errors = self.plan({f"case{number}": it for number, it in enumerate(cases.values())})
        self.assertCountEqual([next((words for words in cases if words in it), it) for it in errors], list(cases))

    def test_keys_outlive_what_the_source_says_of_itself(self):
        planned = self.planned({"queue": NEW_QUEUE, "stream": STREAM, "table": {"table": "${aws_dynamodb_table.orders}"}})
        for name, lifetime in (("queue", "21d"), ("stream", "2d"), ("table", "1d")):
            (environment,) = planned[f"module.{name}.module.prune[0].aws_lambda_function.function"]["environment"]
            wanted = {"PRUNE_CONSUMERS": name, "RETENTION": "28d", "SOURCE_RETENTION": lifetime}
            self.assertEqual({it: environment["variables"][f"LAMBDA_INBOX_{it}"] for it in wanted}, wanted)
        # Three visibility timeouts of 730 s need 8 periods of five minutes.
        self.assertEqual(planned['module.queue.aws_cloudwatch_metric_alarm.inbox["Failures"]']["evaluation_periods"], 8)

        report = json.loads(run(self.folder, Project.inboxctl, "doctor", "--json", "plan.json", check=False))
        self.assertEqual((report["findings"], report.get("assumed")), ([], None))
        # The first plan hides the redrive policy, which has an ARN, and the mapping's id, which three alarms watch.
        unknown = {it.split(":")[0].split(" of ")[0] for it in report["not_checked"]}
        self.assertEqual(unknown, {"maxReceiveCount", "dimensions", "the database"})

    def test_only_backoff_on_a_fifo_queue_makes_the_alarm_for_failures_look_further_back(self):
        fifo = known_queue(receives=1000, fifo_queue=True, message_retention_seconds=1209600)
        backoff = {"retry_pause_max_seconds": 3600}
        planned = self.planned({"fifo": fifo, "both": fifo | backoff, "backoff": known_queue() | backoff})
        for call, failure_periods in ("fifo", 4), ("both", 40), ("backoff", 4):
            alarms = [planned[f'module.{call}.aws_cloudwatch_metric_alarm.inbox["{name}"]'] for name in ("Failures", "ConsumerErrors")]
            self.assertEqual([(it["datapoints_to_alarm"], it["evaluation_periods"]) for it in alarms], [(3, failure_periods), (2, 4)])
            policy = planned[f"module.{call}.aws_iam_role_policy.consumer"]["policy"]
            self.assertEqual("sqs:ChangeMessageVisibility" in policy, call != "fifo")

    def test_two_queues_on_dynamodb_share_one_table_that_stays_and_need_no_function(self):
        first = ON_DYNAMODB | NEW_QUEUE | {"write_to": ["${aws_dynamodb_table.orders.arn}"]}
        planned = self.planned({"first": first, "second": ON_DYNAMODB | known_queue() | {"key_table": "${module.first.key_table}"}})
        table = planned.pop("module.first.aws_dynamodb_table.keys[0]")
        self.assertEqual(table["ttl"], [{"attribute_name": "expires_at", "enabled": True}])
        self.assertTrue(table["deletion_protection_enabled"] and table["point_in_time_recovery"][0]["enabled"])
        others = {it.split(".")[2] for it in planned if it.startswith("module.")}
        self.assertEqual(others, {"aws_cloudwatch_metric_alarm", "aws_iam_role_policy", "aws_lambda_event_source_mapping"})

    def test_the_poison_delay_adds_its_variable_and_its_permission(self):
        # A second call takes the first one's output, because a plan shows no output of a module.
        reader = STREAM | {"environment": "${module.sooner.environment}"}
        planned = self.planned({"usual": known_queue(), "sooner": known_queue() | {"poison_retry_seconds": 3}, "reader": reader})
        for name, is_granted in ("usual", False), ("sooner", True):
            policy = planned[f"module.{name}.aws_iam_role_policy.consumer"]["policy"]
            self.assertEqual("sqs:ChangeMessageVisibility" in policy, is_granted)
        (environment,) = planned["module.reader.module.prune[0].aws_lambda_function.function"]["environment"]
        self.assertEqual(environment["variables"]["LAMBDA_INBOX_POISON_RETRY_S"], "3")

    def test_operate_knows_whose_keys_the_retention_is_for(self):
        planned = self.planned({"orders": STREAM | {"operate": {"zip": "code.zip"}}})
        (environment,) = planned["module.orders.module.operate[0].aws_lambda_function.function"]["environment"]
        self.assertEqual(environment["variables"]["LAMBDA_INBOX_PRUNE_CONSUMERS"], "orders")

    def test_operate_gets_the_architecture_in_its_zips_name_or_else_that_of_the_module(self):
        cases = {
            "intel": ("vendor/lambda-inbox-operate-x86_64.zip", "arm64", "x86_64"),
            "arm": ("vendor/lambda-inbox-operate-arm64.zip", "x86_64", "arm64"),
            "own": ("arm64/bootstrap.zip", "x86_64", "x86_64"),
        }
        calls = {name: STREAM | {"operate": {"zip": path, "hash": "h"}, "architecture": given} for name, (path, given, _) in cases.items()}
        planned = self.planned(calls)
        for name, (_, given, expected) in cases.items():
            found = [planned[f"module.{name}.module.{it}[0].aws_lambda_function.function"]["architectures"] for it in ("prune", "operate")]
            self.assertEqual(found, [[given], [expected]], name)

    def test_each_role_and_log_group_gets_the_boundary_and_the_key_only_if_they_are_set(self):
        usual = STREAM | {"operate": {"zip": "code.zip"}}
        planned = self.planned({"usual": usual, "company": usual | {"permissions_boundary": BOUNDARY, "log_kms_key_arn": LOG_KEY}})
        for call, boundary, key in ("usual", None, None), ("company", BOUNDARY, LOG_KEY):
            own = {address: values for address, values in planned.items() if address.startswith(f"module.{call}.")}
            roles = [values for address, values in own.items() if ".aws_iam_role." in address]
            groups = [values for address, values in own.items() if ".aws_cloudwatch_log_group." in address]
            self.assertEqual([role["permissions_boundary"] for role in roles], [boundary] * 3)
            self.assertEqual([group["kms_key_id"] for group in groups], [key] * 3)

    def test_a_fifo_queue_gets_batches_of_one_and_only_the_deployed_script_may_run(self):
        call = known_queue(240, name="orders.fifo") | {"migrate": PYTHON | {"sql": "SELECT 'é'"}}
        planned = self.planned({"fifo": call})
        self.assertEqual(planned["module.fifo.aws_lambda_event_source_mapping.consumer"]["batch_size"], 1)
        (environment,) = planned["module.fifo.module.migrate[0].aws_lambda_function.function"]["environment"]
        script = json.loads(planned["module.fifo.aws_lambda_invocation.migrate[0]"]["input"])["sql"]
        self.assertEqual(environment["variables"]["LAMBDA_INBOX_SQL_SHA256"], hashlib.sha256(script.encode()).hexdigest())

    def test_a_fifo_group_that_is_overtaken_within_a_day_gets_a_warning_unless_the_caller_has_chosen_progress(self):
        short = known_queue(239, name="orders.fifo")
        (warning,) = self.plan({"short": short})
        self.assertRegex(warning, "(?s)Check block assertion failed.*fifo-group-overtaken")
        long = known_queue(1000, name="orders.fifo", message_retention_seconds=1209600)
        accepted = short | {"accept": ["fifo-group-overtaken"]}
        planned = self.planned({"long": long, "accepted": accepted, "poison": short | {"poison_retry_seconds": 1}})
        for name, retention in ("long", "42d"), ("accepted", "28d"):
            (environment,) = planned[f"module.{name}.module.prune[0].aws_lambda_function.function"]["environment"]
            self.assertEqual(environment["variables"]["LAMBDA_INBOX_RETENTION"], retention)

    def test_values_may_be_unknown_or_sensitive(self):
        network = f'${{split(",", "{LATER}")}}'
        secret = "${aws_secretsmanager_secret.owner.arn}"
        late_code = {"zip": "made-later.zip", "hash": LATER}
        unknown = NEW_QUEUE | {
            "database": {"secret_arn": secret, "host": LATER, "subnet_ids": network, "security_group_ids": [LATER]},
            "migrate": PYTHON | late_code | {"sql": LATER},
            "operate": late_code,
            "publish_to": ["${aws_sns_topic.news.arn}"],
            "alarm_topic_arn": "${aws_sns_topic.news.arn}",
            "permissions_boundary": LATER,
            "log_kms_key_arn": LATER,
            "mapping": {"alias": "live"},
            "omit_alarms": ["OldestMessage"],
            "depends_on": ["terraform_data.later"],
        }
        # Whatever comes from the Parameter Store is sensitive.
        sensitive = known_queue(arn='${sensitive("arn:aws:sqs:eu-central-1:000000000000:orders")}') | {
            "database": {"secret_arn": f'${{sensitive("{SECRET}")}}'},
            "publish_to": ['${sensitive("arn:aws:sns:eu-central-1:000000000000:news")}'],
        }
        planned = self.planned({"unknown": unknown, "sensitive": sensitive})
        for name in ("unknown", "sensitive"):
            self.assertEqual(planned[f'module.{name}.aws_cloudwatch_event_target.schedule["relay"]']["input"], '{"relay":{}}')
            alarm = planned[f'module.{name}.aws_cloudwatch_metric_alarm.inbox["Outbox"]']
            self.assertEqual(alarm["dimensions"], {"function_name": f"{name}-prune"})
            self.assertEqual(alarm["treat_missing_data"], "breaching")
        self.assertIn("module.unknown.module.operate[0].aws_lambda_function.function", planned)
        self.assertNotIn('module.unknown.aws_cloudwatch_metric_alarm.inbox["OldestMessage"]', planned)

    def test_settings_that_do_not_fit_together_are_refused(self):
        self.assert_refuses({
            "retention_days to 21 or more": NEW_QUEUE | {"retention_days": 20},
            "retention_days to 365 or more": {"stream": {"arn": "${aws_kinesis_stream.orders.arn}", "retention_period": 8760}},
            "visibility_timeout_seconds to 360 or more": known_queue(visibility_timeout_seconds=359),
            "visibility_timeout_seconds to 361 or more": known_queue() | {"mapping": {"batch_size": 11}},
            "must point to dead_letter_queue": known_queue(target="another"),
            "maxReceiveCount to 22": known_queue(receives="4"),
            "before it reaches the dead-letter queue": known_queue(receives=1000),
            "A FIFO queue": known_queue(240, name="orders.fifo", visibility_timeout_seconds=400) | {"mapping": {"batch_size": 11}},
            "only for a queue": STREAM | {"mapping": {"maximum_concurrency": 2}},
            "works only with a queue": STREAM | {"poison_retry_seconds": 3},
            "Set name": STREAM | {"consumer": "shop/orders"},
            "exactly one of queue": {},
            "queue and dead_letter_queue together": {"queue": known_queue()["queue"]},
            "the SQS maximum": known_queue(message_retention_seconds=None),
            "retention_days to 18 or more": ON_DYNAMODB | known_queue() | {"retention_days": 17},
            "reads only SQS": ON_DYNAMODB | STREAM,
            "has no outbox": ON_DYNAMODB | known_queue() | {"publish_to": ["arn:aws:sns:eu-central-1:000000000000:news"]},
            "Set prune if": ON_DYNAMODB | known_queue() | {"prune": PYTHON},
            "Set database if": STREAM | {"database": None},
        })

    def test_wrong_arguments_are_refused(self):
        # These stop the plan before it compares one argument with another.
        self.assert_refuses({
            "the single name": STREAM | {"consumer": "orders,invoices", "name": "orders"},
            "The table has no stream": {"table": {"stream_arn": ""}},
            "retention in hours": {"stream": {"arn": "arn:aws:kinesis:eu-central-1:000000000000:stream/orders", "retention_period": 7}},
            "full ARN": STREAM | {"database": {"secret_arn": "owner"}},
            "security_group_ids together": STREAM | {"database": {"secret_arn": SECRET, "subnet_ids": ["subnet-1"]}},
            "would ignore sql": STREAM | {"migrate": {"zip": "code.zip", "sql": "SELECT 1"}},
            "from 1 to 39600": NEW_QUEUE | {"poison_retry_seconds": 0},
            "not their URLs": STREAM | {"publish_to": ["news"]},
        })


@unittest.skipUnless(TERRAFORM, "Terraform is not installed")
class PlansOfTerraform(PlansOfOpenTofu):
    program = staticmethod(lambda: TERRAFORM)
