from django.db import models


class Payment(models.Model):
    id = models.TextField(primary_key=True)
    account = models.TextField()
    amount = models.BigIntegerField()

    class Meta:
        db_table = "payment"
