"""Tests lambda-inbox-localstack on projects that `init` did not write. DATABASE_URL must name a local server."""

import json
import os
import re
import subprocess
import sys
import unittest
from urllib.parse import urlsplit

from project import ROOT, TARGET, Project, temporary_folder

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

TOOL = "lambda-inbox-localstack"
SEND = marked("localstack-send")
ARCHITECTURE = os.uname().machine.replace("aarch64", "arm64")


def template(metadata=None, sections=None, **properties):
    """Returns a queue and its consumer as JSON with tabs. A property of None is removed."""
    event = {"Type": "SQS", "Properties": {"Queue": {"Fn::GetAtt": ["OrdersQueue", "Arn"]}}}
    properties = {"Runtime": "python3.13", "Handler": "app.handler", "Timeout": 30, "Events": {"Orders": event}} | properties
    function = {"Properties": {name: value for name, value in properties.items() if value}, "Metadata": metadata or {}}
    resources = {"OrdersQueue": {"Type": "AWS::SQS::Queue"}, "Picker": {"Type": "AWS::Serverless::Function", **function}}
    return json.dumps({"Transform": "AWS::Serverless-2016-10-31", "Resources": resources, **(sections or {})}, indent="\t")


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = temporary_folder(self.addCleanup)
        self.path = [*os.get_exec_path(), f"{TARGET}/localstack/venv/bin"]
        self.write({"app.py": "def handler(event, context): pass"})

    def use_deployed_runtimes(self):
        self.path.insert(0, subprocess.check_output([ROOT / "scripts/dev/runtimes", "deployed"], text=True).strip() + "/bin")

    def write(self, files):
        for path, text in files.items():
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text(text)

    def shell(self, line, code=0):
        variables = os.environ | {"PATH": os.pathsep.join(self.path), "SAM_CLI_TELEMETRY": "0", "AWS_EC2_METADATA_DISABLED": "true"}
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        ended = subprocess.run(["bash", "-ec", line], cwd=self.folder, env=variables, check=False, **streams)
        self.assertEqual(ended.returncode, code, ended.stdout)
        return ended.stdout


class QuickToolOnExistingProject(Case):
    def test_an_ordinary_template_deploys_unedited(self):
        self.write(
            {
                "template.yml": (ROOT / "tests/localstack/templates/warehouse.yml").read_text(),
                "before.yaml": (ROOT / "examples/localstack/before.yaml").read_text(),
                "describe.py": "import boto3\nboto3.client('secretsmanager').describe_secret(SecretId="
                "'arn:aws:secretsmanager:us-east-1:444455556666:secret:shop/database-Zx81Qp')",
                "app.py": "import os, tax, units\ndef handler(*_): return {**os.environ, 'layers': [tax.RATE, units.NAME]}",
                "app.mjs": "import box from 'box';\nexport const handler = async () => box;",
                "common/python/tax.py": "RATE = 7",
                "common/python/lib/python3.13/site-packages/units.py": "NAME = 'kg'",
                "common/nodejs/node_modules/box/index.js": "module.exports = 'a box from the layer';",
                "overrides/python/tax.py": "RATE = 19",
                "restock.json": '{"StartAt": "Done", "States": {"Done": {"Type": "Succeed"}}}',
                "test.sh": """
                    inbox-stack send "$Orders" {}
                    inbox-stack send "$WestQueue" {}
                    inbox-stack invoke us-east-1-East >/dev/null
                    inbox-stack invoke packer
                    inbox-stack invoke picker >picker.json
                    "$1" describe.py
                    echo "$EastQueue"
                    printf %s "$DATABASE_URL" >url
                """,
            }
        )
        options = "--before before.yaml --parameter 'QueueArn={OrdersArn}' --parameter Sites=East,West --region us-east-1"
        output = self.shell(f"{TOOL} {options} sh -e test.sh {sys.executable}")
        self.assertRegex(output, '(?s)"deleted".*"deleted".*a box from the layer.*the output wins')
        # Whether LocalStack can create the state machine depends on its Python.
        self.assertCountEqual(
            re.findall(r"Leaving out (?!Restock)(\w+), because (?!no policy)", output),
            ["Scanner", "Shelves", "Portal", "PickerChanges", "Forwarder", "ScannerRetries", "Scans"],
        )
        self.assertIn("Leaving out PickerRole, because no policy", output)
        self.assertEqual(output.count("layer:Profiler:4"), 1)
        self.assertRegex(output, r"warning: Picker\S+CARRIER .*carrier-url.*--before")
        self.assertIn("only an output names the migration", output)

        seen = json.loads((self.folder / "picker.json").read_text())
        url = urlsplit((self.folder / "url").read_text())
        expected = {
            "layers": [19, "kg"],
            "ESCAPED": "${user} ${stage.name}",
            "SCHEMA": "stock",
            "CURRENCY": "USD",
            "LEVELS": "info info",
            "SHARED_URL": url.geturl(),
            "BY_ARN": url.geturl(),
            "BY_VERSION": url.geturl(),
            "ARN_PART": "left-out-Scanner",
            "RANGES": "10.0.0.0/24 10.0.1.0/24",
            "INSTANCE": f"{url.username} {url.path[1:]} {url.port}",
            "CLUSTER": f"{url.path[1:]} {url.hostname}",
        }
        self.assertEqual({name: seen[name] for name in expected}, expected)
        self.assertRegex(seen["IMPORTED"], "arn:aws:sqs:us-east-1:.*Orders")

    def test_the_client_says_that_no_stack_is_running(self):
        for prefix in "", "INBOX_STACK=removed":
            self.assertIn(f"{TOOL} COMMAND", self.shell(f'{prefix} inbox-stack send "$QueueUrl" {{}}', code=1))
        self.assertIn("--redeliver", self.shell("inbox-stack send --help"))


