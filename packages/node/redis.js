'use strict';

// The inbox on Redis. We claim a message's key, run its handler, and then mark the key as done or release it.

const { randomUUID } = require('./builtin').crypto;
const { agrees } = require('./fingerprint');
const { causeOfMismatch, checkConsumer, idempotencyKey } = require('./key');
const { textLog } = require('./log');
const { OUTSIDE_OF_LAMBDA_MS, READING_OPTIONS, RESERVE_MS, read, readingOf, split } = require('./messages');
const { mismatchOf, warnOfVariables } = require('./options');
const { ask, keptMs, nameOf, within } = require('./redis-store');
const { count, warnOfLastingId, warnOfNil } = require('./report');
const { responseOf } = require('./response');
const { printable, reason } = require('./setup');

/** @import { RedisClient } from './index.js' */
/** @import { Message } from './messages.js' */

/**
 * One key of the batch. Messages with the same key share it, and only one of them runs.
 * @typedef {object} Claim
 * @property {string} name
 * @property {string} idempotencyKey
 * @property {string} token
 * @property {'asked'|'ours'|'running'|'abandoned'|'succeeded'|'failed'|'unconfirmed'|'released'|'done'|'busy'|'foreign'} state
 * @property {Message} [runner] The message whose handler was started.
 * @property {string} [fingerprint] That of the body for which the key is done, or will be. Earlier releases have stored none.
 * @property {Promise<void>} [ended]
 */

/** The longest that a handler that has ended waits for the others, so that one pipeline marks them all. */
const GATHER_MS = 250;

/** The other metrics have the names of their outcomes. */
const METRICS = { mismatch: 'mismatches' };

const OPTIONS = [...READING_OPTIONS, 'mismatch', 'concurrency', 'retention'];

/** @type {typeof import('./index.js').onceOnRedis} */
function onceOnRedis(consumer, client, handler, options = {}) {
  checkConsumer(consumer);
  if (typeof client?.eval !== 'function' || typeof handler !== 'function') {
    throw new TypeError('onceOnRedis takes a name, a client of node-redis, ioredis or iovalkey (not a promise of one), and a handler');
  }
  for (const name in options) {
    if (!OPTIONS.includes(name)) throw new TypeError(`onceOnRedis has no option "${name}"; it has ${OPTIONS.join(', ')}`);
  }
  const concurrency = options.concurrency ?? Number(process.env.LAMBDA_INBOX_CONCURRENCY?.trim() || 100);
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError('concurrency (or LAMBDA_INBOX_CONCURRENCY) must be a whole number, at least 1');
  }
  const [mismatch, kept] = [mismatchOf(options.mismatch), keptMs(options.retention)];
  const [reading, reports] = [readingOf({ ...options, mismatch }), mismatch === 'report'];
  // The user's own code makes the client from REDIS_URL.
  warnOfVariables(['CONCURRENCY', 'RETENTION', 'MISMATCH_POLICY', 'REDIS_URL'], textLog(consumer));

  return async (event, context) => {
    const { messages, isWhole } = read(event, reading);
    if (isWhole) throw new TypeError('the inbox on Redis takes only events of SQS; other sources need exactlyOnce and Postgres');
    const ends = Date.now() + (context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS);
    warnOfNil(consumer, messages);
    const claimOf = claimsOf(consumer, messages);
    const problem = await run({ client, handler, concurrency, kept, ends, reports }, messages, claimOf);

    // The command `invoke` has it.
    const printOutcome = /** @type {any} */ (context)?.printOutcome;
    for (const message of messages) {
      const claim = claimOf.get(message);
      message.done = claim?.state === 'done' && !(reports && isMismatch(message, claim));
      explain(consumer, message, claim, !printOutcome);
      if (message.outcome === 'duplicates') warnOfLastingId(message, textLog(consumer));
      printOutcome?.(message.record.messageId, message.outcome);
    }
    if (problem) console.error(`lambda-inbox: ${consumer} cannot use Redis: ${problem}`);
    const outcomes = messages.flatMap(({ outcome, key }) => [METRICS[outcome] ?? outcome, ...(key?.isWeak ? ['weak_ids'] : [])]);
    count(consumer, problem ? [...outcomes, 'outages'] : outcomes);
    // Lambda would freeze a handler that still runs, and thaw it after its claim has expired. A new process also has a new connection.
    if (process.env.AWS_LAMBDA_FUNCTION_NAME && (problem || [...claimOf.values()].some(isIn('running', 'abandoned')))) {
      console.error(`lambda-inbox: ${consumer} ends, and the whole batch comes again; what is done will be skipped`);
      process.exit(1);
    }
    return responseOf(messages, ({ done }) => !done);
  };
}

