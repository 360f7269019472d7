'use strict';

// Functions of createInbox or exactlyOnce. Each line of standard input has an event and the setup of the function that
// takes it. The field `does` of a message's body says what its handler does.

const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { createInbox, exactlyOnce, BulkError, Permanent } = require('lambda-inbox');
const clients = require('./inbox-clients');
const clock = require('./still-clock');

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const ignore = () => {};

/** Each of them lets code go on that an earlier handler has left behind. */
const sleepers = [];

/** Runs `work` when a later handler is in its transaction. */
function whenWoken(work) {
  let wake;
  const done = new Promise((resolve) => (wake = resolve)).then(work);
  sleepers.push(() => {
    wake();
    return Promise.race([done.catch(ignore), sleep(300)]);
  });
  return done;
}

const wakeAll = () => Promise.all(sleepers.splice(0).map((wake) => wake()));

/** Ends the handler's turn once the server has begun its slow query, so that there is a query to cancel. */
async function endTurnInQuery(url) {
  const observer = new (require('pg').Client)(url);
  await observer.connect();
  const sleeping = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
  while (!(await observer.query(sleeping)).rowCount) await sleep(10);
  clock.endWait();
  await observer.end();
}

/** Writes an effect whose id is a parameter, and not a part of the SQL. */
function writeBound(name, db, tx, id) {
  const text = 'INSERT INTO effect VALUES ($1)';
  if (name.startsWith('drizzle')) return tx.execute(require('drizzle-orm').sql`INSERT INTO effect VALUES (${id})`);
  const ways = {
    postgres: () => tx.unsafe(text, [id]),
    prisma: () => tx.$executeRawUnsafe(text, id),
    kysely: () => tx.insertInto('effect').values({ id }).execute(),
    knex: () => tx('effect').insert({ id }),
    sequelize: () => db.query(text, { bind: [id], transaction: tx }),
    // This adapter takes no parameters.
    own: () => tx.query(text.replace('$1', `'${id}'`)),
  };
  return ways[name.replace(' with pool', '')]?.() ?? tx.query(text, [id]);
}

function handlerFor(inbox, name, url, { db, run, nest, commit = (tx) => run(tx, 'COMMIT') }) {
  return async (message, tx) => {
    const write = async (on = tx, id = message.id) => run(on, `INSERT INTO effect VALUES ('${id}')`);
    const sql = async (text) => run(tx, text);
    const fail = async () => Promise.reject(new Error('the card was declined'));
    const late = () => write(tx, 'late');
    const acts = {
      fails: fail,
      'quotes a url': () => Promise.reject(new Error('401 for https://shop:hunter2@tax.example/hunter2?key=hunter2')),
      exits: () => process.exit(1),
      'fails in a query': () => sql('SELECT * FROM missing'),
      'is poison': () => Promise.reject(new Permanent('there is no such currency')),
      'swallows an error': () => sql('SELECT 1 / 0').catch(ignore),
      commits: () => sql('COMMIT'),
      'commits and swallows the error': () => sql('COMMIT').catch(ignore),
      'commits by its client': () => commit(tx),
      'rolls back': () => sql('ROLLBACK'),
      'rolls back and goes on': () => sql('ROLLBACK').then(late),
      'commits and goes on': () => sql('COMMIT').catch(ignore).then(late),
      'begins anew': () => sql('ROLLBACK').then(() => sql('BEGIN')).then(() => write()),
      'undoes a savepoint': () => nest(tx, (inner) => write(inner, 'undone').then(() => run(inner, 'SELECT 1 / 0'))).catch(ignore),
      'fails after a savepoint': () => nest(tx, (inner) => write(inner, 'undone')).then(fail),
      'loses its connection': () => sql('SELECT pg_terminate_backend(pg_backend_pid())'),
      'loses its connection and goes on': () => acts['loses its connection']().catch(() => sleep(100)).then(late),
      hangs: () => {
        clock.endWait();
        return whenWoken(late);
      },
      'hangs in a query': () => Promise.all([sql('SELECT pg_sleep(60)').catch(ignore), endTurnInQuery(url)]).then(() => whenWoken(late)),
      'leaves a sibling': () => Promise.all([whenWoken(late), fail()]),
      'leaves a writer': () => void whenWoken(late),
      'leaves a writer and fails': () => acts['leaves a sibling'](),
      wakes: wakeAll,
      runs: async () => {
        for (const text of message.body.sql) await sql(text);
      },
      'publishes and runs': () => acts.publishes().then(acts.runs),
      'writes a value': () => writeBound(name, db, tx, message.body.value),
      'breaks a deferred constraint': () => sql('INSERT INTO deferred VALUES (1), (1)'),
      'takes long': () => sleep(5500),
      publishes: () => inbox.publish(tx, message.body.to, message.body.text),
      'publishes with its cause': async () => {
        for (const text of ['first', 'second']) await inbox.publish(tx, message.body.to, text, { causedBy: message });
      },
      'is named': () => Promise.reject(new BulkError([[message, new Permanent('there is no such item')]])),
      'names nobody': () => Promise.reject(new BulkError([])),
      'publishes and fails': () => acts.publishes().then(fail),
      meets: () => sql('SELECT meet()'),
      tells: () => {
        const { body, key, group, attributes, receiveCount: count, idempotencyKey: idempotency, context } = message;
        print({ told: { body, key: [key.source, key.id], group, attributes, count, idempotency, request: context.awsRequestId } });
      },
    };
    const { does } = message.body;
    await write(does === 'writes through db' ? db : tx);
    if (does && does !== 'writes through db') await acts[does]();
  };
}

