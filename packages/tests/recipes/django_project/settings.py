INSTALLED_APPS = ["shop"]
DATABASES = {"default": {"ENGINE": "database", "NAME": "from_environment", "CONN_MAX_AGE": None}}
