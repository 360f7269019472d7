"""DATABASE_URL as people paste it: the cases of tests/conformance/urls, and each program on a real server."""

import json
import sys
import unittest

from support import ROOT, Database
from support.commands import DRIVERS, NODE_DRIVERS, command, program
from support.ports import listen
from support.tls_front import REMOTE, TlsFront

CASES = json.loads((ROOT / "tests/conformance/urls/pasted.json").read_text("utf-8"))
USUAL = {"user": "app", "password": "hunter2", "host": "db.example", "port": 5432, "database": "shop", "sslmode": "verify-full"}
USUAL |= {"application_name": None, "warns": False}

# For each URL, these print what the driver makes of our options. They connect to nothing.
READ_IN_NODE = """
for (process.env.DATABASE_URL of JSON.parse(process.argv[1])) {
  try {
    const config = require('lambda-inbox/connect').databaseConfig();
    const { user, password, host, port, database, ssl, application_name = null } = new (require('pg').Client)(config).connectionParameters;
    const unknown = [...new URL(config.connectionString).searchParams.keys()]
      .find((name) => !['application_name', 'channel_binding', 'connect_timeout'].includes(name));
    const sslmode = ssl && (ssl.rejectUnauthorized ? 'verify-full' : 'require');
    console.log(JSON.stringify({ user, password, host, port, database, sslmode, application_name, unknown }), '\\f');
  } catch (error) {
    console.log(JSON.stringify({ refused: error.message }), '\\f');
  }
}"""
READ_IN_PYTHON = """
import json, os, sys
from lambda_inbox.connect import connection_parameters
for os.environ["DATABASE_URL"] in json.loads(sys.argv[1]):
    try:
        read = connection_parameters()
        found = {name: read.get(name) for name in ("user", "password", "host", "sslmode", "application_name")}
        print(json.dumps(found | {"port": int(read["port"]), "database": read["dbname"]}), "\\f")
    except Exception as error:
        print(json.dumps({"refused": str(error)}), "\\f")"""

CONNECT_IN_NODE = "new (require('pg').Pool)({ ...require('lambda-inbox/connect').databaseConfig(), allowExitOnIdle: true }).query('SELECT')"
CONNECT_IN_PYTHON = "from lambda_inbox.connect import connect; connect()"
PRUNE = ["prune", "--consumer", "payments", "--retention", "28d", "--source-retention", "18d"]


def run_code(way, code, *arguments, **variables):
    return program(way, [*(["node", "-e"] if way in NODE_DRIVERS else [sys.executable, "-Bc"]), code, *arguments], **variables)


class Cases(unittest.TestCase):
    def test_a_url_is_read_as_in_the_other_languages(self):
        for way, code in ("pg", READ_IN_NODE), ("psycopg", READ_IN_PYTHON):
            ran = run_code(way, code, json.dumps([case["url"] for case in CASES]))
            outputs = ran.stdout.split("\f")[:-1]
            self.assertEqual(len(outputs), len(CASES), ran.stderr)
            for case, printed in zip(CASES, outputs):
                with self.subTest(case["name"], way=way):
                    log, _, last = printed.rpartition("\n")
                    if "refused" in case:
                        self.assertIn(case["refused"], json.loads(last).get("refused", ""))
                        self.assertNotIn("hunter2", printed)
                    else:
                        expected = USUAL | {
                            name: it for name, it in case.items() if name not in ("name", "url", "pooled", "rust", "python")
                        }
                        expected |= case.get("python", {}) if way == "psycopg" else {}
                        self.assertEqual(json.loads(last) | {"warns": "LAMBDA_INBOX_SCHEMA" in log}, expected)


