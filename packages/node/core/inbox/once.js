'use strict';

// `inbox.once`: commits an attempt, calls a service that has no idempotency keys, and commits the result.

const { mayStartCall } = require('../batch/turns');
const { isDriver } = require('../clients/own');
const { context } = require('../clients/run');
const { randomUUID } = require('../ground/builtin').crypto;
const { clock } = require('../ground/clock');
const { NotDone, reason } = require('../ground/errors');
const { Calls, NEEDS_SPARE } = require('../postgres/calls');
const { Permanent } = require('../source/item');
const { Watched } = require('./publications');

/** @import { OnceOptions } from '../../index.js' */
/** @import { Client } from '../clients/driver.js' */
/** @import { Call, CallState } from '../postgres/calls.js' */

/** @typedef {InstanceType<typeof import('../clients/run.js').Run>} HandlerRun */
/** @typedef {[name: string, id: string | number | bigint, request: () => unknown, options?: OnceOptions]} Arguments */
/** @typedef {Call & { run: HandlerRun, calls: InstanceType<typeof Calls>, request: () => unknown, check?: () => unknown }} Prepared */

const CHECK_AFTER_SECONDS = 120;

const USAGE =
  "once takes a name, an ID that is a string or an integer, and a function: inbox.once('charge', order.id, () => charge(order))";
const ALREADY_STARTED =
  'once got a promise, so the call HAS ALREADY STARTED and is repeated with each retry: pass () => charge(order) instead of charge(order)';
const NO_HANDLER =
  'once only works in a handler of the same inbox, so the call was not made: call it in inbox.handler(), and not in inbox.outside(). ' +
  "With exactlyOnce, switch to createInbox, and on Redis or DynamoDB, use the message's idempotency key";
const ENDED =
  'once was called after its handler had ended or was stopped, so the call was not made: await it in the handler, and bind the ' +
  'callbacks of a shared queue or limiter with AsyncResource.bind';
const EMPTY_RESULT = "a call's result is not text of at most 512 bytes, so an empty result was stored";
const OTHER_RESULT =
  'a call already has a different result, so the service may have acted twice: check checkAfterSeconds, and any resolution by an operator';

/** See types/inbox.d.ts. @type {(client: Client, rules: HandlerRun['rules'], args: Arguments) => Promise<string>} */
function once(client, rules, args) {
  const run = context.getStore();
  if (run?.rules !== rules) return Promise.reject(new Error(NO_HANDLER));
  const result = new Watched((resolve) => resolve(resultOf(prepare(client, run, args))));
  const use = { result, isSettled: false };
  run.calls.push(use);
  /** If nobody awaits the result, its error fails the message, and must not crash the process during other calls. @param {unknown} error */
  const onError = (error) => {
    use.isSettled = true;
    if (!run.hasEnded || result.isAwaited) return;
    rules.log('error', 'a call that was not awaited has failed', { message_id: run.messageId, reason: reason(error) });
  };
  Promise.prototype.then.call(result, () => (use.isSettled = true), onError);
  return result;
}

/** Throws if the call cannot be protected. @type {(client: Client, run: HandlerRun, args: Arguments) => Prepared} */
function prepare(client, run, [name, id, request, options = {}]) {
  const isId = typeof id === 'string' || typeof id === 'bigint' || Number.isSafeInteger(id);
  if (request instanceof Promise) throw new TypeError(ALREADY_STARTED);
  if (typeof name !== 'string' || !isId || typeof request !== 'function') throw new TypeError(USAGE);
  const { check, checkAfterSeconds = CHECK_AFTER_SECONDS, ...others } = options;
  const hasValidValues = (check === undefined || typeof check === 'function') && typeof checkAfterSeconds === 'number';
  if (typeof options !== 'object' || !hasValidValues || Object.keys(others).length) {
    throw new TypeError('the options of once are check (a function) and checkAfterSeconds (a number)');
  }
  if (run.isBulk) throw new Error('once does not work in a bulk handler, so the call was not made: use inbox.handler()');
  if (run.hasEnded) throw new Error(ENDED);
  // We cannot see the size of an adapter's pool. If it is too small, begin_call times out.
  if (isDriver(client) && client.size <= run.invocation.settings.concurrency) {
    throw new Error(
      `${NEEDS_SPARE}, so the call was not made: make the pool, which has ${client.size}, larger than the concurrency option`,
    );
  }
  run.rules.usesOnce = true;
  // A call may be the handler's only effect.
  run.hasWrittenOutside = true;
  const calls = (run.invocation.calls ??= new Calls(client, run.invocation));
  const label = `the call ${JSON.stringify(name)} for ${JSON.stringify(String(id))}`;
  return { name, id: String(id), attempt: randomUUID(), label, checkAfterSeconds, run, calls, request, check };
}

