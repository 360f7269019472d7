'use strict';

// The engine for bulk handlers, which process a set of messages in one transaction. If a set
// fails, sets.js halves it until the failing messages are found.
//
// A message can represent a set (`members`, `claimSql`), so that both share one claim and commit.

const { PostgresEngine } = require('../postgres/engine');
const { findDuplicatesInBulk } = require('./look-up');
const { Sets } = require('./sets');

/** @import { Message } from '../record/messages.js' */

class BulkEngine extends PostgresEngine {
  /**
   * @protected
   * @param {Message[]} messages
   * @param {boolean} mayOmitLookUp
   */
  lookUp(messages, mayOmitLookUp) {
    return findDuplicatesInBulk(this.invocation, messages, mayOmitLookUp);
  }

  /** @param {Message[]} messages */
  runHandlers(messages, streamHooks = {}) {
    return new Sets(this.invocation, messages, streamHooks).run();
  }
}

module.exports = { BulkEngine };
