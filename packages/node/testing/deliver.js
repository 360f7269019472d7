'use strict';

// Calls the user's function as Lambda does, and collects each message's outcome. index.d.ts describes each function.

const { checkDatabase } = require('./database');
const { lambdaContext } = require('./events');
const { findingLateWrites } = require('./second-commit');

/** @import * as Testing from './index.js' */

const FAULTS = new Set(['failed', 'poison', 'mismatch', 'parked']);

const PLANNED_FAILURE = 'the test has rolled the transaction back';

/** @type {typeof Testing.deliver} */
function deliver(handler, event, options) {
  return invoke(handler, copyOf(event, 0), lambdaContext(options));
}

/** @type {typeof Testing.deliverTwice} */
async function deliverTwice(handler, event, options) {
  const first = await deliver(handler, event, options);
  return [...first, ...(await invoke(handler, copyOf(event, 1), lambdaContext(options)))];
}

/** @type {typeof Testing.deliverWithFailure} */
async function deliverWithFailure(handler, event, options) {
  const first = await invoke(handler, copyOf(event, 0), lambdaContext(options), { failsBeforeCommit: true });
  if (first.some(({ outcome }) => outcome === 'processed')) {
    throw new Error(
      'a message has committed although the test forced a failure: migrate the database, and pass the whole context on to the inbox',
    );
  }
  // With exactlyOnce, the database refuses the handler's COMMIT.
  for (const result of first) if (result.reason?.includes('the inbox commits after the handler returns')) result.reason = PLANNED_FAILURE;
  /** @type {string[]} */
  const late = [];
  const second = await invoke(handler, copyOf(event, 1), lambdaContext(options), { aroundHandler: findingLateWrites.bind(null, late) });
  if (!late.length) return [...first, ...second];
  throw new Error(
    `the handler writes after it has committed its claim (${late[0]}). If it fails in between, the message counts as done and THAT ` +
      'WRITE IS LOST: commit once, or use createInbox with the option join',
  );
}

/**
 * Each delivery gets a copy, because a middleware may change the event.
 * @type {(event: any, earlierDeliveries: number) => unknown}
 */
function copyOf(event, earlierDeliveries) {
  if (typeof event !== 'object' || event === null) throw new TypeError('pass the function and then an event, such as sqsEvent(body)');
  const copy = JSON.parse(JSON.stringify(event));
  for (const { attributes } of copy.Records ?? []) {
    if (attributes) attributes.ApproximateReceiveCount = String(Number(attributes.ApproximateReceiveCount ?? 1) + earlierDeliveries);
  }
  return copy;
}

/** @typedef {{ failsBeforeCommit?: boolean, aroundHandler?: (handle: () => unknown) => unknown }} Plan */

/** @type {(handler: Testing.LambdaFunction, event: unknown, context: object, plan?: Plan) => Promise<Testing.Result[]>} */
async function invoke(handler, event, context, { failsBeforeCommit = false, aroundHandler } = {}) {
  /** @type {Omit<Testing.Result, 'isRetried'>[]} */
  const results = [];
  /** @type {(id: string, outcome: Testing.Outcome, reason?: string) => void} */
  const printOutcome = (id, outcome, reason) => {
    // An assertion on the outcome would not show why it has failed.
    if (FAULTS.has(outcome) && reason && !failsBeforeCommit) console.warn(`lambda-inbox: ${id}: ${outcome}: ${reason}`);
    results.push({ id, outcome, reason: reason || undefined });
  };
  /** @type {any} */
  let response;
  try {
    response = await handler(
      event,
      { ...context, printOutcome, lambdaInbox: { failsBeforeCommit, aroundHandler, checkDatabase } },
      () => {},
    );
  } catch (/** @type {any} */ error) {
    // Other sources than SQS take no single record back.
    if (error?.name === 'LambdaInbox.Incomplete') return results.map((result) => ({ ...result, isRetried: true }));
    throw error;
  }
  if (!Array.isArray(response?.batchItemFailures)) {
    throw new Error("the function returned no batchItemFailures, so SQS would delete failed messages: return the inbox's response");
  }
  /** @type {{ itemIdentifier: string }[]} */
  const failures = response.batchItemFailures;
  const retried = new Set(failures.map(({ itemIdentifier }) => itemIdentifier));
  if (!results.length) throw new Error('the inbox has reported no message: pass the event and the whole context on to it');
  return results.map((result) => ({ ...result, isRetried: retried.has(result.id) }));
}

module.exports = { deliver, deliverTwice, deliverWithFailure };
