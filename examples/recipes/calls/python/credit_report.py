from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect
from provider import post
from psycopg import Connection
from pydantic import BaseModel


class Loan(BaseModel):
    id: str
    company: str


inbox = create_inbox("loans", connect, schema=Loan, key="/id")


@inbox.handler
def handler(message: InboxMessage[Loan], tx: Connection) -> None:
    loan = message.body
    request = {"reference": loan.id, "company": loan.company}
    report = inbox.once("report", request, lambda: post("/reports", request))
    tx.execute("INSERT INTO credit_report VALUES (%s, %s)", [loan.id, report["score"]])
