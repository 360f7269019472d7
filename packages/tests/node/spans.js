'use strict';

// Each form below OpenTelemetry. An event names its form and its tracer, and the answer also has the spans that have ended.

const { createInterface } = require('node:readline');
const { SpanKind } = require('@opentelemetry/api');
const { PgInstrumentation } = require('@opentelemetry/instrumentation-pg');
const { NodeTracerProvider } = require('@opentelemetry/sdk-trace-node');

const ended = [];
const providerWith = (hooks) => new NodeTracerProvider({ spanProcessors: [{ onStart() {}, onEnd() {}, ...hooks }] });
const provider = providerWith({ onEnd: (span) => ended.push(span) });
provider.register();
new PgInstrumentation({ enhancedDatabaseReporting: true }).enable();

const { DynamoDB } = require('@aws-sdk/client-dynamodb');
const { SQS } = require('@aws-sdk/client-sqs');
const { Redis } = require('ioredis');
const { createInbox, exactlyOnce, onceOnRedis } = require('lambda-inbox');
const { createDynamoDBInbox } = require('lambda-inbox/dynamodb');
const { Pool } = require('pg');
const clients = require('./inbox-clients');

require('./still-clock').standStill();

function fail(text) {
  throw new Error(text);
}

const tracers = {
  good: provider.getTracer('test'),
  'cannot start': providerWith({ onStart: () => fail('broken') }).getTracer('test'),
  'cannot end': providerWith({ onEnd: () => fail('broken') }).getTracer('test'),
  wrong: provider,
};
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const sqs = new SQS();

async function work(id, body, query) {
  await query?.(`SELECT 'query of ${id}'`);
  tracers.good.startSpan(`work of ${id}`).end();
  if (body.fails) fail(body.fails);
  return [];
}

async function onPostgres(name, options, isBulk = false) {
  const { db, run } = name === 'pg' ? { db: pool, run: (tx, sql) => tx.query(sql) } : await clients[name](process.env.DATABASE_URL, 1);
  const inbox = createInbox('node', db, { sqs, logger: { ...console, debug() {} }, ...options });
  const handle = async (message, tx) => {
    await work(message.id, message.body, (sql) => run(tx, sql));
    for (const [to, body, attributes] of message.body.publish ?? [])
      await inbox.publish(tx, to, body, { attributes, maximumMessageSize: 1024, causedBy: message });
  };
  return isBulk ? inbox.bulkHandler((messages, tx) => Promise.all(messages.map((it) => handle(it, tx)))) : inbox.handler(handle);
}

async function inOwnTransaction({ messageId, body }, claim) {
  const client = await pool.connect();
  const query = (sql) => client.query(sql);
  try {
    await query('BEGIN');
    await claim(query);
    await work(messageId, JSON.parse(body), query);
    await query('COMMIT');
  } finally {
    await query('ROLLBACK');
    client.release();
  }
}

const forms = {
  inbox: (options) => onPostgres('pg', options),
  'at once': (options) => onPostgres('pg', { ...options, concurrency: 3 }),
  orm: (options) => onPostgres('knex', { ...options, join: true }),
  sns: (options) => onPostgres('pg', { ...options, unwrap: ['sns'] }),
  bulk: (options) => onPostgres('pg', options, true),
  own: (options) => exactlyOnce('node', (sql) => pool.query(sql), inOwnTransaction, options),
  dynamodb: (options) => createDynamoDBInbox('node', new DynamoDB(), { ...options, table: 'spans' }).handler((it) => work(it.id, it.body)),
  redis: (options) => onceOnRedis('node', new Redis(process.env.REDIS_URL), (it) => work(it.messageId, JSON.parse(it.body)), options),
};

const idOf = (context) => (context ? `00-${context.traceId}-${context.spanId}-0${context.traceFlags & 1}` : null);
const shown = (span) => ({
  name: span.name,
  kind: SpanKind[span.kind],
  id: idOf(span.spanContext()),
  parent: idOf(span.parentSpanContext),
  links: span.links.map(({ context }) => idOf(context)),
  attributes: span.attributes,
  rest: [span.events, span.status],
});

createInterface({ input: process.stdin }).on('line', async (line) => {
  const { form, tracer, ...event } = JSON.parse(line).event;
  const invoke = async () => (await forms[form]({ tracer: tracers[tracer] }))(event);
  const answer = await invoke().catch((error) => ({ error: error.message }));
  console.log(JSON.stringify({ ...answer, spans: ended.splice(0).map(shown) }));
});
