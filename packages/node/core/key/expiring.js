'use strict';

// The name and the lifetime of a key on Redis and on DynamoDB. They are the same in Rust and Python.

const { secondsOf } = require('../ground/duration');

/** @import { Key } from './key.js' */

/**
 * The name of a message's key.
 * @type {(consumer: string, key: Key) => string}
 */
function nameOf(consumer, { source, id }) {
  return `lambda-inbox|${consumer}|${source.replace(/[%|]/g, encodeURIComponent)}|${id}`;
}

/**
 * How long a mark is kept: the retention, at most 100 years, and the 12 hours of the longest visibility timeout.
 * @type {(retention?: string) => number}
 */
function keptMs(retention = process.env.LAMBDA_INBOX_RETENTION?.trim() || '14d') {
  return 1000 * (secondsOf(retention, 'the retention (or LAMBDA_INBOX_RETENTION)') + 12 * 3600);
}

module.exports = { keptMs, nameOf };
