"""Processes the events of Kinesis, DynamoDB Streams, Kafka and Amazon MQ."""
