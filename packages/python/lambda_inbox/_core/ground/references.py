"""Finds out whether a thread or a task can reach the handler's transaction."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterable
from types import FrameType, FunctionType, ModuleType
from typing import Any

# Through how many references we look for the transaction, from a task's variables. `self.orders.tx` takes up to four.
DEPTH = 4


def reaches(values: Iterable[Any], handles: list[Any]) -> bool:
    # Nearly everything can be reached through these. A synchronous program may not have imported asyncio.
    shared: tuple[type, ...] = (type, ModuleType, FrameType)
    if asyncio := sys.modules.get("asyncio"):
        shared += (asyncio.AbstractEventLoop, asyncio.Future)
    found = {id(value): value for value in values}
    for _ in range(DEPTH):
        found |= {id(part): part for value in found.values() for part in _parts(value, shared)}
    # An earlier message's `tx` is another object, but it is equal to the current one and leads to the same transaction.
    return any(
        id(handle) in found or any(type(value) is type(handle) and value == handle for value in found.values()) for handle in handles
    )


def _parts(value: Any, shared: tuple[type, ...]) -> Iterable[Any]:
    if type(value) is FunctionType:
        return value.__closure__ or ()
    return () if issubclass(type(value), shared) else gc.get_referents(value)
