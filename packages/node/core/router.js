'use strict';

// Determines what kind of event has arrived, and dispatches it: SQS events go to service.js, stream
// and broker events to streams/, and direct invocations by `inboxctl verify` to verify/. Those two
// are loaded on first use, to keep cold starts short.

const { requirePartialResponses } = require('./batch/response');
const { read } = require('./record/messages');
const { processSqsBatch } = require('./service');

/** @import { Response } from '../index.js' */
/** @import { Engine } from './postgres/engine.js' */

/**
 * Parses an event into messages with their keys, and processes them within the batch's span.
 * @type {(engine: Engine, event: any) => Promise<Response>}
 */
async function route(engine, event) {
  const { settings, context, spans } = engine.invocation;
  const { messages, isStream } = read(event, settings.reading);
  if (!isStream) requirePartialResponses(settings.consumer, event);
  engine.invocation.batchSize = messages.length;

  return spans.batch(messages, async () => {
    // The test helper `deliver` checks that the function is connected to the test's database.
    await context?.lambdaInbox?.checkDatabase?.(() => engine.databaseName());
    if (isStream || messages.some(({ key }) => key)) await engine.checkTables();

    // `inboxctl verify` sets this field when it invokes the function directly.
    const command = event.lambdaInbox;
    if (command === 'look-up') return require('./verify/probe').lookUpProbe(engine, event, messages);
    if (isStream) return require('./streams/consumer').processStreamBatch(engine, event, messages);
    if (command === 'probe') return require('./verify/probe').processProbe(engine, messages);
    return processSqsBatch(engine, messages);
  });
}

module.exports = { route };
