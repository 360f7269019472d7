'use strict';

// What we tell the table of parked records about a record that has not committed.

const { hasATrueTime } = require('../../source/item');
const { RESERVE_MS, isOpen, placeOf } = require('../../record/messages');
const { isPastClaim } = require('../../record/state');
const { hasState } = require('../../ground/errors');

/** @import { Item } from '../../source/item.js' */
/** @import { Outcome } from '../../outcome/outcomes.js' */
/** @import { Message, ParkingState } from '../../record/messages.js' */

/** Kinesis and DynamoDB may discard a record after 24 hours, and the template's mapping gives it up after 23. */
const AGE_MAX_MS = 20 * 3_600_000;

/** A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it. */
const TURNS_FAIR = 10;

/** The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late. */
const TURNS_FAIR_IF_DUE = 3;

/** A stored record that is stopped has failed only if it had this part of the handlers' time. */
const MOST = 0.8;

/** @type {(message: Message) => ParkingState} */
const parkingOf = (message) => (message.parking ??= {});

/**
 * Notes how much the stop of a handler says about its record. If it was hurried, it may be merely slow.
 * @type {(message: Message, turn: { limit: number, time: number, isHurried: boolean, wasDue: boolean }) => void}
 */
function weighStop(message, { limit, time, isHurried, wasDue }) {
  const parking = parkingOf(message);
  parking.hadLittleTime = isHurried || limit < (wasDue ? (time - RESERVE_MS) / TURNS_FAIR_IF_DUE : time / TURNS_FAIR);
  parking.wasCutShort = wasDue && limit < (time - RESERVE_MS) * MOST;
}

/**
 * Undefined if the record is not to blame.
 * @type {(message: Message, outcome: Outcome) => 'hopeless' | 'cut_short' | 'failed' | undefined}
 */
function blameOf(message, outcome) {
  if (outcome === 'poison' || outcome === 'mismatch') return 'hopeless';
  if (outcome === 'not_started' || !isAtFault(message)) return undefined;
  return message.parking?.wasCutShort ? 'cut_short' : 'failed';
}

/**
 * Lack of time, another delivery or an outage says nothing about the record.
 * @type {(message: Message) => boolean}
 */
function isAtFault({ state: { attempt }, parking }) {
  if (!attempt || attempt.stage === 'opening') return false;
  const { error, claimError, wasStopped } = attempt;
  if (wasStopped) return !parking?.hadLittleTime;
  // The handler has called claim twice, or outside of a transaction.
  if (error && claimError) return hasState(claimError, /^(25000|25P01)$/);
  // The database has worked for the claim, so the record may be why the connection was lost.
  if (isPastClaim(attempt)) return true;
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
    .filter((it) => isOpen(it) || placeOf(it) === 'stored')
    .filter(({ group }) => group === undefined || (!groups.has(group) && groups.add(group)))
    .filter((it) => it.parking?.row && !it.parking.isNoted && !it.parking.isBehind && isExpiring(it));
}

module.exports = { blameOf, expiring, isExpiring, isGivenUpSoon, parkingOf, weighStop };
