'use strict';

// The addresses of queues and topics. A queue's URL becomes its ARN, because two spellings would be two destinations, each with
// an order of its own.

/** @typedef {{ arn: string, service: 'sqs' | 'sns', region: string, account: string, name: string }} Address */

const ARN = /^arn:[^:]+:(sqs|sns):([^:]+):([^:]+):([^:]+)$/;
const URL_OF_QUEUE = /^https?:\/\/([^/]*)\/(?:.*\/)?([^/]+)\/([^/]+)\/*$/;

/** Such as `eu-central-1`, `us-gov-west-1` or `eusc-de-east-1`. */
const REGION = /^([a-z]{2}|eusc)(-[a-z]+)+-[0-9]+$/;

/**
 * Reads an ARN, or a queue's URL. Returns nothing if the text is neither.
 * @type {(text: unknown) => Address | undefined}
 */
function addressOf(text) {
  const found = typeof text === 'string' && ARN.exec(arnOfUrl(text) ?? text);
  if (!found) return undefined;
  const [arn, service, region, account, name] = found;
  return { arn, service: service === 'sqs' ? 'sqs' : 'sns', region, account, name };
}

/** @type {(url: string) => string | undefined} */
function arnOfUrl(url) {
  const [, host, account, name] = URL_OF_QUEUE.exec(url) ?? [];
  if (!name) return undefined;
  // An emulator's URL may lack the region.
  const region = host.split(/[.:]/).find((label) => REGION.test(label)) || process.env.AWS_REGION || process.env.AWS_DEFAULT_REGION;
  if (!region) return undefined;
  const partition = region.startsWith('cn-') ? 'aws-cn' : region.startsWith('us-gov-') ? 'aws-us-gov' : 'aws';
  return `arn:${partition}:sqs:${region}:${account}:${name}`;
}

module.exports = { addressOf };
