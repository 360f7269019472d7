"""Fails a deployment whose network has no route to the outbox's destinations. The migrate function runs in the consumer's network."""

from __future__ import annotations

from .._core.ground.address import Address
from .._core.ground.aws import client_of, response_of, text_of, url_of


def check_routes(destinations: list[Address]) -> None:
    """Any response proves a route, including AccessDenied, so the function needs no permission."""
    for address in destinations:
        client = client_of(address.service, address.region)
        try:
            if address.service == "sqs":
                client.get_queue_attributes(QueueUrl=url_of(client, address))
            else:
                client.get_topic_attributes(TopicArn=address.arn)
        except Exception as error:
            status, _ = response_of(error)
            if not status:
                fix = "add a VPC endpoint for its service, or a NAT gateway"
                raise RuntimeError(f"the network has no route to {address.arn}; {fix} ({text_of(error)})") from error
