"""The Node package as npm installs it: imported, required, and bundled by esbuild."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from support import MODULES, ROOT, Database

# It migrates, and books a message twice through both forms.
FUNCTION = """
import { createInbox, exactlyOnce } from 'lambda-inbox';
import { migrate } from 'lambda-inbox/migrate';
import { deliverTwice, sqsEvent } from 'lambda-inbox/testing';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const inbox = createInbox('create-inbox', pool, { key: '/id', logger: { debug() {}, info() {}, warn() {}, error() {} } });
const withCreateInbox = inbox.handler(async (message, tx) => {
  await inbox.publish(tx, 'arn:aws:sqs:us-east-1:123456789012:next', await inbox.once('charge', message.body, () => 'charge-1'));
});
const withExactlyOnce = exactlyOnce('exactly-once', (sql) => pool.query(sql), (record, claim) => claim.nothing());

migrate().then(async ({ before }) => {
  const results = [...(await deliverTwice(withCreateInbox, sqsEvent({ id: 1 }))), ...(await deliverTwice(withExactlyOnce, sqsEvent('')))];
  console.log(before, ...results.map(({ outcome }) => outcome));
  await pool.end();
});
"""

OPERATIONS = """
import { migrateHandler, pruneHandler } from 'lambda-inbox/functions';

const prune = pruneHandler({ consumers: ['payments'], retention: '28d', sourceRetention: '18d' });
migrateHandler({ sql: 'SELECT 1; SELECT FROM lambda_inbox.inbox' })({}).then(async ({ roles }) => {
  console.log(...roles, (await prune({})).finished);
});
"""

# Prints the names that each way of loading finds.
LOADS = """
import { createRequire } from 'node:module';
const require = createRequire(import.meta.url);
const names = {};
for (const path of ['', '/connect', '/dynamodb', '/functions', '/migrate', '/testing']) {
  const imported = await import(`lambda-inbox${path}`);
  names[path] = Object.keys(require(`lambda-inbox${path}`)).filter((name) => !imported[name]);
}
require.resolve('lambda-inbox/package.json');
console.log(JSON.stringify(names));
"""


def install(source, project):
    """Puts there what npm would pack."""
    listed = subprocess.check_output(["npm", "pack", "--dry-run", "--json", "--offline"], cwd=source)
    for file in json.loads(listed)[0]["files"]:
        copy = project / "node_modules/lambda-inbox" / file["path"]
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source / file["path"], copy)


class Bundles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        install(ROOT / "packages/node", cls.folder / "packed")
        install(ROOT, cls.folder / "from-git")

    def run_in(self, folder, *arguments, **variables):
        variables |= {"PATH": os.environ["PATH"]}
        ran = subprocess.run(arguments, cwd=self.folder / folder, env=variables, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((ran.returncode, ran.stderr), (0, ""))
        return ran.stdout

    def test_es_modules_import_each_name_that_commonjs_gets(self):
        for folder in "packed", "from-git":
            with self.subTest(folder):
                (self.folder / folder / "loads.mjs").write_text(LOADS)
                lacking = json.loads(self.run_in(folder, "node", "loads.mjs"))
                self.assertEqual(lacking, {path: [] for path in ("", "/connect", "/dynamodb", "/functions", "/migrate", "/testing")})

    def test_a_bundle_needs_no_banner_and_no_aws_sdk(self):
        (self.folder / "packed/function.js").write_text(FUNCTION)
        (self.folder / "packed/node_modules/pg").symlink_to(Path(MODULES, "pg"))
        # pg itself needs a banner in the ES format, so there it stays outside of the bundle.
        for format, name, options in ("cjs", "index.cjs", []), ("esm", "index.mjs", ["--external:pg"]):
            with self.subTest(format):
                deployed = self.folder / format
                options += ["--bundle", "--minify", "--platform=node", "--log-level=warning", f"--format={format}"]
                self.run_in("packed", f"{MODULES}/.bin/esbuild", "function.js", *options, f"--outfile={deployed / name}")
                self.assertFalse("TransactItems" in (deployed / name).read_text(), "the bundle has the inbox on DynamoDB")
                if format == "esm":
                    (deployed / "node_modules").mkdir()
                    (deployed / "node_modules/pg").symlink_to(Path(MODULES, "pg"))
                database = Database()
                self.addCleanup(database.drop)
                database.connection.execute("DROP SCHEMA lambda_inbox CASCADE")
                self.assertEqual(self.run_in(format, "node", name, DATABASE_URL=database.url), "0 processed duplicate ignored ignored\n")

    def test_the_handlers_work_in_a_bundle_with_either_driver(self):
        database = Database()
        self.addCleanup(database.drop)
        role = database.one("SELECT current_user")
        for driver, format, name in ("pg", "cjs", "index.cjs"), ("postgres", "esm", "index.mjs"):
            with self.subTest(driver):
                shutil.copytree(self.folder / "packed/node_modules/lambda-inbox", self.folder / driver / "node_modules/lambda-inbox")
                (self.folder / driver / "node_modules" / driver).symlink_to(Path(MODULES, driver))
                (self.folder / driver / "operations.js").write_text(OPERATIONS)
                options = ["--bundle", "--minify", "--platform=node", "--log-level=warning", f"--format={format}"]
                self.run_in(driver, f"{MODULES}/.bin/esbuild", "operations.js", *options, f"--outfile={self.folder / name}")
                printed = self.run_in(".", "node", name, DATABASE_URL=database.url, LAMBDA_INBOX_CONSUMER_ROLES=role)
                self.assertEqual(printed.splitlines()[-1], f"{role} true")
