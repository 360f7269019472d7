'use strict';

// Runs messages on a client that sends BEGIN and COMMIT itself.

const { UNLOCK } = require('../clients/driver');
const { endAborted } = require('../clients/own');
const { first } = require('../ground/sql');
const { actionOf } = require('../outcome/actions');
const { Steps, claimSqlOf, transactionMsOf } = require('./steps');

/** @import { PostgresInvocation, Worker } from '../batch/invocation.js' */
/** @import { Handler } from './steps.js' */

const CANNOT_DISCARD =
  'the adapter cannot discard the connection of a handler that was stopped, so the connection is unavailable until that handler ' +
  'finishes; add a `discard` function to the adapter';

/**
 * That its transaction resolves proves nothing, so the table is asked afterwards.
 * @type {(adapter: import('../clients/driver.js').OrmAdapter, invocation: PostgresInvocation, handler: Handler) => Worker}
 */
function adapterWorker(adapter, invocation, handler) {
  return {
    async attempt(message, limit) {
      const steps = new Steps(invocation, handler, message, limit);
      const { attempt } = steps;
      const transactionMs = transactionMsOf(invocation, handler, limit);
      let giveUp = () => {};
      /** @type {{ error: unknown } | undefined} */
      let failure;
      /** @type {import('../clients/driver.js').Handle} */
      const work = async (tx, queries, fence) => {
        if (attempt.wasStopped) throw attempt.error;
        // It may fail because it has worked.
        const discard = () => (async () => adapter.discard?.(tx))().catch(() => {});
        const discarded = new Promise((_, reject) => {
          giveUp = () => {
            // A ROLLBACK would give the connection to others, while the handler can still use it.
            if (adapter.discard) discard().then(() => reject(attempt.error));
            else invocation.log('warn', CANNOT_DISCARD, { message_id: message.record.messageId });
          };
        });
        const claim = async () => {
          if (handler.level) await adapter.query(`SET TRANSACTION ISOLATION LEVEL ${handler.level}`, tx);
          return first(await adapter.query(claimSqlOf(invocation, message, { leftMs: transactionMs, callerBegan: true }), tx));
        };
        const handle = async () => {
          const id = await claim().catch(async (error) => {
            if (actionOf('claim', error) === 'reconnect' && !attempt.wasStopped) await discard();
            throw error;
          });
          steps.claimed(id);
          await steps.handle(tx, queries, fence);
        };
        /** The client then ends an empty transaction. @param {'COMMIT' | 'ROLLBACK'} end */
        const endAndUnlock = (end) => Promise.resolve(adapter.query(`${end} AND CHAIN`, tx)).finally(() => adapter.query(UNLOCK, tx));
        try {
          await Promise.race([handle(), discarded]);
          steps.proven(first(await adapter.query(steps.beginCommit(), tx)));
          if (steps.hasSessionLock) await endAndUnlock('COMMIT');
        } catch (error) {
          // If its ROLLBACK fails too, an ORM may report only that.
          failure = { error };
          if (steps.hasSessionLock) await endAndUnlock('ROLLBACK').catch(discard);
          throw error;
        } finally {
          giveUp = () => {};
        }
      };
      const run = async () => {
        failure = undefined;
        /** @type {import('../clients/hooks.js').Hook[]} */
        const hooks = [];
        try {
          await adapter.transaction(work, { timeoutMs: Math.ceil(transactionMs) }, hooks);
        } catch (error) {
          if (!failure) await endAborted(adapter, error);
        }
        if (failure) throw /** @type {{ error: unknown }} */ (failure).error;
        await steps.runHooks(hooks);
      };
      await steps.supervise(limit, steps.claimWithRetry(run), () => giveUp());
      await steps.finish();
      return attempt;
    },
  };
}

module.exports = { adapterWorker };
