"""Where our lines go: to the user's logger, or as JSON to standard output."""

from __future__ import annotations

import json
import logging
import os
import time
from typing import Any, Protocol

LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warn": logging.WARNING, "error": logging.ERROR}


class Log(Protocol):
    def __call__(self, level: str, message: str, fields: dict[str, Any] | None = None, /) -> None: ...


def log_of(consumer: str, logger: Any = None) -> Log:
    if logger is not None and not all(callable(getattr(logger, name, None)) for name in ("debug", "info", "warning", "error")):
        raise TypeError("`logger` needs the methods debug, info, warning and error, like a logging.Logger")

    def write(level: str, message: str, fields: dict[str, Any] | None = None, /) -> None:
        given = {name: value for name, value in (fields or {}).items() if value is not None}
        if logger is not None:
            # logging refuses `name`, which is a record's own attribute.
            extra = {name: value for name, value in given.items() if name != "name"}
            try:
                getattr(logger, "warning" if level == "warn" else level)(message, extra={"consumer": consumer, **extra})
            except Exception:  # noqa: BLE001 - a faulty logger must not send booked messages back
                _write_json(level, {"message": message, "consumer": consumer, **given})
        else:
            _write_json(level, {"message": message, "consumer": consumer, **given})

    return write


def json_log(level: str, message: str, fields: dict[str, Any] | None = None, /) -> None:
    """The log of what belongs to no consumer."""
    _write_json(level, {"message": message, **{name: value for name, value in (fields or {}).items() if value is not None}})


def is_written(level: str) -> bool:
    """Whether our own log of JSON has this level."""
    least = {**LEVELS, "trace": 0, "fatal": logging.ERROR}.get(os.environ.get("AWS_LAMBDA_LOG_LEVEL", "").lower(), logging.INFO)
    return LEVELS[level] >= least


def _write_json(level: str, fields: dict[str, Any]) -> None:
    if is_written(level):
        now = time.time()
        timestamp = f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(now))}.{int(now % 1 * 1000):03}Z"
        line = {"timestamp": timestamp, "level": level.upper(), "fields": fields, "target": "lambda_inbox"}
        print(json.dumps(line, default=str), flush=True)
