"""Functions that ask one database and claim in another, or in the same. Prints the reasons of two deliveries."""

import json
import sys
from itertools import chain, cycle
from types import SimpleNamespace

import psycopg
from lambda_inbox import create_inbox, exactly_once
from lambda_inbox.testing import deliver_twice, sqs_event

asked, other = sys.argv[1:]


def own(url, sql):
    @exactly_once("a", psycopg.connect(asked, autocommit=True).execute)
    def handler(record, claim):
        with psycopg.connect(url) as tx:
            claim(tx)
            tx.execute(sql)

    return handler


def adapted(url, sql):
    # After the check of the trigger, each delivery has a question, the message's transaction, and another question.
    urls = chain([asked], cycle([asked, url, asked]))
    adapter = SimpleNamespace(transaction=lambda: psycopg.connect(next(urls)), query=lambda sql, tx: tx.execute(sql))
    return create_inbox("a", adapter).handler(lambda message, tx: tx.execute(sql))


functions = own(other, "SELECT 1"), adapted(other, "SELECT 1"), own(asked, "ROLLBACK"), adapted(asked, "ROLLBACK")
print(json.dumps([[it.is_retried and it.reason for it in deliver_twice(function, sqs_event({}))] for function in functions]))
