'use strict';

// Calls SQS and SNS through the user's clients of AWS's SDK, and stops waiting at a deadline.

const { clock } = require('./clock');
const { Late, within } = require('./deadline');

/** @import { Address } from './address.js' */

/** How many entries SQS and SNS take in one request. */
const ENTRIES_MAX = 10;

/** How many requests run at once. A batch may have 10,000 messages. */
const REQUESTS_MAX = 8;

/** How long AWS may delay the response. */
const WAIT_MAX_MS = 2000;

/** What we keep of the function's time for its response. */
const RESPONSE_MS = 200;

/** Most often the function is in a private network without an endpoint. Then nothing refuses, and nothing answers. */
const NO_WAY = "AWS does not answer; does the function's network have an endpoint for SQS or SNS?";

/**
 * Until when we wait for AWS. The function's time is up at `ends`, and `reserve` is for what follows the calls.
 * @type {(ends?: number, reserve?: number) => number}
 */
function deadline(ends = Infinity, reserve = 0) {
  return Math.min(clock.now() + WAIT_MAX_MS, ends - RESPONSE_MS - reserve);
}

/**
 * Calls an operation, such as `SendMessageBatch`, on a queue or a topic.
 * @type {(client: any, address: Address, operation: string, input: object, until: number) => Promise<any>}
 */
async function call(client, address, operation, input, until) {
  const left = Math.floor(until - clock.now());
  if (left <= 0) throw new Error('the time limit was reached');
  const abortSignal = clock.timeoutSignal(left);
  try {
    // The signal ends a request, but not the SDK's search for credentials, nor its pauses between attempts.
    return await within(left, request(client, address, operation, input, { abortSignal }));
  } catch (error) {
    throw error instanceof Late || abortSignal.aborted ? new Error(NO_WAY) : error;
  }
}

/** @type {(client: any, address: Address, operation: string, input: object, options: object) => Promise<any>} */
async function request(client, address, operation, input, options) {
  const isQueue = address.service === 'sqs';
  const whole = { ...input, ...(isQueue ? { QueueUrl: await urlOf(client, address) } : { TopicArn: address.arn }) };
  // The classes SQS and SNS have a method for each operation. SQSClient and SNSClient take commands.
  const method = operation[0].toLowerCase() + operation.slice(1);
  if (client[method]) return client[method](whole, options);
  const Command = (await (isQueue ? loadSqs() : loadSns()))[`${operation}Command`];
  return client.send(new Command(whole), options);
}

/**
 * The SDK sends a request to the host in the queue's URL, so that host must be the client's own endpoint.
 * @type {(client: any, queue: Address) => Promise<string>}
 */
async function urlOf({ config }, { region, account, name }) {
  const own = await config.endpoint?.();
  const Endpoint = own ? `${own.protocol}//${own.hostname}${own.port ? `:${own.port}` : ''}` : await config.serviceConfiguredEndpoint?.();
  const [UseFIPS, UseDualStack] = [await config.useFipsEndpoint(), await config.useDualstackEndpoint()];
  return `${config.endpointProvider({ Region: region, Endpoint, UseFIPS, UseDualStack }).url.origin}/${account}/${name}`;
}

// A bundler accepts a missing package only if its name is written out, and if a failure is caught right there. In a bundle in the
// ES format, `require` cannot load a package that was left outside.

/** @type {() => Promise<any>} */
async function loadSqs() {
  try {
    // @ts-ignore: the SDK is optional.
    return require('@aws-sdk/client-sqs');
  } catch {
    // @ts-ignore: the SDK is optional.
    return import('@aws-sdk/client-sqs').catch(() => Promise.reject(notFound('SQS')));
  }
}

/** @type {() => Promise<any>} */
async function loadSns() {
  try {
    // @ts-ignore: the SDK is optional.
    return require('@aws-sdk/client-sns');
  } catch {
    // @ts-ignore: the SDK is optional.
    return import('@aws-sdk/client-sns').catch(() => Promise.reject(notFound('SNS')));
  }
}

/** @type {Record<string, unknown>} */
const clients = {};

/**
 * A client of our own. Lambda's runtime has the SDK.
 * @type {(address: Address) => Promise<unknown>}
 */
async function clientOf({ service, region }) {
  const name = service.toUpperCase();
  const sdk = await (service === 'sqs' ? loadSqs() : loadSns()).catch(() => {
    throw new Error(`sending to ${name} requires the AWS SDK: run \`npm install @aws-sdk/client-${service}\``);
  });
  return (clients[`${service} ${region}`] ??= new sdk[`${name}Client`]({ region }));
}

/** @param {string} service */
function notFound(service) {
  return new Error(`lambda-inbox cannot load the AWS SDK: pass \`new ${service}()\` in place of \`new ${service}Client()\``);
}

/**
 * Like Promise.all over `items.map(work)`, but only a few run at once.
 * @type {<T, R>(items: T[], work: (item: T) => Promise<R>) => Promise<R[]>}
 */
async function mapAFewAtOnce(items, work) {
  /** @type {any[]} */
  const results = [];
  const waiting = items.entries();
  const worker = async () => {
    for (const [place, item] of waiting) results[place] = await work(item);
  };
  await Promise.all(Array.from({ length: REQUESTS_MAX }, worker));
  return results;
}

/**
 * Keeps only the code and the first line, because the SDK's error may hold the whole response.
 * @type {(error: any) => string}
 */
function textOf(error) {
  const text = String(error?.message || error?.code).split('\n')[0];
  return error?.$fault ? `${error.name}: ${text}` : text;
}

module.exports = { ENTRIES_MAX, call, clientOf, deadline, mapAFewAtOnce, textOf };
