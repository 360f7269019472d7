'use strict';

// Recognises the user's database client by its methods, so that we import none of them.

const { refuseUnfit } = require('./unfit');

const HINT =
  'createInbox takes a Pool of node-postgres, an instance of postgres.js, pg-promise, Drizzle, Prisma, Kysely, Knex, TypeORM or ' +
  'Sequelize, or an adapter with the functions transaction and query';

/** @type {(db: any) => import('./driver.js').Client} */
function clientOf(db) {
  /** @param {string[]} names */
  const has = (...names) => names.every((name) => typeof db?.[name] === 'function');
  refuseUnfit(db);
  if (has('$queryRawUnsafe')) return require('./orms/prisma').prisma(outsideOfATransaction(db, !has('$connect')));
  if (has('then')) throw new TypeError(`${HINT}, and not a promise or a query of one: await it first`);
  if (has('unsafe')) return require('./postgres-js').postgresJs(outsideOfATransaction(db, !has('reserve')));
  if (has('connect', 'query', 'on') && !has('createQueryRunner')) return require('./node-postgres').nodePostgres(db);
  if (has('selectFrom', 'executeQuery')) return require('./orms/kysely').kysely(outsideOfATransaction(db, db.isTransaction));
  if (has('raw', 'transaction')) return require('./orms/knex').knex(outsideOfATransaction(db, db.isTransaction));
  if (has('createQueryRunner', 'initialize')) return require('./orms/typeorm').typeorm(db);
  if (has('getQueryInterface', 'transaction')) return require('./orms/sequelize').sequelize(db);
  if (has('select', 'execute', 'transaction')) return require('./orms/drizzle').drizzle(outsideOfATransaction(db, has('rollback')));
  if (has('transaction', 'query') && !has('getRepository')) return db;
  if (has('tx', 'oneOrNone')) return require('./orms/pg-promise').pgPromise(outsideOfATransaction(db, !db.$pool));
  throw new TypeError(HINT);
}

/** @type {(db: any, isTransaction: boolean) => any} */
function outsideOfATransaction(db, isTransaction) {
  if (isTransaction)
    throw new TypeError('createInbox begins and commits each transaction itself: give it the client, and not a transaction');
  return db;
}

module.exports = { clientOf };
