'use strict';

// Checks the options that say how a record is read: its envelopes, its key, and the fields that do not count for its fingerprint.

const { byAttribute } = require('../key/key');

/** @import { MayDiffer } from '../key/fingerprint.js' */
/** @import { Strategy } from '../key/strategy.js' */
/** @import { Find } from '../key/key.js' */
/** @import { Envelope, ReadingOptions } from '../../types/reading.js' */

/**
 * @typedef {object} Reading
 * @property {Find} [find] The default key has none.
 * @property {string} [attribute] The attribute that is the key.
 * @property {Envelope[]} envelopes Outermost first.
 * @property {MayDiffer} [mayDiffer]
 * @property {boolean} ignoresS3TestEvents
 * @property {boolean} partitionOrder Whether the Kafka records without a key are a group for each partition.
 * @property {boolean} needsText Whether we refuse an event whose bodies a middleware has decoded.
 * @property {boolean} hashesAll Whether a large body also gets the usual fingerprint if its key is an id that AWS has given.
 */

const READING_OPTIONS = ['key', 'attribute', 'unwrap', 'mayDiffer', 'handlesS3TestEvents', 'partitionOrder'];

/**
 * Throws if an option is wrong. A function that decodes the bodies sets `needsText`.
 * @type {(options?: ReadingOptions & { mismatch?: string }, form?: { needsText?: boolean }) => Reading}
 */
function readingOf({ key, attribute, unwrap = [], mayDiffer = [], handlesS3TestEvents, partitionOrder = true, mismatch } = {}, { needsText = false } = {}) {
  if (key != null && attribute) throw new TypeError('set either key or attribute');
  if (!Array.isArray(unwrap) || !unwrap.every((name) => name === 'sns' || name === 'eventBridge')) {
    throw new TypeError("unwrap must list the envelopes, outermost first, such as ['sns'] or ['sns', 'eventBridge']");
  }
  if (!Array.isArray(mayDiffer)) throw new TypeError("mayDiffer must be a list of JSON pointers, such as ['/sentAt']");
  if (typeof (handlesS3TestEvents ?? false) !== 'boolean') throw new TypeError('handlesS3TestEvents must be true or false');
  if (typeof partitionOrder !== 'boolean') throw new TypeError('partitionOrder must be true or false');

  /** @type {Strategy} */
  const byName = attribute ? { attribute, find: (subject) => byAttribute(subject, attribute) } : {};
  const { envelope, ...strategy } = key == null ? byName : require('../key/strategy').strategyOf(key);
  const readsBodies = needsText || key != null || unwrap.length > 0;
  const ignoresS3TestEvents = !(handlesS3TestEvents ?? !readsBodies);
  return {
    ...strategy,
    envelopes: envelope && !unwrap.includes(envelope) ? [...unwrap, envelope] : [...unwrap],
    mayDiffer: mayDiffer.length ? require('../key/may-differ').mayDifferOf(mayDiffer) : undefined,
    ignoresS3TestEvents,
    partitionOrder,
    hashesAll: needsText,
    // Two messages can share the key in an attribute, and only their text shows a mismatch.
    needsText: readsBodies || ignoresS3TestEvents || mayDiffer.length > 0 || (Boolean(attribute) && mismatch === 'report'),
  };
}

module.exports = { READING_OPTIONS, readingOf };
