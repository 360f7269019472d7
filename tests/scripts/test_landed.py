"""scripts/dev/check-landed, in a folder that has no git history."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Landed(unittest.TestCase):
    def check(self, root: pathlib.Path, complaint: str, *arguments: str) -> None:
        result = subprocess.run([root / "scripts/dev/check-landed", *arguments], capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 1 if complaint else 0, result.stderr)
        self.assertIn(complaint, result.stderr)

    def test_a_migration_must_be_recorded_and_then_can_neither_change_nor_go(self) -> None:
        name = "crates/lambda-inbox-store/migrations/0001_first.sql"
        with tempfile.TemporaryDirectory() as folder:
            root, file = pathlib.Path(folder), pathlib.Path(folder, name)
            for path in (root / "scripts/dev", file.parent):
                path.mkdir(parents=True)
            shutil.copy(ROOT / "scripts/dev/check-landed", root / "scripts/dev")
            (root / "scripts/dev/migrations.sha256").touch()

            file.write_text("first")
            self.check(root, f"{name} is new")
            self.check(root, "", "--add")
            self.check(root, "")
            file.write_text("second")
            self.check(root, f"{name} has changed", "--add")
            self.check(root, f"{name} has changed")
            file.unlink()
            self.check(root, f"{name} is gone")


if __name__ == "__main__":
    unittest.main()
