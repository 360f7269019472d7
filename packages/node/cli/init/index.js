'use strict';

// The command `init`. inboxctl and the Python package have it too, and write the same bytes.

const { accessSync, constants, existsSync, readFileSync, writeFileSync } = require('node:fs');
const { basename, join, resolve } = require('node:path');
const { parseArgs } = require('node:util');
const { mergeManifests } = require('./manifest');
const { findOrigin } = require('./origin');
const { render } = require('./render');
const { write } = require('./write');

/** @import { Choices } from './render.js' */

const BROKERS = ['kafka', 'rabbitmq', 'activemq'];

/** The first of each is the default. */
const CHOICES = {
  language: ['typescript', 'python', 'rust'],
  tool: ['sam', 'cdk', 'terraform'],
  source: ['sqs', 'fifo', 'kinesis', 'dynamodb', ...BROKERS],
  store: ['postgres', 'dynamodb'],
};

/** The name must suit AWS, npm and cargo, and differ from the project's dependency. */
const NAME = /^(?!lambda-inbox$)(?=.{1,40}$)[a-z][a-z0-9]*(-[a-z0-9]+)*$/;

/**
 * Returns the exit code.
 * @type {(args: string[], usage: (problem: string) => number) => number}
 */
function init(args, usage) {
  const text = /** @type {const} */ ({ type: 'string', multiple: false });
  const options = { name: text, language: text, tool: text, source: text, store: text, from: text };
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  const [folder = '.', another] = positionals;
  const { name = nameOf(folder), language = CHOICES.language[0], tool = CHOICES.tool[0], source = CHOICES.source[0], store = CHOICES.store[0] } = values;
  const choices = { name, language, tool, source, store };
  const problem = another === undefined ? problemWith(choices) : 'init takes one folder';
  if (problem) return usage(problem);

  const origin = findOrigin(values.from);
  const { files, vendor, next } = render(choices, origin, folder);
  const [manifest, ours] = [join(folder, 'package.json'), files.get('package.json')];
  const merged = ours && existsSync(manifest) && mergeManifests(readFileSync(manifest, 'utf8'), ours);
  if (merged) {
    accessSync(manifest, constants.W_OK);
    files.delete('package.json');
  }
  const paths = write(folder, files, origin.dist ?? '', vendor, 'name a new folder');
  if (merged) writeFileSync(manifest, merged);

  console.log(`Wrote the consumer "${name}":\n${paths.map((path) => `  ${path}\n`).join('')}`);
  if (merged) console.log('Added its scripts and dependencies to your package.json.\n');
  process.stdout.write(`Next, ${folder === '.' ? '' : `in ${folder}, `}install, test and deploy it:\n${next}`);
  return 0;
}

/** @type {(folder: string) => string} */
function nameOf(folder) {
  return (basename(resolve(folder)).match(/[a-zA-Z0-9]+/g) ?? []).join('-').toLowerCase();
}

/** @type {(choices: Choices) => string | undefined} */
function problemWith(choices) {
  for (const [option, allowed] of Object.entries(CHOICES)) {
    if (!allowed.includes(Reflect.get(choices, option))) return `--${option} must be one of ${allowed.join(', ')}`;
  }
  if (choices.store === 'dynamodb' && !['sqs', 'fifo'].includes(choices.source)) {
    return `the inbox on DynamoDB reads only SQS, not --source ${choices.source}: give --source sqs or fifo, or --store postgres`;
  }
  if (BROKERS.includes(choices.source) && choices.tool !== 'sam') return `only the SAM template supports ${choices.source}: give --tool sam`;
  if (NAME.test(choices.name)) return undefined;
  const fix = 'give --name a value of up to 40 lower-case letters, digits and hyphens, such as payments';
  return `"${choices.name}" cannot be the consumer's name: ${fix}. It must begin with a letter, and not be lambda-inbox`;
}

module.exports = { init };
