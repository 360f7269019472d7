"""What LocalStack asks of whatever runs its functions."""

import json
import os
import pathlib
import time

from localstack import config
from localstack.services.lambda_.invocation.executor_endpoint import StatusErrorException
from localstack.services.lambda_.invocation.lambda_models import FunctionVersion, InvocationResult
from localstack.services.lambda_.invocation.runtime_executor import RuntimeExecutor

from .. import START_ONLY, runtimes
from . import calls, stack
from .environment import Environment
from .exchange import Answer, Gone, Invocation

# All that a function sees of this machine; the rest is what LocalStack gives it.
PASSED_ON = ("PATH", "HOME", "TMPDIR", "AWS_EC2_METADATA_DISABLED")


class ProcessExecutor(RuntimeExecutor):
    def __init__(self, id: str, function_version: FunctionVersion):
        super().__init__(id, function_version)
        self._environment: Environment | None = None
        self._variables: dict[str, str] = {}

    def start(self, env_vars: dict[str, str]):
        self._variables = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
        self._variables |= stack.with_database({name: str(value) for name, value in env_vars.items()})
        self._variables["LAMBDA_TASK_ROOT"] = str(self.function_version.config.code.get_unzipped_code_location())
        runtimes.set_up(self.function_version.config.runtime, self._variables)
        self._begin()

    def stop(self):
        if self._environment:
            self._environment.end()

    @calls.track_invocation()
    def invoke(self, payload: dict[str, str]) -> InvocationResult:
        # As Lambda does after a crash or a timeout.
        if not self._environment or not self._environment.is_alive():
            self._begin()
        assert self._environment is not None
        if payload["payload"] == START_ONLY:
            return InvocationResult(payload["invoke-id"], b"null", is_error=False, logs="")
        began = time.time()
        timeout = self.function_version.config.timeout
        invocation = Invocation(
            request_id=payload["invoke-id"],
            payload=payload["payload"].encode(),
            deadline_ms=int((began + timeout) * 1000),
            function_arn=payload["invoked-function-arn"],
            trace_id=payload.get("trace-id") or "",
        )
        request = f"RequestId: {invocation.request_id}"
        remark = ""
        try:
            answer = self._environment.exchange.invoke(invocation, timeout)
        except TimeoutError:
            self._environment.end(grace=0)
            remark = f"{invocation.request_id} Task timed out after {timeout:.2f} seconds"
            answer = _error("Sandbox.Timedout", f"{request} Error: {remark}")
        except Gone as gone:
            remark = f"{request} Error: Runtime exited with error: {gone}"
            answer = _error("Runtime.ExitError", remark)
        if remark:
            stack.log(self.function_version.id.function_name, [remark])
        lines = [
            f"START {request} Version: {self.function_version.id.qualifier}",
            *self._environment.new_lines(),
            *filter(None, [remark]),
            f"END {request}",
            f"REPORT {request}\tDuration: {(time.time() - began) * 1000:.2f} ms",
        ]
        logs = "".join(f"{line}\n" for line in lines)
        return InvocationResult(invocation.request_id, answer.body, is_error=answer.is_error, logs=logs)

    def get_address(self) -> str:
        return "127.0.0.1"

    def get_endpoint_from_executor(self) -> str:
        return "127.0.0.1"

    def get_runtime_endpoint(self) -> str:
        return f"http://127.0.0.1:{config.GATEWAY_LISTEN[0].port}/_localstack_lambda/{self.id}"

    def get_logs(self) -> str:
        return "\n".join(self._environment.all_lines()) if self._environment else ""

    @classmethod
    def prepare_version(cls, function_version: FunctionVersion):
        code = function_version.config.code
        if code is None:
            raise ValueError("a container image can't run as a process")
        code.prepare_for_execution()

    @classmethod
    def cleanup_version(cls, function_version: FunctionVersion):
        pass

    def _begin(self):
        runtime = self.function_version.config.runtime
        code = pathlib.Path(self._variables["LAMBDA_TASK_ROOT"])
        try:
            self._environment = Environment(self.function_version.id.function_name, runtimes.command(runtime, code), self._variables)
            # LocalStack bounds the wait: it calls stop() where it takes too long.
            reported = self._environment.exchange.wait_until_ready()
            if not reported:
                return
            kind, message = "Runtime.InitError", reported.body.decode(errors="replace")
        except OSError as error:
            kind, message = "Runtime.InvalidEntrypoint", str(error)
        except Gone as gone:
            kind, message = "Runtime.ExitError", f"Runtime exited with error: {gone}"
        self.stop()
        answer = _error(kind, f"{message}\n{runtimes.advice(runtime, code, message)}")
        raise StatusErrorException("the function did not start", payload=answer.body)


def _error(kind: str, message: str) -> Answer:
    body = json.dumps({"errorType": kind, "errorMessage": message}).encode()
    return Answer(body, is_error=True)
