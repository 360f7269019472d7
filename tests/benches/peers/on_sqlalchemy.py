"""The benchmark's consumers with SQLAlchemy's sessions, on psycopg."""

import os
import sys

from lambda_inbox import create_inbox
from peer import CLAIM, Event, Function, account_of, serve
from sqlalchemy import BigInteger, create_engine, make_url, text, update
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, sessionmaker

sessions = sessionmaker(create_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")))


class Base(DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "account"
    id = mapped_column(BigInteger, primary_key=True)
    balance = mapped_column(BigInteger)


def credit(session: Session, account: int) -> None:
    session.execute(update(Account).where(Account.id == account).values(balance=Account.balance + 1))


def by_hand() -> Function:
    claim = text(CLAIM % ":id")

    def function(event: Event, _context: object) -> None:
        for record in event["Records"]:
            with sessions.begin() as session:
                if session.execute(claim, {"id": record["messageId"]}).rowcount == 1:
                    credit(session, account_of(record))

    return function


def with_create_inbox() -> Function:
    return create_inbox("bench", sessions).handler(lambda message, tx: credit(tx, message.body["account"]))


CONSUMERS = {"by_hand": by_hand, "create_inbox": with_create_inbox}
serve(CONSUMERS[sys.argv[1]]())
