"""On Redis an effect may happen again, but only for a reason that the guide names."""

from .case import RESERVE
from .menu import HANGING

# If a handler takes this much longer than it should, or the process waits this long for a processor, the machine is at fault. In seconds.
SLACK = 0.1


def repeats(case, history):
    """Yields each run whose effect happened again later: its invocation's number, the run, and the excuse if there is one."""
    for number, invocation in enumerate(history.invocations, 1):
        for run in invocation.runs:
            if run.had_effect and any(it.had_effect and it.began > run.began for it in history.runs_of(run.message)):
                yield number, run, _excuse(case, invocation, run)


def _excuse(case, invocation, run):
    acts = {it.fault.act for it in invocation.runs if it.fault}
    if run.fault:
        return "its own fault"
    if "exits" in acts or acts.intersection(HANGING):
        return "a kill or a hanging handler"
    if run.message.name in invocation.stored.unreachable:
        return "a silent node"
    if _could_not_be_foreseen(case, invocation, run):
        return "far slower than the handlers before it"
    if invocation.starved > 3 * SLACK or any((it.ended or invocation.ended) - it.began > it.message.seconds + SLACK for it in invocation.runs):
        return "a slow machine"
    return None


def _could_not_be_foreseen(case, invocation, run):
    """A handler is promised twice the longest success so far. Before any success it is promised half of the time, and the first all."""
    if run.has_succeeded and run.ended < invocation.began + case.seconds - RESERVE - SLACK:
        return False
    successes = [it.ended - it.began for it in invocation.runs if it.has_succeeded and it.ended <= run.began]
    if successes:
        return run.message.seconds + SLACK / 2 > 2 * max(successes) and run.message.seconds > 0
    return run is not invocation.runs[0] and run.message.seconds + SLACK > (case.seconds - RESERVE) / 2
