'use strict';

// Refuses the clients with which no message could ever commit.

const OTHER_DATABASE = /mysql|mariadb|singlestore|sqlite|mssql|sqlserver|oracle|mongodb/i;

/** Aurora's Data API is not among them, because it keeps a transaction open between requests. */
const OVER_HTTP = /NeonHttp|XataHttp|PgRemote/i;

const PRISMA_8 =
  'createInbox does not accept a Prisma 8 client. Create a node-postgres Pool, pass it to Prisma with postgres({ contract, pg: pool }), ' +
  "and call createInbox(name, pool, { join: true }). Prisma's queries then join the message's transaction";

/** @param {any} db */
const isPrisma8 = (db) => typeof db?.transaction === 'function' && 'orm' in db && 'contract' in db;

/** @param {any} part */
const drizzleName = (part) => part?.constructor?.[Symbol.for('drizzle:entityKind')];

/** What each client calls its database or its driver. @type {Record<string, (db: any) => unknown[]>} */
const NAMES = {
  drizzle: (db) => [drizzleName(db.dialect), drizzleName(db.session)],
  knex: (db) => [db.raw && db.client?.dialect],
  kysely: (db) => [db.selectFrom && db.getExecutor?.().adapter?.constructor.name],
  prisma: (db) => [db._activeProvider, db._engineConfig?.adapter?.constructor.name],
  sequelize: (db) => [db.getQueryInterface && db.dialect?.name],
  typeorm: (db) => [db.createQueryRunner && db.options?.type],
  mysql: (db) => [db.escapeId && 'mysql'],
  neon: (db) => [typeof db === 'function' && db.unsafe && db.transaction && 'NeonHttp'],
};

/** @param {unknown} db */
function refuseUnfit(db) {
  if (isPrisma8(db)) throw new TypeError(PRISMA_8);
  const names = Object.values(NAMES)
    .flatMap((read) => read(db ?? {}))
    .filter((name) => typeof name === 'string')
    .join();
  const other = OTHER_DATABASE.exec(names)?.[0].toLowerCase();
  if (other) throw new TypeError(`the inbox needs Postgres, and this client is for ${other}`);
  if (!OVER_HTTP.test(names)) return;
  throw new TypeError(
    "this driver sends each query over HTTP, so it cannot keep a transaction open while a handler runs: connect with node-postgres's Pool",
  );
}

module.exports = { refuseUnfit };
