'use strict';

const { exactlyOnce } = require('./exactly-once');
const { createInbox } = require('./inbox');
const { Permanent } = require('./item');
const { RetryAfter } = require('./pause');
const { onceOnRedis } = require('./redis');

module.exports = { createInbox, exactlyOnce, onceOnRedis, Permanent, RetryAfter };
