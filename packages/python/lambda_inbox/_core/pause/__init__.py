"""When SQS retries a failed message."""
