'use strict';

// The option `join`: all that a handler does through its client runs on the message's connection.

const { within } = require('../../ground/deadline');
const { inOrder } = require('../../ground/in-order');
const { caller, here } = require('../../ground/place');
const { withCallback } = require('../fence');
const { Guest } = require('./guest');
const { Shared } = require('./shared');

/** @import { Fence } from '../fence.js' */
/** @import { Run } from '../run.js' */

const UNFINISHED =
  'the handler has returned, and still has a connection or a transaction of its own: await that work, and release the connection';

/** How long the queries of a handler that has failed may go on. */
const DRAIN_MS = 500;

/** The pool's listeners for errors would pile up on the message's connection. */
const NO_EVENTS = ['on', 'once', 'off', 'addListener', 'removeListener'];

/** @type {(run: InstanceType<typeof Run>, fence: InstanceType<typeof Fence> | undefined, work: () => Promise<void>) => Promise<void>} */
async function joined(run, fence, work) {
  if (!fence) throw run.fail('this version or wrapper of the client cannot join: give createInbox its Pool');
  const shared = new Shared(run, fence);
  const tx = new Guest(shared, { isTx: true });
  fence.route = (args) => tx.query(args);
  run.lend = () => {
    const guest = new Guest(shared, { isTx: false });
    shared.guests.set(guest, here());
    const client = Object.create(fence.view);
    for (const method of NO_EVENTS) client[method] = () => client;
    return Object.assign(client, {
      query: (/** @type {any[]} */ ...args) => withCallback(args, client, (rest) => guest.query(rest)),
      release: (/** @type {unknown} */ error) => void guest.release(error),
      end: () => guest.release(true),
    });
  };
  try {
    await work();
  } catch (error) {
    // If we refused a query that nobody awaits, its error would end the process.
    await within(DRAIN_MS, fence.queries.finish()).catch(() => {});
    throw error;
  } finally {
    fence.route = undefined;
  }
  if (shared.holder || shared.guests.size) run.fail(UNFINISHED, caller([...shared.guests.values()][0]));
}

/**
 * Joined invocations wait for each other. Code that collects the queries of several callers, as Prisma does, would put one message's
 * writes into the transaction of another.
 */
const oneAtATime = inOrder();

module.exports = { joined, oneAtATime };
