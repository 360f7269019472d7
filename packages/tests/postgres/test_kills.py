"""Consumers that are killed at any moment, with the drivers that the other clients build on."""

import os
import random
import threading
import unittest

from support import Consumer, Database, record

MESSAGES = int(os.environ.get("MESSAGES", "5000"))


class Kills(unittest.TestCase):
    def check(self, language, client):
        database = Database()
        self.addCleanup(database.drop)
        waiting = {message["messageId"]: message for message in (record() for _ in range(MESSAGES))}
        done, kills = [], 0
        while waiting:
            consumer = Consumer(language, client, database.url)
            killer = None
            while waiting:
                # SQS delivers some messages again although they were deleted.
                batch = random.sample(list(waiting.values()), min(len(waiting), 9)) + random.sample(done, min(len(done), 1))
                failed = consumer.deliver(batch)
                if failed is None:
                    kills += 1
                    break
                for message in batch:
                    if message["messageId"] not in failed and waiting.pop(message["messageId"], None):
                        done.append(message)
                if killer is None:
                    # It runs now. In the next moments it is killed.
                    killer = threading.Timer(random.uniform(0, 0.3), consumer.process.kill)
                    killer.start()
            if killer:
                killer.cancel()
            consumer.stop()
        print(f"{client}: {MESSAGES} messages, {kills} kills")
        self.assertEqual(database.one("SELECT balance FROM account"), MESSAGES)
        self.assertEqual(database.one("SELECT count(*) FROM lambda_inbox.inbox"), MESSAGES)

    def test_node_postgres_loses_and_doubles_nothing(self):
        self.check("node", "pg")

    def test_postgres_js_loses_and_doubles_nothing(self):
        self.check("node", "postgres")

    def test_psycopg_loses_and_doubles_nothing(self):
        self.check("python", "psycopg")

    def test_psycopg2_loses_and_doubles_nothing(self):
        self.check("python", "psycopg2")

    def test_asyncpg_loses_and_doubles_nothing(self):
        self.check("python", "asyncpg")
