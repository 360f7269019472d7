"""Handlers and setups that only Node's clients allow."""

import os
from unittest import mock

from support import forms
from support.clients import representative


class Node(forms.InNode):
    def test_the_transaction(self):
        self.passes("transaction.test.js")

    def test_lending(self):
        self.passes("lending.test.js")

    def test_prisma_and_kysely(self):
        self.passes("prisma-and-kysely.test.js")

    def test_hooks(self):
        self.passes("hooks.test.js")

    def test_versions(self):
        self.passes("versions.test.js")

    def test_patches(self):
        self.passes("patches.test.js")

    def test_joining(self):
        self.passes("join.test.js")

    def test_leftover_work_of_joined_handlers(self):
        self.passes("join-leftovers.test.js")

    def test_commits_of_joined_code(self):
        self.passes("join-commits.test.js")

    def test_joining_with_special_setups(self):
        self.passes("join-clients.test.js")

    def test_warnings_and_strict(self):
        self.passes("strict.test.js")

    def test_work_that_runs_at_once(self):
        self.passes("at-once.test.js")

    def test_tracers(self):
        for tracer in representative("Node's tests of tracers", ["opentelemetry"], ["xray", "sentry", "datadog"]):
            with self.subTest(tracer), mock.patch.dict(os.environ, TRACER=tracer):
                self.passes("tracers.test.js")
