'use strict';

// The clients below a tracer, which patches node-postgres for the whole process. test_transactions.py runs this file for each TRACER.

const assert = require('node:assert/strict');
const { test } = require('node:test');

/** The statements that the tracer has seen. None of them sends anything. */
const traced = [];
const directly = (work) => work();

/** Each returns a function that runs an invocation. */
const TRACERS = {
  xray() {
    process.env.AWS_XRAY_COLLECT_SQL_QUERIES = 'true';
    const xray = require('aws-xray-sdk-core');
    xray.setContextMissingStrategy('IGNORE_ERROR');
    xray.setStreamingThreshold(1e6);
    require('aws-xray-sdk-postgres')(require('pg'));
    return (work) => {
      const segment = new xray.Segment('invocation');
      const run = () => xray.setSegment(segment) ?? work();
      return xray
        .getNamespace()
        .runPromise(run)
        .finally(() => traced.push(JSON.stringify(segment)));
    };
  },
  opentelemetry() {
    const { NodeTracerProvider } = require('@opentelemetry/sdk-trace-node');
    new NodeTracerProvider({
      spanProcessors: [{ onStart() {}, onEnd: ({ attributes }) => traced.push(JSON.stringify(attributes)) }],
    }).register();
    new (require('@opentelemetry/instrumentation-pg').PgInstrumentation)({ addSqlCommenterCommentToQueries: true }).enable();
    return directly;
  },
  sentry() {
    const sentry = require('@sentry/node');
    const transport = () => ({ send: async () => ({}), flush: async () => true });
    sentry
      .init({ dsn: 'http://key@127.0.0.1/1', tracesSampleRate: 1, transport })
      .on('spanEnd', (it) => traced.push(JSON.stringify(sentry.spanToJSON(it))));
    return (work) => sentry.startSpan({ name: 'invocation' }, work);
  },
  datadog() {
    for (const part of ['INSTRUMENTATION_TELEMETRY', 'REMOTE_CONFIGURATION', 'CRASHTRACKING']) process.env[`DD_${part}_ENABLED`] = 'false';
    const tracer = require('dd-trace').init({ dbmPropagationMode: 'full', startupLogs: false, experimental: { exporter: 'log' } });
    tracer._tracer._exporter.export = (spans) => traced.push(...spans.map(({ resource }) => resource));
    return directly;
  },
};
const invoke = TRACERS[process.env.TRACER]();

const { deliver } = require('lambda-inbox/testing');
const { outcomes, shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');

const UNFENCED = ['kysely'];

for (const name of Object.keys(require('./inbox-clients')).filter((client) => client !== 'own')) {
  test(`${name} works, and so do its guards`, async (t) => {
    const { db, run } = await open(t, name);
    let earlier;
    const handler = inboxOn(db).handler(async ({ body: { id } }, tx) => {
      if (earlier) await assert.rejects(async () => run(earlier, insert('late')));
      earlier = tx;
      await run(tx, insert(id));
      if (id === 'COMMIT' || id === 'ROLLBACK')
        await run(tx, id)
          .catch(() => {})
          .then(() => UNFENCED.includes(name) || run(tx, insert('after')));
    });
    traced.length = 0;
    const results = await invoke(() => deliver(handler, orders('a', 'COMMIT', 'ROLLBACK', 'b')));
    assert.deepEqual(outcomes(results), ['processed', 'failed, retried', 'failed, retried', 'processed']);
    assert.deepEqual(await shop.booked(), ['a', 'b']);
    assert.doesNotMatch(shop.logged, /connections of its own/);
    // postgres.js is another driver, and pg-promise may bring its own copy of node-postgres.
    if (!/postgres|promise/.test(name)) assert.match(traced.join(), /INSERT INTO booking/);
  });
}

test('a service joins', async (t) => {
  const { db, run } = await open(t, 'drizzle on pg');
  const handler = inboxOn(db, { join: true }).handler(async ({ body: { id } }) => {
    await run(db, insert(id));
    await db.transaction((own) => run(own, insert(id)));
    assert.equal(id, 'good');
  });
  await invoke(() => deliver(handler, orders('bad', 'good')));
  assert.deepEqual(await shop.booked(), ['good', 'good']);
});
