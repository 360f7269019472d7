"""Runs the binaries of a generated Rust project whose other crates enable features that our workspace never has.

Cargo merges the features of all crates in a project, and resolves their newest versions. The project depends on the last commit."""

import json
import os
import re
import shutil
import sys
import tempfile
import threading
import time
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import urlsplit

sys.path += [str(Path(__file__).resolve().parents[2] / folder) for folder in ("tests/localstack", "tests/manual", "packages/tests/support")]

from environment import Environment, RuntimeApi
from marked import marked
from ports import listen
from project import TARGET, Project, temporary_folder
from tls_front import TlsFront

BUILD = TARGET / "other-crates"
MANUAL = "\n".join([marked("cargo-add-ses"), marked("cargo-add-reqwest"), marked("sqlx-add")])
ADDITIONS = [
    *re.findall(r"cargo add [^`\n]+", MANUAL),
    "cargo add aws-sdk-sqs rustls",
    # `cargo add` looks for the feature in the oldest version that matches.
    "cargo add serde_json@1.0.142 --features arbitrary_precision",
]
PROCESSED = {"batchItemFailures": []}


class RuntimeApiWithNull(RuntimeApi):
    def do_POST(self):
        """Migrate returns null after it has responded to CloudFormation, which `Environment` would take for no response."""
        super().do_POST()
        self.server.response = self.server.response or {}


class Aws(BaseHTTPRequestHandler):
    def do_PUT(self):
        """CloudFormation's response URL."""
        self.reply({})

    def do_POST(self):
        """Kinesis's DescribeStreamSummary."""
        self.reply({"StreamDescriptionSummary": {"RetentionPeriodHours": 48}})

    def reply(self, body):
        self.server.received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


