'use strict';

// The inbox on Redis. We claim a message's key, run its handler, and then mark the key as done or release it.

const { checkConsumer } = require('../key/key');
const { textLog } = require('../ground/log');
const { keptMs } = require('../key/expiring');
const { OUTSIDE_OF_LAMBDA_MS, READING_OPTIONS, read, readingOf } = require('../record/messages');
const { mismatchOf, tracerOf, warnOfVariables } = require('../settings');
const { RedisBatch } = require('./engine');
const { spansOf } = require('../batch/invocation');
const { count, warnOfLastingId, warnAboutNilIds } = require('../batch/report');
const { partialBatchResponse } = require('../batch/response');
const { metricsOf } = require('../outcome/outcomes');
const { GROUP_BLOCKED, POSTPONED, ifInboxCommits, judgeBatch } = require('../outcome/verdict');

/** @import { Level } from '../ground/log.js' */
/** @import { Verdict } from '../outcome/outcomes.js' */
/** @import { Message } from '../record/messages.js' */

const OPTIONS = [...READING_OPTIONS, 'mismatch', 'concurrency', 'retention', 'tracer'];

/** @type {typeof import('../../index.js').onceOnRedis} */
function onceOnRedis(consumer, client, handler, options = {}) {
  checkConsumer(consumer);
  if (typeof client?.eval !== 'function' || typeof handler !== 'function') {
    throw new TypeError('onceOnRedis takes a name, a node-redis, ioredis or iovalkey client (not a promise), and a handler');
  }
  for (const name in options) {
    if (!OPTIONS.includes(name)) throw new TypeError(`onceOnRedis has no option "${name}"; the valid options are ${OPTIONS.join(', ')}`);
  }
  const concurrency = options.concurrency ?? Number(process.env.LAMBDA_INBOX_CONCURRENCY?.trim() || 100);
  if (!Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError('concurrency (or LAMBDA_INBOX_CONCURRENCY) must be a whole number, at least 1');
  }
  const [mismatch, kept] = [mismatchOf(options.mismatch), keptMs(options.retention)];
  const [reading, log] = [readingOf({ ...options, mismatch }), textLog(consumer)];
  const tracer = tracerOf(options.tracer);
  // The user's own code makes the client from REDIS_URL.
  warnOfVariables(['CONCURRENCY', 'RETENTION', 'MISMATCH_POLICY', 'REDIS_URL'], log);

  return async (event, context) => {
    const { messages, isStream } = read(event, reading);
    if (isStream) throw new TypeError('the inbox on Redis supports only events of SQS; other sources need exactlyOnce and Postgres');
    const time = context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS;
    const spans = spansOf({ consumer, tracer, log });
    const batch = new RedisBatch(
      { consumer, client, handler, concurrency, kept, mismatch: mismatch ?? 'skip', log, spans },
      messages,
      time,
    );
    warnAboutNilIds(consumer, messages);
    const judged = await spans.batch(messages, async () => {
      await batch.run();
      const all = judgeBatch(messages, ifInboxCommits);
      spans.noteOutcomes(all);
      return all;
    });
    const { claimOf, problem } = batch;

    // The command `invoke` has it.
    const printOutcome = /** @type {any} */ (context)?.printOutcome;
    for (const { message, verdict } of judged) {
      const isDuplicate = verdict.outcome === 'duplicate';
      if (!(isDuplicate && printOutcome)) log(...sentence(message, verdict), { message_id: message.record.messageId });
      if (isDuplicate) warnOfLastingId(message, log);
      printOutcome?.(message.record.messageId, isDuplicate ? 'duplicates' : verdict.outcome);
    }
    if (problem) console.error(`lambda-inbox: ${consumer} cannot use Redis: ${problem}`);
    count(consumer, [...judged.flatMap(metricsOf), ...(problem ? ['outages'] : [])]);
    // A new process has a new connection. But only a response acknowledges the messages that are done.
    const isUnusable = problem && !messages.some(({ state }) => state.isDone);
    // Lambda would freeze that handler, and thaw it after a later delivery has gone on with its group.
    const breaksOrder = messages.some((message) => message.group !== undefined && claimOf.get(message)?.state === 'running');
    if (process.env.AWS_LAMBDA_FUNCTION_NAME && (isUnusable || breaksOrder)) {
      const why = breaksOrder ? ', because a handler of a FIFO group still runs; set a timeout on remote calls' : '';
      console.error(`lambda-inbox: ${consumer} is exiting, and the whole batch will be redelivered${why}`);
      process.exit(1);
    }
    return partialBatchResponse(judged);
  };
}

/**
 * What we log behind the message's id.
 * @type {(message: Message, verdict: Verdict) => [Level, string]}
 */
function sentence({ state }, { outcome, reason = '' }) {
  if (outcome === 'duplicate') return ['info', 'was processed before, and is skipped'];
  if (outcome === 'mismatch' && !state.isDone) return ['error', `is a mismatch and comes back: ${reason}`];
  if (outcome === 'mismatch') return ['warn', `is a mismatch, and IS SKIPPED; set mismatch: 'report' to keep such messages: ${reason}`];
  if (outcome === 'poison') return ['error', `can never be processed: ${reason}`];
  if (reason === GROUP_BLOCKED) return ['info', `was not started, and comes back: ${reason}`];
  if (outcome === 'not_started') return ['info', `was not started, and comes back${state.isPostponed ? `, ${POSTPONED}` : ''}`];
  if (outcome === 'busy') return ['info', reason];
  return state.isDone ? ['debug', outcome] : ['error', reason];
}

module.exports = { onceOnRedis };
