"""Runs each client below a tracer, which sends nothing. Takes the tracer's name and a database's URL, and prints what has happened."""

import asyncio
import contextvars
import inspect
import json
import os
import sys
from contextlib import suppress

from inbox_clients import CLIENTS

# What the tracer has seen.
spans = []


def xray():
    os.environ |= {"LAMBDA_TASK_ROOT": ".", "_X_AMZN_TRACE_ID": f"Root=1-5759e988-{'a' * 24};Parent={'b' * 16};Sampled=1"}
    from aws_lambda_powertools import Tracer
    from aws_xray_sdk.core import xray_recorder

    xray_recorder.emitter.send_entity = spans.append
    Tracer()


def opentelemetry():
    from opentelemetry import trace
    from opentelemetry.instrumentation import asyncpg, psycopg, psycopg2, sqlalchemy
    from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

    provider, processor = TracerProvider(), SpanProcessor()
    processor.on_end = spans.append
    provider.add_span_processor(processor)
    trace.set_tracer_provider(provider)
    for it in asyncpg.AsyncPGInstrumentor, psycopg.PsycopgInstrumentor, psycopg2.Psycopg2Instrumentor, sqlalchemy.SQLAlchemyInstrumentor:
        it().instrument(skip_dep_check=True, enable_commenter=True)


def datadog():
    # On Lambda it writes its spans to the log, and looks for no agent.
    os.environ |= {f"DD_{it}_ENABLED": "false" for it in ("INSTRUMENTATION_TELEMETRY", "REMOTE_CONFIGURATION", "CRASHTRACKING")}
    os.environ |= {"AWS_LAMBDA_FUNCTION_NAME": "payments", "DD_TRACE_AGENT_URL": "unix:///dev/null"}
    import ddtrace

    class InMemory(ddtrace.trace.TraceFilter):
        process_trace = spans.extend

    ddtrace.tracer.configure(trace_processors=[InMemory()])
    ddtrace.patch(psycopg=True, asyncpg=True, sqlalchemy=True, django=True)


def sentry():
    import sentry_sdk

    class InMemory(sentry_sdk.transport.Transport):
        capture_envelope = spans.append

    sentry_sdk.init("http://key@127.0.0.1/1", traces_sample_rate=1, transport=InMemory, before_breadcrumb=lambda it, _: spans.append(it))


def outcomes_with(name, client):
    from lambda_inbox import create_inbox
    from lambda_inbox.testing import batch_of, deliver, deliver_with_failure, sqs_event

    earlier = []

    async def run(tx, sql):
        if inspect.isawaitable(result := client.run(tx, sql)):
            await result

    async def handle(message, tx):
        # All of Django's handlers have the same `tx`.
        for old, context in earlier if name != "django" else []:
            # It is the earlier handler's own late work. The running handler would be allowed to use that `tx`.
            with suppress(Exception):
                late = f"INSERT INTO traced VALUES ('{name}', 'late')"
                if client.is_async:
                    await context.run(asyncio.ensure_future, run(old, late))
                else:
                    context.run(client.run, old, late)
        earlier.append((tx, contextvars.copy_context()))
        if (does := message.body["does"]) in ("COMMIT", "ROLLBACK"):
            with suppress(Exception):
                await run(tx, does)
        await run(tx, f"INSERT INTO traced VALUES ('{name}', '{does}')")

    def handle_at_once(message, tx):
        with suppress(StopIteration):
            handle(message, tx).send(None)

    function = create_inbox("payments", client.db).handler(handle if client.is_async else handle_at_once)
    results = deliver(function, batch_of(*(sqs_event({"does": it}) for it in ("a", "COMMIT", "ROLLBACK", "b", "c"))))
    if not client.is_async and "pg8000" not in name:

        @create_inbox("payments", client.db, join=True).handler
        def joined(message, tx):
            for end in "ROLLBACK", "COMMIT":
                for sql in "BEGIN", f"INSERT INTO traced VALUES ('joined {name}', '{end}')", end:
                    client.run(tx, sql)

        last = deliver_with_failure(joined, sqs_event({}))[-1]
        assert last.outcome == "processed", last.reason
    return [(it.outcome, it.reason) for it in results]


tracer, url, *names = sys.argv[1:]
globals()[tracer]()

seen = {}
for name in names:
    spans.clear()
    try:
        seen[name] = outcomes_with(name, CLIENTS[name](url, 2)), len(spans)
    except Exception as error:  # noqa: BLE001 - the test shows it
        seen[name] = [("error", repr(error))], 0
print(json.dumps(seen), flush=True)
os._exit(0)
