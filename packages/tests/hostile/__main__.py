"""Looks for a handler that makes the package for Node or Python double, lose or hold up a message.

Random handlers run next to good ones in real processes, until a case breaks a promise or the time is up."""

import argparse
import itertools
import random
import shlex
import sys
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait

from . import menu, words
from .generate import Choices, generate
from .judge import judge
from .plants import PLANTS, Plant
from .play import play


def main():
    given, choices = _arguments()
    first = random.randrange(10**9) if given.first_seed is None else given.first_seed
    seeds = iter(given.seed) if given.seed else itertools.count(first)
    began, counts, failures, running = time.monotonic(), words.Counts(), 0, {}
    with ThreadPoolExecutor(given.at_once) as threads:
        while True:
            if (given.seed or time.monotonic() < began + 60 * given.minutes) and (given.keep_going or not failures):
                for seed in itertools.islice(seeds, given.at_once - len(running)):
                    case = generate(seed, choices)
                    running[threads.submit(play, case, PLANTS.get(given.plant, Plant))] = case
            if not running:
                break
            for played in wait(running, return_when=FIRST_COMPLETED).done:
                case = running.pop(played)
                if report := _report(case, played, counts):
                    failures += 1
                    print(f"== After {time.monotonic() - began:.0f} s\n{report}\n\nTo run it again: {_command(given, case.seed)}\n", flush=True)
    print(f"{counts}\n{f'{failures} of the cases failed' if failures else 'All cases passed'} in {time.monotonic() - began:.0f} s.")
    return 1 if failures else 0


def _report(case, played, counts):
    if error := played.exception():
        return f"NOT PLAYED: {error!r}\n\n{words.setup(case)}"
    history = played.result()
    counts.add(case, history)
    findings = judge(case, history)
    return findings and words.failure(case, history, findings)


def _command(given, seed):
    names = ("language", "store", "form", "client", "source", "only", "timeout", "plant")
    options = {name: getattr(given, name) for name in names} | {"seed": seed}
    texts = [f"--{name} {shlex.quote(','.join(it) if isinstance(it, tuple) else str(it))}" for name, it in options.items() if it or it == 0]
    texts += ["--bad-releases"] * given.bad_releases
    return f'make hostile ARGS="{" ".join(texts)}"'


def _list_of(names):
    def parse(text):
        for name in text.split(","):
            if name not in names:
                raise argparse.ArgumentTypeError(f"'{name}' is not one of: {', '.join(dict.fromkeys(names))}")
        return tuple(text.split(","))

    return {"type": parse, "default": (), "metavar": "LIST"}


def _numbers(text):
    if not all(it.isdecimal() for it in text.split(",")):
        raise argparse.ArgumentTypeError(f"'{text}' is not a list of whole numbers")
    return [int(it) for it in text.split(",")]


def _arguments():
    epilog = "LIST has commas between its names. A name that does not exist is answered with all that do."
    parser = argparse.ArgumentParser("make hostile", 'make hostile ARGS="[options]"', __doc__, epilog, allow_abbrev=False)
    parser.add_argument("--language", choices=["node", "python"], required=True)
    one = parser.add_mutually_exclusive_group()
    one.add_argument("--minutes", type=float, default=1, metavar="N", help="for how long new cases begin (without it: 1)")
    one.add_argument("--seed", type=_numbers, metavar="LIST", help="run these cases, with the other options that a failure has printed")
    parser.add_argument("--first-seed", type=int, metavar="N", help="count the seeds up from here (without it: from a random one)")
    parser.add_argument("--store", choices=["postgres", "redis", "dynamodb"], help="where the inbox is (without it: postgres and redis)")
    parser.add_argument("--form", **_list_of(menu.FORMS), help="of own (exactlyOnce), createInbox, bulk (its bulkHandler), redis and dynamodb")
    parser.add_argument("--client", **_list_of([name for names in menu.CLIENTS.values() for name in names]), help="such as pg,knex")
    parser.add_argument("--source", **_list_of(menu.SOURCES), help=f"of {', '.join(menu.SOURCES)}")
    parser.add_argument("--only", **_list_of(menu.acts_for("bulk") + menu.SPOILING), help="what bad handlers may do, such as hangs,exits")
    parser.add_argument("--bad-releases", action="store_true", help="only cases in which good messages meet bad releases")
    parser.add_argument("--timeout", type=int, choices=range(3, 31), metavar="S", help="in place of 2.5 or 3, for a busy machine")
    parser.add_argument("--plant", choices=PLANTS, help="a fault that a judgement must find")
    parser.add_argument("--at-once", type=int, default=12, metavar="N", help="how many cases run side by side (without it: 12)")
    parser.add_argument("--keep-going", action="store_true", help="begin new cases after a failure too")
    given = parser.parse_args()
    if given.minutes <= 0 or given.at_once <= 0:
        parser.error("--minutes and --at-once must be above 0")
    forms = given.form or (menu.FORMS if given.store else menu.USUAL_FORMS)
    forms = tuple(it for it in forms if given.store in (None, menu.FORMS[it]))
    if given.plant in ("ignores-cancellations", "writes-outside") and forms != ("dynamodb",):
        parser.error(f"--plant {given.plant} needs --store dynamodb")
    choices = Choices(given.language, forms, given.client, given.source, given.only, given.timeout, given.bad_releases)
    if not forms or not choices.setups():
        parser.error("no case fits all of these options; leave one out")
    return given, choices


if __name__ == "__main__":
    sys.exit(main())
