'use strict';

// Messages for other services. They are stored in the user's transaction, and sent after it has committed. Many functions publish
// nothing, so the modules that do the work are loaded at their first use.

/** @import { Address } from '../ground/address.js' */
/** @import { PublishOptions, SnsClient, SqsClient } from '../../types/outbox.js' */

/** @typedef {(level: 'debug' | 'info' | 'warn' | 'error', message: string, fields?: any) => void} Log */
/** @typedef {(sql: string) => PromiseLike<unknown>} First Runs SQL and returns its first value. */
/** @typedef {(work: (run: First) => Promise<any>, ms: number) => Promise<unknown>} Transaction Commits unless `work` rejects or is late. */
/** @typedef {{ rowId: string, transactionId: string, address: Address }} Published */

/** A program may publish and never call `send`. What we do not remember waits for the relay. */
const REMEMBERED_MAX = 20_000;

class Outbox {
  /** @type {Published[]} */
  #published = [];
  #hasWarned = false;
  #clients;
  #log;
  #isTraced;
  #createsClients;

  /** @param {{ sqs?: SqsClient, sns?: SnsClient, log: Log, isTraced?: boolean, createsClients?: boolean }} options */
  constructor({ sqs, sns, log, isTraced, createsClients }) {
    checkClient(sqs, 'sqs');
    checkClient(sns, 'sns');
    this.#clients = /** @type {{ sqs?: unknown, sns?: unknown }} */ ({ sqs, sns });
    this.#log = log;
    this.#isTraced = isTraced;
    this.#createsClients = createsClients;
  }

  /**
   * Stores a message in the transaction of `run`, and returns the id that its receiver sees.
   * @param {First} run
   * @param {string} destination
   * @param {unknown} body
   * @param {PublishOptions} [options]
   * @param {string} [trace] X-Ray's trace header.
   * @returns {Promise<string>}
   */
  async publish(run, destination, body, options = {}, trace = process.env._X_AMZN_TRACE_ID) {
    const { id, ...published } = await require('./publish').publish(run, destination, body, options, trace, this.#isTraced);
    if (this.#published.length < REMEMBERED_MAX) this.#published.push(published);
    return id;
  }

  /**
   * Sends what was published since the last call and has committed. It never rejects, because the relay sends what is left.
   * @param {Transaction} transaction
   * @param {number} [ends] When the function's time is up.
   */
  async send(transaction, ends) {
    try {
      const published = await this.#takeSendable();
      if (!published.length) return;
      const uncommitted = await require('./relay').relay({ clients: this.#clients, log: this.#log, transaction }, published, ends);
      this.#published = [...uncommitted, ...this.#published];
    } catch (error) {
      this.#log('warn', "messages stay in the outbox until the relay's next scheduled run", {
        reason: /** @type {any} */ (error)?.message,
      });
    }
  }

  /** A client of another region would send to the queue with the same name there. */
  async #takeSendable() {
    const sendable = [];
    for (const published of this.#published.splice(0)) {
      const { arn, service, region } = published.address;
      if (this.#createsClients && region === process.env.AWS_REGION) {
        this.#clients[service] ??= await require('../ground/aws').clientOf(published.address);
      }
      if ((await /** @type {any} */ (this.#clients[service])?.config.region()) === region) {
        sendable.push(published);
      } else if (!this.#hasWarned) {
        this.#hasWarned = true;
        const fix = `to send them immediately, set the option ${service} to a client for ${region}`;
        this.#log('warn', `messages stay in the outbox until the relay sends them: ${fix}`, { destination: arn });
      }
    }
    return sendable;
  }
}

/** @type {(client: any, option: string) => void} */
function checkClient(client, option) {
  const service = option.toUpperCase();
  if (client !== undefined && (typeof client?.send !== 'function' || client.config?.serviceId !== service)) {
    throw new TypeError(`the option ${option} takes \`new ${service}Client()\` or \`new ${service}()\` from @aws-sdk/client-${option}`);
  }
}

const LINEAGE = /(?<=^|;| )Lineage=[^; ]*/;

/**
 * Returns the X-Ray header for what a message's handler publishes: the record's header, or else the invocation's.
 *
 * Lambda's recursive loop detection counts invocations in the `Lineage` field, which it raises only in the invocation's header. So that
 * field is copied, but only for a batch of one. AWS does not document the count of a batch that mixes several chains of messages, and
 * another chain's count could stop a workflow that is not a loop.
 * @type {(invocation: { context: any, batchSize?: number }, record?: { attributes?: any }) => string | undefined}
 */
function traceHeaderFor({ context, batchSize }, record) {
  // On Managed Instances, only the context has the invocation's header.
  const invocationHeader = context?.xRayTraceId || process.env._X_AMZN_TRACE_ID;
  const header = record?.attributes?.AWSTraceHeader;
  if (!header || typeof header !== 'string') return invocationHeader;
  const raised = batchSize === 1 && LINEAGE.exec(invocationHeader ?? '')?.[0];
  if (!raised) return header;
  return LINEAGE.test(header) ? header.replace(LINEAGE, () => raised) : `${header.replace(/;+$/, '')};${raised}`;
}

module.exports = { Outbox, traceHeaderFor };
