'use strict';

// Finds the SQS consumer in a user's SAM template, and describes it in the words and values of the templates of `add`.

const { entries, hasType, reference, value, withoutComments } = require('./outline');

/** @typedef {Map<string, string>} Resources */
/** @typedef {{ words: string[], values: Record<string, string> }} Description */
/** @typedef {{ consumer: string, name: string, isEvent: boolean, text: string }} Mapping An SQS event of a function, or else a resource of its own. */

const LANGUAGES = { nodejs: 'typescript', python: 'python', provided: 'rust' };
const FLAG = 'FunctionResponseTypes: [ReportBatchItemFailures]';
/** In seconds. SQS keeps messages for four days by default. */
const [DEFAULT_RETENTION, LONGEST_RETENTION] = [345_600, 1_209_600];

/** @type {(template: string, chosen: string | undefined, destinations: string[]) => Description} */
function describeConsumer(template, chosen, destinations) {
  template = withoutComments(template);
  const resources = entries(template, 'Resources');
  const mappings = mappingsOf(resources, chosen);
  const { consumer } = mappings[0];
  const resource = resources.get(consumer) ?? '';
  const settings = resource + (entries(template, 'Globals').get('Function') ?? '');
  const sources = mappings.map(({ text }) => reference(text, '(?:Queue|EventSourceArn)'));
  const advisedVisibility = 6 * number(settings, 'Timeout', 3) + number(mappings[0].text, 'MaximumBatchingWindowInSeconds', 0);
  const { words, values } = describeQueue(resources, sources[0], advisedVisibility);

  if (!destinations.length) {
    const properties = entries(resource, 'Properties');
    const references = `${properties.get('Environment')}${properties.get('Policies')}`.matchAll(/(?:Ref|GetAtt|\$\{)\W*(\w+)/g);
    const used = [...references].map(([, name]) => name).filter((name) => ![...sources, values.dlq].includes(name));
    destinations = [...resources.keys()].filter((name) => used.includes(name) && arnOf(resources, name));
  }
  const arns = destinations.map((name) => arnOf(resources, name));
  if (arns.includes('')) throw new Error('--publish-to takes the logical ID of a queue or topic in the template');

  const runtime = value(settings, 'Runtime');
  const language = Object.entries(LANGUAGES).find(([prefix]) => runtime.startsWith(prefix))?.[1];
  const facts = {
    x86_64: value(settings, 'Architectures') !== 'arm64',
    'in-vpc': value(settings, 'VpcConfig'),
    'own-role': value(settings, 'Role'),
    'sam-builds': value(settings, 'BuildMethod'),
    unconnected: !/DATABASE|DB_|_DB|PGHOST|POSTGRES|SECRET/.test(settings),
    publishes: arns.length,
  };
  words.push('add', 'on-postgres', language ?? 'typescript', ...trueWords(facts));
  if (language) values.runtime = runtime;
  values.destinations = arns.length === 1 ? arns[0] : `!Join [",", [${arns.join(', ')}]]`;
  return { words, values: { ...values, function: consumer, mappings: flagLines(mappings) } };
}

/** @type {(resources: Resources, chosen?: string) => Mapping[]} */
function mappingsOf(resources, chosen) {
  /** @type {Mapping[]} */
  const mappings = [];
  for (const [name, resource] of resources) {
    for (const [event, text] of entries(resource, 'Properties', 'Events')) {
      if (hasType(text, 'SQS')) mappings.push({ consumer: name, name: event, isEvent: true, text });
    }
    if (hasType(resource, 'AWS::Lambda::EventSourceMapping') && !value(resource, '(?:StartingPosition|Queues)')) {
      mappings.push({ consumer: reference(resource, 'FunctionName'), name, isEvent: false, text: resource });
    }
  }
  const functions = [...resources.keys()].filter((name) => mappings.some(({ consumer }) => consumer === name));
  if (!functions.length) throw new Error('no function in the template reads an SQS queue: add an SQS event in block style, or give another --template');
  if (chosen === undefined ? functions.length > 1 : !functions.includes(chosen)) {
    throw new Error(`give --function one of the functions that read an SQS queue: ${functions.join(', ')}`);
  }
  return mappings.filter(({ consumer }) => consumer === (chosen ?? functions[0]));
}

/**
 * The variable covers all of a function's mappings, so each of them needs the flag.
 * @type {(mappings: Mapping[]) => string}
 */
function flagLines(mappings) {
  const events = mappings.filter(({ isEvent }) => isEvent).map(({ name }) => `        ${name}:\n          Properties:\n            ${FLAG}`);
  const resources = mappings.filter(({ isEvent }) => !isEvent).map(({ name }) => `  ${name}:\n    Properties:\n      ${FLAG}`);
  return [...(events.length ? ['      Events:', ...events] : []), ...resources].join('\n');
}

/**
 * A setting that isn't a plain number is never called too low, and its retention counts as the longest.
 * @type {(resources: Resources, name: string, advisedVisibility: number) => Description}
 */
function describeQueue(resources, name, advisedVisibility) {
  const queue = resources.get(name) ?? '';
  const isLocal = hasType(queue, 'AWS::SQS::Queue');
  const lacksDlq = isLocal && !queue.includes('RedrivePolicy');
  const dlqName = lacksDlq ? `${name}DeadLetters` : reference(queue, 'deadLetterTargetArn');
  const dlq = resources.get(dlqName) ?? '';
  const hasLocalDlq = lacksDlq || hasType(dlq, 'AWS::SQS::Queue');
  const needed = Math.max(190, advisedVisibility);
  const facts = {
    [value(queue, 'FifoQueue').toLowerCase() === 'true' ? 'fifo' : 'sqs']: true,
    'external-queue': !isLocal,
    'external-dlq': !hasLocalDlq,
    'no-dlq': lacksDlq,
    'short-visibility': isLocal && isBelow(queue, 'VisibilityTimeout', 30, needed),
    'few-receives': lacksDlq || isBelow(queue, 'maxReceiveCount', 22, 22),
    'short-dlq': hasLocalDlq && isBelow(dlq, 'MessageRetentionPeriod', DEFAULT_RETENTION, LONGEST_RETENTION),
    'long-retention': !(isLocal && isBelow(queue, 'MessageRetentionPeriod', DEFAULT_RETENTION, DEFAULT_RETENTION + 1)),
  };
  // Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
  const periods = Math.min(288, Math.max(3, Math.ceil(Math.max(needed, number(queue, 'VisibilityTimeout', 0)) / 100)));
  return { words: trueWords(facts), values: { queue: name, dlq: dlqName, visibility: `${needed}`, periods: `${periods}` } };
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
