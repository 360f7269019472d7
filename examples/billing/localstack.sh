#!/bin/sh
# Builds the functions for this machine, deploys template.yaml to LocalStack, and runs a command against the stack.
# Without a command, the stack stays up until you press Ctrl-C. `sam deploy` never uses this build.
#
#   sh localstack.sh [--parameter NAME=VALUE] [COMMAND ...]
set -eu
cd "$(dirname "$0")"
mkdir -p .localstack
# Otherwise, the test would wait for 1,000 receives of its failing message.
set -- --parameter FifoPriority=progress "$@"

package=../../localstack/tool
if ! tool=$(command -v lambda-inbox-localstack); then
    tool=.localstack/tool/bin/lambda-inbox-localstack
    if [ "$(cat .localstack/tool/installed 2>/dev/null)" != "$package in $PWD" ]; then
        for python in python3 python3.14 python3.13 python3.12 python3.11 ''; do
            [ -n "$python" ] || { echo "error: LocalStack needs Python 3.11 to 3.14. Install one of these versions." >&2; exit 3; }
            "$python" -c 'import sys; sys.exit(not 11 <= sys.version_info.minor <= 14)' 2>/dev/null && break
        done
        echo "Installing LocalStack in .localstack/tool, which takes a few minutes ..." >&2
        "$python" -m venv --clear .localstack/tool
        .localstack/tool/bin/pip install --disable-pip-version-check --no-compile "$package" >&2
        echo "$package in $PWD" >.localstack/tool/installed
    fi
fi

# Under `cargo test-stack`, Cargo has already built the functions. Otherwise, make the same build, and ask Cargo where it is.
print_path="target.'cfg(all())'.runner=['sh', '-c', 'printenv CARGO_BIN_EXE_billing_functions']"
functions=${CARGO_BIN_EXE_billing_functions:-$(cargo test --test billing_stack --config "$print_path")}

exec "$tool" --code "target/lambda=$(dirname "$functions")" "$@"
