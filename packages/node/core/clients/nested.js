'use strict';

// Sees the nested transactions of a `tx`: it notes the isolation level of each, and lets them take turns.

/** @typedef {{ note: import('./isolation.js').Note, queries: InstanceType<typeof import('./queries.js').Queries> }} Nesting */
/** @typedef {(tx: any, nesting: Nesting) => any} WatchNested Returns the `tx` for the handler. */

/**
 * For a client whose method takes the nested work as a function. It also watches the `tx` of that work.
 * @type {(method: string, levelIn: (args: any[]) => unknown, ownerOf?: (tx: any) => any) => WatchNested}
 */
const watching = (method, levelIn, ownerOf = (tx) => tx) =>
  function watch(tx, nesting) {
    const owner = ownerOf(tx);
    const original = owner?.[method];
    /** @type {(work: Function) => (this: unknown, inner: unknown) => unknown} */
    const nested = (work) =>
      function (inner) {
        return work.call(this, inner === tx ? tx : watch(inner, nesting));
      };
    /** @type {(this: unknown, ...args: any[]) => unknown} */
    const noting = function (...args) {
      nesting.note(levelIn(args));
      const work = args.find((it) => typeof it === 'function');
      if (!work) return original.apply(this, args);
      return nesting.queries.nest(() => original.call(this, ...args.map((it) => (it === work ? nested(work) : it))));
    };
    if (original) Reflect.set(owner, method, noting);
    return tx;
  };

/** @type {(one: WatchNested, other: WatchNested) => WatchNested} */
const both = (one, other) => (tx, nesting) => other(one(tx, nesting), nesting);

module.exports = { both, watching };
