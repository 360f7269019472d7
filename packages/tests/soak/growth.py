"""Measures a process from outside, because forcing a collection in Python would hide garbage that is otherwise never collected."""

import os
from pathlib import Path

PARTS = 10
# The growth within three parts that still counts as flat. The packages remember up to 10,000 failed ids, which adds about 300 KB.
ALLOWANCE = {"memory (KB)": 1500, "heap (KB)": 1500, "descriptors": 2, "threads": 2}
# Rust has no garbage collector, so this only allows for the allocator's noise. Three parts have at least 90 new connections.
RUST_ALLOWANCE = ALLOWANCE | {"memory (KB)": 100}


def measure(pid: int) -> dict[str, int]:
    status = {name: values for name, *values in map(str.split, Path(f"/proc/{pid}/status").read_text().splitlines())}
    return {
        # Unlike VmRSS, this sum does not depend on which pages the kernel has evicted.
        "memory (KB)": int(status["RssAnon:"][0]) + int(status["VmSwap:"][0]),
        "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
        "threads": int(status["Threads:"][0]),
    }


def lows_of(samples: list[int]) -> list[int]:
    """The lowest value in each part of the run. Garbage and closing connections raise only the peaks."""
    size = len(samples) // PARTS
    return [min(samples[part * size : (part + 1) * size]) for part in range(PARTS)]


def keeps_growing(lows: list[int], allowance: int) -> bool:
    """After the warm-up, each third of the run must exceed the previous one, because a heap or a pool may expand once."""
    early, middle, late = min(lows[1:4]), min(lows[4:7]), min(lows[7:])
    return middle - early > allowance and late - middle > allowance
