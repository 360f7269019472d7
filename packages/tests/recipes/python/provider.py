import os
from typing import Any

import httpx
from lambda_inbox import NotDone

# The statuses with which your provider refuses a request without acting.
REFUSED = {400, 401, 403, 404, 422, 429}
client = httpx.Client(
    base_url=os.environ["PROVIDER_URL"],
    timeout=httpx.Timeout(5, connect=2),
    headers={"Connection": "close"},
)


def post(path: str, body: str, accepted: tuple[int, ...] = ()) -> Any:
    """Returns the JSON body if the status is 2xx or in `accepted`."""
    try:
        response = client.post(path, content=body, headers={"Content-Type": "application/json"})
    except (httpx.ConnectError, httpx.ConnectTimeout, httpx.UnsupportedProtocol) as error:
        raise NotDone("cannot connect") from error
    except httpx.LocalProtocolError:  # Its message quotes the header, which may be your API key.
        raise NotDone("a header is invalid, for example because it ends with a newline") from None
    if response.is_success or response.status_code in accepted:
        return response.json() if response.content else None
    reason = f"status {response.status_code}"
    raise NotDone(reason) if response.status_code in REFUSED else RuntimeError(reason)


def search(path: str, reference: str) -> Any:
    """Never raises NotDone, because a failed search proves nothing."""
    return client.get(path, params={"reference": reference}).raise_for_status().json()
