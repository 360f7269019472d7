'use strict';

// Finds the SQS consumer in a user's SAM template, and the event source mappings that invoke it.

const { entries, hasType, reference, value } = require('./outline');

/**
 * An event of a function, or else a resource of its own. `consumer` is empty if the template doesn't plainly name the function.
 * @typedef {{ consumer: string, name: string, isEvent: boolean, text: string }} Mapping
 */

const FLAG = 'FunctionResponseTypes: [ReportBatchItemFailures]';
const LIMIT = 'ScalingConfig: { MaximumConcurrency: 10 } # Each invocation holds connections to the database.';

/**
 * Returns at least one mapping. The variable that `add` prints covers all of a function's mappings, so none may be missed.
 * @type {(resources: Map<string, string>, chosen?: string) => Mapping[]}
 */
function findMappings(resources, chosen) {
  /** @type {Mapping[]} */
  const mappings = [];
  for (const [name, resource] of resources) {
    const events = entries(resource, 'Properties').get('Events') ?? '';
    if (hasType(events.split('\n')[0], 'SQS'))
      throw new Error(`write the Events of ${name} in block style, with each event on its own line`);
    for (const [event, text] of entries(events)) {
      const isTyped = value(text, 'Type');
      if (hasType(text, 'SQS') || !isTyped) mappings.push({ consumer: isTyped ? name : '', name: event, isEvent: true, text });
    }
    if (hasType(resource, 'AWS::Lambda::EventSourceMapping') && !value(resource, '(?:StartingPosition|Queues)')) {
      mappings.push({ consumer: functionOf(resources, resource), name, isEvent: false, text: resource });
    }
  }
  const unclear = mappings.find((mapping) => !mapping.consumer && lacksFlag(mapping));
  if (unclear)
    throw new Error(
      `cannot tell whether ${unclear.name} invokes your consumer from SQS: write out its Type, or its FunctionName as a !Ref`,
    );
  const functions = [...resources.keys()].filter((name) => mappings.some(({ consumer }) => consumer === name));
  if (!functions.length)
    throw new Error('no function in the template reads an SQS queue: add an SQS event in block style, or give another --template');
  if (chosen === undefined ? functions.length > 1 : !functions.includes(chosen)) {
    throw new Error(`choose one of these functions with --function: ${functions.join(', ')}`);
  }
  return mappings.filter(({ consumer }) => consumer === (chosen ?? functions[0]));
}

/**
 * Returns the mappings' missing settings, which follow the function's variables.
 * @type {(mappings: Mapping[]) => string}
 */
function missingLines(mappings) {
  let [events, resources] = ['', ''];
  for (const mapping of mappings) {
    const settings = lacksFlag(mapping) ? [FLAG] : [];
    if (!value(mapping.text, '(?:ScalingConfig|ProvisionedPollerConfig)')) settings.push(LIMIT);
    if (!settings.length) continue;
    if (mapping.isEvent) events += [`\n        ${mapping.name}:\n          Properties:`, ...settings].join('\n            ');
    else resources += [`\n  ${mapping.name}:\n    Properties:`, ...settings].join('\n      ');
  }
  return (events && `\n      Events:${events}`) + resources;
}

/** @type {(resources: Map<string, string>, mapping: string) => string} */
function functionOf(resources, mapping) {
  let name = reference(mapping, 'FunctionName');
  const target = resources.get(name) ?? '';
  if (hasType(target, 'AWS::Lambda::(?:Alias|Version)')) name = reference(target, 'FunctionName');
  return resources.has(name) ? name : '';
}

/** @type {(mapping: Mapping) => boolean} */
function lacksFlag({ text }) {
  return value(text, 'FunctionResponseTypes') !== 'ReportBatchItemFailures';
}

module.exports = { findMappings, missingLines };