/** Returns the call's stored result, or makes the call if that is safe. @type {(call: Prepared) => Promise<string>} */
async function resultOf(call) {
  let found = await whileRunning(call, tryCall(call));
  if (found.state === 'unknown') {
    if (!call.check) throw new Permanent(found.reason);
    // A check changes nothing at the service, so the handler may be stopped during it.
    const { result, notDone } = await outcomeOf(call.check);
    if (typeof result === 'string') return store(call, result);
    if (!notDone) throw new TypeError(`the check of ${call.label} must return a string if the service has acted, or else throw NotDone`);
    found = await whileRunning(call, tryCall(call, found.attempt));
  }
  if (found.state === 'done') return found.result;
  throw new Error(found.state === 'retry' ? found.reason : `another delivery has started a new attempt of ${call.label}`);
}

/** Extends the handler's turn, and delays the response, until `work` has ended. @type {<T>(call: Prepared, work: Promise<T>) => Promise<T>} */
function whileRunning({ run, calls }, work) {
  calls.running.set(work, run);
  return work.finally(() => calls.running.delete(work));
}

/** Makes the call if begin_call allows it. @type {(call: Prepared, replaces?: string) => Promise<CallState>} */
async function tryCall(call, replaces) {
  const { run, calls, label } = call;
  const { progress } = run.invocation;
  const startedAt = clock.now();
  const found = await calls.begin(call, { hasTime: mayStart(run), replaces });
  if (found.state !== 'call') return found;
  if (!mayStart(run)) {
    await calls.end(call, null);
    throw new Error(`${label} was not started, because its handler has ended or has too little time left`);
  }
  progress.hasAnyCallStarted = true;
  calls.sending.add(call);
  try {
    const { result, notDone } = await outcomeOf(call.request).finally(() => calls.sending.delete(call));
    if (!notDone) return { state: 'done', result: await store(call, result) };
    await calls.end(call, null);
    // An outer `once` would mistake a NotDone for the outcome of its own call.
    throw new Error(`the service did not act on ${label}`, { cause: notDone });
  } finally {
    progress.longestCall = Math.max(progress.longestCall ?? 0, clock.now() - startedAt);
  }
}

/** @param {HandlerRun} run */
function mayStart({ hasEnded, startedAt, invocation: { time, ends, progress } }) {
  const began = ends - time;
  return !hasEnded && mayStartCall({ ...progress, time, elapsed: clock.now() - began, handlerStarted: startedAt - began });
}

/**
 * Runs a call or a check, and throws if the outcome is unknown.
 * @type {(ask: () => unknown) => Promise<{ result?: unknown, notDone?: Error }>}
 */
async function outcomeOf(ask) {
  try {
    return { result: await ask() };
  } catch (error) {
    if (error instanceof NotDone) return { notDone: error };
    throw error;
  }
}

/**
 * Stores a result, and returns the one that later runs will get. The service has acted even if `result` is unusable.
 * @type {(call: Prepared, result: unknown) => Promise<string>}
 */
async function store(call, result) {
  const { run, calls, name, id } = call;
  // UTF-8 cannot encode an unpaired surrogate.
  const isText = typeof result === 'string' && !/\p{Surrogate}/u.test(result);
  const stored = (await calls.end(call, isText ? result : '')) ?? '';
  if (stored !== (result ?? '')) run.rules.log('warn', stored ? OTHER_RESULT : EMPTY_RESULT, { message_id: run.messageId, name, id });
  return stored;
}

module.exports = { once };
