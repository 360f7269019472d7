'use strict';

// Prisma hides its connections, so it runs the transaction itself.

/** @import { Client } from '../driver.js' */

/** @type {(db: any) => Client} */
function prisma(db) {
  return {
    // By default it gives up after 5 s, and waits 2 s for a connection.
    transaction: (work, { timeoutMs }) => db.$transaction(work, { timeout: timeoutMs, maxWait: timeoutMs }),
    query: (/** @type {string} */ sql, tx = db) => tx.$queryRawUnsafe(sql),
    // A nested write is several statements, and would go on behind a ROLLBACK. We cannot reach the socket.
    discard: (tx) => tx.$queryRawUnsafe('SELECT pg_terminate_backend(pg_backend_pid())'),
    watchLevels(tx, note) {
      /** @type {(work: unknown, options?: { isolationLevel?: string }) => unknown} */
      const nested = (work, options) => {
        note(options?.isolationLevel);
        return tx.$transaction(work, options);
      };
      // A property that we set on `tx` would reach the client.
      return tx.$transaction ? new Proxy(tx, { get: (_, name) => (name === '$transaction' ? nested : tx[name]) }) : tx;
    },
  };
}

module.exports = { prisma };
