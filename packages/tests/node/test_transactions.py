"""Handlers and setups that only Node's clients allow."""

import os
from unittest import mock

from support import forms


class Node(forms.InNode):
    def test_the_transaction(self):
        self.passes("transaction.test.js")

    def test_lending(self):
        self.passes("lending.test.js")

    def test_tracers(self):
        for tracer in "xray", "opentelemetry", "sentry", "datadog":
            with self.subTest(tracer), mock.patch.dict(os.environ, TRACER=tracer):
                self.passes("tracers.test.js")
