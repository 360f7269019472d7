from django.db.backends.postgresql import base
from lambda_inbox.connect import connection_parameters


class DatabaseWrapper(base.DatabaseWrapper):
    def get_connection_params(self):
        own = super().get_connection_params()
        # Django's test runner sets another name, which must stay.
        if own["dbname"] == "from_environment":
            del own["dbname"]
        return connection_parameters() | own
