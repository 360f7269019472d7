"""Keeps the variables in the user's shell from breaking a run."""

import os
import re
import time
from datetime import datetime

from .commands import Failed

CREDENTIALS_ADVICE = """Use a profile whose credentials are renewed automatically, as after `aws login` or `aws sso login`:
  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AWS_CREDENTIAL_EXPIRATION
  AWS_PROFILE=NAME make test-aws
If your profile has mfa_serial or ca_bundle, see "Credentials" in scripts/test-aws --help."""


def remove_inbox_settings() -> None:
    """These describe the user's own inbox, and would change what inboxctl does."""
    for name in list(os.environ):
        if name == "DATABASE_URL" or name.startswith("LAMBDA_INBOX_"):
            del os.environ[name]


def refuse_expiring_credentials(minutes_needed: int) -> None:
    """Nothing renews exported credentials, and the cleanup can delete nothing once they have expired."""
    expiry = os.environ.get("AWS_CREDENTIAL_EXPIRATION")
    if not expiry or not os.environ.get("AWS_ACCESS_KEY_ID"):
        return
    try:
        # Python 3.9 parses neither "Z" nor nanoseconds.
        end = datetime.fromisoformat(re.sub(r"\.\d+", "", expiry.strip()).replace("Z", "+00:00"))
    except ValueError as error:
        raise Failed(f"AWS_CREDENTIAL_EXPIRATION is {expiry!r}; expected a time such as 2030-01-31T18:00:00Z") from error
    if end.timestamp() < time.time() + minutes_needed * 60:
        problem = f"your exported credentials expire at {expiry}, but the test and its cleanup need {minutes_needed} minutes"
        raise Failed(f"{problem}, so nothing was created\n{CREDENTIALS_ADVICE}")


def has_unknown_expiry() -> bool:
    """Credentials that were pasted from the AWS access portal are temporary, but do not say when they expire."""
    return bool(os.environ.get("AWS_SESSION_TOKEN")) and not os.environ.get("AWS_CREDENTIAL_EXPIRATION")
