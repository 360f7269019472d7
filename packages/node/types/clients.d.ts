/** Lets `createInbox` use a database client that it does not know. */
export interface Adapter<Tx> {
  /**
   * Runs `work` in a new transaction, on a connection that nobody else uses meanwhile. Commits if `work` resolves, and rolls back if it
   * rejects. If the client has a timeout for transactions, set it to `timeoutMs`. After the end, `tx` must take no more queries.
   */
  transaction(work: (tx: Tx) => Promise<void>, options: { timeoutMs: number }): PromiseLike<unknown>;
  /** Runs a text of SQL in `tx`, or without `tx` outside of any transaction. Returns the rows, or what your client wraps around them. */
  query(sql: string, tx?: Tx): PromiseLike<unknown>;
  /**
   * Closes the connection of a handler that takes too long and may still use `tx`, or one that cannot claim, as after a failover.
   * `work` rejects afterwards. Without this function, the pool lacks a stopped handler's connection until that handler ends.
   */
  discard?(tx: Tx): unknown;
}

/** What `createInbox` takes. We name each client by its methods, so that you need only the types of your own. */
export type Client =
  | { totalCount: number; connect: Function }
  | { reserve: Function }
  | { $connect: Function }
  | { transaction: Function }
  | { tx: Function; $pool: unknown };

/** The type that a client gives its transactions. If a method has several signatures, TypeScript infers from the last. */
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
