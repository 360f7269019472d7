'use strict';

// Finds the line of the user's code from which we were called.

/** An ORM's frames come before the user's. */
const FRAMES = 60;

/** It is cheap until somebody reads its stack. */
function here() {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = FRAMES;
  const origin = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return origin;
}

/** Undefined in a bundle without a source map, in which all code has our file. @type {(origin?: Error) => string | undefined} */
function placeOf(origin) {
  // Below the inbox's own call of the handler, there is only the caller of the function.
  const [stack] = String(origin?.stack).split(/core.inbox.handler\.js/);
  const [own, ...places] = [...stack.matchAll(/^ +at (?:async )?(?:.*?\()?(.+:\d+):\d+\)?$/gm)].map(([, place]) => place);
  const ours = own?.replace(/(core.ground.place\.js)?:\d+$/, '');
  return places.find((it) => !it.startsWith(ours) && !/^node:|node_modules|\/var\/runtime\//.test(it));
}

/** `origin` is for a library whose callbacks hide its caller. @param {Error} [origin] */
const caller = (origin) => placeOf(here()) ?? placeOf(origin);

module.exports = { caller, here, placeOf };
