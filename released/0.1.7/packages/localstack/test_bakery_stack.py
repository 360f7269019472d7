"""The options of release 0.1.7's lambda-inbox-localstack and inbox-stack. If a test fails, fix the product: see released/README.md.

It runs on the Python of the tool's virtual environment.
"""

import os
import shutil
import socket
import subprocess
import sys
import sysconfig
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
LIBRARIES = os.pathsep.join([str(HERE.parents[3] / "packages/python"), sysconfig.get_path("platlib")])
CODE = ["--code", "dist=build/echo", "--code", "tools=build"]
PLACEHOLDERS = "{url} {host} {port} {dbname} {secret} {topic} {username} {password}"
PARAMETERS = ["--parameter", f"Libraries={LIBRARIES}", "--parameter", f"Login={PLACEHOLDERS}"]


class WithProject(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "build/echo").mkdir(parents=True)
        shutil.copy(HERE / "test_data/oven.py", self.folder / "build/echo")
        shutil.copy(HERE / "test_data/stack.yaml", self.folder)

    def tool(self, *arguments, code, **variables):
        variables |= {"PATH": os.pathsep.join([sysconfig.get_path("scripts"), os.environ["PATH"]]), "AWS_EC2_METADATA_DISABLED": "true"}
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        ended = subprocess.run(["lambda-inbox-localstack", *arguments], cwd=self.folder, env=os.environ | variables, check=False, **streams)
        self.assertEqual(ended.returncode, code, ended.stdout)
        return ended.stdout


class Options(WithProject):
    """These tests don't start LocalStack."""

    def test_the_version(self):
        self.assertRegex(self.tool("--version", code=0), r"lambda-inbox-localstack \d+\.\d+")

    def test_the_default_template_is_read_and_a_missing_parameter_exits_with_3(self):
        (self.folder / "stack.yaml").rename(self.folder / "template.yaml")
        self.assertIn("Login", self.tool(*CODE, "--parameter", "Libraries=none", "true", code=3))

    def test_an_unknown_parameter_exits_with_3(self):
        self.assertIn("Flour", self.tool("--template", "stack.yaml", *CODE, *PARAMETERS, "--parameter", "Flour=rye", "--", "true", code=3))


class Stack(WithProject):
    def test_a_command_runs_against_the_stack_and_gives_its_exit_code(self):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = str(free.getsockname()[1])
        command = [sys.executable, HERE / "test_data/on_the_stack.py", "--verbose"]
        self.tool("--template", "stack.yaml", *CODE, *PARAMETERS, *command, code=7, LOCALSTACK_PORT=port, AWS_PROFILE="bakery")
