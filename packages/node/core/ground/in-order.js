'use strict';

/** @typedef {<T>(work: () => Promise<T>) => Promise<T>} InOrder */

/**
 * Makes a function whose calls run one after the other. Only the caller waits for `work`: with a second listener, the stack of its
 * error would lack the caller.
 * @type {() => InOrder}
 */
function inOrder() {
  let last = Promise.resolve();
  return async (work) => {
    const earlier = last;
    let end = () => {};
    last = new Promise((resolve) => (end = resolve));
    await earlier;
    return await work().finally(end);
  };
}

module.exports = { inOrder };
