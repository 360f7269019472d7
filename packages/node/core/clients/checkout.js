'use strict';

// Intercepts a handler's checkout of a node-postgres connection from its client's pool. Without `join`, we watch that connection for
// writes. With `join`, the handler gets a proxy for the message's connection instead.

const { AsyncResource } = require('../ground/builtin').asyncHooks;
const { caller, here } = require('../ground/place');
const { sessionOf, withCallback } = require('./fence');
const { patchCheckout, patchPgClient, patchPgPool } = require('./patches');
const { context, guarded, openJoinedRun, runOn, unwatched } = require('./run');
const { sqlIn, withoutQuotedText, writeIn } = require('./statement');
const { hasCodeBelow } = require('./wrap');

/** @import { Checkout } from './driver.js' */

/** @typedef {InstanceType<typeof import('./run.js').Run>} HandlerRun */

/**
 * Who has taken a connection.
 * @typedef {object} Holder
 * @property {HandlerRun | null | undefined} context Null in our own work and in `inbox.outside`.
 * @property {HandlerRun} [openRun] The joined handler that was running at that time.
 * @property {Error} [origin]
 * @property {(send: (...args: any[]) => any, args: any[]) => Promise<unknown>} [sendReadOnly] Set for the work of a failed message.
 */

/** @type {WeakMap<object, Holder>} */
const holders = new WeakMap();

/** The connection proxies that joined handlers have received. */
const proxies = new WeakSet();

const LOCKING_READ = /\bfor\s+(no\s+key\s+|key\s+)?(update|share)\b|advisory_xact_lock/i;

const WAITS = 'it waited for a second connection from the pool: use tx, enable join, or increase the pool size';
const KEPT =
  'the handler used a connection that was acquired before it began or through a bound connect(), and so cannot join: call pool.connect() in the handler';
const NO_CONTEXT =
  "has no asynchronous context, so it did not join the message's transaction. If the handler sent it, it can happen twice. The native " +
  'engine of Prisma 5 and 6 causes this: use Prisma 7, or 6.16 or later with engineType = "client", and pass the PrismaClient to ' +
  "createInbox. Bind the handler's other callbacks with AsyncResource.bind, and start background work in inbox.outside()";

/** @type {(pool: any) => Checkout} */
const ofPool = (pool) => ({
  owner: pool,
  take: 'connect',
  announce(proxy) {
    const { release } = proxy;
    proxy.release = (/** @type {unknown} */ error) => {
      pool.emit('release', error, proxy);
      release(error || pool.options?.maxUses === 1);
    };
    pool.emit('acquire', proxy);
  },
});

/** Patches each pool's checkout method, and returns the pools. @type {(checkouts: Checkout[], joins: boolean) => unknown[]} */
function watchCheckouts(checkouts, joins) {
  const present = checkouts.filter(({ owner, take }) => typeof owner?.[take] === 'function');
  for (const checkout of present) {
    const { owner, take } = checkout;
    patchCheckout(checkout, {
      take: (call, args) => onTake(checkout, call, args),
      giveBack: (method) => (call, args) => onGiveBack(method === 'destroy', call, args),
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

/** @type {(closes: boolean, call: (...args: any[]) => any, args: any[]) => unknown} */
function onGiveBack(closes, call, [client, ...rest]) {
  if (proxies.has(client)) return client.release(closes);
  holders.delete(client);
  return call(client, ...rest);
}

/** Code may have taken a connection, or bound `connect`, before we have wrapped that. @param {any} pool */
function watchPool(pool) {
  patchPgPool(pool, { query: watchPoolQuery, onClient: (client) => watchClient(pool, client), onRelease: forgetHolder });
}

/** @type {(error: unknown, client: object) => void} */
const forgetHolder = (_, client) => void holders.delete(client);

/** @type {(owner: unknown, client: unknown) => void} */
const watchClient = (owner, client) => patchPgClient(client, (send, args) => watchQuery(owner, client, send, args));

/**
 * Checks `pool.query` before the checkout, because the stack trace still shows the caller here, and a write can be refused without
 * waiting for a connection.
 * @type {import('./patches.js').Wrapper}
 */
function watchPoolQuery(send, args, pool) {
  if (runOn(pool)?.joined || typeof args.at(-1) === 'function') return send(...args);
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
  const proxy = run?.joined?.lend();
  if (proxy) {
    proxies.add(proxy);
    announce?.(proxy);
    return proxy;
  }
  /** @type {Holder} */
  const holder = { context: context.getStore(), origin: run && here(), openRun: openJoinedRun() };
  const joined = run?.joined;
  if (run && joined && !(await joined.endTransaction()))
    holder.sendReadOnly = require('./join/read-only').readOnlySender(run, holder.origin);
  const wait = { cause: WAITS };
  run?.waits.add(wait);
  // Connect outside of the handler's context, because a new socket would keep that context.
  const taking = Promise.resolve(unwatched(take)).finally(() => run?.waits.delete(wait));
  const client = await (joined?.pendingWork.track(taking) ?? taking);
  holders.set(Object(client), holder);
  joined?.pendingWork.add('query', () => holders.get(client) === holder);
  watchClient(owner, client);
  return client;
}

/** @type {(owner: unknown, client: any, send: (...args: any[]) => any, args: any[]) => unknown} */
function watchQuery(owner, client, send, args) {
  const holder = holders.get(client);
  const sendReadOnly = holder?.sendReadOnly;
  if (sendReadOnly) return withCallback(args, client, (rest) => sendReadOnly(send, rest));
  if (holder?.context === null) return send(...args);
  const run = runOn(owner);
  if (!run) {
    if (holder && !holder.context && context.getStore() === undefined) warnOfMissingContext(owner, args);
    return send(...args);
  }
  const { joined } = run;
  if (joined && !run.hasEnded) {
    if (!joined.hasFailed) return withCallback(args, client, () => Promise.reject(run.fail(KEPT)));
    return withCallback(args, client, (rest) => joined.pendingWork.track(joined.endTransaction().then(() => client.query(...rest))));
  }
  // A transaction that began before the open message must not wait: it is not that message's work, and may hold a lock that it needs.
  const mayWait = !joined || !holder?.context || holder.openRun === openJoinedRun() || sessionOf(client).isIdle;
  const write = writeIn(sqlIn(args));
  if (write) {
    // A message can fail while its job is still waiting for this connection, so that message is checked even if it has ended.
    const openRun = joined && holder?.context === run ? holder.openRun : undefined;
    return withCallback(args, client, (rest) => run.guard(write, () => send(...rest), { origin: holder?.origin, mayWait, openRun }));
  }
  // Delay a locking read too. Otherwise its lock would be held while the write that follows waits for the open message.
  if (joined && mayWait && openJoinedRun() && LOCKING_READ.test(withoutQuotedText(sqlIn(args)))) {
    return withCallback(args, client, (rest) => run.outlastsOpenMessage(caller(holder?.origin)).then(() => send(...rest)));
  }
  // A callback would otherwise lose the handler's context.
  return send(...args.map((argument) => (typeof argument === 'function' ? AsyncResource.bind(argument) : argument)));
}

/** We cannot tell whether such a write is the handler's or another caller's, so it is not refused. @type {(pool: unknown, args: any[]) => void} */
function warnOfMissingContext(pool, args) {
  const open = openJoinedRun();
  const write = open?.rules.hasBarePool && open.rules.watched.includes(pool) && writeIn(sqlIn(args));
  if (write) open.warn(`a write (${write}) ${NO_CONTEXT}`);
}

module.exports = { forgetHolder, ofPool, watchCheckouts };
