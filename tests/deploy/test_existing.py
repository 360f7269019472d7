"""An existing project without a schema.sql, deployed with the template, the dependency lines and the snippets of the guide."""

import subprocess
import sys
import zipfile

from harness import ROOT, Case, aws, outputs_of
from project import IS_ARM, TARGET, Project, repository

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

ARCHITECTURE = "arm64" if IS_ARM else "x86_64"
PYTHON_HANDLER = """
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

@create_inbox("orders", connect, key="/id").handler
def handler(message, tx):
    tx.execute("INSERT INTO payment VALUES (%(id)s, %(account)s, %(amount)s)", message.body)
"""
NODE_HANDLER = """
import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import pg from 'pg';

export const handler = createInbox('orders', new pg.Pool(databaseConfig()), { key: '/id' }).handler(async ({ body }, tx) => {
  await tx.query('INSERT INTO payment VALUES ($1, $2, $3)', [body.id, body.account, body.amount]);
});
"""


def with_our_url(line: str) -> str:
    return line.replace("URL", repository())


class Existing(Case):
    def build(self, language: str, runtime: str, sources: dict[str, str]) -> Project:
        project = Project(language, "git", self.addCleanup)
        project.database.query("CREATE TABLE payment (id text, account text, amount bigint)")
        (project.folder / "src").mkdir()
        for name, text in sources.items():
            (project.folder / "src" / name).write_text(text)
        template = (ROOT / "deploy/existing-function.yaml").read_text()
        (project.folder / "template.yaml").write_text(template.replace("python3.13", runtime).replace("5432", str(project.database.port)))

        project.add_to_path(TARGET / "tools/sam/bin/sam")
        project.run(f"'{project.inboxctl}' init parts --name orders --language {language} --from '{repository()}'")
        project.run("cp -R parts/alarms.yaml parts/operate .")
        subprocess.run([ROOT / "scripts/tool", "cfn-lint", project.folder / "template.yaml"], check=True)
        self.assert_the_doctor_finds_nothing(project, "template.yaml", "alarms.yaml")
        project.run("sam build", npm_config_allow_git="all")
        return project

    def deploy_and_verify(self, project: Project, **parameters: str) -> dict[str, str]:
        database = project.database
        parameters |= {"DatabaseHost": database.host, "DatabaseName": database.name, "DatabaseSecretArn": database.secret_arn}
        parameters |= {"SubnetIds": "subnet-00000001", "SecurityGroupIds": "sg-00000001", "AlarmTopicArn": "none"}
        overrides = " ".join(f"{name}={value}" for name, value in parameters.items())
        options = f"--stack-name {project.name} --resolve-s3 --capabilities CAPABILITY_IAM CAPABILITY_AUTO_EXPAND"
        project.run(f"sam deploy {options} --parameter-overrides {overrides}", SAM_CLI_POLL_DELAY="0.3")
        outputs = outputs_of(project.name)
        queue = aws("sqs").get_queue_attributes(QueueUrl=outputs["QueueUrl"], AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.assert_books_once(project, queue)
        self.assert_is_verified(project, outputs["VerifyCommand"])
        return outputs

    def test_python_without_the_operate_function(self):
        requirements = f"{with_our_url(marked('dependency-python'))}\npsycopg[binary]\n"
        sources = {"app.py": PYTHON_HANDLER, "operations.py": marked("migrate-function-python"), "requirements.txt": requirements}
        project = self.build("python", "python{}.{}".format(*sys.version_info), sources)
        self.assertNotIn("OperateFunctionName", self.deploy_and_verify(project))

    def test_node_with_the_operate_function(self):
        manifest = f'{{"name": "orders", "version": "1.0.0", "dependencies": {{{with_our_url(marked("dependency-node"))}, "pg": "^8"}}}}'
        sources = {"app.mjs": NODE_HANDLER, "operations.mjs": marked("migrate-function-ts"), "package.json": manifest}
        project = self.build("typescript", "nodejs24.x", sources)
        project.run(f"strip -o operate/bootstrap '{TARGET}/debug/lambda-inbox-operate'")
        function = self.deploy_and_verify(project, Operate=ARCHITECTURE)["OperateFunctionName"]
        self.assertEqual(aws("lambda").get_function_configuration(FunctionName=function)["Architectures"], [ARCHITECTURE])
        self.assertIn("orders", project.run(f"'{project.inboxctl}' explain p-1 --function {function}"))

    def test_the_rust_snippet_creates_the_tables(self):
        # It is linked with the workspace's build, which saves compiling the dependencies again.
        project = Project("rust", "git", self.addCleanup)
        (project.folder / "migrate.rs").write_text(marked("migrate-function-rust"))
        library = max(TARGET.glob("debug/deps/liblambda_inbox_functions-*.rlib"), key=lambda path: path.stat().st_mtime)
        libraries = f"-L 'dependency={library.parent}' --extern 'lambda_inbox_functions={library}'"
        project.run(f"rustc --edition 2024 -C strip=symbols {libraries} -o bootstrap migrate.rs")
        with zipfile.ZipFile(project.folder / "migrate.zip", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
            archive.write(project.folder / "bootstrap", "bootstrap")
        aws("lambda").create_function(
            FunctionName=project.name,
            Runtime="provided.al2023",
            Handler="bootstrap",
            Timeout=300,
            Role="arn:aws:iam::000000000000:role/migrate",
            Code={"ZipFile": (project.folder / "migrate.zip").read_bytes()},
            Environment={"Variables": {"DATABASE_URL": project.database.url}},
        )
        self.invoke(project.name, {})
        self.assertEqual(project.database.query("TABLE lambda_inbox.inbox"), [])
