"""scripts/dev/time-limit, which keeps a hanging download from using up a CI run."""

import subprocess
import sys
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/dev/time-limit"


@unittest.skipUnless(sys.platform == "linux", "the script needs Linux")
class TimeLimit(unittest.TestCase):
    def test_a_command_that_ends_keeps_its_output_and_exit_code(self):
        for code in 0, 3:
            ran = subprocess.run([SCRIPT, "10m", "sh", "-c", f"echo done; exit {code}"], capture_output=True, text=True, check=False)
            self.assertEqual((ran.returncode, ran.stdout, ran.stderr), (code, "done\n", ""))

    def test_a_command_that_hangs_is_listed_and_stopped_with_its_children(self):
        # A surviving child would keep the pipes open, and `run` would time out.
        command = [SCRIPT, "2s", "sh", "-c", "trap '' TERM; sleep 300 & wait"]
        ran = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
        self.assertEqual(ran.returncode, 124)
        self.assertIn("sleep 300", ran.stderr)
