"""Runs the *.test.js files of this folder against a database. For example, `-k test_join_commits` runs join-commits.test.js."""

import os
from pathlib import Path
from unittest import mock

from run import is_left_to_core
from support import forms

RUN_BY_NPM_TEST = {"conformance", "errors", "handlers", "time"}
RUN_BY_ANOTHER_TEST = {"middleware", "reading", "testing", "tracers"}


class Node(forms.InNode):
    def test_tracers(self):
        for tracer in "opentelemetry", "xray", "sentry", "datadog":
            with self.subTest(tracer), mock.patch.dict(os.environ, TRACER=tracer):
                self.passes("tracers.test.js")


for file in Path(__file__).parent.glob("*.test.js"):
    name = file.name.removesuffix(".test.js")
    if name not in RUN_BY_NPM_TEST | RUN_BY_ANOTHER_TEST and not is_left_to_core(file, "COMPLETE"):
        setattr(Node, f"test_{name.replace('-', '_')}", lambda self, file=file: self.passes(file.name))
