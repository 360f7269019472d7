"""Handlers and setups that only Node's clients allow."""

from support import forms


class Node(forms.InNode):
    def test_the_transaction(self):
        self.passes("transaction.test.js")
