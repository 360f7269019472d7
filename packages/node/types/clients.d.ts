/** Lets `createInbox` use a database client that has no built-in support. An adapter must always connect to the same database. */
export interface Adapter<Tx> {
  /**
   * Runs `work` in a new transaction on a dedicated connection. Commits if `work` resolves, and rolls back if it rejects. If your client
   * has a transaction timeout, set it to `timeoutMs`. `tx` must reject any query after the transaction has ended.
   */
  transaction(work: (tx: Tx) => Promise<void>, options: { timeoutMs: number }): PromiseLike<unknown>;
  /** Runs an SQL string in `tx`, or outside of any transaction if `tx` is omitted. Returns the rows, or your client's result object. */
  query(sql: string, tx?: Tx): PromiseLike<unknown>;
  /**
   * Closes the connection of `tx` when its handler has timed out, or when it cannot insert keys, as after a failover. `work` rejects
   * afterwards. If you omit this method, a timed-out handler keeps its pool connection until it ends.
   */
  discard?(tx: Tx): unknown;
}

/**
 * The clients that `createInbox` accepts. They are matched by their methods, so you only need your own client's types installed.
 *
 * Notes on individual clients:
 * - postgres.js 3 can reconnect in the middle of a transaction and commit the rest without the key, even behind an adapter.
 * - If a node-postgres pool has an `acquire` or `release` listener, as with OpenTelemetry, each message takes one more round trip.
 * - A pool's `maxUses` counts messages, so `maxUses: 1` gives each message a new session.
 * - The inbox recognizes a session-level advisory lock by the SQL on `tx`. It can neither release one nor detect an early unlock inside an
 *   SQL function, or with adapters, other drivers, and a wrapped `transaction` of Drizzle on postgres.js.
 * - In pg-promise 10, two concurrent nested transactions fail the message. Kysely 0.24 ignores the `pool` option. `join` rejects Sequelize
 *   7, and 6.17 or earlier. Sequelize sends `SET` when it connects, which makes RDS Proxy pin the session.
 * - If a logged stack lacks your handler's line, set `Error.stackTraceLimit = 20`. Knex needs `asyncStackTraces`, and pg-promise never has
 *   that line. An ORM's wrapper error is not logged, because it can contain query parameters.
 * - After a migration changes a type, one delivery can fail on each connection, which the inbox then replaces. With an adapter or
 *   `exactlyOnce`, your code must close that connection.
 * - A connection is also replaced if it comes from the pool in an aborted transaction, or with a role that cannot write the inbox's tables.
 *   A role that a handler's `SET ROLE` has left behind can cause one invocation to fail.
 * - With Knex, TypeORM, Sequelize or pg-promise, the inbox cannot see a query on `tx` that starts after the commit. These clients throw
 *   their own error.
 * - With any client, a write in the same SQL string or pipeline as the handler's own ROLLBACK commits, and is repeated on each delivery.
 *
 * The inbox usually sends BEGIN and COMMIT itself. These setups run their own transaction, which is slower: adapters, Kysely without
 * `pool`, Prisma without `PrismaPg` or with a replaced `$transaction`, Sequelize 7 and early releases of 6, other drivers than
 * node-postgres and postgres.js, and a `transaction` method that you have wrapped. Above READ COMMITTED, they may send an outbox message
 * again. With adapters and those setups of Kysely and Prisma, the process exits if its connections stay unusable, and a message can be
 * acknowledged too early if someone cancels a wait for a standby (as with any client if `client_min_messages` is `error`). With adapters,
 * other drivers, and a wrapped `transaction` of Drizzle on postgres.js, the inbox cannot see writes outside `tx`.
 *
 * An after-commit hook on `tx` runs before the next message is claimed, even if a nested transaction registered it. With Knex, wait for the
 * `executionPromise` of the handler's own `tx`. A hook's error is only logged, and a hook is not stopped at the deadline. Its writes commit
 * separately, possibly on a connection with another message's settings, so set the tenant again in the same transaction. TypeORM's
 * subscribers are not called again for a hook's own commits. Because a hook may query through `db`, a handler that has one gets no warning
 * for writes after its commit.
 */
export type Client =
  | { totalCount: number; connect: Function }
  | { reserve: Function }
  | { $connect: Function }
  | { transaction: Function }
  | { tx: Function; $pool: unknown };

/** The transaction type of a client. If a method has several signatures, TypeScript infers it from the last one. */
export type TransactionOf<Db> =
  // Prisma
  Db extends { $transaction(work: (tx: infer Tx) => any, options?: any): any; $connect: Function }
    ? Tx
    : // postgres.js
      Db extends { begin(options: string, work: (tx: infer Tx) => any): any; reserve: Function }
      ? Tx
      : // node-postgres
        Db extends { totalCount: number; connect(callback: (error: any, client: infer Tx, done: any) => void): void }
        ? NonNullable<Tx>
        : // Kysely
          Db extends { selectFrom: Function; transaction(): { execute(work: (tx: infer Tx) => any): any } }
          ? Tx
          : // TypeORM
            Db extends { createQueryRunner: Function; manager: infer Tx }
            ? Tx
            : // Sequelize
              Db extends { getQueryInterface: Function; transaction(options?: any): Promise<infer Tx> }
              ? Tx
              : // Drizzle, Knex, or an adapter
                Db extends { transaction(work: (tx: infer Tx) => any, options: any): any }
                ? Tx
                : // pg-promise
                  Db extends { $pool: unknown; tx(options: any, work: (tx: infer Tx) => any): any }
                  ? Tx
                  : never;
