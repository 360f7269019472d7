"""A service that knows nothing of the inbox."""

from lambda_inbox.connect import connect
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

engine = create_engine("postgresql+psycopg://", creator=connect)
session = Session(engine)


def place(order):
    session.execute(text("UPDATE account SET balance = balance - :amount WHERE id = :account"), order)
    session.commit()
    session.execute(text("INSERT INTO point VALUES (:account)"), order)
    session.commit()


def note_attempt(id):
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO attempt VALUES (:id)"), {"id": id})
