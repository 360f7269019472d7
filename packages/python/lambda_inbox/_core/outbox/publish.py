"""Stores a message by the SQL function publish, which has the rules for its id and refuses what could never be sent."""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from ..ground.address import Address, address_of
from ..ground.driver import is_a
from ..ground.errors import _chain, sqlstate
from ..ground.sql import _literal, _schema
from ..ground.trace_context import active_traceparent, untraced
from ..record.inbox_message import origin_of
from .outgoing import attributes_text, body_text

MIGRATE = "run the migrations (`python -m lambda_inbox migrate`), and check the schema's name"
GRANT = "grant the current role USAGE on the inbox's schema, INSERT on its table outbox and USAGE on its sequence outbox_position"

# The SQLSTATEs of a missing schema, table, function or column.
MISSING_OBJECT = ("3F000", "42P01", "42883", "42703")

INTEGER_MAX = 2**31 - 1

REJECTED_PREFIX = "refused "

# No queue or topic accepts a larger message.
MESSAGE_BYTES_MAX = 1024 * 1024

# Runs SQL and returns its first value.
Run = Callable[[str], Awaitable[Any]]


class OutboxError(Exception):
    """Raised when an outbox query fails. Let it end your handler. `sqlstate` is None if the database did not return one."""

    sqlstate: str | None = None


class Published(NamedTuple):
    id: str
    row_id: str
    transaction_id: str
    address: Address


async def publish(
    run: Run,
    destination: str,
    body: object,
    trace: str | None,
    is_traced: bool,
    *,
    group: object = None,
    delay_seconds: int | None = None,
    attributes: object = None,
    maximum_message_size: int | None = None,
    fresh_id: bool = False,
    caused_by: object = None,
) -> Published:
    if not destination:
        raise ValueError("the destination is empty or None: check that its environment variable is set")
    # The error does not quote it, because it is the body if the arguments were swapped.
    if not (address := address_of(destination)):
        raise ValueError(
            "the destination must be the URL or the ARN of an SQS queue, or the ARN of an SNS topic (a URL without a region needs "
            "AWS_REGION)"
        )
    if group is not None and not isinstance(group, (str, int)) and not is_a(group, "uuid", "UUID"):
        raise TypeError("group must be a string, a whole number or a UUID")
    call = "publish("
    if origin := caused_by is not None and origin_of(caused_by):
        trace = origin.trace or trace
        call = call if fresh_id else f"publish_for({origin.count(address.arn)}, "
    text = body_text(body)
    attributes_json = attributes_text(attributes or {})
    if (size := len(text.encode()) + len(attributes_json.encode())) > MESSAGE_BYTES_MAX:
        await _run_statement(run, _oversize_sql(size))
    values = [
        _literal(address.arn),
        _compact(text),
        f"CAST({_compact(attributes_json)} AS jsonb)",
        "NULL" if group is None else _compact(body_text(group if isinstance(group, str) else str(group))),
        _integer(delay_seconds, "delay_seconds"),
        _compact(body_text(trace)) if trace else "NULL",
        str(bool(fresh_id)),
        _integer(maximum_message_size, "maximum_message_size"),
    ]
    if is_traced and (traceparent := active_traceparent()):
        values[2] = _attributes_with(traceparent, len(text.encode()), values)
    answer = await _run_statement(run, _store_sql(call, values))
    if isinstance(answer, str) and answer.startswith(REJECTED_PREFIX):
        answer = await _run_statement(run, _abort_sql(answer.removeprefix(REJECTED_PREFIX)))
    if not isinstance(answer, str):
        raise TypeError("the function that you pass to publish must return the query's result")
    id, row_id, transaction_id = answer.split()
    return Published(id, row_id, transaction_id, address)


async def _run_statement(run: Run, sql: str) -> Any:
    try:
        with untraced():
            return await run(sql)
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        failure = without_statement("the message was not stored in the outbox", error, GRANT)
    # In the except clause, the driver's error would become the context of ours.
    raise failure


def _store_sql(call: str, values: list[str]) -> str:
    """This statement returns a validation error instead of raising it, because Postgres logs a failed statement, including the body."""
    destination, body, attributes, group, delay, trace, fresh_id, maximum_size = values
    message = f"{destination}, body, attributes, nullif(group_id, ''), {delay}"
    refusal = f"{_schema()}.why_unsendable({message}, {maximum_size})"
    published = f"{_schema()}.{call}{message}, {trace}, {fresh_id}, {maximum_size})"
    stored = f"SELECT concat_ws(' ', id, row_id, pg_current_xact_id()) FROM {published}"
    # OFFSET 0 makes Postgres decode each value only once.
    source = f"(SELECT {body}, {attributes}, {group} OFFSET 0) AS message (body, attributes, group_id)"
    return f"SELECT coalesce('{REJECTED_PREFIX}' || {refusal}, ({stored})) FROM {source}"


def _abort_sql(reason: str) -> str:
    """Fails as the SQL function would have, so that a caller who catches the error cannot commit without the message."""
    return "DO " + _literal(f"BEGIN RAISE invalid_parameter_value USING MESSAGE = {_literal(reason)}; END")


def _oversize_sql(size: int) -> str:
    """Refuses a message without sending it to Postgres, which would take several times its size in memory."""
    return _abort_sql(
        f"the body and the attributes have {size} bytes, but a message can have at most {MESSAGE_BYTES_MAX} bytes in all: "
        "put large content into S3 and send its address"
    )


def _attributes_with(traceparent: str, body_bytes: int, values: list[str]) -> str:
    """The user's own traceparent wins. Ours is left out if the message would be too large with it, or have too many attributes."""
    destination, _, attributes, group, delay, *_, maximum_size = values
    traced = f"jsonb_build_object('traceparent', '{traceparent}') || {attributes}"
    refusal = f"{_schema()}.why_unsendable({destination}, repeat('x', {body_bytes}), {traced}, {group}, {delay}, {maximum_size})"
    return f"CASE WHEN {refusal} IS NULL THEN {traced} ELSE {attributes} END"


def _compact(text: str) -> str:
    """A text for SQL. Base64 has no character that a client takes for a placeholder, and is far shorter than `_literal` for JSON."""
    return f"convert_from(decode('{b64encode(text.encode()).decode()}', 'base64'), 'UTF8')"


def _integer(value: object, name: str) -> str:
    if value is None:
        return "NULL"
    if type(value) is not int or value < 0:
        raise TypeError(f"{name} must be a whole number, 0 or more")
    return str(min(value, INTEGER_MAX))


def without_statement(what: str, error: Exception, grant: str) -> OutboxError:
    """A new error with the same SQLSTATE. Clients put the statement into their errors, and so the body."""
    cause, state = _chain(error)[-1], sqlstate(error)
    line = str(cause).partition("\n")[0] or type(cause).__name__
    reason = "the query failed" if re.search("base64|[A-Za-z0-9+/]{100}", line) else line
    fix = f"; {grant}" if state == "42501" else f"; {MIGRATE}" if state in MISSING_OBJECT else ""
    new = OutboxError(f"{what}: {reason}{fix}")
    new.sqlstate = state or None
    return new
