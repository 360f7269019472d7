'use strict';

// Recognises the user's database client by its methods, so that we import none of them.

/** @import { Adapter } from '../../index.js' */
/** @import { Driver } from './driver.js' */

const HINT =
  'createInbox takes a Pool of node-postgres, an instance of postgres.js, Drizzle, Prisma, Kysely, Knex, TypeORM or Sequelize, or an ' +
  'adapter with the functions transaction and query';

const orms = () => require('./orms');

/** @type {(db: any) => Adapter<any> | Driver} */
function clientOf(db) {
  /** @param {string[]} names */
  const has = (...names) => names.every((name) => typeof db?.[name] === 'function');
  if (has('$queryRawUnsafe')) return orms().prisma(outsideOfATransaction(db, !has('$connect')));
  if (has('then')) throw new TypeError(`${HINT}, and not a promise or a query of one: await it first`);
  if (has('unsafe')) return require('./postgres-js').postgresJs(outsideOfATransaction(db, !has('reserve')));
  if (has('connect', 'query', 'on') && !has('createQueryRunner')) return require('./node-postgres').nodePostgres(db);
  if (has('selectFrom', 'executeQuery')) return orms().kysely(outsideOfATransaction(db, db.isTransaction));
  if (has('raw', 'transaction')) return orms().knex(outsideOfATransaction(db, db.isTransaction));
  if (has('createQueryRunner', 'initialize')) return orms().typeorm(db);
  if (has('getQueryInterface', 'transaction')) return orms().sequelize(db);
  if (has('select', 'execute', 'transaction')) return orms().drizzle(outsideOfATransaction(db, has('rollback')));
  if (has('transaction', 'query') && !has('getRepository')) return db;
  throw new TypeError(HINT);
}

/** @type {(db: any, isTransaction: boolean) => any} */
function outsideOfATransaction(db, isTransaction) {
  if (isTransaction) throw new TypeError('createInbox begins and commits each transaction itself: give it the client, and not a transaction');
  return db;
}

module.exports = { clientOf };
