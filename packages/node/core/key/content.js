'use strict';

// An id for records whose source may repeat an id, or give none.

const { createHash } = require('../ground/builtin').crypto;
const { byCodePoints } = require('./fingerprint');
const { refuseRounded } = require('./key');

/** @import { Found, Subject } from './key.js' */

/** RabbitMQ changes headers whose names begin like this between two deliveries. */
const OF_THE_BROKER = /^x-(delivery-count|acquired-count|death|first-death-|last-death-)/;

/**
 * A hash of what is the same in each delivery. Undefined if the source never repeats an id.
 * @type {(subject: Subject) => Found | undefined}
 */
function byContent({ item }) {
  if (!item || !/^(kinesis:|kafka:|rabbitmq$)/.test(item.source)) return undefined;
  const { source, id, group, headers, attributes, rounded } = item;
  // The number behind the slash depends on where the batch begins.
  const ids = source.startsWith('kinesis:') ? [id?.split('/')[0], group, attributes?.EqualPartsBefore] : [id];
  if (attributes?.KafkaKey !== undefined) ids.push(attributes.KafkaKey);
  const names = id ? [] : Object.keys(headers).filter((name) => !OF_THE_BROKER.test(name)).sort(byCodePoints);
  for (const name of names) if (rounded?.includes(name)) refuseRounded(name);
  const parts = [item.queue, item.data, ...ids, ...names.flatMap((name) => [name, headers[name]])].map((it) => it ?? '');
  const hash = createHash('sha256');
  for (const part of parts) hash.update(`${Buffer.byteLength(part)}:`).update(part);
  return { source, id: hash.digest('hex') };
}

module.exports = { byContent };
