"""Types the manual's commands for a CDK app into generated projects."""

import re
import sys

from project import ROOT, TARGET
from test_existing import Case

sys.path += [str(ROOT / "tests/template"), str(ROOT / "tests/manual")]

import manual_edits
from marked import marked

TABLES = marked("localstack-cdk-build") + marked("localstack-cdk-test")
USERS_CREDENTIALS = "export AWS_PROFILE=production AWS_SESSION_TOKEN=production AWS_SHARED_CREDENTIALS_FILE=production"
REFUSE_CREDENTIALS = "if (Object.values(process.env).includes('production')) throw new Error('the app sees the credentials');"
# CDK deletes the code of this bucket's custom resource when it exits.
BUCKET = "new cdk.aws_s3.Bucket(stack, 'Receipts', { autoDeleteObjects: true, removalPolicy: cdk.RemovalPolicy.DESTROY });"


class GeneratedCdk(Case):
    def assert_passes(self, language, setup="", with_manual_edits=False):
        self.use_deployed_runtimes()
        self.shell(f"node {ROOT}/packages/node/cli/main.js init shop --tool cdk --language {language.lower()} --from {ROOT}")
        self.folder /= "shop"
        self.assertIn("docs/guide/localstack.md", (self.folder / "README.md").read_text())
        if with_manual_edits:
            manual_edits.make_all(self.folder, language.lower())
        self.write({"app.ts": (self.folder / "app.ts").read_text() + REFUSE_CREDENTIALS + BUCKET})
        build, test = re.findall(rf"(?m)^\| {language}.*? \| `(.*)` \|", TABLES)
        self.assertIn("1 passed", self.shell("\n".join([USERS_CREDENTIALS, setup, build, marked("localstack-cdk-synth"), test])))
        self.assertFalse((self.folder / "cdk.context.json").exists())

    def test_typescript(self):
        self.assert_passes("TypeScript")
        self.shell("npx --no-install tsc")
        self.assertIn("cdk.out/local/STACK.template.json", self.shell("lambda-inbox-localstack --template cdk.out/local true", code=3))

    def test_typescript_with_the_message_id_and_14_days(self):
        self.assert_passes("TypeScript", with_manual_edits=True)
        self.shell("npx --no-install tsc")

    def test_a_printed_template_whose_sql_has_a_token(self):
        self.use_deployed_runtimes()
        self.shell(f"node {ROOT}/packages/node/cli/main.js init shop --tool cdk --language typescript --from {ROOT}")
        self.folder /= "shop"
        script = "readFileSync('schema.sql', 'utf8')"
        with_token = script + " + `; COMMENT ON TABLE payment IS '${queue.queueName}'`"
        query = "SELECT obj_description('payment'::regclass)"
        self.write(
            {
                "app.ts": (self.folder / "app.ts").read_text().replace(script, with_token),
                "comment.py": f"import os, psycopg\nprint(psycopg.connect(os.environ['DATABASE_URL']).execute({query!r}).fetchone())",
            }
        )
        # Without these options, CDK prints the template, and copies the code into cdk.out.
        synth = re.sub(" --quiet| --no-staging| --output cdk.out/local", "", marked("localstack-cdk-synth")).strip()
        self.shell(f"npm install && npm run build\n{synth} >template.yaml")
        output = self.shell(f"lambda-inbox-localstack sh -ec 'npx --no-install vitest run tests/; {sys.executable} comment.py'")
        self.assertRegex(output, r"(?s)1 passed.*\('local-Queue")

    def test_rust(self):
        (TARGET / "stack-rust").mkdir(exist_ok=True)
        self.assert_passes("Rust", f"unset CARGO_TARGET_DIR; ln -s {TARGET}/stack-rust target")

    def test_python(self):
        self.assert_passes("Python", "python3 -m venv .venv; . .venv/bin/activate; pip install -r src/requirements.txt pytest")
