// The benchmark's consumers with Node's ORMs. The loop and the inbox have the same client, and the same code for the effect.
import { createRequire } from 'node:module';
import { createInbox } from 'lambda-inbox';
import { accountOf, serve } from './peer.mjs';

/** @import { Consumer } from './peer.mjs' */

/**
 * @typedef {object} Orm
 * @property {any} db
 * @property {{ pool: object }} [options] The options that `createInbox` needs for this ORM.
 * @property {(work: (tx: any) => Promise<void>) => Promise<unknown>} transaction
 * @property {(tx: any, id: string) => Promise<number>} claim Returns how many keys it has stored. It is raw SQL, which costs the loop least.
 * @property {(tx: any, id: number) => Promise<unknown>} credit
 */

// A process loads only its own ORM.
const load = createRequire(import.meta.url);

const CLAIM = "INSERT INTO inbox (consumer, message_id) VALUES ('bench', $1) ON CONFLICT DO NOTHING";
const url = process.env.DATABASE_URL;
// Connections stay open while the other variants run.
const limits = { max: 2, idleTimeoutMillis: 3_600_000 };
const config = { connectionString: url, ...limits };

/** @type {Record<string, () => Promise<Orm>>} */
const ORMS = {
  async Drizzle() {
    const { eq, sql } = load('drizzle-orm');
    const { bigint, pgTable } = load('drizzle-orm/pg-core');
    const account = pgTable('account', { id: bigint({ mode: 'number' }), balance: bigint({ mode: 'number' }) });
    const db = load('drizzle-orm/node-postgres').drizzle(new (load('pg').Pool)(config));
    const [before, after] = CLAIM.split('$1').map((text) => sql.raw(text));
    return {
      db,
      transaction: (work) => db.transaction(work),
      claim: async (tx, id) => (await tx.execute(sql`${before}${id}${after}`)).rowCount,
      credit: (tx, id) =>
        tx
          .update(account)
          .set({ balance: sql`balance + 1` })
          .where(eq(account.id, id)),
    };
  },

  async Knex() {
    const db = load('knex')({ client: 'pg', connection: url, pool: { min: 0, ...limits } });
    const claim = CLAIM.replace('$1', '?');
    return {
      db,
      transaction: (work) => db.transaction(work),
      claim: async (tx, id) => (await tx.raw(claim, [id])).rowCount,
      credit: (tx, id) => tx('account').where({ id }).increment('balance', 1),
    };
  },

  async TypeORM() {
    const { DataSource, EntitySchema } = load('typeorm');
    const account = new EntitySchema({ name: 'account', columns: { id: { type: 'bigint', primary: true }, balance: { type: 'bigint' } } });
    const db = await new DataSource({ type: 'postgres', url, entities: [account], extra: limits }).initialize();
    return {
      db,
      transaction: (work) => db.transaction(work),
      claim: async (tx, id) => (await tx.query(`${CLAIM} RETURNING 1`, [id])).length,
      credit: (tx, id) => tx.increment(account, { id }, 'balance', 1),
    };
  },

  async Sequelize() {
    const { DataTypes, Sequelize } = load('sequelize');
    const db = new Sequelize(url, { logging: false, pool: { max: limits.max, idle: limits.idleTimeoutMillis } });
    const account = db.define('account', { balance: DataTypes.BIGINT }, { tableName: 'account', timestamps: false });
    return {
      db,
      transaction: (work) => db.transaction(work),
      claim: async (transaction, id) => (await db.query(CLAIM, { bind: [id], type: 'INSERT', transaction }))[1],
      credit: (transaction, id) => account.increment('balance', { where: { id }, transaction }),
    };
  },

  async Prisma() {
    const db = new (load('@prisma/client').PrismaClient)({ adapter: new (load('@prisma/adapter-pg').PrismaPg)(config) });
    return {
      db,
      transaction: (work) => db.$transaction(work),
      claim: (tx, id) => tx.$executeRawUnsafe(CLAIM, id),
      credit: (tx, id) => tx.account.updateMany({ where: { id }, data: { balance: { increment: 1 } } }),
    };
  },

  async Kysely() {
    const { CompiledQuery, Kysely, PostgresDialect, sql } = load('kysely');
    const pool = new (load('pg').Pool)(config);
    const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
    return {
      db,
      options: { pool },
      transaction: (work) => db.transaction().execute(work),
      claim: async (tx, id) => Number((await tx.executeQuery(CompiledQuery.raw(CLAIM, [id]))).numAffectedRows),
      credit: (tx, id) =>
        tx
          .updateTable('account')
          .set({ balance: sql`balance + 1` })
          .where('id', '=', id)
          .execute(),
    };
  },

  async 'pg-promise'() {
    const db = load('pg-promise')()(config);
    return {
      db,
      transaction: (work) => db.tx(work),
      claim: async (tx, id) => (await tx.result(CLAIM, [id])).rowCount,
      credit: (tx, id) => tx.none('UPDATE account SET balance = balance + 1 WHERE id = $1', [id]),
    };
  },
};

/** @type {(orm: Orm) => Consumer} */
function byHand({ transaction, claim, credit }) {
  return async (event) => {
    for (const record of event.Records) {
      await transaction(async (tx) => {
        if (await claim(tx, record.messageId)) await credit(tx, accountOf(JSON.parse(record.body)));
      });
    }
    return { batchItemFailures: [] };
  };
}

/** @type {(orm: Orm) => Consumer} */
function withCreateInbox({ db, options, credit }) {
  return createInbox('bench', db, options).handler(async (message, tx) => {
    await credit(tx, accountOf(message.body));
  });
}

/** @type {Record<string, (orm: Orm) => Consumer>} */
const CONSUMERS = { by_hand: byHand, create_inbox: withCreateInbox };

const [form, name] = process.argv.slice(2);
await serve(CONSUMERS[form](await ORMS[name]()));