class Functions(unittest.TestCase):
    additions = ADDITIONS

    @classmethod
    def setUpClass(cls):
        cls.folder = temporary_folder(cls.addClassCleanup)
        cls.project = Project(cls.folder, "rust")
        shutil.copy(Path(__file__).with_name("quote.rs"), cls.folder / "src/bin")
        cls.project.run("\n".join([*cls.additions, "cargo build"]), CARGO_TARGET_DIR=str(BUILD), CARGO_TERM_QUIET="true")

    def setUp(self):
        self.aws = HTTPServer(("127.0.0.1", 0), Aws)
        self.aws.received = []
        self.aws_url = f"http://127.0.0.1:{self.aws.server_port}"
        threading.Thread(target=self.aws.serve_forever, daemon=True).start()
        self.addCleanup(self.aws.server_close)
        self.addCleanup(self.aws.shutdown)
        self.server, self.stranger = TlsFront(listen()), TlsFront(listen())
        self.addCleanup(self.server.stop)
        self.addCleanup(self.stranger.stop)
        response, log = self.invoke("migrate", {})
        self.assertIn("after", response, log)

    def invoke(self, binary, event, **variables):
        """Returns the response and the log of a new process, which reaches the database over TLS."""
        url = urlsplit(os.environ["DATABASE_URL"])
        defaults = {
            "DATABASE_URL": f"postgres://{url.netloc.rpartition('@')[0]}@127.0.0.1:{self.server.port}{url.path}",
            "LAMBDA_INBOX_DB_TLS": "verify-full",
            "LAMBDA_INBOX_DB_CA": self.server.authority,
            "AWS_ENDPOINT_URL": self.aws_url,
            "AWS_REGION": "us-east-2",
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        program = "inbox_functions" if binary in ("migrate", "prune", "operate") else binary
        with tempfile.TemporaryFile("w+") as log:
            function = Environment([BUILD / "debug" / program], self.folder, defaults | {"_HANDLER": binary} | variables, log)
            function.api.RequestHandlerClass = RuntimeApiWithNull
            try:
                response = function.invoke(event)
            finally:
                function.stop()
            log.seek(0)
            return response, log.read()

    def deliver(self, binary="web-shop", **variables):
        message_id = str(uuid.uuid4())
        record = {
            "messageId": message_id,
            "body": json.dumps({"id": message_id, "account": "alice", "amount": 30}),
            "attributes": {"ApproximateReceiveCount": "1", "SentTimestamp": str(round(1000 * time.time()))},
            "eventSource": "aws:sqs",
            "eventSourceARN": "arn:aws:sqs:us-east-2:123456789012:web-shop",
        }
        return self.invoke(binary, {"Records": [record]}, **variables)

    def deliver_with_a_bundle(self):
        """The server's authority is the second in the bundle, as it is for RDS."""
        bundle = self.folder / "bundle.pem"
        bundle.write_text(Path(self.stranger.authority).read_text() + Path(self.server.authority).read_text())
        return self.deliver(LAMBDA_INBOX_DB_CA=str(bundle))

    def assert_processed(self, response, log):
        self.assertEqual(response, PROCESSED, log)


class TwoProviders(Functions):
    def test_rustls_has_both_providers(self):
        features = self.project.run("cargo tree --invert rustls@0.23 --depth 0 --format {f}")
        self.assertLessEqual({"ring", "aws_lc_rs"}, set(re.findall(r"\w+", features)))

    def test_migrate_responds_to_cloudformation(self):
        names = {"StackId": "web-shop", "RequestId": "1", "LogicalResourceId": "Tables", "ResourceProperties": {}}
        _, log = self.invoke("migrate", {"RequestType": "Create", "ResponseURL": self.aws_url, **names})
        self.assertEqual([response["Status"] for response in self.aws.received], ["SUCCESS"], log)

    def test_prune_asks_kinesis_for_the_retention(self):
        stream = "arn:aws:kinesis:us-east-2:123456789012:stream/clicks"
        response, log = self.invoke("prune", {}, LAMBDA_INBOX_PRUNE_CONSUMERS="*", LAMBDA_INBOX_STREAMS=stream)
        self.assertEqual([request["StreamName"] for request in self.aws.received], ["clicks"], log)
        self.assertIn('"finished": true', json.dumps(response), log)

    def test_operate_reports_the_status(self):
        response, log = self.invoke("operate", {"status": {}})
        self.assertIn("consumers", json.dumps(response), log)

    def test_the_consumer_connects_in_each_tls_mode(self):
        for mode in "verify-full", "verify-ca", "require":
            with self.subTest(mode):
                self.assert_processed(*self.deliver(LAMBDA_INBOX_DB_TLS=mode))

    def test_verify_ca_without_a_file_rejects_the_certificate_instead_of_panicking(self):
        # Only without a file does sqlx use its verify-ca mode, which needs a default provider.
        _, log = self.deliver(LAMBDA_INBOX_DB_TLS="verify-ca", LAMBDA_INBOX_DB_CA="")
        self.assertIn("unknown authority", log)

    def test_every_authority_of_a_bundle_is_trusted(self):
        self.assert_processed(*self.deliver_with_a_bundle())

    def test_a_handler_installs_its_own_provider_and_decodes_floats_with_once_json(self):
        response, log = self.deliver("quote")
        self.assert_processed(response, log)
        self.assertNotIn("cannot be stored", log)


class NativeTls(Functions):
    """This needs a second build, because sqlx ignores rustls if it has native-tls."""

    additions = (*ADDITIONS, "cargo add sqlx --features tls-native-tls")

    def test_a_bundle_fails_with_an_error_that_names_the_feature(self):
        response, log = self.deliver_with_a_bundle()
        self.assertNotEqual(response, PROCESSED)
        self.assertRegex(log, "tls-native-tls.*LAMBDA_INBOX_DB_CA")
        self.assertNotIn("sslmode to disable", log)

    def test_a_file_with_only_the_servers_authority_works(self):
        self.assert_processed(*self.deliver())
