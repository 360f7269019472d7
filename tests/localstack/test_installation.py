"""The tool installs the same packages at any time, and works with them on each Python."""

import subprocess
from importlib.metadata import distributions, requires

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from project import ROOT
from test_existing import SEND, TOOL, Case, template


class QuickToolInstallation(Case):
    def test_each_installed_package_has_an_exact_version(self):
        pinned = {f"{canonicalize_name(needed.name)}{needed.specifier}" for needed in map(Requirement, requires(TOOL))}
        installed = {f"{canonicalize_name(it.name)}=={it.version}" for it in distributions() if it.name not in (TOOL, "pip")}
        self.assertEqual(installed - pinned, set())


class ToolInstallation(Case):
    def test_the_newest_python(self):
        runtimes = subprocess.check_output([ROOT / "scripts/dev/runtimes", "newest"], text=True).strip()
        self.shell(
            f"{runtimes}/bin/python3 -m venv .venv; .venv/bin/pip install --no-compile git+file://{ROOT}#subdirectory=localstack/tool"
        )
        self.write({"template.json": template()})
        self.assertIn('"deleted"', self.shell(f".venv/bin/{TOOL} {SEND}"))
