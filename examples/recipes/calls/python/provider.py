import os
import re
from typing import Any

import httpx
from lambda_inbox import NotDone

PROVIDER_URL = os.environ.get("PROVIDER_URL", "").strip()
HOST = r"([\w-]+\.)*[\w-]+\.?|\[[\da-f:.]+\]"  # A name, or an IP address.
if not re.fullmatch(rf"https?://({HOST})(:\d+)?(/[^?#]*)?", PROVIDER_URL, re.IGNORECASE):
    raise ValueError("PROVIDER_URL must start with https:// or http://, without credentials, a query string or a fragment")
# The statuses with which your provider refuses a request without acting.
REFUSED = {400, 401, 403, 404, 422, 429}
# Replaces the message from httpx, which quotes the header, and so could log your API key.
INVALID_HEADER = "a header is invalid, for example because it ends with a newline"
client = httpx.Client(
    base_url=PROVIDER_URL,
    timeout=httpx.Timeout(5, connect=2),
    headers={"Connection": "close"},
)


def post(path: str, request: object, accepted: tuple[int, ...] = ()) -> Any:
    """Returns the JSON body if the status is 2xx or in `accepted`."""
    try:
        response = client.post(path, json=request)
    except (httpx.ConnectError, httpx.ConnectTimeout) as error:
        raise NotDone("cannot connect") from error
    except httpx.LocalProtocolError:
        raise NotDone(INVALID_HEADER) from None
    if response.is_success or response.status_code in accepted:
        return response.json() if response.content else None
    reason = f"status {response.status_code}"
    raise NotDone(reason) if response.status_code in REFUSED else RuntimeError(reason)


def search(path: str, reference: str) -> Any:
    """Never raises NotDone, because a failed search proves nothing."""
    try:
        response = client.get(path, params={"reference": reference})
    except httpx.LocalProtocolError:
        raise ValueError(INVALID_HEADER) from None
    return response.raise_for_status().json()
