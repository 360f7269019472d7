"""Types the commands under "Run it" in each example's README into a fresh clone of the last commit, and checks what they print."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The examples choose other features than the workspace's tests, so they must not overwrite those binaries.
BUILDS = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve() / "readmes"
VARIABLES = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "DATABASE_URL", "CARGO_TARGET_DIR"))} | {
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:9",
    "AWS_EC2_METADATA_DISABLED": "true",
    "CDK_DISABLE_CLI_TELEMETRY": "true",
    "NO_COLOR": "1",
}


class Examples(unittest.TestCase):
    def test_each_readme_runs_as_printed(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        clone = Path(folder.name)
        subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
        BUILDS.mkdir(parents=True, exist_ok=True)
        (clone / "target").symlink_to(BUILDS)
        # The folder localstack has no commands of its own. tests/localstack runs its files.
        every_example = sorted(path.name for path in (clone / "examples").iterdir() if path.is_dir() and path.name != "localstack")
        for name in os.environ.get("ONLY", "").split() or every_example:
            with self.subTest(name):
                print(f"Running {name} ...", flush=True)
                self.assert_runs(clone, clone / "examples" / name)
        self.assertEqual(subprocess.check_output(["git", "status", "--short"], cwd=clone, text=True), "")

    def assert_runs(self, clone, example):
        self.addCleanup(subprocess.run, ["../db", "stop"], cwd=example)
        commands, expected = re.search(
            r"(?s)## Run it\n.*?```bash\n(.*?)```.*?```text\n(.*?)```", (example / "README.md").read_text()
        ).groups()
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        ended = subprocess.run(["bash", "-ec", commands], cwd=clone, env=VARIABLES, check=False, **streams)
        self.assertEqual(ended.returncode, 0, ended.stdout[-5000:])
        printed = iter(ended.stdout.splitlines())
        for line in expected.splitlines():
            pattern = rf"(?<!\w){re.escape(line)}(?!\w)"
            self.assertTrue(any(re.search(pattern, text) for text in printed), f"{line} is missing:\n{ended.stdout[-5000:]}")
