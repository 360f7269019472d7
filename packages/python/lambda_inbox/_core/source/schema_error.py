"""Says where a body does not fit a schema of pydantic, without a value from it. An error's message may quote a value, so we never use
it. A path may have the keys of a dict, so we show only the names that the schema itself has."""

from __future__ import annotations

import re
from typing import Any

ERRORS_SHOWN = 3

# pydantic can only list all of its errors at once, which takes about 700 bytes for each.
ERRORS_READ_MAX = 1000


def misfit(validation_error: Any, schema: Any) -> str:
    if (count := validation_error.error_count()) > ERRORS_READ_MAX:
        return f"{count} errors, which are too many to list"
    errors = validation_error.errors()
    names = _names_in(getattr(schema, "__pydantic_core_schema__", None) or getattr(schema, "core_schema", None))
    places = []
    for error in errors[:ERRORS_SHOWN]:
        # The name of a missing field cannot be from the body.
        known = names | set(error["loc"][-1:]) if error["type"] == "missing" else names
        place = "".join(f"/{step if isinstance(step, int) or step in known else '*'}" for step in error["loc"])
        places.append((place or "the whole body") + (f" ({error['type']})" if re.fullmatch("[a-z_]{1,40}", error["type"]) else ""))
    return ", ".join(places) + (f", and {count - ERRORS_SHOWN} more" if count > ERRORS_SHOWN else "")


def _names_in(core_schema: Any) -> set[str]:
    """All texts in the schema. They include the names of fields, their aliases, and the tags of unions."""
    names, seen, waiting = set(), set(), [core_schema]
    while waiting:
        if isinstance(part := waiting.pop(), str):
            names.add(part)
        elif isinstance(part, (dict, list, tuple)) and id(part) not in seen:
            seen.add(id(part))
            waiting += [*part, *part.values()] if isinstance(part, dict) else part
    return names
