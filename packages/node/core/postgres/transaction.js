'use strict';

// Runs a message's transaction for createInbox: BEGIN, the claim, the handler, the proof, COMMIT. The server refuses a COMMIT
// without the proof, so a handler that we have given up can never commit.

const { NotLent } = require('../clients/driver');
const { isDriver } = require('../clients/own');
const { clock } = require('../ground/clock');
const { reason } = require('../ground/errors');
const { actionOf } = require('../outcome/actions');
const { driverWorker } = require('./driver-worker');

/** @import { Adapter } from '../../index.js' */
/** @import { PostgresInvocation, Worker } from '../batch/invocation.js' */
/** @import { Client } from '../clients/driver.js' */
/** @import { Attempt } from '../record/state.js' */
/** @import { Handler } from './steps.js' */

/** The pause before each further run after a deadlock or a serialization failure. */
const CONFLICT_PAUSES_MS = [10, 20, 40];

const NOT_LENT =
  'the client begins its transactions in a way that the inbox does not recognize, so the inbox now runs them on connections of its own, ' +
  'which is slower';

/** @type {(client: Client, invocation: PostgresInvocation, handler: Handler) => Worker} */
function workerOf(client, invocation, handler) {
  const held = isDriver(client) ? driverWorker(client, invocation, handler) : undefined;
  const adapter = /** @type {Adapter<any>} */ (isDriver(client) ? client.adapter : client);
  /** @type {Worker['attempt']} */
  const once = async (...args) => {
    if (held && !handler.needsAdapter) {
      const attempt = await held.attempt(...args);
      if (!(attempt.error instanceof NotLent)) return attempt;
      handler.needsAdapter = true;
      const { message: mistake } = attempt.error;
      invocation.log(mistake ? 'warn' : 'info', mistake || NOT_LENT);
    }
    await held?.close?.();
    return require('./adapter-worker')
      .adapterWorker(adapter, invocation, handler)
      .attempt(...args);
  };
  return {
    close: held?.close,
    claimAhead: held?.claimAhead,
    async attempt(message, limit, next) {
      const ends = clock.now() + limit;
      let attempt = await once(message, limit, next);
      for (const pause of CONFLICT_PAUSES_MS) {
        if (!hasConflict(attempt) || clock.now() + 2 * pause >= ends) break;
        await new Promise((resolve) => setTimeout(resolve, pause));
        const again = await once(message, ends - clock.now(), next);
        // The COMMIT had worked, and the next message's claim behind it had failed.
        if (attempt.stage === 'committing' && again.stage === 'known') break;
        invocation.log('info', 'the transaction was run again after a conflict', {
          message_id: message.record.messageId,
          reason: reason(attempt.error, 0),
        });
        attempt = again;
      }
      return attempt;
    },
  };
}

/** @type {(attempt: Attempt) => boolean} */
function hasConflict({ stage, error }) {
  return Boolean(error) && actionOf(stage === 'committing' ? 'commit' : stage === 'opening' ? 'claim' : 'handler', error) === 'again';
}

module.exports = { workerOf };
