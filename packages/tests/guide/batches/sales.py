from lambda_inbox import BulkError, InboxMessage, Permanent, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection
from pydantic import BaseModel


class Sale(BaseModel):
    item: int
    quantity: int


inbox = create_inbox("sales", connect, schema=Sale)


@inbox.bulk_handler
def handler(sales: list[InboxMessage[Sale]], tx: Connection) -> None:
    if free := [sale for sale in sales if sale.body.quantity <= 0]:
        raise BulkError((sale, Permanent("nothing was sold")) for sale in free)
    items = [sale.body.item for sale in sales]
    tx.execute("INSERT INTO sale (item) SELECT unnest(%s::bigint[])", [items])
