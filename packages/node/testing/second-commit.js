'use strict';

// Finds a write that a handler of exactlyOnce makes after it has committed its claim. A failure between the two would lose it.
// That handler has its own connections, so we listen to node-postgres, which is below most ORMs.

const { sqlIn, statementsOf, writeIn } = require('../core/clients/statement');
const { wrap } = require('../core/clients/wrap');
const { asyncHooks, requireFromHere } = require('../core/ground/builtin');

/** @type {import('node:async_hooks').AsyncLocalStorage<{ found: string[], client?: unknown, hasCommitted?: boolean }>} */
const handlers = new asyncHooks.AsyncLocalStorage();

/** Runs a handler, and adds each such write to `found`. @type {(found: string[], handle: () => unknown) => unknown} */
function findingLateWrites(found, handle) {
  try {
    wrap(requireFromHere()('pg').Client.prototype, 'query', listen);
  } catch {
    // The project has another driver.
  }
  return handlers.run({ found }, handle);
}

/** @type {Parameters<typeof wrap>[2]} */
function listen(send, args, client) {
  const [handler, sql] = [handlers.getStore(), sqlIn(args)];
  if (!handler) return send(...args);
  if (sql.includes('.claim_message(')) Object.assign(handler, { client, hasCommitted: false });
  const write = handler.hasCommitted && writeIn(sql);
  if (write) handler.found.push(write);
  handler.hasCommitted ||= client === handler.client && statementsOf(sql).some(({ words }) => /^(commit|end)\b/i.test(words));
  return send(...args);
}

module.exports = { findingLateWrites };
