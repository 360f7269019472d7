'use strict';

// Handles the direct invocations of `inboxctl verify` on Postgres. Each carries at most one probe,
// which is a test message whose key commits without a call of the handler.

const { warningsNow } = require('../postgres/checks');
const { findDuplicates } = require('../postgres/look-up');
const { processMessages } = require('../service');
const { lookUpResponse, verifyResponse } = require('./response');

/** @import { Response } from '../../index.js' */
/** @import { Engine } from '../postgres/engine.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * Reports whether the probe's key has committed, without processing the probe.
 * @type {(engine: Engine, event: object, messages: Message[]) => Promise<Response>}
 */
async function lookUpProbe({ invocation }, event, messages) {
  await findDuplicates(invocation, messages);
  return lookUpResponse(invocation, event, messages);
}

/**
 * Processes the probe like an SQS message, and reports its outcome and the deployment's warnings.
 * @type {(engine: Engine, messages: Message[]) => Promise<Response>}
 */
async function processProbe(engine, messages) {
  await processMessages(engine, messages);
  return verifyResponse(engine.invocation, messages, await warningsNow(engine.invocation, messages));
}

module.exports = { lookUpProbe, processProbe };
