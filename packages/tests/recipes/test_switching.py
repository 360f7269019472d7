"""The roads of docs/recipes/switching.md. A repeat has a new MessageId, as if the producer had sent it again."""

import uuid
from concurrent.futures import ThreadPoolExecutor

from recipes.case import Case, body, payments
from support import emulator, record
from support.commands import command

NAMES = [f"p-{number}" for number in range(10)]


class Switching:
    def old_function(self, *names):
        self.sql("CREATE TABLE IF NOT EXISTS processed_messages (id text PRIMARY KEY)")
        for name in names:
            with self.database.connection.transaction():
                if self.sql("INSERT INTO processed_messages VALUES (%s) ON CONFLICT DO NOTHING", [name]).rowcount:
                    self.sql("INSERT INTO payment VALUES (%s, 1)", [name])

    def test_with_the_old_check_inside_both_versions_run_at_once(self):
        new = self.start()
        self.old_function("old", "only old")
        self.succeeds(new, "from_table.handler", payments("old", "new"))
        with ThreadPoolExecutor() as threads:
            old = threads.submit(self.old_function, *reversed(NAMES))
            self.succeeds(new, "from_table.handler", payments(*NAMES))
            old.result()
        self.old_function("new")

        self.run_file("copy_ids.sql")
        self.succeeds(new, "payments.handler", payments("old", "only old", "new", *NAMES))
        self.assert_paid("old", "only old", "new", *NAMES)

    def test_copied_ids_are_duplicates_in_both_directions(self):
        self.old_function("old")
        self.run_file("copy_ids.sql")
        self.old_function("not copied")
        self.succeeds(self.start(), "payments.handler", payments("old", "new", "not copied"))
        self.run_file("copy_ids_back.sql")
        self.old_function("old", "new")
        self.assert_paid("old", "new", "not copied", "not copied")

    def test_a_copied_uuid_may_be_in_upper_case(self):
        self.old_function(id := "0B7C5D1E-8A42-4F63-9D10-3E5F7A9B2C4D")
        self.run_file("copy_ids.sql")
        self.succeeds(self.start(), "payments.handler", payments(id))
        self.assert_paid(id)

    def with_powertools(self, count):
        self.table = uuid.uuid4().hex
        emulator.client("dynamodb").create_table(
            TableName=self.table,
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        return [self.start(**emulator.variables(), IDEMPOTENCY_TABLE=self.table, AWS_LAMBDA_FUNCTION_NAME="pay") for _ in range(count)]

    def test_with_powertools_around_the_inbox_nothing_is_lost_or_doubled(self):
        old, new = self.with_powertools(2)
        self.succeeds(old, "from_powertools.old", payments("old"))
        late = record(body("late", account=2))
        self.assertEqual(self.deliver(new, "from_powertools.handler", [late, *payments("old", "new")]), [late])
        self.sql("INSERT INTO account VALUES (2, 0)")
        self.succeeds(new, "from_powertools.handler", [late])
        self.assert_paid("old", "new", "late")

        # Both versions run at once. A message that the other one is working on is retried.
        with ThreadPoolExecutor() as threads:
            versions = [(old, "from_powertools.old"), (new, "from_powertools.handler")]
            retried = list(threads.map(lambda it: self.deliver(*it, payments("old", *NAMES)), versions))
        # This is the way back.
        self.succeeds(old, "from_powertools.old", [*retried[0], *retried[1], *payments("new", "late")])
        # The wrapper goes, and comes back.
        self.succeeds(new, "payments.handler", [late, *payments("new", "last")])
        self.succeeds(new, "from_powertools.handler", payments("last"))
        self.assert_paid("old", "new", "late", "last", *NAMES)

    def test_powertools_inside_loses_a_message_with_a_warning_and_it_can_be_repaired(self):
        [function] = self.with_powertools(1)
        lost = record(body("lost", account=2))
        self.assertEqual(self.deliver(function, "from_powertools.inside", [*payments("good"), lost]), [lost])
        self.assertNotIn("a retry has written nothing", function.logged())
        self.sql("INSERT INTO account VALUES (2, 0)")
        lost["attributes"]["ApproximateReceiveCount"] = "2"
        self.succeeds(function, "from_powertools.inside", [lost])
        self.assert_paid("good")
        [warning] = [line for line in function.logged().splitlines() if "a retry has written nothing" in line]
        self.assertIn(self.wrapper, warning)
        self.assertIn(lost["messageId"], warning)

        self.assertEqual(self.run_file("lost_payments.sql").fetchall(), [("lost",)])
        command("pg", "migrate", DATABASE_URL=self.database.url)
        forgot = command("inboxctl", "forget", "--consumer", "payments", "lost", "--yes", DATABASE_URL=self.database.url)
        self.assertEqual(forgot.returncode, 0, forgot.stderr)
        self.succeeds(function, "from_powertools.handler", [lost])
        self.assert_paid("good")
        for item in emulator.client("dynamodb").scan(TableName=self.table)["Items"]:
            emulator.client("dynamodb").delete_item(TableName=self.table, Key={"id": item["id"]})
        self.succeeds(function, "from_powertools.handler", [lost, *payments("good")])
        self.assert_paid("good", "lost")


class Node(Switching, Case):
    language, wrapper = "node", "makeIdempotent"


class Python(Switching, Case):
    wrapper = "@idempotent_function"
