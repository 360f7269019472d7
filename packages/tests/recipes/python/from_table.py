from lambda_inbox import create_inbox
from lambda_inbox.connect import connect
from payments import pay

inbox = create_inbox("payments", connect, key="/id")


@inbox.handler
def handler(message, tx):
    added = tx.execute("INSERT INTO processed_messages (id) VALUES (%s) ON CONFLICT DO NOTHING", [message.body["id"]])
    if added.rowcount:
        pay(message.body, tx)