/** @type {(consumer: string, messages: Message[]) => Map<Message, Claim>} */
function claimsOf(consumer, messages) {
  const [byName, claimOf] = [new Map(), new Map()];
  for (const message of messages) {
    if (!message.key) continue;
    const name = nameOf(consumer, message.key);
    if (!byName.has(name)) {
      byName.set(name, { name, idempotencyKey: idempotencyKey(consumer, message.key), token: `claim:${randomUUID()}`, state: 'asked' });
    }
    claimOf.set(message, byName.get(name));
  }
  return claimOf;
}

/**
 * Runs the batch in rounds. A round is one pipeline: it marks or releases what has ended, and claims what starts next, because a
 * failover may have lost an older claim. Returns why Redis has left a step without an answer, if it has.
 * @type {(invocation: { client: RedisClient, handler: Function, concurrency: number, kept: number, ends: number, reports: boolean },
 *   messages: Message[], claimOf: Map<Message | undefined, Claim>) => Promise<string | undefined>}
 */
async function run({ client, handler, concurrency, kept, ends, reports }, messages, claimOf) {
  const claims = [...new Set(claimOf.values())];
  const lanes = split(messages);
  const left = () => ends - RESERVE_MS - Date.now();
  const all = (...states) => claims.filter(isIn(...states));
  /** A mismatch that goes back to the queue holds up its group. */
  const isReported = (message) => reports && isMismatch(message, claimOf.get(message));
  /** The first message of each lane that is in none of the states `passed`, or is such a mismatch. */
  const heads = (...passed) => lanes.map((lane) => lane.find((message) => !passed.includes(claimOf.get(message)?.state) || isReported(message)));

  let [ending, next, problem, places] = [all('succeeded', 'failed'), claims, '', concurrency];
  while (ending.length || next.length || (left() > 0 && all('running').length)) {
    const steps = ending.map(({ name, token, state, fingerprint }) => [name, token, state === 'succeeded' ? `done:${fingerprint}` : '']);
    const asked = await ask(client, [...steps, ...next.map(({ name, token }) => [name, token, token])], kept, ends);
    ending.forEach((claim, at) => (steps[at][2] ? learn(claim, asked.answers[at], 'done', 'unconfirmed') : (claim.state = 'released')));
    next.forEach((claim, at) => learn(claim, asked.answers[steps.length + at], 'ours', 'asked'));
    problem ||= asked.problem ?? '';
    // Each further success could run again. But what the first round has claimed may start: one node of a cluster may be down.
    if (asked.problem && next !== claims) places = 0;

    let free = places - all('running', 'abandoned', 'succeeded', 'failed').length;
    for (const message of heads('done')) {
      const claim = claimOf.get(message);
      if (claim?.state === 'ours' && next.includes(claim) && left() > 0 && free-- > 0) claim.ended = attempt(handler, message, claim);
    }
    const started = all('running', 'succeeded', 'failed').map(({ ended }) => ended);
    if (started.length) await within(all('ours').length ? Promise.race(started) : Promise.all(started), Math.min(GATHER_MS, left()));

    const ready = new Set(heads('done', 'succeeded').flatMap((message) => claimOf.get(message) ?? []));
    free = left() > 0 ? Math.max(places - all('running', 'abandoned').length, 0) : 0;
    next = [...ready].filter(isIn('ours')).slice(0, free);
    const isOver = !next.length && (left() <= 0 || !all('running').length);
    ending = isOver ? all('succeeded', 'failed', 'ours', 'asked') : all('succeeded', 'failed');
  }
  return problem;
}

