"""Decodes a message's body, and checks it with the user's schema. No error quotes a value of the body, because errors are logged."""

from __future__ import annotations

import inspect
import json as json_module
from typing import Any, Protocol

from ..ground.errors import is_validation_error
from ..ground.json import decoded, refuse_constant, without_bom
from .envelope import envelope_around, is_offloaded
from .item import Permanent, Record, text_of

DECODER = json_module.JSONDecoder(parse_constant=refuse_constant)


class _HasRecord(Protocol):
    record: Record


def decode(message: _HasRecord, schema: Any = None, json: bool = True, decoder: json_module.JSONDecoder = DECODER) -> Any:
    """`schema` is a pydantic model, a TypeAdapter, or a function that returns the body or raises. Without `json`, the body is the text,
    and None if it is binary."""
    try:
        if (text := text_of(message.record)) is None:
            if message.record.get("bytes") and not json and schema is None:
                return None
            raise Permanent("the message has no text body")
        body = parse(text, decoder) if json else text
        return body if schema is None else _validated(body, without_bom(text) if json else None, schema)
    except Permanent as error:
        reason = str(error)
    # Outside of the `except`, because a traceback would print the first error too.
    raise Permanent(with_advice(reason, message.record))


def check_schema(schema: Any) -> None:
    # A dataclass or list[Order] can be called too, but would check nothing.
    is_type = isinstance(schema, type) or hasattr(schema, "__origin__")
    is_function = callable(schema) and not is_type and not inspect.iscoroutinefunction(schema)
    is_model = isinstance(schema, type) and hasattr(schema, "model_validate_json")
    if schema is not None and not is_function and not is_model and (is_type or not hasattr(schema, "validate_json")):
        raise TypeError("schema must be a pydantic 2 model, a TypeAdapter around any other type, or a function that is not async")


def parse(text: str, decoder: json_module.JSONDecoder = DECODER) -> Any:
    try:
        return decoded(without_bom(text), decoder)
    except (ValueError, RecursionError, ArithmeticError):
        # The decoder's error has the body, and must not become the context of ours.
        pass
    raise Permanent("the body is not JSON, or it is nested too deeply")


def with_advice(reason: str, record: Record) -> str:
    """Adds the likely cause to the reason why a body is not what the key or the handler needs."""
    text = text_of(record)
    if record.get("bytes") and text is None:
        return f'{reason}; the body is not UTF-8 text, so read record["bytes"], with json=False and a key that is not in the body'
    if record.get("bytes", b"") is None:
        return f"{reason}; the record is a tombstone, whose body is null"
    if is_offloaded(text, record):
        return f"{reason}; the body is only a pointer to S3, which this package does not fetch"
    envelope = envelope_around(text)
    return f'{reason}; the body is in an envelope, so add "{envelope}" to the option unwrap' if envelope else reason


def attributes_of(record: Record) -> dict[str, str]:
    """The message attributes that are text, by their names."""
    attributes = (record.get("messageAttributes") or {}).items()
    return {name: str(it["stringValue"]) for name, it in attributes if isinstance(it, dict) and it.get("stringValue") is not None}


def _validated(body: Any, text: str | None, schema: Any) -> Any:
    """pydantic reads the JSON text itself, because a strict model takes a date or a UUID only from there."""
    methods = ("model_validate", "validate_python") if text is None else ("model_validate_json", "validate_json")
    validate = getattr(schema, methods[0], None) or getattr(schema, methods[1], None)
    try:
        return validate(body if text is None else text) if validate else schema(body)
    except Permanent:
        raise
    except Exception as error:  # noqa: BLE001 - it is the user's code, and the text may quote the body
        reason = (
            f"the schema raised {type(error).__name__} (its message is hidden, because it may quote the body); raise Permanent to log a "
            "reason"
        )
        # pydantic reports what does not fit. If a validator raises something else, a service may be down, so the message is retried.
        failure = RuntimeError(reason) if validate else Permanent(reason)
        if is_validation_error(error):
            from .schema_error import misfit

            failure = Permanent(f"the body does not fit the schema: {misfit(error, schema)}")
    raise failure
