'use strict';

// `lambda-inbox/testing`: makes events, and delivers them to the user's function on a real Postgres.

const { createDatabase } = require('./database');
const { deliver, deliverTwice, deliverWithFailure } = require('./deliver');
const { batchOf, eventBridgeEnvelope, kinesisEvent, lambdaContext, snsEnvelope, sqsEvent } = require('./events');

module.exports = {
  batchOf,
  createDatabase,
  deliver,
  deliverTwice,
  deliverWithFailure,
  eventBridgeEnvelope,
  kinesisEvent,
  lambdaContext,
  snsEnvelope,
  sqsEvent,
};
