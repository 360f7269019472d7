"""Makes the finder of tests/manual available to these tests."""

import sys

from support import ROOT

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

__all__ = ["marked"]