function withExactlyOnce(consumer, { db }, options) {
  const book = async (record, claim) => {
    const client = await db.connect();
    try {
      const { before, after } = /"(before|after)"/.test(record.body) ? JSON.parse(record.body) : {};
      await client.query('BEGIN');
      if (before) await client.query(before);
      await claim((sql) => client.query(sql));
      if (after) await client.query(after);
      if (record.body.includes('is poison')) throw new Permanent('there is no such currency');
      await client.query('INSERT INTO effect VALUES ($1)', [record.messageId]);
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
    print({ told: { idempotency: claim.idempotencyKey, request: claim.context.awsRequestId } });
  };
  return exactlyOnce(consumer, (sql) => db.query(sql), book, options);
}

/** What cannot be a `db`. */
const unsafe = {
  'one connection': (url) => ({ db: new (require('pg').Client)(url) }),
  'an open transaction': async (url) => ({ db: await clients.knex(url, 1).db.transaction() }),
  'a url': (url) => ({ db: url }),
};

/** A pool with the settings of `lambda-inbox/connect`. */
function connect(url) {
  process.env.DATABASE_URL = url;
  return { db: new (require('pg').Pool)(require('lambda-inbox/connect').databaseConfig()), run: (on, sql) => on.query(sql) };
}

/** What the rest of a program does between invocations. A test sends its name in place of an event. */
const chores = {
  wake: wakeAll,
  'fill the pool': ({ db, run }, size) => Promise.allSettled(Array.from({ length: size }, async () => run(db, 'SELECT pg_sleep(0.1)'))),
};

async function create({ client: name, url, consumer, form, options: { schema, logger, sqs, ...options } }, client) {
  if (schema) {
    const { z } = require('zod');
    options.schema = z.object({ amount: z.number(), currency: z.enum(['EUR']), does: z.string().optional() });
  }
  if (sqs) options.sqs = new (require('@aws-sdk/client-sqs').SQSClient)();
  if (logger) {
    const method = (level) => [level, (message, fields) => print({ own: { level, message, ...fields } })];
    options.logger = Object.fromEntries(['debug', 'info', 'warn', 'error'].map(method));
  }
  if (form === 'exactlyOnce') return withExactlyOnce(consumer, client, options);
  const inbox = createInbox(consumer, client.db, { ...client.options, ...options });
  const handle = handlerFor(inbox, name, url, client);
  if (form === 'createInbox') return inbox.handler(handle);
  return inbox.bulkHandler(async (messages, tx) => {
    print({ set: messages.map(({ body }) => body.n) });
    for (const message of messages) await handle(message, tx);
  });
}

async function main() {
  clock.listenForQueryTimeouts();
  const functions = {};
  const opened = {};
  for await (const line of createInterface({ input: process.stdin })) {
    const delivery = JSON.parse(line);
    const { setup, event } = delivery;
    try {
      const name = JSON.stringify(setup);
      const client = (opened[name] ??= await { connect, ...unsafe, ...clients }[setup.client](setup.url, setup.pool));
      const handler = (functions[name] ??= await create(setup, client));
      if (event?.chore) await chores[event.chore](client, setup.pool);
      const call = (context) => handler(event, { ...context, awsRequestId: 'request-1' });
      print({ answer: event && !event.chore ? await clock.invoke(delivery, call) : {} });
    } catch (error) {
      print({ answer: { error: `${error}` } });
    }
  }
  process.exit();
}

main();
