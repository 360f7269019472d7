"""The benchmark's consumers with Django's models, on psycopg."""

import os
import sys

import django
from django.conf import settings
from django.db import connection, models, transaction
from lambda_inbox import create_inbox
from peer import CLAIM, Event, Function, account_of, serve
from psycopg.conninfo import conninfo_to_dict

options = conninfo_to_dict(os.environ["DATABASE_URL"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options, "CONN_MAX_AGE": None}
settings.configure(DATABASES={"default": database})
django.setup()


class Account(models.Model):
    id = models.BigIntegerField(primary_key=True)
    balance = models.BigIntegerField()

    class Meta:
        app_label = "bench"
        db_table = "account"


def credit(account: int) -> None:
    Account.objects.filter(id=account).update(balance=models.F("balance") + 1)


def by_hand() -> Function:
    def function(event: Event, _context: object) -> None:
        for record in event["Records"]:
            with transaction.atomic(), connection.cursor() as cursor:
                cursor.execute(CLAIM, [record["messageId"]])
                if cursor.rowcount == 1:
                    credit(account_of(record))

    return function


def with_create_inbox() -> Function:
    return create_inbox("bench", connection).handler(lambda message, _tx: credit(message.body["account"]))


CONSUMERS = {"by_hand": by_hand, "create_inbox": with_create_inbox}
serve(CONSUMERS[sys.argv[1]]())
