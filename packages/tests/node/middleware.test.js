'use strict';

// Middy and Powertools, around and behind both forms. test_middleware.py runs this file.

const assert = require('node:assert/strict');
const { join } = require('node:path');
const { test } = require('node:test');
const { BatchProcessor, EventType, processPartialResponse } = require('@aws-lambda-powertools/batch');
const { Logger } = require('@aws-lambda-powertools/logger');
const { injectLambdaContext } = require('@aws-lambda-powertools/logger/middleware');
const { batchOf, deliver, deliverTwice, kinesisEvent, lambdaContext, sqsEvent } = require('lambda-inbox/testing');
const { FORMS, book, outcomes, shop } = require('./forms');

/** Middy has only ES modules, and `import` does not look in NODE_PATH. */
const middyPart = async (name) => (await import(join(process.env.NODE_PATH, '@middy', name, 'index.js'))).default;
const goodAndBad = () => batchOf(sqsEvent({ id: 'a' }), sqsEvent({ id: 'bad' }));

async function onlyTheBadOneComesBack(handler) {
  assert.deepEqual(outcomes(await deliverTwice(handler, goodAndBad())), ['processed', 'failed, retried', 'duplicate', 'failed, retried']);
  assert.deepEqual(await shop.booked(), ['a']);
  // The helper's context keeps outcomes out of the log.
  shop.logged = '';
  await handler(goodAndBad(), lambdaContext());
  assert.match(shop.logged, /the real error/);
}

for (const [name, form] of Object.entries(FORMS)) {
  test(`${name}: Middy's batch middleware retries only what has failed, and the real error is logged`, async () => {
    const [middy, partialBatchFailure] = await Promise.all(['core', 'sqs-partial-batch-failure'].map(middyPart));
    await onlyTheBadOneComesBack(middy(form(book)).use(partialBatchFailure({ logger: false })));
  });

  test(`${name}: the real error is logged from behind Powertools' batch processor`, async () => {
    const processor = new BatchProcessor(EventType.SQS);
    const handler = form((body, tx, record) => processPartialResponse({ Records: [record] }, () => book(body, tx), processor));
    await onlyTheBadOneComesBack(handler);
  });

  test(`${name}: Powertools' logger gets the real error, with the request's id`, async () => {
    const middy = await middyPart('core');
    const logger = new Logger();
    const lines = [];
    logger.console = Object.fromEntries(['debug', 'info', 'warn', 'error'].map((level) => [level, (line) => lines.push(JSON.parse(line))]));
    const [event, context] = [goodAndBad(), lambdaContext()];
    await middy(form(book, { logger })).use(injectLambdaContext(logger))(event, context);
    const line = lines.find((it) => JSON.stringify(it).includes('the real error'));
    assert.equal(line.function_request_id, context.awsRequestId);
    assert.equal(line.message_id, event.Records[1].messageId);
    assert.equal(shop.logged, '');
  });

  test(`${name}: an event that Middy has decoded is used or refused, and never parked`, async () => {
    const [middy, eventNormalizer] = await Promise.all(['core', 'event-normalizer'].map(middyPart));
    const handler = middy(form(book)).use(eventNormalizer());
    await assert.rejects(deliver(handler, kinesisEvent({ id: 'a' })), /middleware/);
    assert.deepEqual(await shop.database.query('TABLE lambda_inbox.inbox_parked'), []);
    if (name === 'exactlyOnce') await onlyTheBadOneComesBack(handler);
    else await assert.rejects(deliver(handler, goodAndBad()), /middleware/);
  });
}
