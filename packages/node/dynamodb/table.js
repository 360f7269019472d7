'use strict';

// The table of keys: its items, our two requests, and when they are repeated.

const { clock } = require('../core/ground/clock');
const { printable } = require('../core/ground/errors');
const { Late, within } = require('../core/ground/deadline');
const { answerOf } = require('./answer');
const { prepare, sendOnce } = require('./once');

/** @import { Answer } from './answer.js' */

/**
 * What the requests for one message share. No repeat starts after `until`.
 * @typedef {{ until: number, answerMs?: number, isInDoubt?: boolean }} Turn
 */

const SENDS_MAX = 8;

/** The first wait for an answer, and how long we wait for one after the turn's end. */
const [ANSWER_MS, OVERTIME_MS] = [2000, 500];

const CLIENTS =
  'createDynamoDBInbox takes `DynamoDBDocument.from(client)` from @aws-sdk/lib-dynamodb instead of a DynamoDBDocumentClient, or `new ' +
  'DynamoDB()` from @aws-sdk/client-dynamodb instead of a DynamoDBClient; both also have `send`';

class Table {
  /**
   * @param {any} client
   * @param {unknown} name
   * @param {number} keptMs
   */
  constructor(client, name, keptMs) {
    // Version 2 of the SDK has no `send`. Its methods have the same names, but return without sending.
    if (!client?.send || !(client.transactWrite ?? client.transactWriteItems)) throw new TypeError(CLIENTS);
    if (!name || typeof name !== 'string') throw new TypeError("the inbox table's name is missing: set LAMBDA_INBOX_DYNAMODB_TABLE or the table option");
    prepare(client);
    this.client = client;
    this.name = name;
    this.keptMs = keptMs;
    this.isPlain = Boolean(client.transactWrite);
  }

  /**
   * Gives `found` each stored item among at most 100 ids. Keys that stay unprocessed are left to the write's condition.
   * @type {(ids: string[], turn: Turn, found: (item: object) => void) => Promise<Answer>}
   */
  read(ids, turn, found) {
    let Keys = ids.map((id) => this.values({ id }));
    return insist(turn, [], async (options) => {
      const request = { RequestItems: { [this.name]: { Keys, ConsistentRead: true } } };
      const { Responses = {}, UnprocessedKeys = {} } = await this.client[this.isPlain ? 'batchGet' : 'batchGetItem'](request, options);
      Object.values(Responses).flat().forEach(found);
      Keys = Object.values(UnprocessedKeys).flatMap((it) => it.Keys);
      return !Keys.length;
    });
  }

  /**
   * Sends the key and the writes. The key's condition makes a repeat safe.
   * @type {(key: Record<string, string>, writes: object[], turn: Turn) => Promise<Answer>}
   */
  async write(key, writes, turn) {
    const times = { processed_at: `${new Date().toISOString().slice(0, 19)}Z`, expires_at: Math.floor((Date.now() + this.keptMs) / 1000) };
    const condition = { ConditionExpression: 'attribute_not_exists(id)', ReturnValuesOnConditionCheckFailure: 'ALL_OLD' };
    const TransactItems = [{ Put: { TableName: this.name, Item: this.values({ ...key, ...times }), ...condition } }, ...writes];
    const answer = await insist(turn, writes, async (options) => {
      await this.client[this.isPlain ? 'transactWrite' : 'transactWriteItems']({ TransactItems }, options);
      return true;
    });
    if (/^the client|^Serialization|Validation\w+$|schema\)|mismatch\)/.test(answer.reason)) {
      answer.reason += `; this client takes ${this.isPlain ? 'plain values, but no NaN, Date, nested undefined, or number above 2^53' : "typed values, such as { N: '1' }"}`;
    }
    if (/^(ResourceNotFound|AccessDenied)/.test(answer.reason)) {
      const tables = new Set(TransactItems.map((it) => printable(Object.values(it).find(Boolean).TableName)));
      answer.reason += `, for the tables ${[...tables].sort().join(', ')}`;
    }
    return answer;
  }

  /** @param {Record<string, string | number>} plain */
  values(plain) {
    if (this.isPlain) return plain;
    return Object.fromEntries(Object.entries(plain).map(([name, it]) => [name, typeof it === 'number' ? { N: String(it) } : { S: it }]));
  }
}

/**
 * Sends until the answer is final, and returns the last one. `send` says whether nothing is left to ask for.
 * @type {(turn: Turn, writes: object[], send: (options: object) => Promise<boolean>) => Promise<Answer>}
 */
async function insist(turn, writes, send) {
  turn.answerMs ??= ANSWER_MS;
  for (let sends = 1; ; sends += 1) {
    /** @type {Answer} */
    let answer = { kind: 'done', reason: '' };
    const request = new AbortController();
    try {
      const sent = sendOnce(() => send({ abortSignal: request.signal }));
      if (await within(Math.min(turn.answerMs, turn.until + OVERTIME_MS - clock.now()), sent)) return answer;
    } catch (/** @type {any} */ error) {
      if (error instanceof Late) {
        request.abort();
        turn.answerMs *= 2;
      }
      answer = answerOf(error, writes);
      turn.isInDoubt ||= answer.kind === 'unclear';
      if (answer.kind !== 'busy' && answer.kind !== 'unclear') return answer;
    }
    if (sends === SENDS_MAX || !(await pause(sends, turn))) return answer;
  }
}

/**
 * Waits for a random time that grows with the tries. Returns whether a repeat may start.
 * @type {(tries: number, turn: Turn) => Promise<boolean>}
 */
async function pause(tries, { until }) {
  const ms = Math.random() * Math.min(10 * 2 ** tries, 500);
  if (clock.now() + ms >= until) return false;
  await new Promise((resolve) => setTimeout(resolve, ms));
  return clock.now() < until;
}

/**
 * An attribute of a stored key. The item of a cancellation has typed values with each client.
 * @type {(item: any, name: string) => string}
 */
const textIn = (item, name) => (typeof item[name] === 'string' ? item[name] : (item[name]?.S ?? ''));

module.exports = { Table, pause, textIn };
