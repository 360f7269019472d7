'use strict';

// `inbox.publish`: finds the handler that has called it, so that its message waits for the publication.

const { ormOf } = require('../clients/index');
const { context } = require('../clients/run');
const { first } = require('../ground/sql');

/** @import { Run } from '../clients/run.js' */

const PUBLISHED_LATE = 'publish was called after its handler had ended, so the message was not stored: await the code that calls publish';
const PUBLISH_TAKES_TX =
  'publish takes the transaction first, so that the message is sent only if the transaction commits: inbox.publish(tx, queue, body)';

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

class Publications {
  /**
   * By the run, and by its `tx`. A nested transaction has a `tx` of its own.
   * @type {WeakMap<any, { run: InstanceType<typeof Run>, trace?: string, published: Watched[] }>}
   */
  #handlers = new WeakMap();

  /**
   * @param {unknown} db
   * @param {import('../clients/driver.js').Client} client
   * @param {InstanceType<typeof import('../outbox/outbox.js').Outbox>} outbox
   */
  constructor(db, client, outbox) {
    this.db = db;
    this.client = client;
    this.outbox = outbox;
  }

  /** Returns the list of what this run publishes. @type {(run: InstanceType<typeof Run>, tx: unknown, trace?: string) => Watched[]} */
  open(run, tx, trace) {
    const own = { run, trace, published: [] };
    this.#handlers.set(run, own);
    // With a joined Prisma, all runs have the client as their `tx`.
    if (tx !== this.db) this.#handlers.set(Object(tx), own);
    return own.published;
  }

  /** @type {(tx: any, destination: string, body: unknown, options?: import('../../index.js').PublishOptions) => Promise<string>} */
  store(tx, destination, body, options = {}) {
    const own = this.#handlers.get(tx) ?? this.#handlers.get(context.getStore());
    const store = async () => {
      const isJoined = own?.run.rules.joins && !own.run.hasEnded;
      if ((tx === this.db && !isJoined) || tx == null || typeof tx === 'string') throw new TypeError(PUBLISH_TAKES_TX);
      const client = (isJoined && ormOf(tx)) || this.client;
      /** @param {string} sql */
      const run = async (sql) => first(await client.query(sql, tx === this.db ? undefined : tx));
      return this.outbox.publish(run, destination, body, options, own?.trace);
    };
    if (!own) return store();
    own.run.hasPublished = true;
    own.run.queries?.noteWrite(() => 'publish');
    const stored = new Watched((resolve) => resolve(store()));
    // If nobody awaits it, its error fails the message and must not end the process.
    Promise.prototype.then.call(stored, undefined, () => {
      if (own.run.hasEnded && !stored.isAwaited) own.run.rules.log('error', PUBLISHED_LATE, { message_id: own.run.messageId });
    });
    own.published.push(stored);
    return stored;
  }
}

module.exports = { Publications, Watched };
