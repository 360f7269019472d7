"""The base class of tests that run the package in their own process. It needs only psycopg."""

import sys
import unittest

import psycopg
from support import ROOT, Database

sys.path.insert(0, str(ROOT / "packages/python"))


class WithDatabase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)
        cls.database.connection.execute("CREATE TABLE effect (id text PRIMARY KEY, amount int)")

    def connecting(self):
        def connect():
            connection = psycopg.connect(self.database.url)
            self.addCleanup(connection.close)
            return connection

        return connect
