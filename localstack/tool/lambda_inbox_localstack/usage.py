"""The reference text that each program prints after its options with `--help`."""

TOOL = """\
options and variables:
  Options go before the command. In a generated project, add them to the last line of localstack.sh, before "$@".
  The tool doesn't read samconfig.toml. BUILD can be a folder, a zip file or a single executable.

  LocalStack listens on a free port of 127.0.0.1, or on LOCALSTACK_PORT. The command gets AWS_ENDPOINT_URL, AWS_REGION
  and dummy credentials, and your own AWS_ variables and profiles are hidden. Version 1 of the AWS CLI also needs
  --endpoint-url "$AWS_ENDPOINT_URL". The folder in INBOX_STACK contains functions.log and localstack.log.

starting from our test:
  Copy the stack test and localstack.sh from a generated project, and adapt the script's build lines and its --code
  option. In Rust, also copy .cargo/config.toml and the [[test]] section of Cargo.toml. The script expects a binary
  named inbox_functions. If you set LAMBDA_INBOX_SCHEMA, also change lambda_inbox.inbox in the test's queries.

  Node functions, including the CDK construct's, get @aws-sdk from your node_modules. Install each client that they
  use, such as @aws-sdk/client-secrets-manager for the database's secret and @aws-sdk/client-sqs for the relay.

the database:
  The tool sets these parameters, also if their names start with Inbox. If yours have other names, use a placeholder,
  as in --parameter 'DbSecret={secret}'.

    DatabaseUrl                                {url}, whose login is also available as {username} and {password}
    DatabaseHost, DatabasePort, DatabaseName   {host}, {port}, {dbname}
    DatabaseSecretArn                          {secret}, the ARN of a secret in RDS's format
    AlarmTopicArn                              {topic}
    SubnetIds, SecurityGroupIds                dummy IDs, unless they have a default

  A PostgreSQL instance, cluster or proxy in the template resolves to the test's host and port, and its JSON secret
  has the test's username, password and dbname. If those three come from parameters, set them with placeholders. A
  hard-coded database name isn't replaced, so the function would write to that database if your local server has it.

  If a function sets DATABASE_URL, or LAMBDA_INBOX_DB_HOST, _PORT, _NAME, _TLS or _AUTH, the tool changes them to reach
  the test's database. All functions connect as its owner.

  If Postgres isn't installed, each temporary server downloads it. To avoid that, set DATABASE_URL to a sandbox's URL.
  On your own server, the migration's changes to roles remain after the run.

the migration:
  Like CloudFormation, the tool sends a Create request to the function of each Custom::LambdaInboxTables resource, and
  fails unless the response is SUCCESS. If the function uses a resource by name, add that to DependsOn. Any other
  function in the MigrateFunctionName output is invoked with {}. If you use another migration tool, run it first in
  your command, as in: sh -c 'alembic upgrade head && pytest tests/stack.py'

other stacks:
  The templates of --before are deployed in order. Parameters apply to all templates, and the command gets all outputs
  and queues. Earlier stacks' outputs are also placeholders, as in --parameter 'QueueArn={OrdersArn}'. A secret's ARN
  matches by name, ignoring the account, the six-character suffix and an unknown version ID.

what is left out:
  The tool leaves out these resources, and gives references to them dummy values. The run fails if an SQS consumer is
  among them, but the tool can't see inside a remote stack.

  - Container images, and code, nested stacks or AWS::Include snippets that aren't local files. If a required property
    is in such a snippet, the run fails.
  - GraphQL APIs, and APIs whose definition is in another file.
  - DynamoDB tables, Kinesis streams and OpenSearch domains, for which LocalStack would download a server.
  - Event sources other than SQS, and resources that LocalStack doesn't implement or crashes on. For KMS keys and Step
    Functions, install the tool with Python 3.13 or later.
  - IAM roles and policies that depend on something missing.
  - Published layers. Your own layers work, except through an absolute path such as /opt/nodejs/client.
  - Anything else that LocalStack rejects. However, a rejected function, queue, topic, rule, bucket, secret, SSM
    parameter or role fails the run. A notice quotes the error, except for network resources.

  The tool doesn't support Node handlers with callbacks, a subscription to a topic whose ARN has another account's ID,
  references inside Fn::ToJsonString, or an Fn::ForEach variable in a CodeUri.

other differences from AWS:
  - Functions use the node or python3 in your PATH. They can write next to their code, but Lambda only allows /tmp.
  - A failed message is retried when its invocation ends, regardless of backoff and the visibility timeout.
  - A redrive keeps the MessageId, but AWS assigns a new one.
  - A misspelled attribute, as in !GetAtt Queue.Url, resolves to "unknown". Fn::Cidr returns dummy address ranges.
  - Other custom resources aren't invoked, ServiceTimeout is ignored, and the migration's ResponseURL is plain HTTP.
"""

CLIENT = """\
A command exits with 1 if the request or the function fails, or if it waits longer than --timeout.

messages:
  The result of `send` and `wait` is "deleted" or "dead-lettered". To have a message redelivered that you send with an
  SDK, give it a string attribute named inbox-stack-redeliver.

  `send --fail-commit KEY` lets the handler run and then fails each commit of that key, so the message reaches the DLQ.
  Any row that remains was written outside the transaction. If your key is the MessageId, send a body that your handler
  rejects instead.

  With several consumers, pass each queue's variable to `send`. In a generated TypeScript project, also add each
  handler's file to the build script.

the outbox:
  Define the destination in a template for --before, and pass its ARN as --parameter PublishTo=ARN. The consumer sends
  after each batch, and you can invoke the relay instead of waiting for its schedule:

    inbox-stack invoke "$PruneFunctionName" '{"relay": {}}'
    inbox-stack receive "$ReceiptsQueueUrl"

calls to other services:
  A handler that uses `once` needs no change. After a failed delivery, the tool waits for all running invocations and
  then skips the delay before `check`, so the test can't show whether your queue's retries outlast that delay.

  To use a local stand-in for a provider, make its URL a template parameter, pass --parameter
  ProviderUrl=http://127.0.0.1:8090, and start the stand-in on that port in your test. Because there is no delay, the
  stand-in must record a request before it drops or delays the response.

  AWS SDKs connect to LocalStack, which has SES v1 but not SES v2. For v2, set the function's AWS_ENDPOINT_URL_SESV2 to
  a stand-in.
"""
