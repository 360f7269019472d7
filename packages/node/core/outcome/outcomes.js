'use strict';

// The closed list of outcomes, in the words that Rust has for them. verdict.js says which one a message gets.

/** Each outcome, and the metric that counts it. */
const METRICS = {
  processed: 'processed',
  ignored: 'ignored',
  duplicate: 'duplicates',
  mismatch: 'mismatches',
  busy: 'busy',
  not_started: 'not_started',
  failed: 'failed',
  poison: 'poison',
  unknown: 'unknown',
};

/** @typedef {keyof typeof METRICS} Outcome */

/**
 * @typedef {object} Verdict
 * @property {Outcome} outcome
 * @property {string} [reason]
 * @property {boolean} [isBug] Whether somebody must fix the handler.
 * @property {string[]} [metrics] What counts it, in place of its outcome's metric.
 */

/** @typedef {{ message: import('../record/messages.js').Message, verdict: Verdict }} Judged */

/** @type {(judged: Judged) => string[]} */
function metricsOf({ message, verdict }) {
  const metrics = verdict.metrics ?? [METRICS[verdict.outcome]];
  return message.key?.isWeak ? [...metrics, 'weak_ids'] : metrics;
}

module.exports = { metricsOf };
