"""The addresses of queues and topics.

A queue's URL becomes its ARN, because two spellings would be two destinations, each with an order of its own.
"""

from __future__ import annotations

import os
import re
from typing import NamedTuple

ARN = r"arn:[^:]+:(sqs|sns):([^:]+):([^:]+):([^:]+)"
URL_OF_QUEUE = r"https?://([^/]*)/(?:.*/)?([^/]+)/([^/]+)/*"

# Such as eu-central-1, us-gov-west-1 or eusc-de-east-1.
REGION = r"([a-z]{2}|eusc)(-[a-z]+)+-[0-9]+"


class Address(NamedTuple):
    arn: str
    service: str
    region: str
    account: str
    name: str


def address_of(text: object) -> Address | None:
    """Reads an ARN, or a queue's URL. Returns None if the text is neither."""
    found = re.fullmatch(ARN, _arn_of_url(text) or text) if isinstance(text, str) else None
    return Address(found[0], *found.groups()) if found else None


def _arn_of_url(url: str) -> str | None:
    if not (found := re.fullmatch(URL_OF_QUEUE, url)):
        return None
    host, account, name = found.groups()
    # An emulator's URL may lack the region.
    named = next((label for label in re.split("[.:]", host) if re.fullmatch(REGION, label)), None)
    if not (region := named or os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")):
        return None
    partition = "aws-cn" if region.startswith("cn-") else "aws-us-gov" if region.startswith("us-gov-") else "aws"
    return f"arn:{partition}:sqs:{region}:{account}:{name}"
