"""How messages share an invocation if many of them hang."""

import unittest

from support import Consumer, Database, record


class Turns(unittest.TestCase):
    def test_messages_that_hang_and_come_back_together_make_no_other_a_dead_letter(self):
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("INSERT INTO account VALUES (2, 0)")
        database.connection.execute("BEGIN; SELECT FROM account WHERE id = 2 FOR UPDATE")
        for language, client, body in ("node", "pg", "hangs without a connection"), ("python", "psycopg2", "locked"):
            with self.subTest(language):
                consumer = Consumer(language, client, database.url)
                self.addCleanup(consumer.stop)
                self.assertEqual(consumer.deliver([record()]), [], consumer.logged())
                hanging = [record(body, receives=3) for _ in range(20)]
                good = [record("nothing", receives=3) for _ in range(100)]
                for _ in range(3):
                    # A third receive runs backwards, so the messages that hang start first.
                    failed = consumer.deliver(good + hanging, seconds=5, still_clock=True)
                    self.assertLessEqual({message["messageId"] for message in hanging}, set(failed))
                    good = [message for message in good if message["messageId"] in failed]
                    if not good:
                        break
                self.assertEqual(len(good), 0)
