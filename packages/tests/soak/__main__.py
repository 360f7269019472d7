"""Runs warm functions through 3,000 batches with faults, and fails if their memory, descriptors or threads keep growing."""

import argparse
import os
import re
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from support import INBOX, ROOT, TESTS, Database
from support.commands import PATHS
from support.environment import Environment

from soak.growth import ALLOWANCE, RUST_ALLOWANCE, keeps_growing, lows_of, measure
from soak.traffic import REFUSED, SCHEMA, Traffic

BATCHES = 3000
CONSUMERS = ROOT / "tests/torture"
RUST = [ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/torture-consumer"]
# Otherwise V8 enlarges its young generation step by step, which looks like a leak.
NODE = ["node", "--max-semi-space-size=1", "--expose-gc", TESTS / "node/bootstrap.mjs", TESTS / "soak/live-heap.js"]
# With -m, `consumer` is imported from the working directory, and not from the folder of bootstrap.py.
PYTHON = [sys.executable, "-m", "python.bootstrap", "consumer"]
FUNCTIONS = {
    "rust": (RUST, {"HANDLER": "One"}),
    "node": (NODE, {"SETUP": "inbox-two"}),
    "node-join": (NODE, {"SETUP": "inbox-one", "JOIN": "on"}),
    "python-sync": (PYTHON, {"SETUP": "inbox-one"}),
    "python-async": (PYTHON, {"SETUP": "inbox-two"}),
    "python-exactly-once": (PYTHON, {"SETUP": "own-client"}),
    "python-join": (PYTHON, {"SETUP": "inbox-one", "JOIN": "on"}),
}
VARIABLES = PATHS | {
    "PYTHONPATH": f"{PATHS['PYTHONPATH']}:{TESTS}",
    "SERVICE": "payments",
    "WRITER": "soak",
    "DEFECT": "refuses",
    "DEFECT_EVERY": str(REFUSED),
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test",
}


def run(name: str, log: Path) -> tuple[dict[str, list[int]], dict[str, int]]:
    """Returns each resource's measurements, and the number of faults."""
    program, setup = FUNCTIONS[name]
    with ExitStack() as cleanup, log.open("a") as output:
        database = Database(scripts=(*INBOX, SCHEMA))
        cleanup.callback(database.drop)
        function = Environment(program, CONSUMERS, VARIABLES | setup | {"DATABASE_URL": database.url}, output)
        cleanup.callback(function.stop)
        traffic = Traffic(database, function)
        samples: dict[str, list[int]] = {}
        for _ in range(BATCHES):
            traffic.deliver_batch()
            for resource, value in measure(function.process.pid).items():
                samples.setdefault(resource, []).append(value)
        if program is NODE:
            samples["heap (KB)"] = [int(size) for size in re.findall(r"live heap: (\d+) KB", log.read_text())]
        traffic.drain()
        traffic.check_effects()
        return samples, traffic.check_faults(log.read_text())


def soak(name: str) -> bool:
    """Prints one function's report, and returns whether it has passed."""
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "log")
        try:
            samples, faults = run(name, log)
        except AssertionError as error:
            print(f"-- {name}\n{log.read_text()[-3000:]}\nFAILED: {error}", flush=True)
            return False
    lows = {resource: lows_of(values) for resource, values in samples.items()}
    allowance = RUST_ALLOWANCE if name == "rust" else ALLOWANCE
    growing = [resource for resource in lows if keeps_growing(lows[resource], allowance[resource])]
    lines = [f"-- {name}: " + ", ".join(f"{count} {fault}" for fault, count in faults.items())]
    lines += [f"{resource:12}" + "".join(f"{low:8}" for low in lows[resource]) for resource in lows]
    lines += [f"FAILED: {resource} kept growing" for resource in growing]
    print("\n".join(lines), flush=True)
    return not growing


def main() -> bool:
    parser = argparse.ArgumentParser(prog="make soak", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="NAME", help=f"a part of one of these names: {', '.join(FUNCTIONS)}")
    words = parser.parse_args().words
    if sys.platform != "linux":
        parser.error("it reads /proc, so run it on Linux")
    for word in words:
        if not any(word in name for name in FUNCTIONS):
            parser.error(f"'{word}' is not part of any of these names: {', '.join(FUNCTIONS)}")
    names = [name for name in FUNCTIONS if any(word in name for word in words or [""])]
    print(f"Each column is the lowest value in a tenth of {BATCHES} batches.", flush=True)
    with ThreadPoolExecutor(2) as threads:
        failed = [name for name, has_passed in zip(names, threads.map(soak, names)) if not has_passed]
    print(f"{len(names) - len(failed)} of {len(names)} functions passed", *(f"FAILED: {name}" for name in failed), sep="\n")
    return not failed


sys.exit(0 if main() else 1)
