'use strict';

// What we tell the table of parked records about a record that has not committed.

const { hasATrueTime } = require('../../source/item');
const { isOpen } = require('../../record/messages');
const { hasState } = require('../../ground/errors');

/** @import { Item } from '../../source/item.js' */
/** @import { Message } from '../../record/messages.js' */

/** Kinesis and DynamoDB may discard a record after 24 hours, and the template's mapping gives it up after 23. */
const AGE_MAX_MS = 20 * 3_600_000;

/** @param {Message} message */
const isHopeless = ({ outcome }) => outcome === 'poison' || outcome === 'mismatch';

/**
 * Lack of time, another delivery or an outage says nothing about the record.
 * @type {(message: Message) => boolean}
 */
function isAtFault({ outcome, error, claimed, claimError, wasStopped, hadLittleTime }) {
  if (outcome === 'not_started') return false;
  // createInbox claims by itself, so the handler has not begun.
  if (claimed === undefined) return false;
  if (wasStopped) return !hadLittleTime;
  // The handler has called claim twice, or outside of a transaction.
  if (error && claimError) return hasState(claimError, /^(25000|25P01)$/);
  // The database has worked for the claim, so the record may be why the connection was lost.
  if (claimed === 'yes') return true;
  // No connection, too many of them, a shutdown, or a standby.
  return !hasState(error, /^(080..|53300|57P..|25006)$/);
}

/**
 * Whether its broker gives the whole batch up after a few deliveries. RabbitMQ's quorum queues count them in a header.
 * @type {(message: { item?: Item }) => boolean}
 */
function isGivenUpSoon({ item }) {
  return item?.source === 'activemq' || (item?.source === 'rabbitmq' && 'x-delivery-count' in item.headers);
}

/** Whether its source would soon discard it. A producer's time says nothing about that. @param {Message} message */
function isExpiring({ item }) {
  return isGivenUpSoon({ item }) || Boolean(item?.sentAt && hasATrueTime(item) && Date.now() - item.sentAt > AGE_MAX_MS);
}

/**
 * The records that are noted although they have not failed, because their source does not ask why. Only the first open record of a
 * group counts, so that no later one is stored before it.
 * @type {(messages: Message[]) => Message[]}
 */
function expiring(messages) {
  const groups = new Set();
  return messages
    .filter((it) => isOpen(it) || it.isStored)
    .filter(({ group }) => group === undefined || (!groups.has(group) && groups.add(group)))
    .filter((it) => it.row && !it.isNoted && !it.isBehind && isExpiring(it));
}

module.exports = { expiring, isAtFault, isExpiring, isGivenUpSoon, isHopeless };
