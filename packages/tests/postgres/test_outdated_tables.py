"""On tables that are older than the code needs, every form fails as an outage and stores nothing."""

from support import MIGRATION, ROOT, Database
from support.create_inbox import SideBySide, for_each, message, with_tables
from support.events import kinesis

VERSION_28 = (ROOT / "crates/lambda-inbox/tests/formats/28.sql").read_text(encoding="utf-8")
ROWS = "SELECT ARRAY[(SELECT count(*) FROM effect), (SELECT count(*) FROM lambda_inbox.inbox), count(*)] FROM lambda_inbox.inbox_parked"


class OutdatedTables(SideBySide):
    @for_each
    def test_every_invocation_fails_until_they_are_migrated_and_then_the_same_process_works(self, function):
        database = with_tables(Database(scripts=[VERSION_28]))
        self.addCleanup(database.drop)
        function = self.start(function, database, AWS_LAMBDA_FUNCTION_NAME="payments")
        forms = "createInbox", "bulk", "exactlyOnce"
        cases = [(form, event) for form in forms for event in ({"Records": [message()]}, kinesis((form, "a", "{}")))]
        before = database.one(ROWS)
        for form, event in cases:
            self.assertRegex(function.invoke(event, form=form).get("error", ""), r"older than schema version \d+.*lambda.inbox migrate")
        self.assertEqual(database.one(ROWS), before)
        self.assertEqual(len(function.lines("lambda_inbox.inbox.outages")), len(cases))

        # The stored records of the dump would run too.
        function.sql("DELETE FROM lambda_inbox.inbox_parked")
        database.connection.execute(MIGRATION)
        for form, event in cases:
            self.assertEqual(function.invoke(event, form=form), {"batchItemFailures": []}, function.logged())
        self.assertEqual(database.one("SELECT count(*) FROM effect"), len(cases))
