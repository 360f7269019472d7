"""Reads a time such as `14d` or `1d 12h`."""

import re

UNIT_SECONDS = {"d": 86_400, "h": 3600, "m": 60, "s": 1}


def seconds_of(text: object, name: str) -> int:
    """A time above 100 years counts as 100 years. `name` is for the error."""
    if not isinstance(text, str) or not re.fullmatch(" *([0-9]+[dhms] *)+", text):
        raise ValueError(f"{name} must be a text such as 14d, 36h or 1d 12h; the units are d, h, m and s")
    total = sum(int(number) * UNIT_SECONDS[unit] for number, unit in re.findall("([0-9]+)([dhms])", text))
    return min(total, 36_500 * UNIT_SECONDS["d"])
