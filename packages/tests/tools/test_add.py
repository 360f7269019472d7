"""The command `add` of both packages, and the files of all three programs. tests/deploy and tests/localstack deploy its results."""

import json
import re
import subprocess
import sys
import zipfile

from support import ROOT
from support.commands import command
from tools.test_init import PROGRAMS, TARBALL, URL, WHEEL, Case, contents

sys.path += [str(ROOT / "tests/manual"), str(ROOT / "tests/template")]

from marked import marked
from printed_lines import add_printed_lines

EXISTING = (ROOT / "tests/template/existing/template.yaml").read_text()
RUNTIMES = {"node": "nodejs24.x", "python": "python3.12"}
IDS = ("--function", "Orders", "--queue", "OrdersQueue")


class AddCase(Case):
    def project(self, template, file="template.yaml"):
        path = (folder := self.folder()) / file
        path.parent.mkdir(exist_ok=True)
        path.write_text(template)
        return folder

    def add(self, program, folder, *arguments, name="ship:v2", code=0, origin=f"{URL}#0a1b"):
        ran = command(program, "add", name, "--from", origin, *arguments, cwd=folder)
        self.assertEqual(ran.returncode, code, f"{program}: {ran.stderr}")
        self.assertNotRegex(ran.stdout, "@@|%%")
        return ran.stdout + ran.stderr

    def assert_healthy(self, folder, *arguments):
        ran = command("inboxctl", "doctor", "template.yaml", "--json", *arguments, cwd=folder)
        self.assertEqual(json.loads(ran.stdout)["findings"], [])

    def use_alarms_without_periods(self, folder):
        alarms = folder / "inbox/alarms.yaml"
        text = re.sub(r"(?m)^  (EvaluationPeriods|Alias):\n(    .*\n)+", "", alarms.read_text())
        alarms.write_text(text.replace("!Ref EvaluationPeriods", "3"))


class Packages(AddCase):
    def block(self, *arguments, code=0):
        """Returns the output after the list of files, which must be the same for both packages."""
        node, python = (self.add(program, self.folder(), *arguments, code=code) for program in RUNTIMES)
        part = (lambda text: text.splitlines()[0]) if code else (lambda text: text[text.index("\n\n") :])
        self.assertEqual(part(node), part(python))
        return part(node)

    def test_the_block_satisfies_the_doctor_and_has_inboxctls_queue_settings(self):
        for is_fifo, timeout in (False, 70), (True, 20), (True, 900):
            template = EXISTING.replace("RUNTIME", "nodejs24.x").replace("Timeout: 45", f"Timeout: {timeout}")
            template = template.replace("VisibilityTimeout: 60", f"FifoQueue: {is_fifo}")
            options = [*IDS, "--publish-to", "ReceiptsQueue", *["--fifo"] * is_fifo, *["--timeout", str(timeout)] * (timeout != 900)]
            folder, other = self.project(template), self.project(template)
            self.add("node", folder)
            blind = add_printed_lines(folder / "template.yaml", self.block(*options).replace("YOUR_SQS_EVENT", "Messages"))
            self.assert_healthy(folder)

            def numbers(resources):
                queue, alarms = (resources[name]["Properties"] for name in ("OrdersQueue", "LambdaInboxAlarms"))
                return queue["VisibilityTimeout"], queue["RedrivePolicy"]["maxReceiveCount"], alarms["Parameters"]["EvaluationPeriods"]

            read = add_printed_lines(other / "template.yaml", self.add("inboxctl", other))
            self.assertEqual(numbers(blind["Resources"]), numbers(read["Resources"]))

    def test_missing_ids_are_placeholders(self):
        printed = self.block()
        self.assertEqual(set(re.findall(r"YOUR_[A-Z_]+\b", printed)), {"YOUR_FUNCTION", "YOUR_SQS_EVENT", "YOUR_QUEUE", "YOUR_DLQ"})
        self.assertRegex(printed, r"(?s)InboxSubnetIds.*own Role.*Globals.*VisibilityTimeout: 5400 .*KeyRetention: 42d.*sam sync")
        self.assertNotRegex(printed, "PublishTo|BatchSize")

    def test_the_user_can_name_several_destinations(self):
        printed = self.block("--publish-to", "Audit", "--publish-to", "arn:aws:sqs:eu-west-1:1:a.fifo")
        self.assertIn('PublishTo: !Join [",", [!GetAtt Audit.Arn, "arn:aws:sqs:eu-west-1:1:a.fifo"]]', printed)

    def test_only_a_short_timeout_gets_a_warning(self):
        self.assertEqual(["Timeout is short" in self.block("--timeout", seconds) for seconds in ("9", "10")], [True, False])

    def test_a_bad_option_is_named(self):
        for option, value in ("--timeout", "30s"), ("--timeout", "5401"), ("--queue", "my-queue"), ("--publish-to", "arn:aws:s3:::a"):
            self.assertIn(option, self.block(option, value, code=2))

    def test_a_second_run_keeps_the_first_consumers_values_and_raises_the_retentions(self):
        for program, runtime in RUNTIMES.items():
            template = (folder := self.project(EXISTING.replace("RUNTIME", runtime))) / "template.yaml"
            first = self.add(program, folder, *IDS, "--publish-to", "ReceiptsQueue")
            add_printed_lines(template, first.replace("KeyRetention: 42d", "KeyRetention: 28d"))
            second = self.add(program, folder, "--function", "Refunds", "--queue", "Returns", "--publish-to", "Audit", name="refund")
            self.assertRegex(second, r"(?s)omit these two parameters.*\n  InboxSubnetIds.*omit the next two lines[^\n]*\n +SubnetIds")
            content = add_printed_lines(template, second)
            inbox, *alarms = (
                content["Resources"][f"LambdaInbox{suffix}"]["Properties"]["Parameters"] for suffix in ("", "Alarms", "AlarmsRefunds")
            )
            self.assertEqual([each["ConsumerName"] for each in (inbox, *alarms)], ["ship:v2", "ship:v2", "refund"])
            self.assertEqual((inbox["PublishTo"], inbox["KeyRetention"]), ({"Fn::GetAtt": ["ReceiptsQueue", "Arn"]}, "42d"))
            self.assertLessEqual({"VerifyCommand", "VerifyCommandRefunds"}, set(content["Outputs"]))

    def test_a_rerun_before_merging_is_complete_once_its_lines_are_uncommented(self):
        self.add("node", folder := self.project(EXISTING.replace("RUNTIME", "nodejs24.x")))
        printed = self.add("node", folder, *IDS, "--publish-to", "ReceiptsQueue").replace("YOUR_SQS_EVENT", "Messages")
        add_printed_lines(folder / "template.yaml", re.sub(r"# (?=ConsumerName:|PublishTo:)", "", printed))
        self.assert_healthy(folder)

    def test_alarms_get_no_parameter_that_their_file_lacks(self):
        for program in RUNTIMES:
            self.add(program, folder := self.folder())
            self.assertIn("EvaluationPeriods: 54", self.add(program, folder))
            self.use_alarms_without_periods(folder)
            self.assertNotIn("EvaluationPeriods:", self.add(program, folder))


