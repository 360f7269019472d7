'use strict';

// What exactlyOnce and createInbox tell the code that they share.

const { OUTSIDE_OF_LAMBDA_MS } = require('../record/messages');

/** @import { Run } from '../../index.js' */
/** @import { Log } from '../ground/log.js' */
/** @import { Message } from '../record/messages.js' */
/** @import { Settings } from '../settings.js' */

/**
 * @typedef {object} Invocation
 * @property {string} consumer
 * @property {Settings} settings
 * @property {Log} log
 * @property {any} context Lambda's. The command `invoke` adds `printOutcome`, and the test helper also `lambdaInbox`.
 * @property {number} time How long it may take.
 * @property {number} ends
 * @property {import('./turns.js').Progress} progress
 * @property {boolean} runsTransactions Whether the package begins and commits them, and not the handler.
 * @property {boolean} comparesBodies False on tables that were not migrated.
 * @property {Run} query Runs SQL outside of any transaction.
 * @property {() => Promise<void>} rollBack Ends what a handler may have left open on the connection of `query`.
 * @property {InstanceType<typeof import('../postgres/stopped-handlers.js').Guard>} [guard] Only exactlyOnce needs it.
 * @property {() => boolean} [lacksConnections] Whether stopped handlers of createInbox hold connections that we could not close.
 * @property {boolean} [isBulk] Whether the handler takes many messages at once.
 * @property {() => Worker} worker
 * @property {() => Promise<void>} [send] Sends what the handlers have published.
 */

/**
 * Runs messages one after the other, and notes in each what happened.
 * @typedef {object} Worker
 * @property {(message: Message, limit: number, next: Next) => Promise<void>} attempt
 * @property {() => Promise<void>} close
 */

/** @typedef {() => { message: Message, limit: number } | undefined} Next The message that a worker runs next if this one commits. */

/** @type {(settings: Settings, context: any) => Pick<Invocation, 'consumer' | 'settings' | 'log' | 'context' | 'time' | 'ends' | 'progress'>} */
function begin(settings, context) {
  const time = context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS;
  return { consumer: settings.consumer, settings, log: settings.log, context, time, ends: Date.now() + time, progress: {} };
}

module.exports = { begin };
