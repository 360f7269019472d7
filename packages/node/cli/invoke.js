'use strict';

// Runs one event from a file, so that people can try their function without a queue.

const { existsSync, readFileSync } = require('node:fs');
const { extname } = require('node:path');
const { pathToFileURL } = require('node:url');
const { printable } = require('../core/ground/errors');
const { itemsOf } = require('../core/source/events');
const { lambdaContext } = require('../testing/events');

const EXAMPLE = 'an event looks like {"Records": [{"messageId": "m-1", "body": "..."}]}';

/**
 * Returns the exit code.
 * @type {(file: string, name: string) => Promise<number>}
 */
async function invoke(file, name) {
  const event = read(file);
  if (!process.env.DATABASE_URL) {
    console.error('note: DATABASE_URL is not set; for the sandbox: export DATABASE_URL=$(npx --no-install lambda-inbox sandbox)');
  }
  const handler = await load(name);
  const response = await handler(event, { ...lambdaContext(), printOutcome });
  const failed = response?.batchItemFailures?.length;
  if (failed === undefined) {
    throw new Error(`${name} returned no batchItemFailures, so SQS would delete failed messages: return the inbox's response`);
  }
  if (failed) console.error(`error: SQS would deliver ${failed} of these messages again because they failed`);
  return failed ? 1 : 0;
}

/** An ID or an error can contain a message's control characters. @type {(id: string, outcome: string, reason?: string) => void} */
function printOutcome(id, outcome, reason) {
  const why = reason ? `: ${reason.split('\n').map(printable).join('\n')}` : '';
  console.log(`${printable(id)}: ${outcome === 'duplicate' ? 'duplicate skipped' : outcome + why}`);
}

/** @type {(file: string) => unknown} */
function read(file) {
  const bytes = readFileSync(file);
  let event;
  try {
    event = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (error) {
    const problem = error instanceof SyntaxError ? `is not JSON in UTF-8; ${EXAMPLE}` : 'is not UTF-8 text; convert it to UTF-8';
    // A syntax error quotes the file, whose messages may be private.
    // eslint-disable-next-line preserve-caught-error
    throw new Error(`${file} ${problem}`);
  }
  if (itemsOf(event)) return event;
  if (event?.Records?.length && event.Records.every?.((/** @type {{ body?: unknown }} */ record) => typeof record?.body === 'string')) return event;
  throw new Error(`${file} needs Records, each with a string as its body; ${EXAMPLE}`);
}

/** @type {(name: string) => Promise<Function>} */
async function load(name) {
  const exported = extname(name).slice(1);
  const file = ['js', 'mjs', 'cjs'].map((end) => name.slice(0, name.length - exported.length) + end).find(existsSync);
  const module =
    file &&
    (await import(pathToFileURL(file).href).catch((error) => {
      throw new Error(`${file} cannot be loaded: ${String(error?.stack ?? error).replace(/\n +at .*node:.*/g, '')}`);
    }));
  const handler = module?.[exported] ?? module?.default?.[exported];
  if (typeof handler === 'function') return handler;
  throw new Error(`the handler ${name} was not found: pass --handler FILE.FUNCTION, such as dist/handler.handler, and compile TypeScript first`);
}

module.exports = { invoke };
