import os

import fares


def handler(event, context):
    return {"batchItemFailures": [], "fare": fares.ADULT, "variables": dict(os.environ)}
