"""What the tests of both templates ask."""

import pathlib
import re

from expanded import DATABASE, refusals, resources

# What database.yaml's outputs look like once it is deployed, and the only other required parameter.
DATABASE_OUTPUTS = {
    "Database": "db.abc.eu-central-1.rds.amazonaws.com",
    "OwnerSecretArn": "arn:aws:secretsmanager:eu-central-1:111122223333:secret:owner-AbCdEf",
    "SubnetIds": "subnet-0123456789abcdef0,subnet-0123456789abcdef1",
    "SecurityGroupId": "sg-0123456789abcdef0",
    "AlarmTopicArn": "none",
}
QUEUE = "arn:aws:sqs:eu-central-1:111122223333:orders"
OUTGOING = ["arn:aws:sqs:eu-central-1:111122223333:next.fifo", "arn:aws:sns:eu-central-1:111122223333:events"]
# Everything that changes which resources there are.
STACKS = {
    "the usual one": DATABASE_OUTPUTS,
    "FIFO": DATABASE_OUTPUTS | {"SourceQueue": "fifo"},
    "through a proxy": DATABASE_OUTPUTS | {"Database": f"{DATABASE_OUTPUTS['Database']},inbox.proxy-abc.eu-central-1.rds.amazonaws.com"},
    "FIFO that calls SQS": DATABASE_OUTPUTS | {"SourceQueue": "fifo", "ReachesSqs": "true"},
    "a queue that exists, out of reach": DATABASE_OUTPUTS | {"SourceQueue": f"{QUEUE},{QUEUE}-dead"},
    "a function for Node": DATABASE_OUTPUTS | {"Runtime": "nodejs26.x", "Architecture": "x86_64"},
    "calls SQS": DATABASE_OUTPUTS | {"ReachesSqs": "true"},
    "publishes": DATABASE_OUTPUTS | {"ReachesSqs": "true", "PublishTo": ",".join(OUTGOING)},
    "a queue that exists": DATABASE_OUTPUTS | {"SourceQueue": f"{QUEUE},{QUEUE}-dead", "ReachesSqs": "true"},
    "a queue without dead letters": DATABASE_OUTPUTS | {"SourceQueue": QUEUE, "ReachesSqs": "true"},
    "a database outside of RDS": {"DatabaseUrl": "postgres://u:p@db.example:5432/inbox", "AlarmTopicArn": "none"},
}
CLUSTER = "arn:aws:kafka:eu-central-1:111122223333:cluster/shop/0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0-2"
BROKER = "arn:aws:mq:eu-central-1:111122223333:broker:shop:b-0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0"
NETWORK = {"VpcId": "vpc-0123456789abcdef0", "SubnetIds": DATABASE_OUTPUTS["SubnetIds"]}
DATABASES = {
    "a new network": {},
    "a proxy": {"DatabaseProxy": "true", "DatabaseMultiAz": "true"},
    "a proxy in zones of its own": {"DatabaseProxy": "true", "ProxyZoneIds": "use1-az1,use1-az4"},
    "an owner without a password": {"OwnerLogin": "iam"},
    "a way to SQS": {"SqsEndpoint": "true"},
    "a standby and a way to SQS": {"DatabaseMultiAz": "true", "SqsEndpoint": "true"},
    "a way to the internet": {"InternetAccess": "true"},
    "a network that exists": NETWORK,
    "a proxy in a network that exists": NETWORK | {"DatabaseProxy": "true"},
}


def of_type(found, kind):
    return {name: it["Properties"] for name, it in found.items() if it["Type"] == kind}


def statements(found):
    """Every statement of every role, with the role's logical id."""
    for name, role in of_type(found, "AWS::IAM::Role").items():
        for policy in role.get("Policies", []):
            for statement in policy["PolicyDocument"]["Statement"]:
                yield name, statement


def variables(found, function):
    return found[function]["Properties"]["Environment"]["Variables"]


def listed(value):
    return value if isinstance(value, list) else [value]


def logical_ids(stacks, template):
    """Those of all these stacks, and those that were known before.

    A renamed id makes a second resource beside the first. Add new ones to the file; never take one out without a word
    in the upgrade notes.
    """
    known = pathlib.Path(__file__).with_name(f"{template.removesuffix('.yaml')}_ids.txt").read_text().split()
    # SAM gives each version of a function an id of its own.
    names = {name for parameters in stacks.values() for name in resources(parameters, template)}
    return sorted({re.sub(r"(?<=FunctionVersion)[0-9a-f]{10}$", "", name) for name in names}), known


def on_every(stacks, *template):
    """Runs the test for each of these sets of parameters."""

    def with_each(test):
        def run(self):
            for name, parameters in stacks.items():
                with self.subTest(name):
                    self.assertEqual(refusals(parameters, *template), [])
                    test(self, parameters, resources(parameters, *template))

        run.__name__ = test.__name__
        run.__doc__ = test.__doc__
        return run

    return with_each


on_every_stack = on_every(STACKS)
on_every_database = on_every(DATABASES, DATABASE)


class Refusing:
    """For test cases that check what is refused, and why."""

    def assert_refused(self, cases, *template):
        for parameters, text in cases:
            with self.subTest(**parameters):
                said = refusals(parameters, *template)
                self.assertTrue(any(text in it for it in said), said)

    def assert_described(self, source):
        # A guided deployment asks for each parameter, so their number must not grow unnoticed.
        self.assertLessEqual(len(source["Parameters"]), 20)
        for name, declared in source["Parameters"].items():
            self.assertTrue(declared.get("Description"), name)
            if {"AllowedPattern", "MinValue", "MaxValue"} & set(declared):
                self.assertTrue(declared.get("ConstraintDescription"), name)