class Programs(unittest.TestCase):
    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)

    def behind(self, **options):
        """The URL of a remote server that insists on TLS, and the file of its authority."""
        front = TlsFront(listen(), **options)
        self.addCleanup(front.stop)
        login = self.database.url.rpartition("@")[0]
        return f"{login}@{REMOTE}:{front.port}/{self.database.name}", front.authority

    def succeeds(self, ran):
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        return ran.stdout + ran.stderr

    def fails(self, ran, words):
        self.assertEqual(ran.returncode, 3, ran.stdout + ran.stderr)
        self.assertIn(words, ran.stderr)

    def test_what_the_function_takes_the_commands_take_too(self):
        # rustls does not take the short spelling of the address.
        url = self.behind()[0].replace(REMOTE, "127.0.0.1")
        pasted = (
            f'\ufeff"PostgreSQL+psycopg:{url.partition(":")[2]}?schema=tenant&connection_limit=1&connect_timeout=9&sslmode=no-verify"\r\n'
        )
        self.database.connection.execute("CREATE SCHEMA tenant")
        for text in f"{url}?sslmode=require", pasted:
            for way, code in ("pg", CONNECT_IN_NODE), ("psycopg", CONNECT_IN_PYTHON):
                self.succeeds(run_code(way, code, DATABASE_URL=text))
            for way in *DRIVERS, "inboxctl":
                for arguments in ["migrate"], PRUNE:
                    with self.subTest(text, way=way, command=arguments[0]):
                        self.succeeds(command(way, *arguments, *["--yes"] * (way == "inboxctl"), DATABASE_URL=text))
        self.assertEqual(self.database.one("SELECT count(*) FROM pg_tables WHERE schemaname = 'tenant'"), 0)

    def test_migrate_takes_the_authority_that_the_function_has(self):
        url, authority = self.behind()
        for way in DRIVERS:
            with self.subTest(way):
                self.fails(command(way, "migrate", DATABASE_URL=f"{url}?sslmode=verify-full"), "LAMBDA_INBOX_DB_CA")
                self.succeeds(command(way, "migrate", DATABASE_URL=f"{url}?sslmode=verify-full", LAMBDA_INBOX_DB_CA=authority))
                self.succeeds(command(way, "migrate", DATABASE_URL=url, LAMBDA_INBOX_DB_CA=authority))
                by_alias = f"{url.replace(REMOTE, 'localhost')}?sslrootcert={authority}&sslmode="
                self.succeeds(command(way, "migrate", DATABASE_URL=f"{by_alias}verify-ca"))
                self.fails(command(way, "migrate", DATABASE_URL=f"{by_alias}verify-full"), "match")

    def test_a_ca_file_adds_to_the_systems_authorities_except_with_verify_ca(self):
        (url, authority), (_, other) = self.behind(), self.behind()
        system = {"SSL_CERT_FILE": authority, "NODE_EXTRA_CA_CERTS": authority}
        for way, code in ("pg", CONNECT_IN_NODE), ("psycopg", CONNECT_IN_PYTHON):
            with self.subTest(way):
                self.succeeds(run_code(way, code, DATABASE_URL=url, LAMBDA_INBOX_DB_CA=other, **system))
                self.succeeds(run_code(way, code, DATABASE_URL=f"{url}?sslmode=verify-ca", **system))
                refused = run_code(way, code, DATABASE_URL=f"{url}?sslmode=verify-ca&sslrootcert={other}", **system)
                self.assertRegex(refused.stderr, "unable to verify|certificate verify failed")
        for way in DRIVERS:
            for arguments in ["migrate"], PRUNE:
                with self.subTest(way, command=arguments[0]):
                    variables = {"DATABASE_URL": f"{url}?sslmode=verify-ca", **system}
                    self.fails(command(way, *arguments, **variables, LAMBDA_INBOX_DB_CA=other), "certificate")
                    self.succeeds(command(way, *arguments, **variables, LAMBDA_INBOX_DB_CA=authority))

    def test_migrate_in_node_warns_if_it_accepts_a_certificate_that_the_driver_refused(self):
        url, authority = self.behind()
        warning = "the driver refused the server's certificate"
        self.assertIn(warning, self.succeeds(command("pg", "migrate", DATABASE_URL=f"{url}?sslmode=require")))
        verified = command("pg", "migrate", DATABASE_URL=f"{url}?sslmode=verify-full", LAMBDA_INBOX_DB_CA=authority)
        self.assertNotIn(warning, self.succeeds(verified))

    def test_migrate_verifies_a_remote_server_unless_the_user_chooses_otherwise(self):
        plain, (encrypted, authority) = self.database.url.replace("127.0.0.1", REMOTE), self.behind()
        for way in DRIVERS:
            with self.subTest(way):
                for query in "", "?sslmode=", f"?sslrootcert={authority}":
                    self.fails(command(way, "migrate", DATABASE_URL=plain + query), "LAMBDA_INBOX_DB_TLS")
                self.fails(command(way, "migrate", DATABASE_URL=encrypted), "LAMBDA_INBOX_DB_CA")
                self.succeeds(command(way, "migrate", DATABASE_URL=f"{encrypted}?sslrootcert={authority}"))
                self.succeeds(command(way, "migrate", DATABASE_URL=encrypted, LAMBDA_INBOX_DB_TLS="require"))
                self.succeeds(command(way, "migrate", DATABASE_URL=plain, LAMBDA_INBOX_DB_TLS="disable"))
                self.succeeds(command(way, "migrate", DATABASE_URL=f"{plain}?sslmode=disable"))

    def test_the_second_attempt_of_migrate_checks_no_less_than_was_asked_for(self):
        (url, authority), (_, other) = self.behind(), self.behind()
        for way in DRIVERS:
            with self.subTest(way):
                self.fails(command(way, "migrate", DATABASE_URL=f"{url}?sslmode=require&sslrootcert={other}"), "certificate")
        for proof in "channel_binding=require", "sslaccept=strict":
            text = f"{url}?sslmode=require&{proof}"
            self.fails(command("pg", "migrate", DATABASE_URL=text), "LAMBDA_INBOX_DB_CA")
            self.succeeds(command("pg", "migrate", DATABASE_URL=text, LAMBDA_INBOX_DB_CA=authority))
        self.fails(command("pg", "migrate", DATABASE_URL=self.database.url, PGSSLMODE="verify-full"), "no connection")
        self.fails(command("pg", "migrate", DATABASE_URL=f"{self.database.url}?sslmode=prefer"), "no connection")

    def test_with_pg_a_url_that_asks_for_proof_connects_only_to_a_verified_server(self):
        url, authority = self.behind()
        for query in (
            "channel_binding=require&sslmode=require",
            "sslmode=no-verify&sslaccept=strict&application_name=shop",
            "sslmode=PREFER&channel_binding=require",
        ):
            with self.subTest(query):
                variables = {"DATABASE_URL": f"{url}?{query}"}
                self.assertIn("unable to verify", run_code("pg", CONNECT_IN_NODE, **variables).stderr)
                self.fails(command("pg", *PRUNE, **variables), "LAMBDA_INBOX_DB_CA")
                self.succeeds(run_code("pg", CONNECT_IN_NODE, **variables, LAMBDA_INBOX_DB_CA=authority))
                self.succeeds(command("pg", *PRUNE, **variables, LAMBDA_INBOX_DB_CA=authority))
        read_by_pg = f"{url}?uselibpqcompat=true&sslmode=require&channel_binding=require"
        self.assertIn("unable to verify", run_code("pg", CONNECT_IN_NODE, DATABASE_URL=read_by_pg).stderr)
        self.succeeds(run_code("pg", CONNECT_IN_NODE, DATABASE_URL=f"{read_by_pg}&sslrootcert={authority}"))

    def test_with_pg_migrate_logs_in_only_to_a_verified_server_if_the_url_asks_for_proof(self):
        url, authority = self.behind()
        for proof in "channel_binding=require", "sslaccept=strict":
            for variables in {}, {"LAMBDA_INBOX_DB_TLS": "verify-full"}:
                with self.subTest(proof, **variables):
                    self.fails(command("pg", "migrate", DATABASE_URL=f"{self.database.url}?{proof}", **variables), "no connection")
                    self.succeeds(command("pg", "migrate", DATABASE_URL=f"{url}?{proof}", LAMBDA_INBOX_DB_CA=authority, **variables))
        self.fails(command("pg", "migrate", DATABASE_URL=f"{url}?sslmode=no-verify&sslaccept=strict"), "LAMBDA_INBOX_DB_CA")
        without_tls = f"{self.database.url}?channel_binding=require"
        self.succeeds(command("pg", "migrate", DATABASE_URL=f"{without_tls}&sslmode=disable"))
        self.succeeds(command("pg", "migrate", DATABASE_URL=without_tls, LAMBDA_INBOX_DB_TLS="disable"))

    def test_with_pg_an_explicit_choice_overrides_the_request_for_proof(self):
        url, authority = self.behind()
        for variables in (
            {"DATABASE_URL": f"{url.replace(REMOTE, 'localhost')}?sslaccept=strict&sslmode=verify-ca", "LAMBDA_INBOX_DB_CA": authority},
            {"DATABASE_URL": f"{url}?channel_binding=require", "LAMBDA_INBOX_DB_TLS": "require"},
            {"DATABASE_URL": f"{self.database.url}?sslaccept=strict&sslmode=disable"},
            {"DATABASE_URL": f"{url}?sslmode=require&sslaccept=accept_invalid_certs"},
        ):
            with self.subTest(variables):
                self.succeeds(run_code("pg", CONNECT_IN_NODE, **variables))
                self.succeeds(command("pg", *PRUNE, **variables))

    def test_a_driver_that_enforces_channel_binding_needs_no_trusted_certificate(self):
        url, _ = self.behind()
        for way in {"postgres", "psycopg"} & set(DRIVERS):
            with self.subTest(way):
                # The server offers no binding, so each driver gets past the certificate and then refuses the login.
                ran = command(way, *PRUNE, DATABASE_URL=f"{url}?sslmode=require&channel_binding=require")
                self.fails(ran, "binding")
                self.assertNotIn("LAMBDA_INBOX_DB_CA", ran.stderr)

    def test_the_certificate_of_citus_is_refused_with_a_fix_that_works(self):
        url, _ = self.behind(as_citus=True)
        for way in DRIVERS:
            with self.subTest(way):
                self.fails(command(way, *PRUNE, DATABASE_URL=url), "set sslmode to require")
                self.succeeds(command(way, *PRUNE, DATABASE_URL=f"{url}?sslmode=require"))

    def test_a_test_database_keeps_what_the_users_own_client_reads(self):
        pasted = f"'postgresql+psycopg:{self.database.url.partition(':')[2]}?schema=public'\n"
        in_node = "require('lambda-inbox/testing').createDatabase().then((it) => (console.log(it.url), it.drop()))"
        in_python = "from lambda_inbox.testing import create_database\nwith create_database() as it: print(it.url)"
        for way, code in ("pg", in_node), ("psycopg", in_python):
            printed = self.succeeds(run_code(way, code, DATABASE_URL=pasted))
            self.assertRegex(printed, r"^postgresql\+psycopg://.*/lambda_inbox_test_\w+\?schema=public\n$")
