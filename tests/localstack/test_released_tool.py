"""Runs the programs in released/ that need the LocalStack tool. CI chooses tests by the words Quick and Tool in their names."""

import sys

from project import ROOT

sys.path.append(str(ROOT / "released/0.1.7/packages/localstack"))
sys.path.append(str(ROOT / "released/0.1.8/packages/localstack"))
import test_bakery_stack
import test_ferry_stack


class QuickOptionsOfReleasedTool(test_bakery_stack.Options):
    pass


class StackOfReleasedTool(test_bakery_stack.Stack):
    pass


class QuickTemplateAndRegionOfReleasedTool(test_ferry_stack.Options):
    pass


class TwoStacksOfReleasedTool(test_ferry_stack.Stack):
    pass
