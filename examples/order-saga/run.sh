#!/bin/sh
# Runs the saga without queues. Each step gets every message that was ever published to it, so the later steps also see duplicates.
set -eu
queues=arn:aws:sqs:eu-central-1:000000000000
export ORDER_QUEUE=$queues:order PAYMENT_QUEUE=$queues:payment STOCK_QUEUE=$queues:stock

STEP=order LAMBDA_INBOX_EVENT_FILE=event.json cargo run
for step in payment stock payment order; do
    echo "The $step service:"
    ../db sql "SELECT json_build_object('Records', json_agg(json_build_object('messageId', id, 'body', body)))
               FROM lambda_inbox.outbox WHERE destination = '$queues:$step'" |
        STEP=$step LAMBDA_INBOX_EVENT_FILE=/dev/stdin cargo run --quiet
done
