'use strict';

// The engine for bulk handlers, which process a set of messages in one transaction.

const { PostgresEngine } = require('../postgres/engine');
const { findDuplicatesInBulk } = require('./look-up');
const { Sets } = require('./sets');

/** @import { Message } from '../record/messages.js' */

class BulkEngine extends PostgresEngine {
  /**
   * @protected
   * @param {Message[]} messages
   * @param {boolean} areProbablyNew
   */
  lookUp(messages, areProbablyNew) {
    return findDuplicatesInBulk(this.invocation, messages, areProbablyNew);
  }

  /** @param {Message[]} messages */
  runHandlers(messages, streamHooks = {}) {
    return new Sets(this.invocation, messages, streamHooks).run();
  }
}

module.exports = { BulkEngine };
