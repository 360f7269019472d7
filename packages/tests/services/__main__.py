"""Runs random service code alone, and then joined with failures and kills, and compares the rows."""

import argparse
import itertools
import random
import sys
import time
from collections import Counter

from .generate import generate
from .play import play_all
from .program import BACKGROUND_FEATURES, CLIENTS, FEATURES, ONE_CONNECTION


def main():
    given, began = _arguments(), time.monotonic()
    if given.seed is None:
        print(f"The first seed is {given.first_seed}.", flush=True)
        drawn = (generate(given.language, seed) for seed in itertools.count(given.first_seed))
        chosen = (program for program in drawn if given.client in (None, program.client) and given.feature in (None, *program.features))
        programs = itertools.islice(chosen, given.programs)
    else:
        programs = [generate(given.language, given.seed)]

    def show(verdict):
        if verdict.name == "wrong" or given.seed is not None:
            print(verdict, flush=True)

    verdicts = play_all(programs, "unjoined" if given.without_join else "joined", show)
    names, faults = Counter(it.name for it in verdicts), Counter(act for it in verdicts for act in it.faults)
    print(f"{len(verdicts)} programs in {time.monotonic() - began:.0f} s, {sum(it.program.is_plain for it in verdicts)} of them plain")
    print(f"They met {faults['throw']} throws, {faults['cut']} cut connections and {faults['kill']} kills.")
    features = Counter(feature for verdict in verdicts for feature in verdict.program.features)
    print("Programs by feature:", ", ".join(f"{features[feature]} {feature}" for feature in FEATURES))
    for name in ("right", "refused", "wrong"):
        print(f"{names[name]:5} {name}")
        for cause, count in Counter(it.cause for it in verdicts if it.name == name and it.cause).most_common():
            print(f"{count:10} {cause} (such as seed {next(it.program.seed for it in verdicts if it.cause == cause)})")
    return 1 if names["wrong"] else 0


def _arguments():
    parser = argparse.ArgumentParser("make services", 'make services ARGS="[options]"', __doc__, allow_abbrev=False)
    parser.add_argument("--language", choices=CLIENTS, required=True)
    parser.add_argument("--programs", type=int, default=2000, metavar="N", help="how many (without it: 2000)")
    parser.add_argument("--first-seed", type=int, default=random.randrange(10**9), metavar="N", help="without it: a random one")
    parser.add_argument("--seed", type=int, metavar="N", help="run and print only this program")
    parser.add_argument("--client", metavar="NAME", help="only the programs for this client")
    parser.add_argument("--feature", choices=FEATURES, help="only the programs that use this feature")
    parser.add_argument("--without-join", action="store_true", help="leave the option out, which makes many programs wrong")
    given = parser.parse_args()
    if given.client not in (None, *CLIENTS[given.language]):
        parser.error(f"'{given.client}' is not one of: {', '.join(CLIENTS[given.language])}")
    if given.client in ONE_CONNECTION and given.feature in BACKGROUND_FEATURES:
        parser.error(f"programs for {given.client} start no threads, so they have no {given.feature}: choose another client")
    if given.programs <= 0:
        parser.error("--programs must be above 0")
    return given


if __name__ == "__main__":
    sys.exit(main())
