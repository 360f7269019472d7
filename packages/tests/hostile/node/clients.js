'use strict';

// The clients for exactlyOnce, with a pool of any size, and those for Redis.

const inboxClients = require('../../node/inbox-clients');

const ignore = () => {};

/** The guide's sample. */
async function byHand(client, work) {
  try {
    await client.query('BEGIN');
    await work(client);
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK').catch(ignore);
    throw error;
  } finally {
    client.release?.();
  }
}

/** The guide warns of these two, but released functions may have them. */
const unsafe = {
  async 'one client'(url) {
    const db = new (require('pg').Client)(url).on('error', ignore);
    await db.connect();
    return { db, run: (on, sql) => on.query(sql) };
  },
  postgres3: (url, max) => ({ db: require('postgres3')(url, { max, onnotice: ignore }), run: (on, sql) => on.unsafe(sql) }),
};

const transactions = {
  pg: async (db, work) => byHand(await db.connect(), work),
  'one client': byHand,
  postgres: (db, work) => db.begin(work),
  postgres3: (db, work) => db.begin(work),
  prisma: (db, work) => db.$transaction(work),
};

async function ownTransactions(name, url, max) {
  const { db, run: usual } = await (unsafe[name] ?? inboxClients[name])(url, max);
  const run = name === 'prisma' ? (on, sql) => on.$queryRawUnsafe(sql) : usual;
  const pool = { pg: db, 'drizzle on pg': db.$client }[name];
  pool?.on('error', ignore).on('connect', (client) => client.on('error', ignore));
  const begin = transactions[name] ?? ((db, work) => db.transaction(work));
  return { query: (sql) => run(db, sql), transaction: (work) => begin(db, (tx) => work((sql) => run(tx, sql))) };
}

async function redisClient(name, url) {
  const [module, isCluster] = name.split(' ');
  const library = require(module);
  if (module === 'redis') {
    const client = isCluster ? library.createCluster({ rootNodes: [{ url }] }) : library.createClient({ url });
    await client.on('error', ignore).connect();
    return client;
  }
  const client = (isCluster ? new library.Cluster([url]) : new library.Redis(url)).on('error', ignore);
  await new Promise((ready) => client.once('ready', ready));
  return client;
}

module.exports = { ownTransactions, redisClient };
