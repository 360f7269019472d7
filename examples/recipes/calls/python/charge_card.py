from lambda_inbox import InboxMessage, NotDone, create_inbox
from lambda_inbox.connect import connect
from provider import post, search
from psycopg import Connection
from pydantic import BaseModel, TypeAdapter


class Payment(BaseModel):
    attempt_id: str
    order_id: str
    card: str
    amount: int


class Charge(BaseModel):
    id: str
    reference: str
    status: str


inbox = create_inbox("payments", connect, schema=Payment, key="/attempt_id")


@inbox.handler
def handler(message: InboxMessage[Payment], tx: Connection) -> None:
    payment = message.body
    request = {"reference": payment.attempt_id, "card": payment.card, "amount": payment.amount}

    def call() -> dict[str, str]:
        return Charge(**post("/charges", request, accepted=(402,))).model_dump(mode="json")

    def check() -> dict[str, str]:
        for found in TypeAdapter(list[Charge]).validate_python(search("/charges", payment.attempt_id)):
            if found.reference == payment.attempt_id:
                return found.model_dump(mode="json")
        raise NotDone("no charge found")

    charge = inbox.once("charge", request, call, check=check)
    tx.execute("INSERT INTO charge VALUES (%s, %s, %s, %s)", [payment.attempt_id, payment.order_id, charge["id"], charge["status"]])
