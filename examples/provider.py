"""A stand-in for the examples' providers. It has no idempotency keys, so it acts on every POST, and prints what it has created.

    python3 provider.py PORT [COMMAND ...]

It serves on 127.0.0.1 until the command ends, or without a command, until standard input closes.
"""

import json
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

created: dict[str, list[dict[str, Any]]] = {}


class Request(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """Creates a charge, an invoice or whatever the path names. The card `expired` is declined."""
        items = created.setdefault(self.path, [])
        item = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_declined = item.get("card") == "expired"
        item |= {"id": f"{self.path.strip('/')}-{len(items) + 1}", "status": "declined" if is_declined else "accepted"}
        if self.path == "/reports":
            item["score"] = 720
        items.append(item)
        print(f"provider: {item['id']} {item['status']}", flush=True)
        self.respond(402 if is_declined else 200, item)

    def do_GET(self) -> None:
        """Lists the items with a reference, as in /invoices?reference=r-1."""
        url = urlsplit(self.path)
        wanted = parse_qs(url.query).get("reference", [])
        self.respond(200, [item for item in created.get(url.path, []) if item.get("reference") in wanted])

    def respond(self, status: int, body: object) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


if len(sys.argv) < 2 or not sys.argv[1].isdigit():
    sys.exit(__doc__)
server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Request)
threading.Thread(target=server.serve_forever, daemon=True).start()
if command := sys.argv[2:]:
    sys.exit(subprocess.call(command))
print(f"http://127.0.0.1:{server.server_port}", flush=True)
sys.stdin.read()
