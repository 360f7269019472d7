'use strict';

// Describes a user's SQS consumer in the words and values of the templates of `add`.

const { findMappings, missingLines } = require('./mappings');
const { entries, hasType, reference, value, withoutComments } = require('./outline');

/** @typedef {Map<string, string>} Resources */
/** @typedef {{ words: string[], values: Record<string, string> }} Description */

const LANGUAGES = { nodejs: 'typescript', python: 'python', provided: 'rust' };
/** In seconds. SQS keeps messages for four days by default. */
const [DEFAULT_RETENTION, LONGEST_RETENTION] = [345_600, 1_209_600];
/** A failing message blocks its FIFO group for just over four days. SQS allows 1,000 receives, so each must take at least 360 seconds. */
const FIFO_WAIT = 360_000;

/** @type {(template: string, chosen: string | undefined, destinations: string[]) => Description} */
function describeConsumer(template, chosen, destinations) {
  template = withoutComments(template);
  const resources = entries(template, 'Resources');
  const mappings = findMappings(resources, chosen);
  const { consumer } = mappings[0];
  const resource = resources.get(consumer) ?? '';
  const settings = resource + (entries(template, 'Globals').get('Function') ?? '');
  const sources = mappings.map(({ text }) => reference(text, '(?:Queue|EventSourceArn)'));
  const window = number(mappings[0].text, 'MaximumBatchingWindowInSeconds', 0);
  const { words, values } = describeQueue(resources, sources[0], 6 * number(settings, 'Timeout', 3) + window);

  if (!destinations.length) {
    const used = [...settings.matchAll(/(?:Ref|GetAtt|\$\{)\W*(\w+)/g)].map(([, name]) => name);
    const others = [...sources, values.dlq, ...['TargetArn', 'Destination', 'Topic'].map((key) => reference(settings, key))];
    destinations = [...resources.keys()].filter((name) => used.includes(name) && !others.includes(name) && arnOf(resources, name));
  }
  const arns = destinations.map((name) => (/^arn:[\w:.-]+$/.test(name) ? name : arnOf(resources, name)));
  if (arns.includes('')) throw new Error('--publish-to takes an ARN, or the logical ID of a queue or topic in the template');

  const [runtime, alias] = [value(settings, 'Runtime'), value(settings, 'AutoPublishAlias')];
  values.condition = /\w+/.exec(entries(resource).get('Condition') ?? '')?.[0] ?? '';
  const facts = {
    x86_64: value(settings, 'Architectures') !== 'arm64',
    'in-vpc': value(settings, 'VpcConfig'),
    'own-role': entries(resource, 'Properties').has('Role'),
    'has-build-method': value(settings, 'BuildMethod'),
    'needs-connection': !/\b(DB_|PG[A-Z_]|RDS_)|DATABASE|POSTGRES|LAMBDA_INBOX_DB_/.test(settings),
    publishes: arns.length,
    conditional: values.condition,
    'long-retention': sources.length > 1,
  };
  const language = Object.entries(LANGUAGES).find(([prefix]) => runtime.startsWith(prefix))?.[1] ?? 'typescript';
  words.push('add', 'on-postgres', language, ...trueWords(facts));
  // `sam build` needs the matching Python, which the user only has for their own runtime.
  if (/^python3\.(9|\d\d)$/.test(runtime)) values.runtime = runtime;
  values.alias = alias && !entries(template, 'Parameters').has(alias) ? `:${alias}` : '';
  values.destinations = arns.length === 1 ? arns[0] : `!Join [",", [${arns.join(', ')}]]`;
  return { words, values: { ...values, function: consumer, mappings: missingLines(mappings) } };
}

/**
 * A setting that isn't a plain number is assumed to be high enough, and such a retention to be the longest.
 * @type {(resources: Resources, name: string, advisedVisibility: number) => Description}
 */
function describeQueue(resources, name, advisedVisibility) {
  const queue = resources.get(name) ?? '';
  const isLocal = hasType(queue, 'AWS::SQS::Queue');
  const lacksDlq = isLocal && !queue.includes('RedrivePolicy');
  const dlqName = lacksDlq ? `${name}DeadLetters` : reference(queue, 'deadLetterTargetArn');
  const dlq = resources.get(dlqName) ?? '';
  const hasLocalDlq = lacksDlq || hasType(dlq, 'AWS::SQS::Queue');
  const isFifo = value(queue, 'FifoQueue').toLowerCase() === 'true';
  const needed = Math.max(isFifo ? 360 : 190, advisedVisibility);
  const visibility = Math.max(needed, number(queue, 'VisibilityTimeout', 0));
  // The count must be even.
  const receives = isFifo ? 2 * Math.ceil(FIFO_WAIT / (2 * visibility)) : 22;
  const facts = {
    [isFifo ? 'fifo' : 'sqs']: true,
    'external-queue': !isLocal,
    'external-dlq': !hasLocalDlq,
    'no-dlq': lacksDlq,
    'short-visibility': isLocal && isBelow(queue, 'VisibilityTimeout', 30, needed),
    'short-retention': isFifo && isBelow(queue, 'MessageRetentionPeriod', DEFAULT_RETENTION, LONGEST_RETENTION),
    'few-receives': lacksDlq || isBelow(queue, 'maxReceiveCount', receives, receives),
    'short-dlq': hasLocalDlq && isBelow(dlq, 'MessageRetentionPeriod', DEFAULT_RETENTION, LONGEST_RETENTION),
    'long-retention': isFifo || !(isLocal && isBelow(queue, 'MessageRetentionPeriod', DEFAULT_RETENTION, DEFAULT_RETENTION + 1)),
  };
  // Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
  const periods = Math.min(288, Math.max(3, Math.ceil(visibility / 100)));
  const values = { queue: name, dlq: dlqName, visibility: `${needed}`, receives: `${receives}`, periods: `${periods}` };
  return { words: trueWords(facts), values };
}

/**
 * Returns the expression for the ARN of a queue or topic, or an empty string for any other resource.
 * @type {(resources: Resources, name: string) => string}
 */
function arnOf(resources, name) {
  const resource = resources.get(name) ?? '';
  if (hasType(resource, 'AWS::SQS::Queue')) return `!GetAtt ${name}.Arn`;
  return hasType(resource, 'AWS::SNS::Topic') ? `!Ref ${name}` : '';
}

/** @type {(facts: Record<string, unknown>) => string[]} */
function trueWords(facts) {
  return Object.keys(facts).filter((word) => facts[word]);
}

/** @type {(text: string, key: string, fallback: number) => number} */
function number(text, key, fallback) {
  const word = value(text, key);
  return /^\d+$/.test(word) ? Number(word) : fallback;
}

/** @type {(text: string, key: string, byDefault: number, limit: number) => boolean} */
function isBelow(text, key, byDefault, limit) {
  return number(text, key, value(text, key) ? limit : byDefault) < limit;
}

module.exports = { describeConsumer };
