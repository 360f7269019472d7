'use strict';

// How long keys are kept. The values are read when the app is complete, because it may still change its queue or stream.

const { defaults } = require('./alarms-and-rights.json');
const { DAY, QUEUE_RETENTION_MAX, queueRetention } = require('./source');

/** @typedef {{ keys(): number, source(): number }} Retention Both are in seconds. */

/** @type {(source: import('./source.js').Source, props: import('./source.js').Props) => Retention} */
function retentionOf({ kind, queue, lifetime }, props) {
  const keys = secondsOf('retention', props.retention);
  const declared = secondsOf('sourceRetention', props.sourceRetention);
  const source = () => declared ?? lifetime().most;
  // A FIFO message's age resets in the dead-letter queue, and after a redrive the message can wait in its queue again.
  const afterRedrive = () => (kind === 'fifo' ? (queueRetention(queue) ?? QUEUE_RETENTION_MAX) : 0);
  return { source, keys: () => keys ?? Math.max(parseInt(defaults.keyRetention) * DAY, source() + afterRedrive()) };
}

/** @type {(name: string, duration?: import('aws-cdk-lib').Duration) => number | undefined} */
function secondsOf(name, duration) {
  if (duration === undefined) return undefined;
  if (duration.isUnresolved?.() === false && duration.toMilliseconds() > 0) return Math.ceil(duration.toMilliseconds() / 1000);
  throw new TypeError(`${name} must be a positive Duration that is known at synth time, such as Duration.days(28)`);
}

/**
 * A duration as the functions' variables take it.
 * @type {(seconds: number) => string}
 */
function show(seconds) {
  if (seconds % DAY === 0) return `${seconds / DAY}d`;
  return seconds % 3600 === 0 ? `${seconds / 3600}h` : `${seconds}s`;
}

module.exports = { retentionOf, show };
