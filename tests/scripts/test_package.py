"""scripts/package, with a stand-in for cargo that "builds" what a test wants."""

import os
import pathlib
import platform
import struct
import subprocess
import tempfile
import unittest
import zipfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
MACHINES = {"x86_64": 62, "arm64": 183}
HOST = "arm64" if platform.machine() in ("aarch64", "arm64") else "x86_64"
OTHER = "x86_64" if HOST == "arm64" else "arm64"

NAMES = """payments edi-invoic fifo stock-bulk stock-statement order-saga payments-migrate lambda-inbox-migrate lambda-inbox-prune
lambda-inbox-operate inboxctl""".split()

# Both say how they were called, and copy $FAKE to where the binaries are to be.
CARGO = f"""#!/bin/sh
echo "$@" >"$CALLS"
mkdir -p "$CARGO_TARGET_DIR/debug"
for name in {" ".join(NAMES)}; do cp "$FAKE" "$CARGO_TARGET_DIR/debug/$name"; done
"""
CARGO_LAMBDA = f"""#!/bin/sh
echo "$@" >"$CALLS"
echo "flags=[$CARGO_ENCODED_RUSTFLAGS] panic=$CARGO_PROFILE_RELEASE_PANIC" >>"$CALLS"
while [ "$1" != --lambda-dir ]; do shift; done
for name in {" ".join(NAMES)}; do mkdir -p "$2/$name" && cp "$FAKE" "$2/$name/bootstrap"; done
"""


FEATURES = {
    "iam": b"?Action=connect&DBUser=\0",
    "secrets-manager": b"secretsmanager.GetSecretValue\0",
    "rds-ca-bundle": 2 * b"-----BEGIN CERTIFICATE-----\n",
    "sqs": b"ChangeMessageVisibilityBatch\0",
    "emf": b"CloudWatchMetrics\0",
}


def elf(arch: str, more: bytes = b"GLIBC_2.2.5\0GLIBC_2.34\0", features=FEATURES) -> bytes:
    header = b"\x7fELF\x02\x01\x01" + bytes(9) + struct.pack("<HH", 3, MACHINES[arch]) + bytes(44)
    return header + more + b"".join(FEATURES[feature] for feature in features)


