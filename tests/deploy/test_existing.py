"""An existing project that gets the inbox from the command `add` and its printed lines."""

import json
import os
import re
import subprocess
import sys
import zipfile

from harness import ROOT, Case, aws, outputs_of
from project import IS_ARM, TARGET, Project, repository

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

ARCHITECTURE = "arm64" if IS_ARM else "x86_64"
PYTHON_HANDLER = """
import os

from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("orders", connect, key="/id")

@inbox.handler
def handler(message, tx):
    tx.execute("INSERT INTO payment VALUES (%(id)s, %(account)s, %(amount)s)", message.body)
    inbox.publish(tx, os.environ["RECEIPTS"], message.body["id"])
"""
NODE_HANDLER = """
import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import pg from 'pg';

const inbox = createInbox('orders', new pg.Pool(databaseConfig()), { key: '/id' });

export const handler = inbox.handler(async ({ body }, tx) => {
  await tx.query('INSERT INTO payment VALUES ($1, $2, $3)', [body.id, body.account, body.amount]);
});
"""
RUST_HANDLER = """
use lambda_inbox::outbox::{Outgoing, publish};
use lambda_inbox::sqlx::{self, PgConnection};
use lambda_inbox::{HandlerError, Inbox, Message, key::JsonPointer, lambda_runtime};

async fn save(message: &Message<serde_json::Value>, tx: &mut PgConnection) -> Result<(), HandlerError> {
    let (body, insert) = (&message.body, sqlx::query("INSERT INTO payment VALUES ($1, $2, $3)"));
    insert.bind(body["id"].as_str()).bind(body["account"].as_str()).bind(body["amount"].as_i64()).execute(&mut *tx).await?;
    publish(tx, Outgoing::text(std::env::var("RECEIPTS")?, body["id"].as_str().unwrap())).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), lambda_runtime::Error> {
    let inbox = Inbox::builder_from_env("orders")?.key(JsonPointer::new("/id")).build()?;
    lambda_inbox::run(inbox.handler(save)).await
}
"""
RUST_MANIFEST = """
[package]
name = "orders"
edition = "2024"

[[bin]]
name = "orders"
path = "main.rs"

[dependencies]
lambda-inbox = { git = "URL", features = ["aws", "sns"] }
serde_json = "1"
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
"""


def with_our_url(line: str) -> str:
    return line.replace("URL", repository())