class ToolOnExistingProject(Case):
    def test_a_failed_deployment_stops_the_run_with_its_cause(self):
        self.write({"nested.json": template(Description="{{resolve:secretsmanager:carrier/token}}")})
        nested = {"Resources": {"Depot": {"Type": "AWS::Serverless::Application", "Properties": {"Location": "nested.json"}}}}
        from_ssm = {"Parameters": {"Zone": {"Type": "AWS::SSM::Parameter::Value<String>", "Default": "/depot/zone"}}}
        foreign_queue = {"Orders": {"Type": "SQS", "Properties": {"Queue": "arn:aws:sqs:eu-central-1:111122223333:returns"}}}
        absent_secret = "{{resolve:secretsmanager:arn:aws:secretsmanager:eu-central-1:444455556666:secret:depot-Ab12Cd}}"
        for text, expected in [
            (template(Deadline=5), "Picker.*Deadline"),
            (template(Description={"Ref": "Absent"}), "Picker.*Absent"),
            (template(sections={"Outputs": {"Url": {"Value": {"Ref": "Absent"}}}}), "Outputs.Url.*Absent"),
            (template(sections=nested), "Depot.*Picker.*carrier/token.*--before"),
            (template(sections=from_ssm), "Zone.*/depot/zone.*--before"),
            (template(Events=foreign_queue), "PickerOrders.*returns.*--before"),
            (template(Description=absent_secret), "Picker.*secret:depot-Ab12Cd.*--before"),
            (template(Policies=[{"Statement": [{"Effect": "Permit", "Action": "*", "Resource": "*"}]}]), "PickerRole.*Malformed"),
            (template(Policies=["arn:aws:iam::aws:policy/AmazonQueueAccess"]), "PickerRole.*AmazonQueueAccess"),
            (template(Timeout=31), r"PickerOrders.*\(31 s\).*visibility timeout \(30 s\)"),
            (template(PackageType="Image", Runtime=None, Handler=None), ".*consumer Picker was left out"),
        ]:
            with self.subTest(expected):
                self.write({"template.json": text})
                self.assertRegex(self.shell(f"{TOOL} true", code=3), f"deployment failed:\n.*{expected}")

    def test_a_json_body_passes_a_filter_unchanged(self):
        body = '{"kind":"order","price":7.10,"weight":0.12345678901234567890123,"city":"Genève"}'
        criteria = {"Filters": [{"Pattern": '{"body": {"kind": ["order"]}}'}]}
        event = {"Type": "SQS", "Properties": {"Queue": {"Fn::GetAtt": ["OrdersQueue", "Arn"]}, "FilterCriteria": criteria}}
        seen = self.folder / "seen"
        self.write(
            {
                "template.json": template(Events={"Orders": event}),
                "app.py": f"def handler(event, context): open('{seen}', 'ab', 0).write(event['Records'][0]['body'].encode())",
                "test.sh": f"inbox-stack send $OrdersQueue {{}}\ninbox-stack send $OrdersQueue '{body}'",
            }
        )
        self.shell(f"{TOOL} sh -e test.sh")
        self.assertEqual(seen.read_text(), body)

    def test_a_stack_whose_only_consumer_is_remote_is_refused(self):
        remote = {"Type": "AWS::CloudFormation::Stack", "Properties": {"TemplateURL": "s3://stacks/picker.yaml"}}
        self.write({"template.json": json.dumps({"Resources": {"Picker": remote}})})
        self.assertRegex(self.shell(f"{TOOL} true", code=3), "(?s)Leaving out Picker.*no function consumes a queue")

    def test_node_loads_modules_with_lambdas_options(self):
        self.use_deployed_runtimes()
        self.write({"template.json": template(Runtime="nodejs24.x"), "app.js": "export const handler = async () => {};"})
        self.assertIn("Unexpected token 'export'", self.shell(f"{TOOL} true", code=3))
        self.write({"app.js": "exports.handler = require('./pick.mjs').pick;", "pick.mjs": "export const pick = async () => {};"})
        self.assertIn("ERR_REQUIRE_ESM", self.shell(f"{TOOL} true", code=3))
        enabled = {"Variables": {"NODE_OPTIONS": "--experimental-require-module"}}
        self.write({"template.json": template(Runtime="nodejs24.x", Environment=enabled)})
        self.assertIn('"deleted"', self.shell(f"{TOOL} {SEND}"))

    def assert_needs_sam_build(self):
        self.use_deployed_runtimes()
        subprocess.run([ROOT / "scripts/tool", "sam", "--version"], check=True, stdout=subprocess.DEVNULL)
        self.path.append(f"{TARGET}/tools/sam/bin")
        self.assertIn("run `sam build`", self.shell(f"{TOOL} true", code=3))
        self.assertIn('"deleted"', self.shell(marked("localstack-sam-build").replace("COMMAND", SEND)))

    def commands_for(self, project):
        build, test = re.search(rf"\| {project}.*?\| `(.*?)` \| `(.*?)`", marked("localstack-projects")).groups()
        return f"{build}\n{test.replace('COMMAND', SEND)}"

    def test_python_with_sam_build_and_with_pip(self):
        self.write(
            {
                "template.yaml": template(CodeUri="src", Architectures=[ARCHITECTURE]),
                "src/requirements.txt": "pydantic",
                "src/app.py": "from pydantic import BaseModel\ndef handler(event, context): pass",
            }
        )
        self.assert_needs_sam_build()
        self.assertIn('"deleted"', self.shell(self.commands_for("Python with")))

    def test_typescript_with_sam_build(self):
        metadata = {"BuildMethod": "esbuild", "BuildProperties": {"EntryPoints": ["src/app.ts"]}}
        self.write(
            {
                "template.yaml": template(metadata, CodeUri="picker", Runtime="nodejs24.x", Handler="src/app.handler"),
                "picker/package.json": json.dumps({"name": "picker", "version": "1.0.0", "dependencies": {"esbuild": "^0.25"}}),
                "picker/src/app.ts": "export const handler = async (): Promise<void> => {};",
            }
        )
        self.assert_needs_sam_build()

    def test_rust_with_a_build_method(self):
        dependencies = 'lambda_runtime = { version = "1", default-features = false }\nserde_json = "1"\ntokio = "1"'
        self.write(
            {
                "Cargo.toml": f'[package]\nname = "picker"\nedition = "2024"\n[dependencies]\n{dependencies}',
                "src/main.rs": """
                    use lambda_runtime::{Error, LambdaEvent, run, service_fn};
                    #[tokio::main]
                    async fn main() -> Result<(), Error> {
                        run(service_fn(async |_: LambdaEvent<serde_json::Value>| Ok::<_, Error>(()))).await
                    }
                """,
            }
        )
        for properties, name in ({}, "/picker"), ({"Binary": "picker"}, ""):
            metadata = {"BuildMethod": "rust-cargolambda", "BuildProperties": properties}
            self.write({"template.yaml": template(metadata, CodeUri=".", Runtime="provided.al2023", Handler="bootstrap")})
            commands = self.commands_for("Rust with `BuildMethod`").replace("/NAME", name)
            self.assertIn('"deleted"', self.shell(f"unset CARGO_TARGET_DIR\n{commands}"))

    def test_a_project_with_the_lines_of_add_processes_a_message_once_and_publishes_it(self):
        handler = """
import os
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("orders", connect, key="/id")

@inbox.handler
def handler(message, tx):
    inbox.publish(tx, os.environ["RECEIPTS"], "receipt " + message.body["id"])
"""
        test = """
            inbox-stack send "$OrdersQueue" '{"id": "o-4"}' --redeliver
            inbox-stack receive "$ReceiptsQueue"
            inbox-stack invoke "$PruneFunctionName" '{"dry_run": true}'
        """
        existing = (ROOT / "tests/template/existing/template.yaml").read_text().replace("RUNTIME", "python3.13")
        requirements = f"git+{ROOT.as_uri()}#subdirectory=packages/python\npsycopg[binary]\n"
        self.write({"template.yaml": existing, "src/app.py": handler, "src/requirements.txt": requirements, "test.sh": test})
        add_lines = f"{ROOT}/scripts/tool sam-python {ROOT}/tests/template/printed_lines.py $PWD/template.yaml"
        options = f"--function Orders --queue OrdersQueue --timeout 45 --publish-to ReceiptsQueue --from {ROOT}"
        add = f"PYTHONPATH={ROOT}/packages/python python3 -B -m lambda_inbox add orders {options}"
        self.shell(f"{add} | sed s/YOUR_SQS_EVENT/Messages/ | {add_lines}")
        build, option = re.search(r"\| Python \| `(.*?)` \| `(.*?)`", marked("localstack-added")).groups()
        commands = self.commands_for("Python with").replace(SEND, f"{option} sh -e test.sh")
        self.assertRegex(self.shell(f"{build}\n{commands}"), '(?s)"deleted", "receives": 2.*receipt o-4.*"orders"')

    def test_the_sdk_recipe_migrates_and_finds_a_missing_key(self):
        project = Project(self.folder / "shop", "python")
        project.use_installed_tool()
        # The recipe's readers start with an empty database.
        reset = "import os, psycopg\npsycopg.connect(os.environ['DATABASE_URL'], autocommit=True).execute('DROP TABLE payment')"
        self.write({"shop/reset.py": reset, "shop/recipe.py": (ROOT / "examples/localstack/test_with_sdk.py").read_text()})
        command = f"sh localstack.sh sh -c '$0 reset.py && $0 recipe.py' {TARGET}/localstack/venv/bin/python"
        project.run(command)
        with project.edited("src/handler.py", 'key="/id", ', ""):
            self.assertIn("['p-1', 'p-1', 'p-2']", project.run(command, code=1))

    def test_a_handlers_traceback_is_printed_as_lines(self):
        project = Project(self.folder / "shop", "python")
        project.use_installed_tool()
        with project.edited("src/handler.py", "= message.body", "= message.content"):
            self.assertRegex(
                project.run(project.command, code=1), r'\n +File ".*handler.py", line \d+, in handler\n +payment = message.content'
            )
