'use strict';

// The form in which the package runs the transaction.

const { run } = require('./batch');
const { attributesOf, checkSchema, decode } = require('./body');
const { begin } = require('./invocation');
const { textOf } = require('./item');
const { idempotencyKey } = require('./key');
const { settingsOf } = require('./options');
const { first } = require('./sql');
const { within } = require('./within');

/** @import { Adapter, InboxMessage } from './index.js' */
/** @import { Driver } from './clients/driver.js' */
/** @import { Invocation } from './invocation.js' */
/** @import { Key } from './key.js' */
/** @import { Message } from './messages.js' */

/** The longest that we wait for the answer to one of our own questions. A connection may have died without a sign. */
const ANSWER_MAX_MS = 10_000;

/** The timeout of the transaction in which the outbox sends. */
const SEND_MS = 5000;

/** @type {typeof import('./index.js').createInbox} See index.d.ts. */
function createInbox(consumer, db, options = {}) {
  const settings = settingsOf('createInbox', consumer, options);
  const client = require('./clients').clientOf(db);
  const { adapterWorker, driverWorker } = require('./transaction');
  if (options.schema !== undefined) checkSchema(options.schema);
  // A worker that waited for a connection would use up its message's time.
  if (isDriver(client)) settings.concurrency = Math.min(settings.concurrency, client.size);

  /** @type {WeakMap<object, string | undefined>} */
  const traces = new WeakMap();
  /** @param {number} [ends] */
  const send = (ends) => settings.outbox.send((work) => inATransaction(client, work), ends);

  return {
    handler(handle) {
      if (typeof handle !== 'function') throw new TypeError('inbox.handler takes a function: async (message, tx) => { ... }');
      /** @type {import('./transaction.js').Handler} */
      const handler = {
        looksForWrites: true,
        async run(message, tx, { context }) {
          const body = await decode(message, options);
          if (Object(tx) === tx) traces.set(tx, /** @type {any} */ (message.record.attributes)?.AWSTraceHeader);
          return handle(messageOf(consumer, message, body, context), tx);
        },
      };
      return async (event, context) => {
        /** @type {Invocation} */
        const invocation = {
          ...begin(settings, context),
          runsTransactions: true,
          comparesBodies: true,
          query: (sql) => within(Math.min(ANSWER_MAX_MS, (invocation.ends - Date.now()) / 2), client.query(sql)),
          rollBack: async () => {},
          worker: () => (isDriver(client) ? driverWorker(client, invocation, handler) : adapterWorker(client, invocation, handler)),
          send: () => send(invocation.ends),
        };
        return run(invocation, event);
      };
    },

    async publish(tx, destination, body, publishOptions = {}) {
      if (tx === db || tx == null || typeof tx === 'string') {
        throw new TypeError('publish takes the transaction first, so that the message is sent only if that commits: inbox.publish(tx, queue, body)');
      }
      return settings.outbox.publish(async (sql) => first(await client.query(sql, tx)), destination, body, publishOptions, traces.get(tx) || undefined);
    },

    send: () => send(),
  };
}

/**
 * @param {Adapter<any> | Driver} client
 * @returns {client is Driver}
 */
const isDriver = (client) => !('transaction' in client);

/** @type {(consumer: string, message: Message, body: any, context: any) => InboxMessage<any>} */
function messageOf(consumer, { record, raw, key, group, sns, eventBridge }, body, context) {
  const { source, id } = /** @type {Key} */ (key);
  const { SentTimestamp, ApproximateReceiveCount, MessageGroupId } = record.attributes ?? {};
  const message = {
    body,
    text: textOf(record),
    id: record.messageId,
    key: { source, id },
    idempotencyKey: idempotencyKey(consumer, { source, id }),
    attributes: attributesOf(record),
    group: MessageGroupId ?? (group || undefined),
    receiveCount: Number(ApproximateReceiveCount) || 1,
    sentAt: SentTimestamp ? new Date(Number(SentTimestamp)) : undefined,
    sns,
    eventBridge,
    record: raw,
    context,
  };
  // If the body is no text, the handler must read record.bytes. The record's getter throws an error that says so.
  const asText = { get: () => record.body, enumerable: false };
  return Object.defineProperties(/** @type {any} */ (message), message.text === undefined ? { body: asText, text: asText } : {});
}

/**
 * For the outbox, which locks rows while it sends them.
 * @type {(client: Adapter<any> | Driver, work: (run: (sql: string) => Promise<unknown>) => Promise<any>) => Promise<unknown>}
 */
async function inATransaction(client, work) {
  if (!isDriver(client)) return client.transaction(async (tx) => work(async (sql) => first(await client.query(sql, tx))), { timeoutMs: SEND_MS });
  const connection = await client.connect();
  try {
    await connection.run('BEGIN');
    const result = await work(async (sql) => first(await connection.run(sql)));
    await connection.run('COMMIT');
    connection.release();
    return result;
  } catch (error) {
    connection.discard();
    throw error;
  }
}

module.exports = { createInbox };
