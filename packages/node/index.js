'use strict';

// A function uses one of the three forms, so each is loaded when it is called. index.d.ts describes them.
//
// The package is JavaScript with types in comments, so that it installs from git without a build. TypeScript would need a `prepare` script,
// which pnpm refuses by default and `--ignore-scripts` skips.

const { BulkError } = require('./core/bulk/error');
const { NotDone } = require('./core/ground/errors');
const { Permanent } = require('./core/source/item');
const { RetryAfter } = require('./core/pause/retry');

/** @type {typeof import('./index.js').createInbox} */
const createInbox = (consumer, db, options) => require('./core/inbox/create').createInbox(consumer, db, options);

/** @type {typeof import('./index.js').exactlyOnce} */
const exactlyOnce = (consumer, query, handler, options) => require('./core/inbox/exactly-once').exactlyOnce(consumer, query, handler, options);

/** @type {typeof import('./index.js').onceOnRedis} */
const onceOnRedis = (consumer, client, handler, options) => require('./core/redis/create').onceOnRedis(consumer, client, handler, options);

module.exports = { createInbox, exactlyOnce, onceOnRedis, BulkError, NotDone, Permanent, RetryAfter };
