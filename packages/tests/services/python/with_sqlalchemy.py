"""SQLAlchemy as a service uses it: short sessions, a global one, a scoped one, and connections of the engine."""

from contextlib import contextmanager

from service import TABLES
from sqlalchemy import Column, Integer, create_engine, text
from sqlalchemy.engine import Connection
from sqlalchemy.orm import Session, declarative_base, scoped_session, sessionmaker


def define(table):
    columns = {"id": Column(Integer, primary_key=True), "owner": Column(Integer), "amount": Column(Integer)}
    return type(table, (declarative_base(),), {"__tablename__": table, **columns})


class ByModel:
    """The session sends what is inserted or saved only when it is flushed."""

    def __init__(self, session, model):
        self.session, self.model, self.rows = session, model, session.query(model)

    def find(self, id, locks):
        # Otherwise the garbage collector would decide whether the session answers with an older copy.
        self.session.flush()
        return (self.rows.with_for_update() if locks else self.rows).populate_existing().filter_by(id=id).one()

    def count(self, owner):
        return self.rows.filter_by(owner=owner).count()

    def insert(self, **row):
        self.session.add(self.model(**row))

    def add(self, id, more):
        self.rows.filter_by(id=id).update({"amount": self.model.amount + more})

    def save(self, row):
        self.session.add(row)


class SqlAlchemy:
    def __init__(self, url, name):
        driver = "psycopg2" if name in ("sessionmaker", "sqlalchemy-1.4") else "psycopg"
        self.engine = create_engine(url.replace("postgresql:", f"postgresql+{driver}:", 1), future=True)
        self.new_session = sessionmaker(self.engine, class_=__import__("sqlmodel").Session if name == "sqlmodel" else Session, future=True)
        self.lasting, self.sessions = {"global": self.new_session(), "scoped": scoped_session(self.new_session)}, {}
        self.db = {"sessionmaker": self.new_session, "scoped-session": self.lasting["scoped"]}.get(name, self.engine)
        self.models = {it: define(it) for it in TABLES}

    @contextmanager
    def serving(self, connection):
        """It leaves the lasting sessions as they are, also after a failure."""
        try:
            yield
        finally:
            sessions, self.sessions = self.sessions, {}
            for session in sessions.values():
                session.close()

    def session(self, name):
        if name not in self.lasting | self.sessions:
            self.sessions[name] = self.engine.connect() if name == "core" else self.new_session()
        return (self.lasting | self.sessions)[name]

    def close(self, name):
        if name == "scoped":
            self.lasting[name].remove()
        else:
            self.session(name).close()
            self.sessions.pop(name, None)

    @contextmanager
    def lone(self, number):
        with self.new_session() as session:
            yield session
            session.commit()

    def transaction(self, number):
        return (self.new_session if number % 3 else self.engine).begin()

    @contextmanager
    def nested(self, on, number):
        with on.begin_nested():
            yield on

    def sql(self, on, sql):
        result = on.execute(text(sql))
        return result.returns_rows and result.scalar()

    def model(self, on, table):
        return None if isinstance(on, Connection) else ByModel(on, self.models[table])

    def flush(self, on):
        if not isinstance(on, Connection):
            on.flush()
