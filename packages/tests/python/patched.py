"""Delivers messages with the client that the argument names. Prints what the package has patched, and what it imported under its timer."""

import asyncio
import json
import os
import signal
import sys
import types
import uuid

import inbox_clients

PACKAGE = os.path.join("packages", "python", "lambda_inbox")
name, joins = sys.argv[1], sys.argv[2:] == ["join"]
client = inbox_clients.CLIENTS[name](os.environ["DATABASE_URL"], 2)
imported, connections = [], []


class NotesImports:
    def find_spec(self, module, *_):
        frame = sys._getframe(1)
        while frame.f_code.co_filename.startswith("<frozen") or frame.f_code.co_name == "import_module":
            frame = frame.f_back
        if PACKAGE in frame.f_code.co_filename and signal.getitimer(signal.ITIMER_REAL)[0]:
            imported.append(module)


def is_ours_function(value):
    return isinstance(value, types.FunctionType) and PACKAGE in value.__code__.co_filename


def is_ours(value):
    """Whether it is a function of the package, or an object of one of its classes, or one of its subclasses of a driver's class."""
    if isinstance(value, list):
        return any(is_ours(item) for item in value if item is not value)
    if isinstance(value, type):
        return value.__name__ == getattr(value.__base__, "__name__", None) and any(map(is_ours_function, vars(value).values()))
    function = getattr(value, "func", value) if type(value).__name__ == "partial" else value
    return is_ours_function(function) or type(value).__module__.startswith("lambda_inbox")


def members():
    """What other modules and their classes contain, and what the client, its pool and its connections have."""
    modules = [module for name, module in list(sys.modules.items()) if not name.startswith(("lambda_inbox", "__main__"))]
    classes = [value for module in modules for value in list(vars(module).values()) if issubclass(type(value), type)]
    db = sys.modules["django.db"].connections["default"] if name == "django" else client.db
    engine = getattr(db, "sync_engine", db)
    objects = [db, getattr(engine, "pool", None), *connections]
    found = [(key, value) for owner in (*modules, *classes, *objects) for key, value in list(getattr(owner, "__dict__", {}).items())]
    found += [("__class__", type(owner)) for owner in objects]
    found += [("cursor_factory", getattr(connection, "cursor_factory", None)) for connection in connections]
    found += [("SIGALRM", signal.getsignal(signal.SIGALRM)), ("set_task_factory", client.is_async and client.loop.get_task_factory())]
    if orm := sys.modules.get("sqlalchemy.orm"):
        for events in orm.Session().dispatch, getattr(engine, "dispatch", None), getattr(objects[1], "dispatch", None):
            found += [(event, list(getattr(events, event))) for event in getattr(events, "_event_names", ())]
    return found


def work(message, tx):
    result = client.write(tx, message.id)
    if hasattr(client.db, "getconn") and not client.is_async and not joins:
        connections.append(client.db.getconn())
        client.db.putconn(connections[-1])
    if hasattr(tx, "_lender"):
        connections.append(getattr(tx._lender, "_con", tx._lender))
    return result


async def work_async(message, tx):
    client.loop = asyncio.get_running_loop()
    if result := work(message, tx):
        await result


def work_sync(message, tx):
    work(message, tx)
    inbox.publish(tx, "arn:aws:sqs:eu-west-1:123456789012:parcels", "a parcel")


from lambda_inbox import create_inbox

os.environ.update(AWS_LAMBDA_LOG_LEVEL="fatal", LAMBDA_INBOX_SEND_OUTBOX="off")
inbox = create_inbox("payments", client.db, join=joins, schema=lambda body: body + 0)
function = inbox.handler(work_async if client.is_async else work_sync)
sys.meta_path.insert(0, NotesImports())
records = [{"messageId": str(uuid.uuid4()), "body": body} for body in ("1", '"not a number"', "3")]
assert function({"Records": records}, None) == {"batchItemFailures": [{"itemIdentifier": records[1]["messageId"]}]}
print(json.dumps({"patches": sorted({key for key, value in members() if is_ours(value)}), "imported": imported}), flush=True)
os._exit(0)
