// How the benchmark's consumers in Node get events.
import { createInterface } from 'node:readline';

/** @typedef {(event: any, context: typeof CONTEXT) => Promise<{ batchItemFailures: unknown[] }>} Consumer */

const CONTEXT = { getRemainingTimeInMillis: () => 300_000 };

/** @type {(body: any) => number} */
export const accountOf = (body) => body.account;

/**
 * Reads one SQS event a line, and answers each with the seconds that it took, or with how many messages have failed.
 * @param {Consumer} consume
 */
export async function serve(consume) {
  for await (const line of createInterface({ input: process.stdin })) {
    const began = performance.now();
    const { batchItemFailures } = await consume(JSON.parse(line), CONTEXT);
    const seconds = (performance.now() - began) / 1000;
    console.log(batchItemFailures.length > 0 ? `failed ${batchItemFailures.length}` : String(seconds));
  }
  // The open connections would keep the process alive.
  process.exit();
}
