import os

import django
from django.db import connection
from lambda_inbox import create_inbox

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "settings")
django.setup()

from shop.models import Payment

inbox = create_inbox("payments", connection, key="/id")


@inbox.handler
def handler(message, tx):
    Payment.objects.create(id=message.body["id"], account=message.body["account"], amount=message.body["amount"])
