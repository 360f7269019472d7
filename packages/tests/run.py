"""Runs the tests of the packages. scripts/dev/test-packages first installs what they need."""

import argparse
import compileall
import os
import random
import re
import runpy
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from forking import start_python

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parents[1]
# These files start first, so that the run does not end by waiting for one of them.
SLOWEST = ["test_bad_days", "test_migrate", "test_parking", "test_transactions", "test_hostile"]
CORE = runpy.run_path(ROOT / "scripts/dev/core_files.py")


def all_files() -> list[str]:
    # The files in guide/ are for pytest. Other tests run them.
    ours = [file for file in TESTS.rglob("test_*.py") if not file.is_relative_to(TESTS / "guide")]
    return sorted(str(file.relative_to(ROOT)) for file in ours if not is_left_to_core(file, "COMPLETE"))


def is_left_to_core(file: Path, list_name: str) -> bool:
    return bool(os.environ.get("WITHOUT_CORE")) and str(file.relative_to(TESTS)) in CORE[list_name]


def load(file: str, loader: unittest.TestLoader) -> unittest.TestSuite:
    return loader.loadTestsFromName(".".join((ROOT / file).relative_to(TESTS).with_suffix("").parts))


def run_here(files: list[str], names: list[str], is_verbose: bool) -> bool:
    # Tests that shuffle messages or choose moments to kill a process draw the same numbers in every run.
    random.seed(1)
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{name}*" for name in names] or None
    suite = unittest.TestSuite(load(file, loader) for file in files)
    if not suite.countTestCases():
        sys.exit("no test was found")
    return unittest.TextTestRunner(verbosity=1 + is_verbose, warnings="default").run(suite).wasSuccessful()


def speed_up_process_starts() -> None:
    """The tests start thousands of short processes, and most of those run with -B, so they would compile the sources each time."""
    for folder in ROOT / "packages/python/lambda_inbox", TESTS / "support", TESTS / "python":
        compileall.compile_dir(folder, quiet=2)
    # Node 22 and later can keep their compiled modules too.
    os.environ.setdefault("NODE_COMPILE_CACHE", str(Path(os.environ["LAMBDA_INBOX_NODE_MODULES"]).parent / "compile-cache"))
    # With this variable, Node 20 parses all root certificates at each start. The tests only connect to their own servers.
    os.environ.pop("NODE_EXTRA_CA_CERTS", None)


def run_in_a_process(file: str) -> tuple[bool, str]:
    skipped = f"{CORE['NODE_CLIENTS']},{CORE['PYTHON_CLIENTS']}" if is_left_to_core(ROOT / file, "PER_CLIENT") else ""
    variables = os.environ | {"SKIPPED_CLIENTS": skipped}
    # The test files import psycopg, so they are forked from that driver's server.
    process = start_python("psycopg", [__file__, file], env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
    output, _ = process.communicate()
    return process.returncode == 0, output


def run_in_processes(files: list[str]) -> bool:
    """Tests spend much of their time waiting, so four files run at once. The output of those that failed comes last."""
    failed = {}
    files = sorted(files, key=lambda file: Path(file).stem not in SLOWEST)
    threads = ThreadPoolExecutor(4)
    runs = {threads.submit(run_in_a_process, file): file for file in files}
    try:
        for run in as_completed(runs):
            has_passed, output = run.result()
            print(
                "ok    " if has_passed else "FAILED",
                runs[run],
                *re.findall(r"^Ran (\d+ tests? in .*)", output, re.MULTILINE)[-1:],
                flush=True,
            )
            if not has_passed:
                failed[runs[run]] = output
    finally:
        # After Ctrl-C, no other file starts.
        threads.shutdown(cancel_futures=True)
    for file, output in failed.items():
        print(f"\n-- {file}\n{output}")
    print(
        f"{len(files) - len(failed)} of {len(files)} files passed",
        *(f"FAILED: make test-packages ARGS={file}" for file in failed),
        sep="\n",
    )
    return not failed


def main() -> bool:
    usage = 'make test-packages ARGS="[FILE ...] [-k NAME] [-v]" [CLIENT=knex]'
    parser = argparse.ArgumentParser(prog="make test-packages", usage=usage, description=__doc__)
    parser.add_argument("words", nargs="*", metavar="FILE", help="a part of a file's path, such as bulk or parking/")
    parser.add_argument("-k", dest="names", action="append", default=[], metavar="NAME", help="a part of the name of a test or class")
    parser.add_argument("-v", dest="is_verbose", action="store_true", help="print each test's name")
    given = parser.parse_intermixed_args()
    files = [file for file in all_files() if any(word in file for word in given.words or [""])]
    for word in given.words:
        if not any(word in file for file in files):
            parser.error(f"no file has '{word}' in its path; for a test's name, use -k {word}")
    speed_up_process_starts()
    if len(files) == 1 or given.names or given.is_verbose:
        return run_here(files, given.names, given.is_verbose)
    return run_in_processes(files)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
