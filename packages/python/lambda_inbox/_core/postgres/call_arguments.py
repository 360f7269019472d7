"""Validates the arguments of `inbox.once`."""

from __future__ import annotations

from typing import Any

from ..clients.watch.run import Run
from ..ground.threads import current_calls
from .call_results import hash_of, to_text
from .calls import CallAttempt

NOT_A_REQUEST = "once takes the request as its second argument, which must be a dict or a list, so the call was not made"
TEXT_FIX = 'wrap the value, as in {"text": value}. If it is the call\'s ID from the body, also pass it as the option id'
INSTANCE_FIX = 'convert the instance to a dict, as with dataclasses.asdict or model_dump(mode="json")'
NEEDS_ID = (
    "this message's key changes if the producer resends it, which would repeat the call, so the call was not made: take the key from the "
    'body, as in create_inbox(name, db, key="/id"), or pass an id from the body to once'
)

# An `id` of None is refused, because it is usually a field that the body lacks.
DEFAULTS: dict[str, Any] = {"id": ..., "result": True, "check_after_seconds": 120, "json": False, "shared": False, "independent": False}


def new_attempt(run: Run, name: str, request: object, call: Any, check: Any, options: dict[str, Any]) -> CallAttempt:
    """Fails the message if an argument is invalid."""
    id = to_text(options["id"])
    if unknown := options.keys() - DEFAULTS.keys():
        run.calls.refuse(TypeError, f"once has no option {min(unknown)}: its options are check, {', '.join(DEFAULTS)}")
    if not isinstance(request, (dict, list)):
        fix = INSTANCE_FIX if to_text(request) is None and type(request).__module__ != "builtins" else TEXT_FIX
        run.calls.refuse(TypeError, f"request has the type {type(request).__name__}, but {NOT_A_REQUEST}: {fix}")
    if not isinstance(name, str) or (id is None and options["id"] is not ...):
        given = f"{type(name).__name__} and {type(options['id']).__name__}"
        run.calls.refuse(TypeError, f"once takes a name, and an id that is a string, an integer or a UUID, but got {given}")
    if not callable(call) or not (check is None or callable(check)):
        run.calls.refuse(
            TypeError,
            "the call and the check of once must be functions, such as `lambda: cards.charge(order)`: without the lambda, a "
            "synchronous call HAS ALREADY RUN, and is repeated with each retry",
        )
    if not isinstance(options["check_after_seconds"], (int, float)) or isinstance(options["check_after_seconds"], bool):
        run.calls.refuse(TypeError, "check_after_seconds must be a number")
    if not all(isinstance(options[option], bool) for option in ("result", "json", "shared", "independent")):
        run.calls.refuse(TypeError, "result, json, shared and independent must be True or False")
    if id is None and options["shared"]:
        run.calls.refuse(TypeError, "the option shared needs an id from the body, because a call without one belongs to its message")
    try:
        request_hash = hash_of(request)
    except ValueError as error:
        run.calls.refuse(TypeError, f"{error}, so the call was not made: convert it to plain JSON, such as a string")
    if id is None and not run.key.detects_resends:
        run.calls.refuse(RuntimeError, NEEDS_ID)
    scope = None if id is None or options["shared"] else run.call_scope
    attempt = CallAttempt(run, name, id, scope, request_hash, options["result"])
    # A retry skips the outer call, and with it any call that is nested in it.
    attempt.may_skip = options["independent"] or any(outer.on_first for outer in current_calls())
    return attempt
