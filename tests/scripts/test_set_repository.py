"""scripts/dev/set-repository, in a copy of the working tree."""

import json
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
URL = "https://example.com/team/inbox"
PACKAGES = ("packages/node", "packages/python", "crates/inboxctl/npm")


class SetRepository(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        names = subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).splitlines()
        self.names = [name for name in names if (ROOT / name).is_file()]
        for name in self.names:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)

    def set_repository(self, url: str) -> int:
        return subprocess.run([self.root / "scripts/dev/set-repository", url], capture_output=True, check=False).returncode

    def contents(self) -> dict[str, bytes]:
        return {name: (self.root / name).read_bytes() for name in self.names}

    def test_each_published_manifest_gets_the_url(self) -> None:
        self.assertEqual(self.set_repository(f"{URL}.git"), 0)
        metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--offline", "--format-version=1"], cwd=self.root)
        published = {crate["name"]: crate["repository"] for crate in json.loads(metadata)["packages"] if crate["publish"] != []}
        self.assertEqual(published, {crate.name: URL for crate in ROOT.glob("crates/*")})
        for folder in ".", "packages/node", "crates/inboxctl/npm":
            self.assertEqual(json.loads((self.root / folder / "package.json").read_bytes())["repository"]["url"], f"git+{URL}.git")
        for folder in "packages/python", "crates/inboxctl", "localstack/tool":
            self.assertRegex((self.root / folder / "pyproject.toml").read_text(), rf'\[project\]\n.*\nurls.Repository = "{URL}"\n')

    def test_the_readmes_link_to_pages_that_exist_and_tell_init_the_url(self) -> None:
        self.assertEqual(self.set_repository(URL), 0)
        version = subprocess.check_output([ROOT / "scripts/dev/version"], text=True).strip()
        link = re.compile(rf"\[`(\S+)`\]\({URL}/blob/HEAD/\1\)")
        for readme in *self.root.glob("crates/*/README.md"), *(self.root / folder / "README.md" for folder in PACKAGES):
            with self.subTest(readme):
                text = readme.read_text("utf-8")
                self.assertRegex(text, link)
                self.assertEqual([page for page in link.findall(text) if not (ROOT / page).is_file()], [])
                self.assertNotIn("docs/", link.sub("", text))
                self.assertEqual(text.count(" init "), text.count(f" --from {URL}#v{version}`"))

    def test_a_second_url_replaces_the_first(self) -> None:
        self.assertEqual(self.set_repository(URL), 0)
        expected = self.contents()
        self.assertEqual(self.set_repository("https://example.com/other/name"), 0)
        self.assertNotEqual(self.contents(), expected)
        self.assertEqual(self.set_repository(URL), 0)
        self.assertEqual(self.contents(), expected)

    def test_a_url_with_a_login_or_a_page_or_without_https_changes_nothing(self) -> None:
        before = self.contents()
        for url in "https://user:token@example.com/team/inbox", "git@example.com:team/inbox.git", "https://example.com", f"{URL}/tree/main":
            self.assertEqual(self.set_repository(url), 1, url)
        self.assertEqual(self.contents(), before)
