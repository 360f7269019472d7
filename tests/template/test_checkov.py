"""checkov reads every kind of project that `init` generates, and reports only the findings that docs/SECURITY.md explains."""

import itertools
import json
import pathlib
import subprocess
import tempfile
import unittest
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
LANGUAGES = ("typescript", "python", "rust")
SOURCES = ("sqs", "fifo", "kinesis", "dynamodb")
SOURCES_BY_TOOL = {"sam": (*SOURCES, "kafka", "rabbitmq", "activemq"), "cdk": SOURCES, "terraform": SOURCES}
# The files of a project in which checkov must find resources. mapping.tf belongs to the Terraform module.
SCANNED = {"sam": {"template.yaml"}, "cdk": {"Shop.template.json"}, "terraform": {"main.tf", "mapping.tf"}}
CDK_CONTEXT = {"alarmTopicArn": "none", "secretArn": "arn:aws:secretsmanager:eu-central-1:111122223333:secret:owner-AbCdEf"}

# Before you add a check here, make sure that docs/SECURITY.md gives its reason.
EXPLAINED = {
    "The data is encrypted, but not with a customer managed key": {
        "CKV_AWS_27",  # SQS
        "CKV_AWS_119",  # DynamoDB
        "CKV_AWS_145",  # S3
        "CKV_AWS_158",  # CloudWatch Logs
        "CKV_AWS_173",  # Lambda's environment variables
    },
    "S3 blocks public access to a new bucket by default": {"CKV_AWS_53", "CKV_AWS_54", "CKV_AWS_55", "CKV_AWS_56", "CKV2_AWS_6"},
    "The database has a standby by default, behind a condition that checkov cannot evaluate": {"CKV_AWS_157"},
    "Reserved concurrency throttles messages into the DLQ": {"CKV_AWS_115"},
    "A function's own DLQ gets no messages from an event source mapping": {"CKV_AWS_116"},
    "A function needs a VPC only to reach a private database": {"CKV_AWS_117"},
    "These depend on the company's policy, and most of them cost money": {
        "CKV_AWS_18",  # S3 access logs
        "CKV_AWS_21",  # S3 versioning
        "CKV_AWS_144",  # S3 replication
        "CKV2_AWS_61",  # S3 lifecycle rules
        "CKV2_AWS_62",  # S3 notifications
        "CKV_AWS_50",  # X-Ray
        "CKV_AWS_272",  # Code signing
        "CKV_AWS_338",  # A year of logs
        "CKV_AWS_118",  # RDS Enhanced Monitoring
        "CKV_AWS_23",  # A description for each security group rule
    },
}


def run(*command, cwd: pathlib.Path = ROOT) -> str:
    ran = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, f"{command} failed:\n{(ran.stdout + ran.stderr)[-6000:]}"
    return ran.stdout


def kinds() -> Iterator[tuple[str, str, str, str]]:
    """Yields each tool, language, source and store that `init` accepts together."""
    for (tool, sources), language in itertools.product(SOURCES_BY_TOOL.items(), LANGUAGES):
        yield from ((tool, language, source, "postgres") for source in sources)
        yield from ((tool, language, source, "dynamodb") for source in ("sqs", "fifo"))


def synthesize(project: pathlib.Path, packages: pathlib.Path):
    """All apps share the packages of the first one. The functions' code plays no part in a scan, so its folders are empty."""
    if not packages.exists():
        run("npm", "install", "--no-audit", "--no-fund", cwd=project)
        (project / "node_modules").rename(packages)
    link = project / "node_modules"
    link.symlink_to(packages)
    for code in "dist", "target/lambda/shop":
        (project / code).mkdir(parents=True)
    # The CDK's command line sets the same variables, and would also contact AWS.
    variables = ["CDK_OUTDIR=cdk.out", f"CDK_CONTEXT_JSON={json.dumps(CDK_CONTEXT)}", "CDK_VALIDATION=false"]
    run("env", *variables, "node_modules/.bin/tsx", "app.ts", cwd=project)
    link.unlink()


class Checkov(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.projects = folder / "projects"
        # With the release files, a project contains the Terraform module, which checkov would otherwise have to download.
        run(ROOT / "scripts/dev/dist", "--output", folder / "dist", "packages", "crates")
        for tool, language, source, store in kinds():
            project = cls.projects / f"{tool}-{language}-{source}-{store}"
            options = ["--tool", tool, "--language", language, "--source", source, "--store", store, "--from", folder / "dist"]
            run("node", ROOT / "packages/node/cli/main.js", "init", project, "--name", "shop", *options)
            if tool == "cdk":
                synthesize(project, folder / "node_modules")
        frameworks = ["--framework", "cloudformation", "terraform", "github_actions"]
        scan = ["--directory", cls.projects, *frameworks, "--soft-fail", "--compact", "--output", "json"]
        cls.results = [report["results"] for report in json.loads(run(ROOT / "scripts/tool", "checkov", *scan))]

    def all_of(self, field: str) -> list:
        return [entry for results in self.results for entry in results[field]]

    def test_it_reads_each_project(self):
        self.assertEqual(self.all_of("parsing_errors"), [])
        checked = {check["file_path"] for check in self.all_of("passed_checks")}
        for project in sorted(self.projects.iterdir()):
            tool = project.name.partition("-")[0]
            found = {pathlib.Path(path).name for path in checked if path.startswith(f"/{project.name}/")}
            optional = {
                path.name for path in (*project.glob("database.yaml"), *project.glob("inbox.yaml"), *project.glob(".github/workflows/*"))
            }
            self.assertLessEqual(SCANNED[tool] | optional, found, project.name)

    def test_the_queues_of_each_cdk_app_require_tls(self):
        """checkov has no check for this, unlike cdk-nag."""
        templates = [path for source in ("sqs", "fifo") for path in self.projects.glob(f"cdk-*-{source}-*/cdk.out/Shop.template.json")]
        self.assertEqual(len(templates), 12)
        for template in templates:
            resources = json.loads(template.read_text())["Resources"]
            policies = [resource["Properties"] for resource in resources.values() if resource["Type"] == "AWS::SQS::QueuePolicy"]
            protected = {
                policy["Queues"][0]["Ref"]
                for policy in policies
                for statement in policy["PolicyDocument"]["Statement"]
                if (statement["Effect"], statement["Condition"]) == ("Deny", {"Bool": {"aws:SecureTransport": "false"}})
            }
            self.assertEqual(protected, {name for name, resource in resources.items() if resource["Type"] == "AWS::SQS::Queue"})

    def test_it_reports_the_explained_findings_and_no_others(self):
        found = {check["check_id"]: check for check in self.all_of("failed_checks")}
        explained = set().union(*EXPLAINED.values())
        unexplained = [found[check_id] for check_id in sorted(found.keys() - explained)]
        lines = ["{check_id}: {check_name}, for {resource} in {file_path}".format(**check) for check in unexplained]
        self.assertFalse(lines, "\n".join(["fix or explain these findings:", *lines]))
        self.assertEqual(explained - found.keys(), set(), "remove the findings that no longer occur")


if __name__ == "__main__":
    unittest.main()
