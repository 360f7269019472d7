"""What the inbox keeps in Redis, and how we ask for it. Keys, values and the script are the same in Rust and Node."""

from __future__ import annotations

import itertools
import re
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ..ground import clock
from ..ground.deadline import RESERVE, Stopped
from ..ground.errors import first_line

# A copy of crates/lambda-inbox/src/redis/step.lua. It answers `ok`, or the value that is in the way.
STEP = """local found = redis.call('GET', KEYS[1])
if found and found ~= ARGV[1] then return found end
if ARGV[2] ~= ARGV[1] then redis.call('DEL', KEYS[1]) end
if ARGV[2] ~= '' then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return 'ok'
"""

# Precedes the claims of a process's first batch, so it needs no round trip. A server that does not answer INFO is accepted.
REFUSE_EVICTION = """local memory = redis.pcall('INFO', 'memory')
local policy = type(memory) == 'string' and memory:find('maxmemory:[1-9]') and memory:match('maxmemory_policy:(%S+)')
if policy and policy ~= 'noeviction' then
  return redis.error_reply('ERR the server evicts keys when its memory is full, so messages could run twice: set maxmemory-policy ' ..
    'to noeviction, or accept that risk with the option allow_eviction')
end
"""

# In seconds: the longest wait for one answer (clients may wait for ever), how long we repeat a mark (a failover takes less), the pause.
ANSWER, INSIST, PAUSE = 5.0, 30.0, 0.2

# A key's name, our claim, and the key's new value.
Step = tuple[str, str, str]


class Store:
    """Redis for one invocation. Each node of a cluster gets pipelines of its own, so that a silent node holds up no other.

    `call` runs a function of the client for at most some seconds, and returns its result and its error."""

    def __init__(
        self, client: Any, call: Callable[[Callable[[], Any], float], tuple[Any, Any]], kept: int, ends: float, checks_eviction: bool
    ):
        self._client, self._call, self._kept, self._ends = client, call, kept, ends
        self._claim_script = REFUSE_EVICTION + STEP if checks_eviction else STEP
        self._is_cluster = hasattr(client, "get_node_from_key")
        # Why a node has left a step without an answer. A single server has no name.
        self.problems: dict[str | None, str] = {}

    def is_usable(self, name: str) -> bool:
        """Whether the node of this key has answered each step so far."""
        return not self.problems or self._node_of(name) not in self.problems

    def ask(self, steps: list[Step], is_last: bool = False) -> list[str | None]:
        """Runs the script for each step, and returns the answers. We ask twice, because an answer may get lost.

        We go on asking for a mark, because its message would run again. In a cluster that waits until the other nodes' work is done."""
        answers: dict[Step, str] = {}
        if self._is_cluster and steps and self._node_of(steps[0][0]) is None:
            # A client for asyncio learns its nodes only at its first use.
            self._call(lambda: self._client.initialize(), self._patience())
        insists, until = is_last or not self._is_cluster, min(clock.now() + INSIST, self._ends - RESERVE / 2)
        missing = [it for it in steps if self.is_usable(it[0]) or (insists and _is_mark(it))]
        for tries in itertools.count(1):
            nodes: dict[str | None, list[Step]] = {}
            for step in missing:
                nodes.setdefault(self._node_of(step[0]), []).append(step)
            problems = {node: why for node in sorted(nodes, key=self.problems.__contains__) if (why := self._send(nodes[node], answers))}
            missing, pause = [it for it in missing if it not in answers], PAUSE if tries > 1 else 0
            goes_on = bool(missing) if tries == 1 else insists and any(map(_is_mark, missing))
            if not goes_on or clock.now() + pause >= until:
                break
            time.sleep(pause)
        self.problems.update(problems)
        return [answers.get(it) for it in steps]

    def drop_idle_connections(self) -> None:
        """Call it after a stop. If that came between a command and its answer, the next command would take the answer for its own.

        A client for asyncio is stopped only where it waits, and then closes the connection itself."""
        if hasattr(self._client, "__aenter__"):
            return
        for it in self._client.get_nodes() if self._is_cluster else [self._client]:
            with suppress(Exception):
                client = getattr(it, "redis_connection", None) or getattr(it, "valkey_connection", it)
                client.connection_pool.disconnect(inuse_connections=False)

    def _send(self, steps: list[Step], answers: dict[Step, str]) -> str | None:
        """Sends one pipeline and adds its answers. If one is missing, returns the reason."""

        def send() -> Any:
            pipeline, left = self._client.pipeline(transaction=False), max(round(1000 * (self._ends - clock.now())), 1)
            for name, token, value in steps:
                script, lasts = (self._claim_script, left) if value == token else (STEP, self._kept)
                # A cluster's pipeline may refuse eval(). As bytes, the name does not depend on the client's encoding.
                pipeline.execute_command("EVAL", script, 1, name.encode(), token, value, lasts)
            return pipeline.execute(raise_on_error=False)

        (results, error), problem = self._call(send, self._patience()), None
        if isinstance(error, Stopped):
            self.drop_idle_connections()
        for step, result in zip(steps, results or [error]):
            if not isinstance(result, BaseException):
                answers[step] = result.decode(errors="replace") if isinstance(result, bytes) else str(result)
            elif results and "WRONGTYPE" in str(result):
                # A list or a hash is in the way.
                answers[step] = ""
            else:
                # A server may quote a command, and a client its URL. Both can hold the password.
                problem = re.split(" ['\"`]|://", first_line(result))[0]
        return problem

    def _patience(self) -> float:
        """The time for one answer. In a cluster it is shorter, because the messages of other nodes still need their time."""
        return min(ANSWER, max((self._ends - clock.now()) / (8 if self._is_cluster else 4), 0.05))

    def _node_of(self, name: str) -> str | None:
        # The client raises if it knows no node for the key.
        with suppress(Exception):
            return str(self._client.get_node_from_key(name.encode()).name) if self._is_cluster else None
        return None


def _is_mark(step: Step) -> bool:
    return step[2].startswith("done:")
