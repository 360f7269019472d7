'use strict';

// The command `add`. It reads no template, so it prints lines that suit any project. The Python package has the same command.

const { existsSync, readFileSync } = require('node:fs');
const { parseArgs } = require('node:util');
const { findOrigin } = require('./origin');
const { renderTemplates } = require('./render');
const { write } = require('./write');

const TEMPLATES = ['sam/inbox.yaml', 'sam/alarms.yaml', 'sam/operate/', 'add/'];
const LOGICAL_ID = /^[A-Za-z0-9]+$/;
const DESTINATION_ARN = /^arn:[\w-]+:(sqs|sns):[\w:.-]+$/;
/** In seconds. Lambda allows the longer timeout only on Managed Instances. */
const [ASSUMED_TIMEOUT, LONGEST_TIMEOUT] = [900, 5400];
/** In seconds. Below this timeout, the time that the inbox reserves is a noticeable part of it. */
const SHORT_TIMEOUT = 10;
/** In seconds. A failing message blocks its FIFO group for just over four days. */
const FIFO_WAIT = 360_000;

/**
 * Returns the exit code.
 * @type {(args: string[], usage: (problem: string) => number) => number}
 */
function add(args, usage) {
  const text = /** @type {const} */ ({ type: 'string', multiple: false });
  const list = /** @type {const} */ ({ type: 'string', multiple: true });
  const flag = /** @type {const} */ ({ type: 'boolean' });
  const options = { function: text, queue: text, timeout: text, fifo: flag, 'publish-to': list, from: text };
  const { values: given, positionals } = parseArgs({ args, options, allowPositionals: true });
  const [name] = positionals;
  const { fifo = false, timeout = `${ASSUMED_TIMEOUT}`, 'publish-to': destinations = [] } = given;
  if (positionals.length !== 1) return usage('add takes the name that your handler passes to its inbox');
  if (!/^[\w.:/-]{1,128}$/.test(name)) return usage("a consumer's name has up to 128 letters, digits and - _ . : /");
  if ([given.function, given.queue].some((id) => id !== undefined && !LOGICAL_ID.test(id))) {
    return usage('--function and --queue take a logical ID of your template, which has only letters and digits');
  }
  if (!/^[1-9]\d*$/.test(timeout) || Number(timeout) > LONGEST_TIMEOUT) {
    return usage(`--timeout takes the function's Timeout in seconds, from 1 to ${LONGEST_TIMEOUT}`);
  }
  if (!destinations.every((destination) => LOGICAL_ID.test(destination) || DESTINATION_ARN.test(destination))) {
    return usage('--publish-to takes the logical ID or the ARN of a queue or topic');
  }

  const hasFiles = existsSync('inbox/inbox.yaml');
  const facts = {
    [fifo ? 'fifo' : 'sqs']: true,
    publishes: destinations.length > 0,
    'has-timeout': given.timeout !== undefined,
    'short-timeout': Number(timeout) < SHORT_TIMEOUT,
    'has-files': hasFiles,
    'fixed-periods': existsSync('inbox/alarms.yaml') && !readFileSync('inbox/alarms.yaml').includes('!Ref EvaluationPeriods'),
  };
  const words = ['add', 'on-postgres', 'typescript', ...Object.keys(facts).filter((word) => Reflect.get(facts, word))];
  const values = {
    name,
    function: given.function ?? 'YOUR_FUNCTION',
    queue: given.queue ?? 'YOUR_QUEUE',
    dlq: given.queue ? `${given.queue}DeadLetters` : 'YOUR_DLQ',
    destinations: arnList(destinations),
    ...queueSettings(Number(timeout), fifo),
  };
  const origin = hasFiles ? {} : findOrigin(given.from);
  const project = renderTemplates(TEMPLATES, words, values, origin);
  if (hasFiles) console.log('Kept the existing files in inbox.');
  else
    console.log(
      ['Wrote inbox:', ...write('inbox', project.files, origin.dist ?? '', project.vendor, 'rename or remove them')].join('\n  '),
    );
  process.stdout.write(`\n${project.next}`);
  return 0;
}

/** @type {(timeout: number, isFifo: boolean) => Record<string, string>} */
function queueSettings(timeout, isFifo) {
  // SQS allows 1,000 receives, so each must take at least 360 seconds on a FIFO queue. The count must be even.
  const visibility = Math.max(6 * timeout, isFifo ? 360 : 300);
  const receives = isFifo ? 2 * Math.ceil(FIFO_WAIT / (2 * visibility)) : 22;
  // Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
  const periods = Math.min(288, Math.ceil(visibility / 100));
  return { visibility: `${visibility}`, receives: `${receives}`, needed_periods: `${periods}` };
}

/** @type {(destinations: string[]) => string} */
function arnList(destinations) {
  const arns = destinations.map((name) => (LOGICAL_ID.test(name) ? `!GetAtt ${name}.Arn` : `"${name}"`));
  return arns.length === 1 ? arns[0] : `!Join [",", [${arns.join(', ')}]]`;
}

module.exports = { add };
