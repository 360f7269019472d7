'use strict';

// Runs an async Node handler against the Runtime API.

const { existsSync } = require('node:fs');
const { request } = require('node:http');
const { text } = require('node:stream/consumers');
const { pathToFileURL } = require('node:url');

const { env } = process;

/**
 * We don't use fetch, because it gives up on an idle function after five minutes.
 * @type {(method: string, path: string, body?: string) => Promise<import('node:http').IncomingMessage>}
 */
function call(method, path, body) {
  const url = `http://${env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/${path}`;
  return new Promise((resolve, reject) => request(url, { method }, resolve).on('error', reject).end(body));
}

/** @type {(path: string, value: unknown) => Promise<string>} */
const post = async (path, value) => text(await call('POST', path, JSON.stringify(value ?? null)));

/** @type {(path: string, error: any) => Promise<string>} */
function report(path, error) {
  console.error(error);
  return post(`${path}/error`, { errorType: error?.name, errorMessage: error?.message ?? String(error) });
}

async function main() {
  const [, stem, name] = env._HANDLER?.match(/(.*)\.(.*)/) ?? [];
  const file = ['js', 'mjs', 'cjs'].map((extension) => `${stem}.${extension}`).find(existsSync);
  const loaded = file && (await import(pathToFileURL(file).href));
  const handler = loaded?.[name] ?? loaded?.default?.[name];
  if (!handler) throw new Error(`the build does not export ${env._HANDLER}`);
  for (;;) {
    const invocation = await call('GET', 'invocation/next');
    const context = {
      awsRequestId: invocation.headers['lambda-runtime-aws-request-id'],
      invokedFunctionArn: invocation.headers['lambda-runtime-invoked-function-arn'],
      functionName: env.AWS_LAMBDA_FUNCTION_NAME,
      functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
      memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
      logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
      logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
      getRemainingTimeInMillis: () => Number(invocation.headers['lambda-runtime-deadline-ms']) - Date.now(),
    };
    const path = `invocation/${context.awsRequestId}`;
    try {
      await post(`${path}/response`, await handler(JSON.parse(await text(invocation)), context));
    } catch (error) {
      await report(path, error);
    }
  }
}

main().catch((error) => report('init', error));
