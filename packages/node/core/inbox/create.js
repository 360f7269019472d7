'use strict';

// The form in which the package runs the transaction.

const { begin } = require('../batch/invocation');
const { clientOf } = require('../clients/index');
const { AskedLevel, checkLevel } = require('../clients/isolation');
const { inATransaction, isDriver, query } = require('../clients/own');
const { AsyncLocalStorage } = require('../ground/builtin').asyncHooks;
const { Late } = require('../ground/deadline');
const { isReadOnly, reason } = require('../ground/errors');
const { first, schemaName } = require('../ground/sql');
const { ifInboxCommits } = require('../outcome/verdict');
const { Engine } = require('../postgres/engine');
const { endProcess, settle } = require('../postgres/look-up');
const { Streak } = require('../postgres/skip-look-up');
const { workerOf } = require('../postgres/transaction');
const { triggerCheck } = require('../postgres/trigger');
const { messageOf } = require('../record/inbox-message');
const { POSTGRES_OPTIONS, patience, settingsOf, whole } = require('../settings');
const { checkSchema, decode } = require('../source/body');

/** @import { Invocation, PostgresInvocation } from '../batch/invocation.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Handler } from '../postgres/steps.js' */
/** @import { Settings } from '../settings.js' */

const OFFER = {
  name: 'createInbox',
  known: [...POSTGRES_OPTIONS, 'schema', 'json', 'sns', 'isolationLevel'],
  decodesBodies: true,
  publishes: true,
};

/** The longest that we wait for the answer to one of our own questions. A connection may have died without a sign. */
const ANSWER_MAX_MS = 10_000;

/**
 * What `publish` knows of one run of a handler.
 * @typedef {object} Run
 * @property {string} [trace]
 * @property {Watched[]} published
 * @property {string} [endedId] The id of its message, once the handler has ended.
 */

const PUBLISHED_LATE = 'a publication came after its handler had ended, and was not stored: await the code that calls publish';
const PUBLISH_TAKES_TX =
  'publish takes the transaction first, so that the message is sent only if that commits: inbox.publish(tx, queue, body)';

/**
 * A promise that knows whether anybody waits for it. A publication without `await` must still be stored before the COMMIT.
 * @extends {Promise<any>}
 */
class Watched extends Promise {
  isAwaited = false;

  /** @param {any[]} callbacks */
  then(...callbacks) {
    this.isAwaited = true;
    return super.then(...callbacks);
  }
}

