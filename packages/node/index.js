'use strict';

const { run } = require('./batch');
const { Permanent } = require('./item');
const { checkConsumer } = require('./key');
const { OUTSIDE_OF_LAMBDA_MS, readingOf } = require('./messages');
const { onceOnRedis } = require('./redis');

/**
 * See index.d.ts. Done is what has committed, as the inbox's table tells, whatever the handler says.
 * @type {typeof import('./index.js').exactlyOnce}
 */
function exactlyOnce(consumer, query, handler, { attribute, concurrency = 1, ...unknown } = {}) {
  checkConsumer(consumer);
  if (typeof query !== 'function' || typeof handler !== 'function') {
    throw new TypeError('exactlyOnce takes a name, a function that runs SQL, and a handler');
  }
  for (const name in unknown) throw new TypeError(`exactlyOnce has no option "${name}"; it has attribute and concurrency`);
  const reading = readingOf({ attribute });

  return async (event, context) => {
    const time = context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS;
    // The command `invoke` has it.
    const printOutcome = /** @type {any} */ (context)?.printOutcome;
    return run({ consumer, query, handler, reading, concurrency, time, ends: Date.now() + time, printOutcome }, event);
  };
}

module.exports = { exactlyOnce, onceOnRedis, Permanent };
