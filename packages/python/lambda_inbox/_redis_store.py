"""What the inbox keeps in Redis, and how we ask for it. Keys, values and the script are the same in Rust and Node."""

from __future__ import annotations

import os
import re
import time
from typing import Any

from ._invocation import RESERVE
from ._key import Key
from ._setup import first_line

# A copy of crates/lambda-inbox/src/redis/step.lua. It answers `ok`, or the value that is in the way.
STEP = """local found = redis.call('GET', KEYS[1])
if found and found ~= ARGV[1] then return found end
if ARGV[2] ~= ARGV[1] then redis.call('DEL', KEYS[1]) end
if ARGV[2] ~= '' then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return 'ok'
"""

# In seconds: the longest wait for one answer (clients may wait for ever), how long we repeat a mark (a failover takes less), the pause.
ANSWER, INSIST, PAUSE = 5.0, 30.0, 0.2

UNIT_MS = {"d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1000}


def name_of(consumer: str, key: Key) -> str:
    """The name of a message's key in Redis."""
    source = key.source.replace("%", "%25").replace("|", "%7C")
    return f"lambda-inbox|{consumer}|{source}|{key.id}"


def kept_ms(retention: str | None) -> int:
    """How long a mark is kept: the retention, at most 100 years, and the 12 hours of the longest visibility timeout."""
    if retention is None:
        retention = os.environ.get("LAMBDA_INBOX_RETENTION", "").strip() or "14d"
    if not isinstance(retention, str) or not re.fullmatch(" *([0-9]+[dhms] *)+", retention):
        raise ValueError("the retention (or LAMBDA_INBOX_RETENTION) must be a text such as 14d, 36h or 1d 12h; the units are d, h, m and s")
    total = sum(int(number) * UNIT_MS[unit] for number, unit in re.findall("([0-9]+)([dhms])", retention))
    return min(total, 36_500 * UNIT_MS["d"]) + 12 * UNIT_MS["h"]


def ask(client: Any, call: Any, steps: list[tuple[str, str, str]], kept: int, ends: float) -> tuple[list[str | None], str | None]:
    """Runs the script in one pipeline for each of `steps`: the key's name, our claim and the new value. Asks twice, because an answer may
    get lost, and goes on for a mark, because its message would run again. Returns the answers, and if one is missing, the reason."""

    def send() -> Any:
        pipeline, left = client.pipeline(transaction=False), max(round(1000 * (ends - time.monotonic())), 1)
        for name, token, value in steps:
            # A cluster's pipeline may refuse eval(). As bytes, the name does not depend on the client's encoding.
            pipeline.execute_command("EVAL", STEP, 1, name.encode(), token, value, left if value == token else kept)
        return pipeline.execute(raise_on_error=False)

    answers: list[str | None] = [None] * len(steps)
    missing, problem, tries, until = steps, None, 0, min(time.monotonic() + INSIST, ends - RESERVE / 2)
    while missing and (tries == 0 or (time.monotonic() < until and (tries == 1 or any(step[2].startswith("done:") for step in missing)))):
        time.sleep(PAUSE if tries > 1 else 0)
        results, error = call(send, min(ANSWER, max((ends - time.monotonic()) / 4, 0.05)))
        for position, result in enumerate(results or [error]):
            if not isinstance(result, BaseException):
                answers[position] = result.decode(errors="replace") if isinstance(result, bytes) else str(result)
            elif results and "WRONGTYPE" in str(result):
                # A list or a hash is in the way.
                answers[position] = ""
            else:
                # A server may quote a command, and a client its URL. Both can hold the password.
                problem = re.split(" ['\"`]|://", first_line(result))[0]
        missing, tries = [step for step, answer in zip(steps, answers) if answer is None], tries + 1
    return answers, problem if missing else None
