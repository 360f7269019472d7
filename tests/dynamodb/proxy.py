"""A proxy that gives the answers of DynamoDB that no emulator gives. README.md says how a test steers it."""

from __future__ import annotations

import json
import random
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from email.utils import formatdate
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

# A status and a body.
Answer = tuple[int, bytes]

# MiniStack keeps tables by account and region. All clients of a proxy get the same ones, and a test needs no signature.
# An access key of twelve digits is the account, so proxies that share a MiniStack do not see each other's tables.
ACCOUNT = random.SystemRandom().randrange(10**11, 10**12)
AUTHORIZATION = f"AWS4-HMAC-SHA256 Credential={ACCOUNT}/20260101/eu-central-1/dynamodb/aws4_request, SignedHeaders=host, Signature=0"
# DynamoDB's texts can quote a value. Tests look for this word in the log.
QUOTED = "QUOTED-FROM-THE-BODY"
LATE_S = 0.3

RANDOM_FAULTS = {
    "BatchGetItem": ["unprocessed", "drop", "error:InternalServerError", "error:ProvisionedThroughputExceededException"],
    "TransactWriteItems": [
        *["drop", "lose", "late", "applied-500", "error:InternalServerError", "error:ThrottlingException"],
        *["cancel:TransactionConflict", "cancel:None,TransactionConflict", "cancel:None,ThrottlingError"],
    ],
}


@dataclass
class Plan:
    """What happens to the requests that name one table first."""

    script: dict[str, list[str]] = field(default_factory=dict)
    rate: float = 0
    seed: int = 0
    conflicts: bool = False
    delay_ms: float = 0

    def __post_init__(self) -> None:
        self.random = random.Random(self.seed)
        self.requests: Counter[str] = Counter()
        self.faults: Counter[str] = Counter()
        self.last: dict[str, Any] = {}

    def next_fault(self, operation: str, request: Any) -> str:
        self.requests[operation] += 1
        self.last[operation] = request
        if self.script.get(operation):
            fault = self.script[operation].pop(0)
        elif operation in RANDOM_FAULTS and self.random.random() < self.rate:
            fault = self.random.choice(RANDOM_FAULTS[operation])
        else:
            return "pass"
        self.faults[fault] += 1
        return fault


class Proxy(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, emulator: int) -> None:
        super().__init__(("127.0.0.1", 0), Link)
        self.emulator = emulator
        self.lock = threading.Condition()
        self.plans: dict[str, Plan] = {}
        # The items of the transactions that are under way.
        self.held: set[str] = set()

    def forward(self, operation: str, request: Any) -> Answer:
        headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
        connection = HTTPConnection("127.0.0.1", self.emulator)
        try:
            connection.request("POST", "/", json.dumps(request), {**headers, "Authorization": AUTHORIZATION})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def transact(self, plan: Plan, request: Any) -> Answer:
        """As DynamoDB does, cancels a transaction if another one is at work on one of its items."""
        items = [item_of(write) for write in writes_of(request)]
        with self.lock:
            if not self.held.isdisjoint(items):
                plan.faults["conflict"] += 1
                answer = cancelled(request, ["TransactionConflict" if item in self.held else "None" for item in items])
                # The emulator can be much slower than DynamoDB, so a client could use up its repeats on one conflict.
                self.lock.wait_for(lambda: self.held.isdisjoint(items), timeout=30)
                return answer
            self.held.update(items)
        try:
            return self.forward("TransactWriteItems", request)
        finally:
            with self.lock:
                self.held.difference_update(items)
                self.lock.notify_all()


class Link(BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        try:
            super().handle()
        except (ConnectionError, json.JSONDecodeError):
            # The client was killed, or has given up.
            self.close_connection = True

    def log_message(self, *_: Any) -> None:
        pass

    def do_PUT(self) -> None:
        self.server.plans[self.path[1:]] = Plan(**self.read())
        self.reply((200, b"{}"))

    def do_GET(self) -> None:
        with self.server.lock:
            plan = self.server.plans[self.path[1:]]
            seen = json.dumps({"requests": plan.requests, "faults": plan.faults, "last": plan.last})
        self.reply((200, seen.encode()))

    def do_POST(self) -> None:
        operation, request = self.headers["X-Amz-Target"].partition(".")[2], self.read()
        with self.server.lock:
            plan = self.server.plans.get(table_of(request)) or Plan()
            fault = plan.next_fault(operation, request)
        time.sleep(plan.delay_ms / 1000)
        if answer := self.answer(fault, plan, operation, request):
            self.reply(answer)
        else:
            self.close_connection = True

    def answer(self, fault: str, plan: Plan, operation: str, request: Any) -> Answer | None:
        def apply() -> Answer:
            may_conflict = plan.conflicts and operation == "TransactWriteItems"
            return self.server.transact(plan, request) if may_conflict else self.server.forward(operation, request)

        kind, _, detail = fault.partition(":")
        if kind == "pass":
            return apply()
        if kind == "error":
            code, _, text = detail.partition(":")
            return error(code, Message=f"{text} {QUOTED}")
        if kind == "cancel":
            return cancelled(request, detail.split(","))
        if kind in ("unprocessed", "empty"):
            left = request["RequestItems"] if kind == "unprocessed" else {}
            return 200, json.dumps({"Responses": {table_of(request): []}, "UnprocessedKeys": left}).encode()
        if kind in ("lose", "applied-500"):
            apply()
        elif kind == "late":
            threading.Timer(LATE_S, apply).start()
        elif kind == "silent":
            self.rfile.read()
        elif kind != "drop":
            raise ValueError(f"{fault} is no fault")
        return error("InternalServerError") if kind == "applied-500" else None

    def read(self) -> Any:
        return json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))))

    def reply(self, answer: Answer) -> None:
        status, body = answer
        # The SDKs take this error for a wrong clock only if the server's time differs from theirs.
        date = formatdate(time.time() + (600 if b"#InvalidSignatureException" in body else 0), usegmt=True)
        head = f"HTTP/1.1 {status} -\r\nDate: {date}\r\nContent-Type: application/x-amz-json-1.0\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write(head.encode() + body)


def writes_of(request: Any) -> list[Any]:
    return [write for it in request.get("TransactItems", []) for write in it.values()]


def table_of(request: Any) -> str:
    named = [it.get("TableName") for it in (request, *writes_of(request))] + list(request.get("RequestItems", []))
    return next(filter(None, named), "")


def item_of(write: Any) -> str:
    """Names the item of a write. A Put does not say what its key is, so we take `id`."""
    return json.dumps([write.get("TableName"), write.get("Key") or {"id": write.get("Item", {}).get("id")}], sort_keys=True)


def error(code: str, **fields: Any) -> Answer:
    status = {"InternalServerError": 500, "ServiceUnavailable": 503}.get(code, 400)
    return status, json.dumps({"__type": f"com.amazonaws.dynamodb.v20120810#{code}", **fields}).encode()


def cancelled(request: Any, codes: list[str]) -> Answer:
    """DynamoDB gives one reason for each write."""
    count = len(request["TransactItems"])
    codes = codes[-count:] + ["None"] * (count - len(codes))
    reasons = [{"Code": code} if code == "None" else {"Code": code, "Message": QUOTED} for code in codes]
    return error("TransactionCanceledException", Message=f"Transaction cancelled [{', '.join(codes)}]", CancellationReasons=reasons)
