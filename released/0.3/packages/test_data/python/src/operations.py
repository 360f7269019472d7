from pathlib import Path

from lambda_inbox.functions import migrate_handler, prune_handler

# Creates or upgrades the inbox's tables, and then yours. The deployment runs it before the first message.
migrate = migrate_handler(sql=Path(__file__).with_name("schema.sql").read_text())

# Deletes this consumer's old keys on a schedule. The deployment says how long they are kept.
prune = prune_handler()
