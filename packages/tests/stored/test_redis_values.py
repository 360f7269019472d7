"""Earlier releases have stored these values on Redis, so never change them."""

from support import record
from support.redis_mailer import NODE, PYTHON, WithRedis

VALUES = {
    "from-a-package": "done:",
    "from-rust": "done:01a9f74d1ec36ebdeb2da3f6e5868090cd2a2d20b3dcca7b62f60304b1d3d9ef42",
    "running": "claim:5b0c1f6e",
}
IDEMPOTENCY_KEY = "fe4320e0-83d4-55d9-87d3-9c5b84689c9b"


class RedisValues(WithRedis):
    def test_stored_values_keep_their_meaning_and_a_message_its_idempotency_key(self):
        for package in NODE, PYTHON:
            with self.subTest(package):
                self.redis.flushall()
                for id, value in VALUES.items():
                    self.redis.set(f"lambda-inbox|mail|sqs|{id}", value, ex=600)
                mailer = self.start(package, mismatch="report")
                self.assertEqual(mailer.deliver([record("tea") | {"messageId": id} for id in [*VALUES, "m-1"]]), ["running"])
                self.assertEqual(mailer.outcomes(), ["duplicate", "duplicate", "busy", "processed"])
                self.assertEqual(mailer.idempotency_keys(), [["m-1", IDEMPOTENCY_KEY]])