/** @type {typeof import('../../index.js').createInbox} See index.d.ts. */
function createInbox(consumer, db, options = {}) {
  const { concurrency = 1 } = options;
  const settings = { ...settingsOf(OFFER, consumer, options), concurrency: whole(concurrency, 'concurrency', 1) };
  // These two throw if their variables are wrong.
  schemaName();
  patience();
  const client = clientOf(db);
  const level = checkLevel(options.isolationLevel);
  if (options.schema !== undefined) checkSchema(options.schema);
  // A worker that waited for a connection would use up its message's time.
  if (isDriver(client)) settings.concurrency = Math.min(settings.concurrency, client.size);

  /** @type {WeakMap<any, Run>} */
  const byTx = new WeakMap();
  /**
   * A nested transaction has a `tx` of its own, so we find its handler by the asynchronous context.
   * @type {import('node:async_hooks').AsyncLocalStorage<Run>}
   */
  const byContext = new AsyncLocalStorage();
  const askedLevel = new AskedLevel();
  const checkTrigger = triggerCheck();
  const streak = new Streak();
  /** @param {number} [ends] */
  const send = (ends) => settings.outbox.send((work, ms) => inATransaction(client, work, ms), ends);

  /**
   * The function for Lambda. `call` runs the user's handler for a message, or for the set that it stands for.
   * @param {(message: Message, tx: any, invocation: Invocation) => Promise<unknown>} call
   * @param {{ isBulk: boolean }} kind
   * @returns {(event: unknown, context?: unknown) => Promise<import('../../index.js').Response>}
   */
  const functionOf = (call, { isBulk }) => {
    /** @type {Handler} */
    const handler = {
      looksForWrites: true,
      level,
      async run(message, given, invocation) {
        const tx = client.watchLevels?.(given, askedLevel.note) ?? given;
        const trace = !isBulk && /** @type {any} */ (message.record.attributes)?.AWSTraceHeader;
        /** @type {Run} */
        const own = { trace: trace || undefined, published: [] };
        if (Object(tx) === tx) byTx.set(tx, own);
        try {
          const result = await byContext.run(own, call, message, tx, invocation);
          await finish(result, own.published);
          await askedLevel.warnIfStronger((sql) => client.query(sql, tx), settings.log);
        } finally {
          own.endedId = message.record.messageId;
        }
      },
    };
    return async (event, context) => {
      const invocation = invocationOf(settings, context, client, handler);
      // The test helper never sends.
      const sendInTime = invocation.context?.lambdaInbox ? undefined : () => send(invocation.ends);
      return new Engine(invocation, { prepare: () => checkTrigger(invocation), streak, isBulk, send: sendInTime }).answer(event);
    };
  };

  return {
    handler(handle) {
      if (!isHandler(handle)) throw new TypeError('inbox.handler takes a function: async (message, tx) => { ... }');
      /** @type {Parameters<typeof functionOf>[0]} */
      const call = async (message, tx, { context }) => handle(messageOf(consumer, message, await decode(message, options), context), tx);
      return functionOf(call, { isBulk: false });
    },

    bulkHandler(handle) {
      if (!isHandler(handle)) throw new TypeError('inbox.bulkHandler takes a function: async (messages, tx) => { ... }');
      const { runSet } = require('../postgres/bulk/handler');
      return functionOf((standIn, tx, invocation) => runSet(invocation, standIn, options, (messages) => handle(messages, tx)), {
        isBulk: true,
      });
    },

    publish(tx, destination, body, publishOptions = {}) {
      const own = byTx.get(tx) ?? byContext.getStore();
      const store = async () => {
        if (tx === db || tx == null || typeof tx === 'string') throw new TypeError(PUBLISH_TAKES_TX);
        return settings.outbox.publish(async (sql) => first(await client.query(sql, tx)), destination, body, publishOptions, own?.trace);
      };
      if (!own) return store();
      const stored = new Watched((resolve) => resolve(store()));
      // If nobody awaits it, its error fails the message and must not end the process.
      Promise.prototype.then.call(stored, undefined, () => {
        if (own.endedId && !stored.isAwaited) settings.log('error', PUBLISHED_LATE, { message_id: own.endedId });
      });
      own.published.push(stored);
      return stored;
    },

    send: () => send(),
  };
}

/** @type {(settings: Settings, context: unknown, client: ReturnType<typeof clientOf>, handler: Handler) => PostgresInvocation} */
function invocationOf(settings, context, client, handler) {
  /** @type {PostgresInvocation} */
  const invocation = begin(settings, context, {
    worker: () => workerOf(client, invocation, handler),
    judgeAttempt: ifInboxCommits,
    settle: (messages) =>
      settle(invocation, messages).catch((error) => {
        // What is proven stays done.
        settings.log('error', 'cannot ask the database what has committed', { reason: reason(error, 0) });
      }),
    query: (sql) => query(client, sql, Math.min(ANSWER_MAX_MS, (invocation.ends - Date.now()) / 2)),
    giveUp(error) {
      // We cannot replace an adapter's connections, which may be silent, lead to a reader, or belong to stopped handlers.
      if ((!isDriver(client) || handler.needsAdapter) && (error instanceof Late || isReadOnly(error))) endProcess(invocation, error);
      throw new Error(`consumer ${settings.consumer} cannot use its database: ${reason(error, 0)}`, { cause: error });
    },
  });
  return invocation;
}

/** A generator would return without having run. @param {any} handle */
const isHandler = (handle) => typeof handle === 'function' && !/Generator/.test(handle[Symbol.toStringTag]);

/**
 * Waits for the work that a handler has left behind, and throws if we cannot know whether it was done.
 * @type {(result: any, published: Watched[]) => Promise<void>}
 */
async function finish(result, published) {
  if (result?.batchItemFailures?.length) throw new Error('the handler has returned batchItemFailures; throw an error instead');
  // postgres.js lets a transaction return a list of queries. Those of the ORMs are no promises, and all but Prisma's run again at each `await`.
  const listed = Array.isArray(result) ? result.filter((it) => typeof it?.then === 'function') : [];
  if (!listed.every((it) => it instanceof Promise || it[Symbol.toStringTag] === 'PrismaPromise')) {
    throw new Error('the handler has returned a list of queries; await them, and return nothing');
  }
  await Promise.all([...listed, ...published.filter(({ isAwaited }) => !isAwaited)]);
}

module.exports = { createInbox };
