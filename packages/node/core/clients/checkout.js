'use strict';

// Sees a handler take a node-postgres connection from its client's pool. We watch that connection, or with `join` lend it the message's.

const { AsyncResource } = require('../ground/builtin').asyncHooks;
const { here } = require('../ground/place');
const { withCallback } = require('./fence');
const { context, guarded, runOn, unwatched } = require('./run');
const { sqlIn, writeIn } = require('./statement');
const { hasCodeBelow, wrap } = require('./wrap');

/** @import { Checkout } from './driver.js' */

/** Who has taken each connection. @type {WeakMap<object, { isOurs: boolean, origin?: Error }>} */
const holders = new WeakMap();
const guests = new WeakSet();

const WAITS = 'it waited for a second connection of the pool: use tx or the option join, or make the pool larger';
const KEPT = 'the handler uses a connection that was taken from the pool before it began, which cannot join: take it in the handler';
const FAILED = 'the message of this work has failed, so its queries are refused. Start background work in inbox.outside()';

/** @type {(pool: any) => Checkout} */
const ofPool = (pool) => ({
  owner: pool,
  take: 'connect',
  announce(guest) {
    const { release } = guest;
    guest.release = (/** @type {unknown} */ error) => {
      pool.emit('release', error, guest);
      release(error);
    };
    pool.emit('acquire', guest);
  },
});

/** Returns the owners. @type {(checkouts: Checkout[], joins: boolean) => unknown[]} */
function watchCheckouts(checkouts, joins) {
  const present = checkouts.filter(({ owner, take }) => typeof owner?.[take] === 'function');
  for (const checkout of present) {
    const { owner, take, giveBack = [] } = checkout;
    wrap(owner, take, (call, args) => {
      const callback = typeof args[0] === 'function' && args.shift();
      const taken = checkOut(checkout, args, () => (callback ? byCallback(call) : call(...args)));
      if (!callback) return taken;
      taken.then(
        (client) => callback(undefined, client, client.release),
        (error) => callback(error, undefined, () => {}),
      );
    });
    if (take === 'connect') wrap(owner, 'query', watchPoolQuery);
    for (const method of giveBack) wrap(owner, method, (call, args) => (guests.has(args[0]) ? args[0].end() : call(...args)));
    if (joins && hasCodeBelow(owner, take)) {
      throw new TypeError(`with join, a handler would skip your own version of the client's ${take}(): wrap that method after createInbox`);
    }
  }
  return present.map(({ owner }) => owner);
}

/** Here the stack still shows the caller, and a write need not wait for a connection to be refused. @type {Parameters<typeof wrap>[2]} */
function watchPoolQuery(send, args, pool) {
  if (runOn(pool)?.lend || typeof args.at(-1) === 'function') return send(...args);
  return guarded(
    pool,
    () => sqlIn(args),
    () => send(...args),
  );
}

/** @type {(connect: (callback: (error: unknown, client: unknown) => void) => void) => Promise<unknown>} */
const byCallback = (connect) => new Promise((resolve, reject) => connect((error, client) => (error ? reject(error) : resolve(client))));

/** @type {(checkout: Checkout, args: any[], take: () => Promise<any>) => Promise<any>} */
async function checkOut({ owner, announce }, args, take) {
  const run = runOn(owner);
  if (run?.lend && !run.hasEnded) {
    const guest = run.lend();
    guests.add(guest);
    await announce?.(guest, args);
    return guest;
  }
  const [holder, wait] = [{ isOurs: context.getStore() === null, origin: run && here() }, { cause: WAITS }];
  if (run?.lend && !(await run.committed)) throw new Error(FAILED);
  run?.waits.add(wait);
  // A new socket would keep the handler's context.
  const client = await Promise.resolve(unwatched(take)).finally(() => run?.waits.delete(wait));
  holders.set(client, holder);
  wrap(client, 'query', (send, given) => watchQuery(owner, client, send, given));
  return client;
}

/** @type {(owner: unknown, client: any, send: (...args: any[]) => any, args: any[]) => unknown} */
function watchQuery(owner, client, send, args) {
  const { isOurs, origin } = holders.get(client) ?? {};
  const run = isOurs ? undefined : runOn(owner);
  if (!run) return send(...args);
  if (run.lend && !run.hasEnded) return withCallback(args, client, () => Promise.reject(run.fail(KEPT)));
  const write = writeIn(sqlIn(args));
  if (write) return withCallback(args, client, (rest) => run.guard(write, () => send(...rest), { origin }));
  // A callback would otherwise lose the handler's context.
  return send(...args.map((it) => (typeof it === 'function' ? AsyncResource.bind(it) : it)));
}

module.exports = { ofPool, watchCheckouts };
