"""Deploys a SAM template to LocalStack and runs a test against it. Start reading at `cli.py`."""

import sys

# An invocation with this event starts the function, but doesn't call its handler.
START_ONLY = '"lambda-inbox-localstack: start only"'
# A message with this attribute is delivered again after its first success.
REDELIVER = "inbox-stack-redeliver"


class Failure(Exception):
    """An expected error. Its text gives the cause and the fix, so it is printed without a traceback."""


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
