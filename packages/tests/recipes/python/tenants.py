"""No query names a tenant, so only the policy keeps the tenants apart."""

from lambda_inbox import create_inbox
from lambda_inbox.connect import connect
from sqlalchemy import create_engine, event, text
from sqlalchemy.orm import sessionmaker

engine = create_engine("postgresql+psycopg://", creator=connect)
Session = sessionmaker(engine)


@create_inbox("bonus", engine).handler
def handler(message, tx):
    tx.execute(text("SELECT set_config('app.tenant', :tenant, true)"), message.body)
    tx.execute(text("UPDATE account SET balance = balance + :amount"), message.body)


@event.listens_for(Session, "after_begin")
def set_tenant(session, transaction, connection):
    connection.execute(text("SELECT set_config('app.tenant', :tenant, true)"), session.info)


@create_inbox("bonus", engine, join=True).handler
def joined(message):
    with Session(info={"tenant": message.body["tenant"]}) as session:
        session.execute(text("UPDATE account SET balance = balance + :amount"), message.body)
        session.commit()


@create_inbox("bonus", engine).handler
def nameless(message, tx):
    """It forgets the tenant, so it must change no row."""
    tx.execute(text("UPDATE account SET balance = -1"))
