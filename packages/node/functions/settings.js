'use strict';

// Checks the options of the handlers, and reads their variables. An option wins over its variable.

const { addressOf } = require('../core/ground/address');
const { VARIABLES } = require('../core/connection/variables');
const { secondsOf } = require('../core/ground/duration');
const { checkConsumer } = require('../core/key/key');
const { jsonLog } = require('../core/ground/log');
const { variable, warnOfVariables } = require('../core/settings');
const { schemaName } = require('../core/ground/sql');

/** @import { Address } from '../core/ground/address.js' */
/** @import { PruneOptions } from './index.js' */

/** @typedef {ReturnType<typeof pruneSettings>} PruneSettings Its times are in seconds. */

/** The prune's options and their variables. */
const PRUNE_VARIABLES = {
  consumers: 'PRUNE_CONSUMERS',
  retention: 'RETENTION',
  retentionPerConsumer: 'RETENTION_PER_CONSUMER',
  sourceRetention: 'SOURCE_RETENTION',
  failureRetention: 'FAILURE_RETENTION',
  outboxRetention: 'OUTBOX_RETENTION',
  publishTo: 'PUBLISH_TO',
};

/** Only the Rust prune checks the retention against these. They are rejected here, because ignoring them could delete keys too early. */
const RUST_ONLY_VARIABLES = ['QUEUE_RETENTION', 'QUEUES', 'STREAMS'];

/**
 * `spell` gives an option's name as its user writes it.
 * @param {PruneOptions} options
 * @param {(option: string) => string} [spell]
 */
function pruneSettings(options, spell = (option) => option) {
  checkOptions('pruneHandler', options, Object.keys(PRUNE_VARIABLES));
  schemaName();
  const foreign = RUST_ONLY_VARIABLES.find(variable);
  if (foreign) {
    throw new TypeError(
      `LAMBDA_INBOX_${foreign} works only in the prune for Rust; unset it, and set LAMBDA_INBOX_RETENTION and ` +
        'LAMBDA_INBOX_SOURCE_RETENTION to the longest retention periods that these consumers need',
    );
  }
  /** @type {(option: keyof PruneOptions, parse: (value: any, name: string) => any, otherwise: { value?: string, hint?: string }) => any} */
  const read = (option, parse, { value, hint }) => {
    const name = `${spell(option)} (or LAMBDA_INBOX_${PRUNE_VARIABLES[option]})`;
    const given = options[option] ?? variable(PRUNE_VARIABLES[option]) ?? value;
    if (given === undefined) throw new TypeError(`${name} is not set; ${hint}`);
    return parse(given, name);
  };
  return {
    /** @type {string[]} */
    consumers: read('consumers', consumersOf, { hint: 'list the consumers to prune, such as payments, or * for all' }),
    /** @type {number} */
    retention: read('retention', secondsOf, { hint: 'specify how long keys are kept, such as 28d' }),
    /** @type {Record<string, number>} */
    retentionPerConsumer: read('retentionPerConsumer', retentionsOf, { value: '' }),
    /** @type {number} */
    sourceRetention: read('sourceRetention', secondsOf, {
      hint: 'specify how long a message can be redelivered, such as 18d for 4 days in its queue and 14 in the dead-letter queue',
    }),
    /** @type {number} */
    failureRetention: read('failureRetention', secondsOf, { value: '30d' }),
    /** @type {number} */
    outboxRetention: read('outboxRetention', secondsOf, { value: '7d' }),
    /** @type {Address[]} */
    publishTo: read('publishTo', destinationsOf, { value: '' }),
  };
}

/** @type {(value: unknown, name: string) => string[]} */
function listOf(value, name) {
  const list = typeof value === 'string' ? value.split(',').map((it) => it.trim()).filter(Boolean) : value;
  if (!Array.isArray(list)) throw new TypeError(`${name} must be a list, or a comma-separated string`);
  return [...new Set(list)];
}

/** @type {(value: unknown, name: string) => string[]} */
function consumersOf(value, name) {
  const consumers = listOf(value, name);
  if (!consumers.length) throw new TypeError(`${name} names no consumer`);
  if (!consumers.includes('*')) consumers.forEach(checkConsumer);
  else if (consumers.length > 1) throw new TypeError(`${name} must be either * or a list of names`);
  return consumers;
}

/** @type {(value: unknown, name: string) => Record<string, number>} */
function retentionsOf(value, name) {
  const problem = `${name} must give each consumer a duration, such as edi=35d,payments=20d, or in code { edi: '35d' }`;
  if (typeof value !== 'string' && Object.getPrototypeOf(value) !== Object.prototype) throw new TypeError(problem);
  const entries = typeof value === 'string' ? listOf(value, name).map((entry) => entry.split(/\s*=\s*/)) : Object.entries(Object(value));
  return Object.fromEntries(
    entries.map((entry) => {
      if (entry.length !== 2) throw new TypeError(problem);
      const [consumer, duration] = entry;
      checkConsumer(consumer);
      return [consumer, secondsOf(duration, `the value for ${consumer} in ${name}`)];
    }),
  );
}

/** @type {(value: unknown, name: string) => Address[]} */
function destinationsOf(value, name) {
  return listOf(value, name).map((text) => {
    const address = addressOf(text);
    if (!address || text.includes('*')) throw new TypeError(`${name} must name each queue or topic by its ARN, without *`);
    return address;
  });
}

/** @type {(form: string, options: object, known: string[]) => void} */
function checkOptions(form, options, known) {
  for (const name in options) {
    if (!known.includes(name)) throw new TypeError(`${form} has no option "${name}"; the valid options are ${known.join(', ')}`);
  }
}

/** Names the variables that neither handler reads. A deployment may give both the same ones. */
function warnOfOthers() {
  warnOfVariables([...VARIABLES, ...Object.values(PRUNE_VARIABLES), 'SCHEMA', 'CONSUMER_ROLES', 'SQL_SHA256'], jsonLog());
}

module.exports = { checkOptions, destinationsOf, pruneSettings, warnOfOthers };
