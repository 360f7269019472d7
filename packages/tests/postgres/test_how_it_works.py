"""The SQL that explains how the inbox works does what the manual says, on the real tables."""

import unittest

import psycopg
from support import Database
from support.manual import marked

CLAIM, COMMIT, PRUNE = marked("how-claim"), marked("how-commit"), marked("how-prune")


class HowItWorks(unittest.TestCase):
    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.sql = self.database.connection.execute

    def claim(self):
        """Returns the transaction's id, or None for a duplicate."""
        cursor = self.sql(CLAIM)
        cursor.nextset()
        return (cursor.fetchone() or [None])[0]

    def commit(self, transaction):
        self.sql(COMMIT.replace("1234", transaction))

    def keys(self):
        self.sql("ROLLBACK")
        return self.database.one("SELECT count(*) FROM lambda_inbox.inbox")

    def test_a_committed_key_makes_a_duplicate_until_it_is_old_enough_to_be_pruned(self):
        self.commit(self.claim())
        self.assertIsNone(self.claim())
        for days, keys in (28, 1), (29, 0):
            self.sql("ROLLBACK")
            self.sql(f"UPDATE lambda_inbox.inbox SET processed_at = now() - interval '{days} days'")
            self.sql(PRUNE)
            self.assertEqual(self.keys(), keys)

    def test_the_trigger_rejects_the_handlers_own_commit(self):
        self.claim()
        self.assertRaises(psycopg.errors.InvalidTransactionTermination, self.sql, "COMMIT")
        self.assertEqual(self.keys(), 0)

    def test_the_check_rejects_another_transaction(self):
        transaction = self.claim()
        self.sql("ROLLBACK; BEGIN")
        self.assertRaises(psycopg.errors.DivisionByZero, self.commit, transaction)

    def test_the_check_rejects_an_aborted_transaction(self):
        transaction = self.claim()
        self.assertRaises(psycopg.errors.UndefinedTable, self.sql, "TABLE missing")
        self.assertRaises(psycopg.errors.InFailedSqlTransaction, self.commit, transaction)
        self.assertEqual(self.keys(), 0)
