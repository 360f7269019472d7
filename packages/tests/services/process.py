"""A process that runs many programs with one client. It starts again after a kill."""

import json
import threading
from contextlib import suppress

from support import Consumer

SILENT_SECONDS_MAX = 120


class Process:
    def __init__(self, language, client, tables, mode):
        """The mode is alone (no inbox), joined or unjoined."""
        self.language, self.client, self.tables, self.mode, self.consumer = language, client, tables, mode, None

    def ask(self, request):
        """Returns the answer, and whether the program has reached the request's fault. After a kill, the answer is None."""
        if not self.consumer:
            main, variables = f"../services/{self.language}/main", {"PGAPPNAME": self.mode, "PYTHONDONTWRITEBYTECODE": "1"}
            self.consumer = Consumer(self.language, self.client, self.tables.url, {"mode": self.mode}, program=main, variables=variables)
        answer = self._exchange(request)
        if answer != "at the fault":
            return answer, False
        if request["fault"]["act"] == "kill":
            self.close()
            return None, True
        if request["fault"]["act"] == "cut":
            self.tables.cut()
        return self._exchange("go on"), True

    def close(self):
        if self.consumer:
            self.consumer.stop()
        self.consumer = None

    def _exchange(self, request):
        process = self.consumer.process
        with suppress(BrokenPipeError):
            print(json.dumps(request), file=process.stdin, flush=True)
        watch = threading.Timer(SILENT_SECONDS_MAX, process.kill)
        watch.start()
        # A client may print something too.
        line = next((it for it in process.stdout if it.startswith("answer ")), None)
        watch.cancel()
        if not line:
            log = self.consumer.logged()[-2000:]
            self.close()
            raise ChildProcessError(f"the process ({self.mode}) has ended or hung:\n{log}")
        return json.loads(line.removeprefix("answer "))
