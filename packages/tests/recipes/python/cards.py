"""The client of a card service that has no idempotency keys."""

from __future__ import annotations

import json
import os
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import urlopen

from lambda_inbox import NotDone
from pydantic import BaseModel

URL = f"{os.environ['CARD_SERVICE']}/charges"


class Order(BaseModel):
    id: str
    amount: int


def charge(order: Order) -> str:
    """Charges the order's card, and returns the charge's ID."""
    try:
        with urlopen(URL, order.model_dump_json().encode(), timeout=10) as response:
            return str(json.load(response)["id"])
    except HTTPError as error:
        if error.code == 429:
            raise NotDone("the card service is busy") from error
        raise


def find(order_id: str) -> str | None:
    """Returns the ID of the order's charge, if it has one."""
    with urlopen(f"{URL}?order={quote(order_id)}", timeout=10) as response:
        charges = json.load(response)
    return str(charges[0]["id"]) if charges else None