class Files(AddCase):
    def test_they_depend_only_on_the_language_and_the_running_python(self):
        for program, runtime in RUNTIMES.items():
            self.add(program, blind := self.folder(), *IDS, "--fifo", name="other")
            folder = self.project(EXISTING.replace("RUNTIME", f"{runtime}\n    Architectures: [arm64]\n    AutoPublishAlias: live"))
            self.add("inboxctl", folder)
            expected = contents(folder / "inbox")
            expected["inbox.yaml"] = expected["inbox.yaml"].replace(b"python3.13", b"python3.%d" % sys.version_info.minor)
            self.assertEqual(contents(blind / "inbox"), expected)
            self.assertIn(b"Default: x86_64", expected["inbox.yaml"])

    def test_a_function_finds_its_release_files_inside_its_own_folder(self):
        dist = self.dist()
        with zipfile.ZipFile(dist / WHEEL, "w") as wheel:
            wheel.writestr("lambda_inbox/__init__.py", "")
            wheel.writestr("lambda_inbox/functions.py", "migrate_handler = prune_handler = lambda: 'from the wheel'")

        def functions(program, runtime):
            self.add(program, folder := self.project(EXISTING.replace("RUNTIME", runtime)), origin=str(dist))
            return folder / "inbox/functions"

        for program in "node", "inboxctl":
            folder = functions(program, "nodejs24.x")
            self.assertEqual(json.loads((folder / "package.json").read_text())["dependencies"]["lambda-inbox"], f"file:vendor/{TARBALL}")
            self.assertTrue((folder / "vendor" / TARBALL).is_file())
        for program in "python", "inboxctl":
            folder = functions(program, "python3.11")
            self.assertNotIn("lambda", (folder / "requirements.txt").read_text())
            code = f"import runpy; print(runpy.run_path({str(folder / 'operations.py')!r})['prune'])"
            self.assertEqual(subprocess.check_output([sys.executable, "-BISc", code], text=True), "from the wheel\n")
        folder = functions("inboxctl", "provided.al2023")
        crates = re.findall(r'path = "(.*)"', (folder / "Cargo.toml").read_text())
        self.assertEqual([(folder / crate).is_dir() for crate in crates], 4 * [True])

    def test_inboxctl_pins_a_repository_to_its_head_or_says_that_it_cannot(self):
        head = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
        for url, commit in (ROOT.as_uri(), f"#{head}"), ((self.folder() / "missing").as_uri(), ""):
            printed = self.add("inboxctl", folder := self.project(EXISTING.replace("RUNTIME", "nodejs24.x")), origin=url)
            self.assertIn(f'"git+{url}{commit}"', (folder / "inbox/functions/package.json").read_text())
            self.assertEqual("pin the dependency" in printed, not commit)

    def test_existing_files_are_never_changed(self):
        for program in PROGRAMS:
            folder = self.project(EXISTING.replace("RUNTIME", "nodejs24.x"))
            self.add(program, folder, name='say "hi"', code=2)
            (folder / "inbox").mkdir()
            for file, code, expected in ("alarms.yaml", 3, "has alarms.yaml: rename"), ("inbox.yaml", 0, "(?s)Kept the.*LambdaInbox:"):
                (folder / "inbox" / file).write_text("mine")
                before = contents(folder)
                self.assertRegex(self.add(program, folder, code=code), expected)
                self.assertEqual(contents(folder), before)

    def test_the_manuals_handlers_are_those_that_add_writes(self):
        for program, file, sample in ("node", "mjs", marked("migrate-function-ts")), ("python", "py", marked("migrate-function-python")):
            self.add(program, folder := self.folder())
            written = (folder / f"inbox/functions/operations.{file}").read_text()
            self.assertLessEqual(set(sample.splitlines()), set(written.splitlines()))
