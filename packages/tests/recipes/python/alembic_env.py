from alembic import context
from lambda_inbox.connect import connect
from sqlalchemy import Column, Integer, MetaData, Table, Text, create_engine

metadata = MetaData()
Table("account", metadata, Column("id", Integer, primary_key=True), Column("balance", Integer, nullable=False), Column("nickname", Text))


def include_name(name, kind, parents):
    return not (kind == "schema" and name == "lambda_inbox")


with create_engine("postgresql+psycopg://", creator=connect).connect() as connection:
    context.configure(
        connection=connection,
        target_metadata=metadata,
        include_schemas=True,
        include_name=include_name,
    )
    with context.begin_transaction():
        context.run_migrations()
