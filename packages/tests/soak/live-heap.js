'use strict';

// Runs the torture's consumer, and logs the size of its live objects. V8's spare heap can hide a leak of several megabytes from /proc.

const { handler } = require('../../../tests/torture/consumer');

let invocations = 0;

exports.handler = (event, context) => {
  if (++invocations % 100 === 0) {
    globalThis.gc();
    const { heapUsed, external } = process.memoryUsage();
    console.log(`live heap: ${Math.round((heapUsed + external) / 1024)} KB`);
  }
  return handler(event, context);
};
