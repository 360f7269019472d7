"""The pages for operators list what the product has: the doctor's codes, the alarms, the deployment settings and the schema."""

import json
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIST = json.loads((ROOT / "deploy/alarms-and-rights.json").read_text())
CODE = r"[a-z]+(?:-[a-z]+)+"
# The doctor's other strings that have the form of a code.
NO_CODES = {"lambda-inbox", "lambda-inbox-prune", "maxmemory-policy", "time-ordered", "verify-full", "volatile-lru"}


def page(name: str) -> str:
    return (ROOT / "docs/guide" / name).read_text()


def first_cells(text: str) -> str:
    return "\n".join(re.findall(r"(?m)^\|[^|]*", text))


def anchor_of(title: str) -> str:
    return title.lower().replace(",", "").replace(" ", "-")


class Guide(unittest.TestCase):
    def test_it_lists_exactly_the_doctors_codes(self):
        source = "".join(file.read_text() for file in (ROOT / "crates/inboxctl/src/doctor").rglob("*.rs"))
        codes = set(re.findall(f'"({CODE})"', re.sub(r"(?m)^ *//.*", "", source))) - NO_CODES
        self.assertEqual(set(re.findall(f"`({CODE})`", first_cells(page("../reference/doctor.md")))), codes)

    def test_each_alarm_leads_to_numbered_steps(self):
        text = page("operating.md")
        sections = [it.partition("\n") for it in re.split(r"(?m)^#+ ", text)]
        steps = {anchor_of(title): body for title, _, body in sections}
        for alarm in LIST["alarms"] + LIST["brokerAlarms"]:
            with self.subTest(alarm["name"]):
                (anchor,) = re.findall(rf"`{alarm['name']}Alarm`.*\(#(.*)\)", first_cells(text))
                self.assertIn("\n2. ", steps[anchor])

    def test_each_alarms_description_names_the_section_that_its_row_links_to(self):
        """CDK, Terraform and generated projects take their descriptions from this list."""
        text = page("operating.md")
        headings = {anchor_of(title): title for title in re.findall(r"(?m)^#+ (.*)", text)}
        descriptions = {it["name"]: it["description"] for it in LIST["alarms"]}
        descriptions |= {it["name"]: it["properties"]["AlarmDescription"] for it in LIST["brokerAlarms"]}
        for name, description in descriptions.items():
            with self.subTest(name):
                (anchor,) = re.findall(rf"`{name}Alarm`.*\(#(.*)\)", first_cells(text))
                self.assertIn(f"""See "{headings[anchor]}" in lambda-inbox's docs/guide/operating.md.""", description)
                # CloudWatch's limit.
                self.assertLessEqual(len(description), 1024)

    def test_it_has_the_settings_of_each_alarm(self):
        row = (
            r"`{name}` \| `{namespace}` \| `{metric}` \| `{dimension}` .* {statistic} {sign} {threshold} \| "
            r"{datapointsToAlarm} of {evaluationPeriods} . {period} s \| `{treatMissingData}`"
        )
        signs = {"GreaterThanThreshold": ">", "LessThanThreshold": "<"}
        table = (ROOT / "docs/reference/alarms.md").read_text()
        wrong = [it for it in LIST["alarms"] if not re.search(row.format(**it, sign=signs[it["comparison"]]), table)]
        self.assertEqual(wrong, [])

    def test_each_cdk_prop_has_a_doc_comment(self):
        types = (ROOT / "packages/node/cdk/index.d.ts").read_text()
        props = re.findall(r"(.*)\n  readonly (\w+)", types)
        self.assertTrue(props)
        self.assertEqual([name for line_above, name in props if not line_above.endswith("*/")], [])

    def test_each_terraform_variable_and_output_has_a_description(self):
        for file in ("variables.tf", "outputs.tf"):
            text = (ROOT / "deploy/terraform" / file).read_text()
            blocks = re.findall(r'(?ms)^(?:variable|output) "(\w+)" \{(.*?)^\}', text)
            self.assertTrue(blocks)
            self.assertEqual([name for name, body in blocks if not re.search(r'\n  description += ("\w|<<)', body)], [], file)

    def test_the_headings_that_released_texts_name_keep_their_pages(self):
        named = {
            "operating.md": ["Two functions under one name", "A mapping that has stopped", "Restore a backup", "A stack that was deleted"],
            "repairs.md": ["The table of keys is gone", "Move the database", "A stack that was deleted"],
            "inboxctl.md": ["Migrate", "Forget"],
            "connecting.md": ["TLS"],
            "outbox.md": ["Who sends?"],
            "outbox-ids.md": ["A time-ordered receiver"],
            "other-sources.md": ["A key from the content"],
            "parking.md": ["After a bad release", "Parked records"],
            "deploying.md": [
                "A table that was restored alone",
                "Another source",
                "A broker's network",
                "Changing a broker's mapping",
                "The time-ordered layout",
            ],
            "../../deploy/README.md": ["Another source", "Deletion"],
            "../reference/deployment.md": ["Another source", "Deletion"],
        }
        for name, headings in named.items():
            self.assertEqual(set(headings) - set(re.findall(r"(?m)^#+ (.*)", page(name))), set(), name)


class SchemaPage(unittest.TestCase):
    sql = (ROOT / "crates/lambda-inbox-store/schema.sql").read_text()
    text = page("../reference/schema.md")

    def rows_between(self, heading: str, next_heading: str) -> list[str]:
        section = self.text.partition(f"# {heading}\n")[2].partition(f"# {next_heading}\n")[0]
        return re.findall(r"`(\w+)`", first_cells(section))

    def test_it_has_one_row_for_each_table(self):
        tables = re.findall(r"(?m)^CREATE TABLE lambda_inbox\.(\w+)", self.sql)
        self.assertCountEqual(self.rows_between("Tables", "Columns of `inbox`"), tables)

    def test_it_has_one_row_for_each_column_of_the_inbox(self):
        definition = self.sql.partition("CREATE TABLE lambda_inbox.inbox (")[2].partition("PRIMARY KEY")[0]
        self.assertEqual(self.rows_between("Columns of `inbox`", "Fingerprint lengths"), re.findall(r"(?m)^ +(\w+)", definition))

    def test_it_has_one_row_for_each_function(self):
        functions = re.findall(r"(?m)^CREATE OR REPLACE FUNCTION lambda_inbox\.(\w+)", self.sql)
        self.assertCountEqual(self.rows_between("Functions that you can call", "Optional objects"), functions)

    def test_it_names_each_sequence_and_trigger(self):
        names = re.findall(r"(?m)^CREATE (?:SEQUENCE lambda_inbox\.|(?:CONSTRAINT )?TRIGGER )(\w+)", self.sql)
        self.assertTrue(names)
        self.assertEqual([name for name in names if f"`{name}`" not in self.text], [])


if __name__ == "__main__":
    unittest.main()
