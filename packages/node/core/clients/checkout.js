'use strict';

// Sees a handler take a node-postgres connection from its client's pool. We watch that connection, or with `join` lend it the message's.

const { AsyncResource } = require('../ground/builtin').asyncHooks;
const { caller, here } = require('../ground/place');
const { withCallback } = require('./fence');
const { patchCheckout, patchPgClient, patchPgPool } = require('./patches');
const { context, guarded, runOn, unwatched } = require('./run');
const { sqlIn, writeIn } = require('./statement');
const { hasCodeBelow } = require('./wrap');

/** @import { Checkout } from './driver.js' */

/** Who has taken each connection. @type {WeakMap<object, { isOurs: boolean, origin?: Error }>} */
const holders = new WeakMap();
const guests = new WeakSet();

const WAITS = 'it waited for a second connection of the pool: use tx or the option join, or make the pool larger';
const KEPT =
  'the handler uses a connection that cannot join, because it was taken before it began or by a bound connect: call pool.connect() in the handler';
const FAILED =
  'a query was refused, because the handler that has started its work has failed. If a timer, queue or socket serves several messages, bind its callbacks with AsyncResource.bind';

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
    const { owner, take } = checkout;
    patchCheckout(checkout, {
      take: (call, args) => onTake(checkout, call, args),
      giveBack: (call, args) => (guests.has(args[0]) ? args[0].end() : call(...args)),
    });
    if (take === 'connect') watchPool(owner);
    if (joins && hasCodeBelow(owner, take)) {
      throw new TypeError(`with join, a handler would skip your own version of the client's ${take}(): wrap that method after createInbox`);
    }
  }
  return present.map(({ owner }) => owner);
}

/** @type {(checkout: Checkout, call: (...args: any[]) => any, args: any[]) => unknown} */
function onTake(checkout, call, args) {
  if (checkout.isPending) {
    /** @type {any} */
    let pending;
    return { promise: checkOut(checkout, () => (pending = call(...args)).promise), abort: () => pending?.abort() };
  }
  const [callback] = args;
  if (typeof callback !== 'function') return checkOut(checkout, () => call(...args));
  checkOut(checkout, () => byCallback(call)).then(
    (client) => callback(undefined, client, client.release),
    (error) => callback(error, undefined, () => {}),
  );
}

/** Code may have taken a connection, or bound `connect`, before we have wrapped that. @param {any} pool */
function watchPool(pool) {
  patchPgPool(pool, { query: watchPoolQuery, onClient: (client) => watchClient(pool, client), onRelease: forgetHolder });
}

/** @type {(error: unknown, client: object) => void} */
const forgetHolder = (_, client) => void holders.delete(client);

/** @type {(owner: unknown, client: unknown) => void} */
const watchClient = (owner, client) => patchPgClient(client, (send, args) => watchQuery(owner, client, send, args));

/** Here the stack still shows the caller, and a write need not wait for a connection to be refused. @type {import('./patches.js').Wrapper} */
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

/** @type {(checkout: Checkout, take: () => Promise<any>) => Promise<any>} */
async function checkOut({ owner, announce }, take) {
  const run = runOn(owner);
  if (run?.lend && !run.hasEnded) {
    const guest = run.lend();
    guests.add(guest);
    announce?.(guest);
    return guest;
  }
  const [holder, wait] = [{ isOurs: context.getStore() === null, origin: run && here() }, { cause: WAITS }];
  if (run?.lend && !(await run.committed)) {
    run.warn(FAILED, caller(holder.origin));
    throw new Error(FAILED);
  }
  run?.waits.add(wait);
  // A new socket would keep the handler's context.
  const client = await Promise.resolve(unwatched(take)).finally(() => run?.waits.delete(wait));
  holders.set(Object(client), holder);
  watchClient(owner, client);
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

module.exports = { forgetHolder, ofPool, watchCheckouts };
