'use strict';

// Wraps a method of the user's client. Many inboxes may share that client, and it still gets only one wrapper.

/** @type {WeakMap<object, Record<string, { wrapper: Function, wasOverridden: boolean }>>} */
const wrapped = new WeakMap();

/** @type {(owner: any, method: string, around: (call: (...args: any[]) => any, args: any[], self: any) => unknown) => void} */
function wrap(owner, method, around) {
  if (typeof owner?.[method] !== 'function') return;
  const [own, known] = [Object.hasOwn(owner, method) && owner[method], wrapped.get(owner)?.[method]];
  if (own && known) return;
  // A proxy keeps the properties of a test's spy. A tracer may change the prototype later.
  const wrapper = new Proxy(owner[method], {
    apply: (_, self, args) => around((own || Object.getPrototypeOf(owner)[method]).bind(self), args, self),
  });
  wrapped.set(owner, {
    ...wrapped.get(owner),
    [method]: { wrapper, wasOverridden: (own && method in Object.getPrototypeOf(owner)) || isInASubclass(owner, method) },
  });
  owner[method] = wrapper;
}

/** The first subclass does not count: pg's Pool is one, and a tracer patches that. @type {(owner: object, method: string) => boolean} */
function isInASubclass(owner, method) {
  const classes = [];
  for (let it = owner; method in it; it = Object.getPrototypeOf(it)) classes.push(it);
  return classes.slice(0, -2).some((it) => Object.hasOwn(it, method));
}

/** Whether code of the user's is between our wrapper and the library. @type {(owner: any, method: string) => boolean} */
const hasCodeBelow = (owner, method) => Boolean(wrapped.get(owner)?.[method].wasOverridden);

/** @type {(owner: any, method: string) => boolean} */
const isOverridden = (owner, method) => hasCodeBelow(owner, method) || owner[method] !== wrapped.get(owner)?.[method].wrapper;

module.exports = { hasCodeBelow, isOverridden, wrap };
