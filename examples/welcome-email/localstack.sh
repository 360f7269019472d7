#!/bin/sh
# Deploys template.yaml to LocalStack, and runs tests/stack.rs, whose stand-in for SES listens on SES_ADDRESS.
set -eu
cd "$(dirname "$0")"
export SES_ADDRESS="${SES_ADDRESS:-127.0.0.1:8091}"

tool=$(../../localstack/install)/bin/lambda-inbox-localstack
cargo test --test stack --no-run
exec "$tool" --code "target/lambda=${CARGO_TARGET_DIR:-../../target}/debug" \
    --parameter Sender=hello@example.com --parameter "SesUrl=http://$SES_ADDRESS" --parameter SesEndpointVpcId=none \
    cargo test --test stack