/** @type {(handler: Function, message: any, claim: Claim) => Promise<void>} */
async function attempt(handler, message, claim) {
  [claim.state, claim.runner, claim.fingerprint] = ['running', message, message.fingerprint ?? ''];
  try {
    const result = message.isIgnored ? Promise.resolve() : handler(message.record, claim.idempotencyKey);
    if (typeof result?.then === 'function') await result;
    else message.error = new TypeError('the handler returned no promise, so we cannot tell when its work has ended: make it async');
    claim.state = message.error ? 'abandoned' : 'succeeded';
  } catch (error) {
    [claim.state, message.error] = ['failed', error || new Error('it was rejected without a reason')];
  }
}

/** @type {(claim: Claim, answer: string | undefined, ifOk: Claim['state'], ifNone: Claim['state']) => void} */
function learn(claim, answer, ifOk, ifNone) {
  if (answer === undefined || answer === 'ok') claim.state = answer ? ifOk : ifNone;
  else if (/^done:[\da-fA-F]*$/.test(answer)) [claim.state, claim.fingerprint] = ['done', answer.slice('done:'.length)];
  else claim.state = answer.startsWith('claim:') ? 'busy' : 'foreign';
}

/** @type {(message: Message, claim?: Claim) => boolean} */
function isMismatch(message, claim) {
  return claim?.runner !== message && !agrees(message.fingerprint ?? '', claim?.fingerprint ?? '');
}

/** @type {(...states: Claim['state'][]) => (claim: Claim) => boolean} */
function isIn(...states) {
  return ({ state }) => states.includes(state);
}

/**
 * Names the outcome of a message, and logs what a person should know.
 * @type {(consumer: string, message: Message, claim: Claim | undefined, logsDuplicates: boolean) => void}
 */
function explain(consumer, message, claim, logsDuplicates) {
  const say = (outcome, text, log = console.error) => {
    message.outcome = outcome;
    if (text) log(`lambda-inbox: ${consumer}, message ${printable(message.record.messageId)} ${text}`);
  };
  if (!claim) say('poison', `can never be processed: ${message.error.message}`);
  else if (claim.runner === message) {
    if (message.done) say(message.isIgnored ? 'ignored' : 'processed');
    else if (message.error) say('failed', `failed and comes back: ${reason(message.error)}`);
    else if (claim.state === 'running') say('failed', 'comes back, because its handler has not ended in time; it keeps its claim');
    else say('unknown', 'has run, but Redis has not confirmed its mark, so it comes back AND MAY RUN AGAIN');
  } else if (claim.state === 'done' && isMismatch(message, claim)) {
    const why = `the same key was marked for another body: ${causeOfMismatch(message.key)}`;
    if (message.done) say('mismatch', `is a mismatch, and IS SKIPPED; set mismatch: 'report' to keep such messages: ${why}`, console.warn);
    else say('mismatch', `is a mismatch and comes back: ${why}`);
  } else if (message.done) say('duplicates', logsDuplicates && 'was processed before, and is skipped', console.info);
  else if (claim.state === 'foreign') say('failed', 'comes back, because its key in Redis has a value that is not from the inbox');
  else if (claim.state === 'busy' || claim.runner) say('busy', 'comes back, because another delivery has claimed it', console.info);
  else say('not_started', 'was not started, and comes back', console.info);
}

module.exports = { onceOnRedis };