class Package(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        (self.folder / "bin").mkdir()
        for name, script in {"cargo": CARGO, "cargo-lambda": CARGO_LAMBDA, "strip": "#!/bin/sh\ncp $3 $2\n"}.items():
            program = self.folder / "bin" / name
            program.write_text(script)
            program.chmod(0o755)

    def package(self, binary: bytes, *arguments: str, **variables: str):
        (self.folder / "fake").write_bytes(binary)
        environment = os.environ | {
            "PATH": f"{self.folder / 'bin'}:{os.environ['PATH']}",
            "CARGO_TARGET_DIR": str(self.folder / "target"),
            "FAKE": str(self.folder / "fake"),
            "CALLS": str(self.folder / "calls"),
        }
        return subprocess.run(
            [ROOT / "scripts" / "package", *arguments],
            env=environment | variables,
            check=False,
            capture_output=True,
            text=True,
        )

    def packed(self) -> pathlib.Path:
        return self.folder / "target" / "functions" / HOST

    def test_each_function_is_a_zip_with_an_executable_bootstrap(self):
        for arguments, count in (["--examples"], 9), ([], 5):
            result = self.package(elf(HOST), "--arch", HOST, *arguments)
            self.assertEqual(result.returncode, 0, result.stderr)
            zips = sorted(self.packed().glob("*.zip"))
            self.assertEqual(len(zips), count)
        for path in zips:
            with zipfile.ZipFile(path) as archive:
                (entry,) = archive.infolist()
                self.assertEqual(entry.filename, "bootstrap")
                self.assertEqual(entry.external_attr >> 16, 0o100755)
                self.assertEqual(archive.read(entry), elf(HOST))

    def test_a_release_gets_our_three_functions_beside_its_other_files(self):
        dist = self.folder / "dist"
        for arch in HOST, OTHER:
            result = self.package(elf(arch), "--for-release", "--arch", arch, "--output", str(dist))
            self.assertEqual(result.returncode, 0, result.stderr)
        names = {f"lambda-inbox-{name}-{arch}.zip" for name in ("migrate", "prune", "operate") for arch in MACHINES}
        self.assertEqual({path.name for path in dist.iterdir()}, names)
        refused = self.package(elf(HOST, features=["iam"]), "--for-release")
        self.assertIn("lambda-inbox-migrate is built without secrets-manager, rds-ca-bundle", refused.stderr)

    def test_a_releases_zips_have_our_licenses_and_the_notices_that_are_given(self):
        notices = self.folder / "notices"
        notices.write_bytes(b"serde: MIT")
        ours = {"bootstrap": elf(HOST)} | {name: (ROOT / name).read_bytes() for name in ("LICENSE-APACHE", "LICENSE-MIT")}
        for arguments, expected in ([], ours), (["--notices", str(notices)], ours | {"LICENSE-THIRD-PARTY": b"serde: MIT"}):
            result = self.package(elf(HOST), "--for-release", *arguments)
            self.assertEqual(result.returncode, 0, result.stderr)
            for function in "migrate", "prune", "operate":
                with zipfile.ZipFile(self.folder / f"target/dist/lambda-inbox-{function}-{HOST}.zip") as archive:
                    self.assertEqual({name: archive.read(name) for name in archive.namelist()}, expected)
                    self.assertEqual(archive.getinfo("bootstrap").external_attr >> 16, 0o100755)

    def test_the_same_binary_makes_the_same_bytes(self):
        made = []
        for _ in range(2):
            self.package(elf(HOST), "--arch", HOST)
            made.append((self.packed() / "payments.zip").read_bytes())
        self.assertEqual(*made)

    def test_the_template_beside_the_zips_deploys_them_for_their_architecture_only(self):
        self.package(elf(HOST), "--arch", HOST)
        template = (self.packed() / "template.yaml").read_text()
        self.assertIn(f"    AllowedValues: [{HOST}]\n    Default: {HOST}\n", template)
        self.assertNotIn("CodeUri: .\n", template)
        self.assertNotIn("rust-cargolambda", template)
        for name in ("payments", "payments-migrate", "lambda-inbox-prune", "lambda-inbox-operate"):
            self.assertEqual(template.count(f"CodeUri: {name}.zip\n"), 1)

    def test_a_consumer_for_node_or_python_takes_the_place_of_the_payments(self):
        for name, runtime, needs in (
            ("payments-node", "nodejs24.x", ["index.js", "node_modules/lambda-inbox/index.js", "node_modules/pg/lib/index.js"]),
            ("payments-python", "python3.13", ["index.py", "lambda_inbox/__init__.py", "psycopg/__init__.py"]),
        ):
            with self.subTest(name):
                result = self.package(elf(HOST), "--arch", HOST, "--consumer", str(ROOT / "examples" / name))
                self.assertEqual(result.returncode, 0, result.stderr)
                with zipfile.ZipFile(self.packed() / f"{name}.zip") as archive:
                    files = archive.namelist()
                self.assertLessEqual({*needs, "rds-ca-bundle.pem"}, set(files))
                self.assertNotIn("bootstrap", files)
                template = (self.packed() / "template.yaml").read_text()
                self.assertIn(f"CodeUri: {name}.zip", template)
                self.assertNotIn("CodeUri: payments.zip", template)
                self.assertIn(f"    Default: {runtime}\n", template)
        # psycopg has compiled parts, which must be those of Lambda's Python.
        machine = "aarch64" if HOST == "arm64" else "x86_64"
        self.assertTrue(any(f"cpython-313-{machine}" in file for file in files), files)

    def test_a_consumer_of_ones_own_does_not_bring_the_examples_tables(self):
        own = self.folder / "own"
        own.mkdir()
        (own / "requirements.txt").touch()
        (own / "index.py").touch()
        for consumer, migrate in ((own, "lambda-inbox-migrate"), (ROOT / "examples/payments-python", "payments-migrate")):
            result = self.package(elf(HOST), "--arch", HOST, "--consumer", str(consumer))
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertIn(f"CodeUri: {migrate}.zip\n", (self.packed() / "template.yaml").read_text())

    def test_a_consumer_is_packed_for_the_runtime_that_it_names(self):
        own = self.folder / "own"
        own.mkdir()
        (own / "index.py").touch()
        wheel = self.folder / f"fast-1-cp315-cp315-manylinux2014_{'aarch64' if HOST == 'arm64' else HOST}.whl"
        with zipfile.ZipFile(wheel, "w") as archive:
            archive.writestr("fast-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: fast\nVersion: 1\n")
            archive.writestr("fast-1.dist-info/WHEEL", "Wheel-Version: 1.0\n")
            archive.writestr("fast-1.dist-info/RECORD", "")
        (own / "requirements.txt").write_text(f"--no-index\n--find-links {self.folder}\nfast\n")
        arguments = (elf(HOST), "--arch", HOST, "--consumer", str(own), "--runtime")
        result = self.package(*arguments, "python3.15")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("    Default: python3.15\n", (self.packed() / "template.yaml").read_text())
        self.assertIn("one of python3.13, python3.14, python3.15", self.package(*arguments, "nodejs26.x").stderr)

    def test_a_consumer_keeps_the_lambda_inbox_that_it_has_pinned(self):
        pinned = self.folder / "pinned"
        (pinned / "lambda_inbox").mkdir(parents=True)
        (pinned / "lambda_inbox/pinned.py").touch()
        (pinned / "package.json").write_text('{"name": "lambda-inbox", "version": "0.0.1"}')
        (pinned / "pyproject.toml").write_text('[project]\nname = "lambda-inbox"\nversion = "0.0.1"')
        commit = "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test"
        subprocess.run(commit, shell=True, cwd=pinned, check=True)
        url = f"git+{pinned.as_uri()}"
        for program, file, text in (
            ("index.py", "requirements.txt", url),
            ("index.js", "package.json", f'{{"dependencies": {{"lambda-inbox": "{url}"}}}}'),
        ):
            own = self.folder / program.replace(".", "-")
            own.mkdir()
            (own / program).touch()
            (own / file).write_text(text)
            result = self.package(elf(HOST), "--arch", HOST, "--consumer", str(own))
            self.assertEqual(result.returncode, 0, result.stderr)
            with zipfile.ZipFile(self.packed() / f"{own.name}.zip") as archive:
                self.assertIn("lambda_inbox/pinned.py", " ".join(archive.namelist()))

    def test_a_consumer_that_is_neither_is_refused(self):
        result = self.package(elf(HOST), "--arch", HOST, "--consumer", str(self.folder))
        self.assertEqual(result.returncode, 1)
        self.assertIn("needs a package.json and an index.js", result.stderr)

    def test_a_binary_for_another_processor_is_refused(self):
        result = self.package(elf(OTHER), "--arch", HOST)
        self.assertEqual(result.returncode, 1)
        self.assertIn(f"built for {OTHER}", result.stderr)
        self.assertIn(f"deploys it as {HOST}", result.stderr)
        self.assertEqual(list(self.packed().glob("*.zip")), [])

    def test_what_lambda_cannot_run_is_refused_and_says_what_helps(self):
        for binary, text in [
            (b"\xcf\xfa\xed\xfe" + bytes(60), "no program for Linux"),
            (elf(HOST, b"GLIBC_2.34\0GLIBC_2.38\0"), "glibc 2.38"),
            # A build without any feature deploys well, and fails at its first connection.
            (elf(HOST, features=[]), "without iam, rds-ca-bundle,"),
            (elf(HOST, features=["secrets-manager", "rds-ca-bundle"]), "without iam,"),
            (elf(HOST, features=["iam", "secrets-manager", "rds-ca-bundle"]), "payments is built without sqs,"),
            (elf(HOST, features=["iam", "rds-ca-bundle", "sqs", "emf"]), "payments-migrate is built without secrets-manager,"),
        ]:
            result = self.package(binary, "--arch", HOST)
            self.assertEqual(result.returncode, 1)
            self.assertIn(text, result.stderr)
            self.assertIn("sam build", result.stderr)

    def test_no_flag_of_this_machines_gets_into_the_build_and_panics_unwind(self):
        native = {"RUSTFLAGS": "-C target-cpu=native", "CARGO_PROFILE_RELEASE_PANIC": "abort"}
        result = self.package(elf(HOST), "--arch", HOST, **native)
        self.assertEqual(result.returncode, 0, result.stderr)
        call, variables = (self.folder / "calls").read_text().splitlines()
        # Cargo takes it before RUSTFLAGS and every configuration file, also where it is empty.
        self.assertEqual(variables, "flags=[] panic=unwind")
        self.assertIn("--release", call)

    def test_the_zips_are_for_the_templates_processor_on_every_machine(self):
        result = self.package(elf("arm64"))
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("--arm64", (self.folder / "calls").read_text())
        self.assertEqual([path.name for path in (self.folder / "target/functions").iterdir()], ["arm64"])

    def test_debug_builds_are_for_this_machine_alone_and_may_need_its_c_library(self):
        result = self.package(elf(HOST, b"GLIBC_2.39\0"), "--dev")
        self.assertEqual(result.returncode, 0, result.stderr)
        packed = self.folder / "target" / "functions-dev"
        self.assertEqual([path.name for path in packed.iterdir()], [HOST])

    def test_a_folder_of_sam_build_is_checked_against_the_template(self):
        built = self.folder / "build" / "ConsumerFunction"
        built.mkdir(parents=True)
        (built / "bootstrap").write_bytes(elf("x86_64"))
        check = ["--check", str(self.folder / "build")]
        self.assertEqual(self.package(b"", *check, "--arch", "x86_64").returncode, 0)
        # The template's default.
        result = self.package(b"", *check)
        self.assertEqual(result.returncode, 1)
        self.assertIn("deploys it as arm64", result.stderr)
        self.assertIn("Architecture=x86_64", result.stderr)

    def test_a_function_without_its_features_is_found_in_every_folder(self):
        for place in ("ConsumerFunction", "lambda/arm64/payments"):
            folder = self.folder / "checked" / place
            folder.mkdir(parents=True)
            (folder / "bootstrap").write_bytes(elf("arm64", features=["secrets-manager"]))
            result = self.package(b"", "--check", str(self.folder / "checked"))
            self.assertEqual(result.returncode, 1)
            self.assertIn("is built without iam, rds-ca-bundle, sqs, emf", result.stderr)
            (folder / "bootstrap").unlink()

    def test_a_zip_without_a_bootstrap_at_its_top_is_refused(self):
        folder = self.folder / "zips"
        folder.mkdir()
        with zipfile.ZipFile(folder / "payments.zip", "w") as archive:
            archive.writestr("payments/bootstrap", elf("arm64"))
        result = self.package(b"", "--check", str(folder))
        self.assertEqual(result.returncode, 1)
        self.assertIn("no bootstrap at its top", result.stderr)

    def test_a_folder_with_nothing_in_it_is_refused(self):
        result = self.package(b"", "--check", str(self.folder / "bin"))
        self.assertEqual(result.returncode, 1)
        self.assertIn("no bootstrap in", result.stderr)


if __name__ == "__main__":
    unittest.main()
