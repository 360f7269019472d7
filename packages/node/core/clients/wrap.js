'use strict';

// Wraps a method of the user's client. Many inboxes may share that client, and it still gets only one wrapper.

/** @type {WeakMap<object, Record<string, { wrapper: Function, wasOverridden: boolean }>>} */
const wrapped = new WeakMap();

/** @type {(owner: any, method: string, around: (call: (...args: any[]) => any, args: any[], self: any) => unknown) => void} */
function wrap(owner, method, around) {
  if (typeof owner?.[method] !== 'function' || wrapped.get(owner)?.[method]) return;
  const own = Object.hasOwn(owner, method) && owner[method];
  /** @type {(this: unknown, ...args: unknown[]) => unknown} */
  const wrapper = function (...args) {
    // A tracer may change the prototype later.
    return around((own || Object.getPrototypeOf(owner)[method]).bind(this), args, this);
  };
  wrapped.set(owner, { ...wrapped.get(owner), [method]: { wrapper, wasOverridden: definitions(owner, method) > 1 } });
  owner[method] = wrapper;
}

/** @type {(owner: object | null, method: string) => number} */
const definitions = (owner, method) =>
  owner ? Number(Object.hasOwn(owner, method)) + definitions(Object.getPrototypeOf(owner), method) : 0;

/** Whether code of the user's is between our wrapper and the library. @type {(owner: any, method: string) => boolean} */
const hasCodeBelow = (owner, method) => Boolean(wrapped.get(owner)?.[method].wasOverridden);

/** @type {(owner: any, method: string) => boolean} */
const isOverridden = (owner, method) => hasCodeBelow(owner, method) || owner[method] !== wrapped.get(owner)?.[method].wrapper;

module.exports = { hasCodeBelow, isOverridden, wrap };
