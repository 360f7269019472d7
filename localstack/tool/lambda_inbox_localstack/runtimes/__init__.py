"""Stands in for Lambda's runtimes. We have our own bootstraps, because AWS's runtime clients need Linux or a C++ compiler."""

import importlib.util
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from .. import LAYERS_VARIABLE, SAM_BUILD_HINT

HERE = Path(__file__).parent
BOTO3 = "boto3 botocore s3transfer jmespath dateutil urllib3 six".split()
REBUILD = "Build it for this machine in a separate folder, and pass --code CODE_URI=BUILD."
# From "Experimental Node.js features" in the AWS Lambda Developer Guide. An older Node has neither the features nor the options.
NODE_OPTIONS = ["--no-experimental-require-module", "--no-experimental-detect-module"]


def prepare(state: Path) -> dict[str, str]:
    """Provides only the AWS SDKs, as Lambda does, so that a library that is missing from a build fails here too.

    Returns the server's environment variables.
    """
    for folder in "python", "node_modules":
        (state / folder).mkdir()
    for spec in filter(None, map(importlib.util.find_spec, BOTO3)):
        source = Path(next(iter(spec.submodule_search_locations or []), str(spec.origin)))
        (state / "python" / source.name).symlink_to(source)
    for project in Path.cwd(), *Path.cwd().parents:
        if (sdk := project / "node_modules/@aws-sdk").is_dir():
            (state / "node_modules/@aws-sdk").symlink_to(sdk)
            break
    known_options = f"{NODE_OPTIONS}.filter((option) => process.allowedNodeEnvironmentFlags.has(option)).join(' ')"
    # A version manager's shim needs the user's home and project, which functions don't see.
    return {
        "INBOX_STACK_NODE": _output("node", "--print", "process.execPath"),
        "INBOX_STACK_NODE_OPTIONS": _output("node", "--print", known_options),
        "INBOX_STACK_PYTHON": _output("python3", "-c", "import sys; print(sys.executable)"),
    }


def set_up(runtime: str, variables: dict[str, str]) -> None:
    """Adds Node's options and the function's layers to the variables of a new execution environment."""
    if runtime.startswith("nodejs"):
        # The later option wins, so a function can enable a feature again, as on Lambda.
        variables["NODE_OPTIONS"] = f"{os.environ.get('INBOX_STACK_NODE_OPTIONS', '')} {variables.get('NODE_OPTIONS', '')}".strip()
    if layers := variables.pop(LAYERS_VARIABLE, None):
        root = Path(tempfile.mkdtemp())
        for layer in layers.split(os.pathsep):
            shutil.copytree(layer, root / "opt", dirs_exist_ok=True)
        # ES modules ignore NODE_PATH, so the layers' modules must be in a parent folder of the code.
        (root / "node_modules").symlink_to("opt/nodejs/node_modules")
        variables["LAMBDA_TASK_ROOT"] = str(shutil.copytree(variables["LAMBDA_TASK_ROOT"], root / "task"))
        variables["PATH"] += f"{os.pathsep}{root}/opt/bin"


def command(runtime: str, code: Path) -> list[str]:
    """Raises OSError if the function can't run as a process."""
    if runtime.startswith("nodejs"):
        return [os.environ.get("INBOX_STACK_NODE") or "node", str(HERE / "bootstrap.cjs")]
    if runtime.startswith("python"):
        layers = code.parent / "opt/python"
        libraries = [layers / "lib" / runtime / "site-packages", layers, Path(os.environ.get("INBOX_STACK", ""), "python")]
        return [_python(), "-S", "-u", str(HERE / "bootstrap.py"), *map(str, libraries)]
    if not runtime.startswith("provided"):
        raise OSError(f"the runtime {runtime} is not supported")
    return [str(code / "bootstrap")]


def advice(runtime: str, code: Path, error: str) -> str:
    """Returns the likely fix for a function that did not start."""
    if "Exec format error" in error or "Bad CPU type" in error:
        return f"The function was built for another architecture or system than {platform.machine()} {platform.system()}. {REBUILD}"
    if runtime.startswith("provided") and not os.access(code / "bootstrap", os.X_OK):
        return f"The function has no executable named bootstrap. {REBUILD}"
    if runtime.startswith("python"):
        needed = _output(_python(), "-c", "import sysconfig; print(sysconfig.get_config_var('SOABI'))")
        built = {file.name.split(".")[-2] for file in code.rglob("*.cpython-*.so")}
        if built and needed not in built:
            return f"The function was built for {min(built)}, but your python3 is {needed}. {REBUILD}"
    if "@aws-sdk/" in error:
        return "Lambda provides the AWS SDK, but here it comes from your node_modules. Add the client with npm install --save-dev."
    return (
        f"Check the function's Runtime, Handler and variables, and that its build includes every library that it imports.\n{SAM_BUILD_HINT}"
    )


def _python() -> str:
    return os.environ.get("INBOX_STACK_PYTHON") or sys.executable


def _output(*command: str) -> str:
    with suppress(OSError):
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return ""
