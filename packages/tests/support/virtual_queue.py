"""An SQS queue on a virtual clock, with the rules of the Rust simulator. The emulators do not follow AWS's rules for FIFO groups."""

from __future__ import annotations

import json
import threading
import uuid
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support import record

VISIBILITY_TIMEOUT = 190
BATCH_SIZE = 10


@dataclass
class Message:
    id: str
    body: str
    group: str | None
    receives: int
    visible_at: int = 0


class VirtualQueue:
    def __init__(self, is_fifo, receives_max=22, retention=345600, denies=False):
        # The packages cache a queue's attributes, so each queue has a name of its own.
        self.arn = f"arn:aws:sqs:eu-central-1:123456789012:{uuid.uuid4()}" + (".fifo" if is_fifo else "")
        self.receives_max, self.retention, self.denies = receives_max, retention, denies
        self.now = 0
        self.requests = 0
        self.messages = {}
        self.dead = []
        # The message ids, with their new visibility timeouts.
        self.changes = []

    def send(self, id, body, group=None, earlier_receives=0):
        self.messages[id] = Message(id, body, group, earlier_receives)

    def receive(self):
        """Returns a batch of records. An invisible message holds back the later ones of its group, but not the earlier ones."""
        records, blocked_groups = [], set()
        for message in list(self.messages.values()):
            if len(records) == BATCH_SIZE:
                break
            if message.visible_at > self.now or message.group in blocked_groups:
                blocked_groups |= {message.group} - {None}
            elif message.receives == self.receives_max:
                self.dead.append(self.messages.pop(message.id).id)
            else:
                message.receives += 1
                message.visible_at = self.now + VISIBILITY_TIMEOUT
                fields = {"messageId": message.id, "receiptHandle": message.id, "eventSourceARN": self.arn}
                records.append(record(message.body, message.group, receives=message.receives) | fields)
        return records

    def respond(self, operation, request):
        """Returns the status and the body of SQS's response."""
        self.requests += 1
        if operation == "GetQueueAttributes":
            policy = {"RedrivePolicy": json.dumps({"maxReceiveCount": self.receives_max})} if self.receives_max else {}
            times = {"VisibilityTimeout": str(VISIBILITY_TIMEOUT), "MessageRetentionPeriod": str(self.retention)}
            return 200, {"Attributes": times | policy}
        assert operation == "ChangeMessageVisibilityBatch", operation
        if self.denies:
            return 403, {"__type": "AccessDenied", "message": "not authorized"}
        for entry in request["Entries"]:
            self.changes.append((entry["ReceiptHandle"], entry["VisibilityTimeout"]))
            self.messages[entry["ReceiptHandle"]].visible_at = self.now + entry["VisibilityTimeout"]
        return 200, {"Successful": [{"Id": entry["Id"]} for entry in request["Entries"]], "Failed": []}


class Endpoint(ThreadingHTTPServer):
    """Passes the requests of an SQS client to its current `queue`."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), RequestHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.queue = None
        threading.Thread(target=self.serve_forever, daemon=True).start()


class RequestHandler(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, response = self.server.queue.respond(self.headers["X-Amz-Target"].removeprefix("AmazonSQS."), request)
        body = json.dumps(response).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/x-amz-json-1.0")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
