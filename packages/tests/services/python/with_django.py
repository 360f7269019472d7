"""Django as a service uses it."""

from contextlib import nullcontext

import django
from django.conf import settings
from django.db import connection, models, transaction
from psycopg.conninfo import conninfo_to_dict
from service import TABLES


def define(table):
    meta = type("Meta", (), {"app_label": "services", "db_table": table})
    fields = {"owner": models.IntegerField(), "amount": models.IntegerField()}
    return type(table, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


class ByModel:
    def __init__(self, model):
        self.rows = model.objects

    def find(self, id, locks):
        return (self.rows.select_for_update() if locks else self.rows).get(id=id)

    def count(self, owner):
        return self.rows.filter(owner=owner).count()

    def insert(self, **row):
        self.rows.create(**row)

    def add(self, id, more):
        self.rows.filter(id=id).update(amount=models.F("amount") + more)

    def save(self, row):
        row.save()


class Django:
    def __init__(self, url):
        parts = conninfo_to_dict(url)
        database = {name.upper(): parts.get(name) for name in ("user", "password", "host", "port")}
        settings.configure(DATABASES={"default": database | {"ENGINE": "django.db.backends.postgresql", "NAME": parts["dbname"]}})
        django.setup()
        self.db, self.models = connection, {it: define(it) for it in TABLES}

    def serving(self, connection):
        return nullcontext()

    def lone(self, number):
        return nullcontext()

    def transaction(self, number):
        return transaction.atomic()

    def nested(self, on, number):
        return transaction.atomic()

    def sql(self, on, text):
        with connection.cursor() as cursor:
            cursor.execute(text)
            return cursor.description and cursor.fetchone()[0]

    def model(self, on, table):
        return ByModel(self.models[table])

    def flush(self, on):
        pass
