"""Decides how the database's server is verified. Without that, we would send the password to whoever answers."""

from __future__ import annotations

import ipaddress
import os
import re
import tempfile
from functools import cache
from pathlib import Path
from typing import IO

from ..ground.log import json_log
from ..settings import _variable

MODES = ("verify-full", "verify-ca", "require", "prefer", "disable")

# Lambda promises RDS's authorities only for Node, so we bring a copy of crates/lambda-inbox-connect/certs/rds-ca-bundle.pem.
RDS_BUNDLE = Path(__file__).parents[2] / "rds-ca-bundle.pem"


def tls_parameters(hosts: list[str], in_url: dict[str, str], has_token: bool) -> dict[str, str]:
    """The URL's `sslmode` and `sslrootcert`, if it needs them."""
    asked, own_file = _said_once("DB_TLS", "sslmode", in_url), _said_once("DB_CA", "sslrootcert", in_url)
    remote = next((host for host in hosts if not _is_local(host)), None)
    mode = asked.lower() or ("verify-full" if remote or has_token else "")
    if mode and mode not in MODES:
        raise RuntimeError(f'LAMBDA_INBOX_DB_TLS (or sslmode) is "{asked}", expected verify-full, verify-ca, require, prefer or disable')
    if has_token and mode in ("prefer", "disable"):
        raise RuntimeError("LAMBDA_INBOX_DB_TLS lets the IAM token travel unencrypted; unset it, or use verify-full, verify-ca or require")
    # "system" is libpq's word for the system's authorities, which are the default.
    own = _read_authorities(own_file) if own_file not in ("", "system") else b""
    parameters = {"sslmode": mode}
    if own and mode == "verify-ca":
        # Anyone can get a certificate from a public authority, so if the name is not checked, only the user's file is trusted, as in psql.
        parameters["sslrootcert"] = own_file
    elif mode.startswith("verify-"):
        parameters["sslrootcert"] = _joined(own, _public_authorities()).name if own else _default_authorities(hosts[0])
    if remote and mode != "verify-full":
        _warn_once(remote, mode)
    return {name: value for name, value in parameters.items() if value}


def _said_once(name: str, parameter: str, in_url: dict[str, str]) -> str:
    if _variable(name) and in_url.get(parameter):
        raise RuntimeError(f"LAMBDA_INBOX_{name} is set, and DATABASE_URL has {parameter}; unset one of them")
    return in_url.get(parameter) or _variable(name)


def _read_authorities(path: str) -> bytes:
    name = f'"{path}" (LAMBDA_INBOX_DB_CA or sslrootcert)'
    try:
        text = Path(path).read_bytes()
    except OSError as error:
        raise RuntimeError(f"the certificates at {name} cannot be read: {error.strerror}") from None
    if b"-----BEGIN CERTIFICATE-----" in text:
        return text
    raise RuntimeError(f"there is no certificate in {name}, or one is invalid; the file must be in PEM format")


@cache
def _joined(own: bytes, public: str) -> IO[bytes]:
    """libpq takes only one file of authorities. This one is deleted when the process ends."""
    file = tempfile.NamedTemporaryFile(suffix=".pem")  # noqa: SIM115 - each later connection needs it
    file.write(own + b"\n" + (Path(public).read_bytes() if public else b""))
    file.flush()
    return file


@cache
def _warn_once(host: str, mode: str) -> None:
    json_log("warn", "the database connection is not verified, as configured; verify-full is the default", {"host": host, "mode": mode})


def _is_local(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() in ("", "localhost") or host.startswith("/")


def _default_authorities(host: str) -> str:
    """The CA file to use if the user names none. RDS has authorities of its own, but RDS Proxy has a public one."""
    if re.search(r"\.rds\.amazonaws\.com\.?$", host.lower()) and ".proxy-" not in host.lower():
        return str(RDS_BUNDLE)
    return _public_authorities()


def _public_authorities() -> str:
    import ssl

    # `sslrootcert=system` does not do: the OpenSSL in psycopg's wheels looks in a folder of the machine that built it.
    paths = [ssl.get_default_verify_paths().cafile, "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt"]
    return next((path for path in paths if path and os.path.isfile(path)), "")
