"""The stories of tests/conformance/parking, in both packages."""

import json
from pathlib import Path

from support import Database
from support.events import PLAIN, WAKE_UP, WithJournal, activemq, kinesis

STORIES = json.loads((Path(__file__).parents[3] / "tests/conformance/parking/stories.json").read_bytes())

FAULTS = """
CREATE TABLE fault (pattern text, code text);
CREATE FUNCTION check_it() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF NEW.seen ->> 'messageId' ~ (SELECT pattern FROM fault) THEN RAISE 'it is broken' USING ERRCODE = (SELECT code FROM fault); END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER check_it BEFORE INSERT ON journal FOR EACH ROW EXECUTE FUNCTION check_it()
"""


def event_of(story, names):
    if story.get("source") == "activemq":
        return {"eventSource": "aws:mq", "messages": [activemq(name)["messages"][0] for name in names]}
    event = kinesis(*((name, name[0], "permanent" if "!" in name else "") for name in names))
    for record in event["Records"]:
        record["kinesis"]["approximateArrivalTimestamp"] -= 3600 * story.get("hours_old", 0)
    return event


class Stories(WithJournal):
    def take(self, step, story, consumer):
        if "deliver" in step:
            event = json.loads(json.dumps(event_of(story, step["deliver"].split())).replace("orders", step.get("from", "orders")))
            for _ in range(step.get("fails", 0)):
                self.fails(consumer, event)
            if step.get("succeeds", True):
                self.succeeds(consumer, event)
        elif "refused" in step:
            self.fails(consumer, WAKE_UP | {"source": step["wake"]}, step["refused"])
        elif "wake" in step:
            self.succeeds(consumer, WAKE_UP | {"source": step["wake"]})
        elif "break" in step or "mend" in step:
            self.sql("DELETE FROM fault")
            self.sql("INSERT INTO fault VALUES (%s, %s)", [step.get("break"), step.get("sqlstate", "P0001")])
        elif "seconds_pass" in step:
            for table, columns in ("inbox", "processed_at"), ("inbox_parked", "first_failed_at last_failed_at last_commit waited_until"):
                for column in columns.split():
                    self.sql(f"UPDATE lambda_inbox.{table} SET {column} = {column} - interval '{step['seconds_pass']} s'")
        elif "retry" in step:
            self.make_due()
        else:
            found = {"booked": " ".join(sorted(self.booked(), key=lambda name: name[0]))}
            for status, names in self.sql("SELECT status, array_agg(message_id ORDER BY message_id) FROM lambda_inbox.inbox_parked GROUP BY 1"):
                found[status] = len(names) if isinstance(step["expect"].get(status), int) else " ".join(names)
            self.assertEqual(found, step["expect"])

    def test_each_story(self):
        self.sql(FAULTS)
        consumers = {}
        for package in PLAIN:
            for story in STORIES:
                patience, overtake = str(story.get("park_after_s", 300)), str(story.get("overtake", True))
                if (kind := (package, patience, overtake)) not in consumers:
                    consumers[kind] = self.start(*package, patience=patience, overtake=overtake)
                with self.subTest(story["name"], package=package):
                    self.setUp()
                    for step in [{"mend": True}, *story["steps"]]:
                        self.take(step, story, consumers[kind])

    def test_a_queue_is_found_whatever_letters_its_name_and_its_headers_have(self):
        queue = 'zwroty \\u "ł"'
        stored = json.dumps({"headers": {"queue": "", "zł\0": ""}, "queue": queue}, ensure_ascii=False).encode()
        for encoding in "UTF8", "LATIN1", "SQL_ASCII":
            database = Database(encoding=encoding)
            self.addCleanup(database.drop)
            sql = "SELECT lambda_inbox.source_of('rabbitmq', %s) = lambda_inbox.readable(%s)"
            self.assertTrue(database.connection.execute(sql, [stored, f"rabbitmq:{queue}".encode()]).fetchone()[0], encoding)
