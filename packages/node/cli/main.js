#!/usr/bin/env node
'use strict';

// The command line: `npx --no-install lambda-inbox`.

const { spawnSync } = require('node:child_process');
const { existsSync, readFileSync } = require('node:fs');
const { parseArgs } = require('node:util');
const { migrationStatement } = require('../migrate');
const { init } = require('./init');
const { add } = require('./init/add');
const { invoke } = require('./invoke');
const { migrate, script } = require('./migrate');

const HELP = `Usage: npx --no-install lambda-inbox COMMAND

  init [FOLDER]         generate a project with a handler, a test and a deployment
    --name NAME         the consumer's name (default: the folder's name)
    --tool TOOL         sam (default), cdk or terraform
    --source SOURCE     sqs (default), fifo, kinesis or dynamodb; with sam also kafka, rabbitmq or activemq
    --store STORE       the database for the keys and the handler's writes: postgres (default) or dynamodb
    --language NAME     typescript (default), python or rust
    --from PLACE        lambda-inbox's git URL, or \`make dist\` output (default: this tool's install source, or INBOX_REPO)
  add CONSUMER          add the migration, the prune and the alarms to the SAM project in this folder
    --function ID       the function's logical ID in your template
    --queue ID          the logical ID of the queue that it reads
    --timeout SECONDS   the function's Timeout (default: 900)
    --fifo              the queue is a FIFO queue
    --publish-to ID|ARN a queue or topic that the handler publishes to; can be repeated
    --from PLACE        as for init
  migrate               create or upgrade the tables in DATABASE_URL, with your pg or postgres.js
    --print             change nothing, and print a script for psql
    --print-statement   change nothing, and print one statement without BEGIN and COMMIT, for a migration tool
  prune                 delete old keys, failures and sent messages in DATABASE_URL, without confirmation
    --consumer NAME     the consumer to prune, or '*' for all; can be repeated (default: LAMBDA_INBOX_PRUNE_CONSUMERS)
    --retention TIME    how long to keep keys, such as 28d; 12 hours are added (default: LAMBDA_INBOX_RETENTION)
    --source-retention TIME
                        how long a message can be redelivered, such as 18d (default: LAMBDA_INBOX_SOURCE_RETENTION)
    --dry-run           count the rows, and delete nothing
  invoke FILE           run your function with the event in FILE, and print each outcome
    --handler NAME      the handler, in Lambda's notation (default: index.handler)
  sandbox               write a sample function here, start a throwaway Postgres, and print its URL
    --no-sample         only start the database, without the sample function and table
    --stop              stop this folder's Postgres, and delete its data
  -V, --version         print the version

Set LAMBDA_INBOX_SCHEMA to use a schema other than lambda_inbox.
The sandbox downloads PostgreSQL if it finds none. To use your own, set POSTGRES_BIN to its folder.
Exit codes: 0 success, 1 a message would be redelivered, 2 invalid arguments, 3 the command failed`;

/** The sandbox's script exits with this code if it has succeeded, but its output's pipe was closed. */
const EXIT_CLOSED_PIPE = 141;

/** The commands that only inboxctl has. */
const OF_INBOXCTL = [
  'calls',
  'causes',
  'discard',
  'doctor',
  'env',
  'explain',
  'failures',
  'forget',
  'key',
  'outbox',
  'parked',
  'pause',
  'redrive',
  'relay',
  'release',
  'reopen',
  'resume',
  'status',
  'ui',
  'verify',
];

/** @type {(command: string, args: string[]) => Promise<number>} */
async function run(command, args) {
  if (OF_INBOXCTL.includes(command)) {
    console.error(
      `error: "${command}" is part of inboxctl, which works for all languages: run \`inboxctl ${command}\`; ` +
        "docs/guide/installing.md in the project's repository says how to install it",
    );
    return 2;
  }
  if (command === 'help' || [command, ...args].some((word) => word === '--help' || word === '-h')) {
    console.log(HELP);
    return 0;
  }
  if (command === '--version' || command === '-V') {
    console.log(`lambda-inbox ${require('../package.json').version}`);
    return 0;
  }
  if (command === 'init') return init(args, usage);
  if (command === 'add') return add(args, usage);
  if (command === 'migrate') {
    const flag = /** @type {const} */ ({ type: 'boolean' });
    const { values } = parseArgs({ args, options: { print: flag, 'print-statement': flag } });
    if (values['print-statement']) process.stdout.write(migrationStatement());
    else process.stdout.write(values.print ? script() : `${await migrate()}\n`);
    return 0;
  }
  if (command === 'prune') return require('./prune').prune(args, usage);
  if (command === 'invoke') {
    const { values, positionals } = parseArgs({ args, options: { handler: { type: 'string' } }, allowPositionals: true });
    return positionals.length === 1 ? invoke(positionals[0], values.handler ?? 'index.handler') : usage('invoke takes one file');
  }
  if (command === 'sandbox') return sandbox(args);
  return usage(command ? `unknown command "${command}"` : 'a command is required');
}

/** @type {(args: string[]) => number} */
function sandbox(args) {
  const { values } = parseArgs({ args, options: { stop: { type: 'boolean' }, 'no-sample': { type: 'boolean' } } });
  const [script, sample] = ['sandbox.sh', 'sample.js'].map((name) => readFileSync(`${__dirname}/${name}`, 'utf8'));
  const isModule = existsSync('package.json') && /"type"\s*:\s*"module"/.test(readFileSync('package.json', 'utf8'));
  const files = values['no-sample'] ? [] : [isModule ? 'index.cjs' : 'index.js', sample];
  const words = ['-c', script, 'npx --no-install lambda-inbox sandbox', values.stop ? 'stop' : 'start', ...files];
  const { error, status } = spawnSync('bash', words, { stdio: 'inherit' });
  if (error) throw new Error('the sandbox needs bash (on Windows, use WSL)');
  return status === 0 || status === EXIT_CLOSED_PIPE ? 0 : 3;
}

/** @type {(problem: string) => number} */
function usage(problem) {
  console.error(`error: ${problem}\nFor the commands and options, run \`npx --no-install lambda-inbox --help\`.`);
  return 2;
}

/** @type {(error: any) => number} */
function fail(error) {
  if (String(error?.code).startsWith('ERR_PARSE_ARGS')) return usage(error.message);
  // If a host has several addresses, Node's error has no text of its own.
  console.error(`error: ${error?.message || error?.errors?.[0]?.message || error}`);
  return error?.name === 'LambdaInbox.Incomplete' ? 1 : 3;
}

// A command whose output is lost, as with `| head`, still runs to its end. So it never leaves a change half done, and its exit code
// still reports a failure.
/** @type {NodeJS.ErrnoException | undefined} */
let stdoutError;
process.stdout.on('error', (error) => (stdoutError ??= error));
process.stderr.on('error', () => {});

/** @type {(code: number) => never} */
function exit(code) {
  if (stdoutError && stdoutError.code !== 'EPIPE') process.exit(fail(stdoutError));
  process.exit(code);
}

run(process.argv[2], process.argv.slice(3))
  .catch(fail)
  // Open connections would keep the process alive. A stream emits its error only after it has called the callback.
  .then((code) => process.stdout.write('', () => setImmediate(exit, code)));