class Existing(Case):
    def build(self, language: str, runtime: str, sources: dict[str, str], operate: str = "") -> Project:
        project = Project(language, "git", self.addCleanup)
        project.database.query("CREATE TABLE payment (id text, account text, amount bigint)")
        (project.folder / "src").mkdir()
        for name, text in sources.items():
            (project.folder / "src" / name).write_text(text)
        template = project.folder / "template.yaml"
        function = f"{runtime}\n    Architectures: [{ARCHITECTURE}]"
        template.write_text((ROOT / "tests/template/existing/template.yaml").read_text().replace("RUNTIME", function))
        if language == "typescript":
            # MiniStack's stub of the AWS SDK for Node can't send the outbox, so only tests/localstack publishes from Node.
            template.write_text(template.read_text().replace("!Ref ReceiptsQueue", "none", 1))
        if language == "rust":
            metadata = "    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: orders } }"
            template.write_text(template.read_text().replace("  Orders:\n", f"  Orders:\n{metadata}\n"))
            project.add_to_path(TARGET / "tools/sam/bin/cargo-lambda")
            project.variables |= {"CARGO_TARGET_DIR": str(TARGET / "deploy-rust"), "SAM_BUILD_MODE": "debug"}

        for tool in "aws", "sam":
            subprocess.run([ROOT / "scripts/tool", tool, "--version"], check=True, stdout=subprocess.DEVNULL)
            project.add_to_path(TARGET / "tools" / tool / "bin" / tool)
        ids = "--function Orders --queue OrdersQueue --timeout 45"
        options = {"rust": "", "typescript": ids, "python": f"{ids} --publish-to ReceiptsQueue"}[language]
        printed = project.add(f"orders {options}").replace("YOUR_SQS_EVENT", "Messages").replace("OrdersQueueDeadLetters", "OrdersDlq")
        if operate:
            project.run(f"strip -o inbox/operate/bootstrap '{TARGET}/debug/lambda-inbox-operate'")
        port = project.database.port
        printed += f"""
Resources:
  Orders: {{ Properties: {{ Environment: {{ Variables: {{ LAMBDA_INBOX_DB_PORT: "{port}" }} }} }} }}
  LambdaInbox: {{ Properties: {{ Parameters: {{ DatabasePort: "{port}", Architecture: {ARCHITECTURE}, {operate} }} }} }}
"""
        add_lines = [ROOT / "scripts/tool", "sam-python", ROOT / "tests/template/printed_lines.py", template]
        subprocess.run(add_lines, input=printed, text=True, check=True)
        *check_and_build, self.deploy_command = re.findall(r"(?m)^  ((?:sam|inboxctl) .*)", printed)
        project.run("\n".join(check_and_build), PATH=f"{project.variables['PATH']}{os.pathsep}{project.inboxctl.parent}")
        return project

    def deploy_and_verify(self, project: Project) -> dict[str, str]:
        """Returns the stack's outputs, with the names that `inboxctl env` finds."""
        database = project.database
        parameters = {"Host": database.host, "Name": database.name, "SecretArn": database.secret_arn}
        overrides = " ".join(f"InboxDatabase{name}={value}" for name, value in parameters.items())
        answers = f"--stack-name {project.name} --resolve-s3 --parameter-overrides {overrides} InboxAlarmTopicArn=none"
        project.run(self.deploy_command.replace("--guided", answers), SAM_CLI_POLL_DELAY="0.3")
        outputs = outputs_of(project.name) | json.loads(project.run(f"'{project.inboxctl}' env --stack {project.name} --json"))
        queue = aws("sqs").get_queue_attributes(QueueUrl=outputs["OrdersUrl"], AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.assertEqual(outputs["ConsumerName"], "orders")
        self.assertEqual(outputs["QueueUrl"].split("/")[-2:], queue.split(":")[-2:])
        self.assert_books_once(project, queue)

        def receipts():
            return (
                aws("sqs").receive_message(QueueUrl=outputs["ReceiptsUrl"], MaxNumberOfMessages=10, VisibilityTimeout=0).get("Messages", [])
            )

        if project.language != "typescript":
            self.wait_for(
                outputs["ConsumerFunctionName"], "Both receipts", lambda: sorted(it["Body"] for it in receipts()) == ["p-1", "p-2"]
            )
        self.assert_is_verified(project, outputs["VerifyCommand"])
        return outputs

    def test_python_without_the_operate_function(self):
        sources = {"app.py": PYTHON_HANDLER, "requirements.txt": f"{with_our_url(marked('dependency-python'))}\npsycopg[binary]\n"}
        project = self.build("python", "python{}.{}".format(*sys.version_info), sources)
        self.assertIsNone(self.deploy_and_verify(project)["OperateFunctionName"])

    def test_node_with_the_operate_function(self):
        manifest = f'{{"name": "orders", "version": "1.0.0", "dependencies": {{{with_our_url(marked("dependency-node"))}, "pg": "^8"}}}}'
        sources = {"app.mjs": NODE_HANDLER, "package.json": manifest, ".npmrc": "allow-git=all"}
        project = self.build("typescript", "nodejs24.x", sources, operate=f"Operate: {ARCHITECTURE}")
        function = self.deploy_and_verify(project)["OperateFunctionName"]
        self.assertEqual(aws("lambda").get_function_configuration(FunctionName=function)["Architectures"], [ARCHITECTURE])
        self.assertIn("orders", project.run(f"'{project.inboxctl}' explain p-1 --stack {project.name}"))

    def test_rust_with_a_build_method(self):
        project = self.build("rust", "provided.al2023", {"main.rs": RUST_HANDLER, "Cargo.toml": with_our_url(RUST_MANIFEST)})
        function = self.deploy_and_verify(project)["OperateFunctionName"]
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
