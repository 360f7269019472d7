'use strict';

// The rule for time, on Postgres and on Redis: in which order messages run, which may start, and for how long.
// crates/lambda-inbox/src/batch/turns.rs explains the rule, and tests/conformance/time has its test cases.

const { POSTPONED } = require('../outcome/verdict');
const { RESERVE_MS, isSuspect, receivesOf } = require('../record/messages');

/** @import { Message } from '../record/messages.js' */

/** No turn is shorter than the function's time divided by this. */
const TURNS_MAX = 100;

/** After so many receives a message of SQS is overdue, except at each multiple of it. */
const OVERDUE_AFTER = 5;

/** A batch of overdue messages has one worker for so many. */
const OVERDUE_PER_WORKER = 10;

/**
 * What an invocation has seen so far. Times are in milliseconds.
 * @typedef {object} Progress
 * @property {number} [longestSuccess]
 * @property {number} [unstarted] How many messages follow the one that has started last.
 * @property {boolean} [hasAnyStarted]
 * @property {boolean} [wasAnyStopped]
 * @property {boolean} [hasAnyCallStarted] Whether a handler has started a call with `once`.
 * @property {number} [longestCall] It includes the call's two queries, and failed calls count.
 */

/**
 * How long a message's handler may take. Undefined if it must not start. `waiting` counts the messages that wait for a worker in
 * other lanes.
 * @param {Progress & { time: number, elapsed: number, waiting: number, workers: number, receives: number, isPatient: boolean }} given
 * @returns {number | undefined}
 */
function turnOf({ time, elapsed, waiting, workers, receives, isPatient, longestSuccess, hasAnyStarted, wasAnyStopped }) {
  const whole = time - RESERVE_MS;
  const left = whole - elapsed;
  const least = Math.max(2 * (longestSuccess ?? 0), time / TURNS_MAX);
  const neededIfPatient = longestSuccess === undefined ? whole / 2 : least;
  const needed = isPatient ? neededIfPatient : time / TURNS_MAX;
  if (left <= 0 || (hasAnyStarted && left < needed)) return undefined;
  if (!waiting || (isPatient && longestSuccess === undefined)) return left;

  const ahead = Math.ceil(waiting / workers);
  let turn = Math.max(left / 2, left - waiting * Math.max(time / 10, RESERVE_MS));
  if (isPatient && !wasAnyStopped) turn = Math.max(whole / 2, left - ahead * least - time / 10);
  // Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
  if (wasAnyStopped && isSuspect(receives)) turn = Math.min(turn, left / (ahead + 1));
  turn = Math.max(turn, least);
  return left - turn < needed ? left : turn;
}

/**
 * Whether a handler may start a call with `once`. The call needs twice the duration of the longest one. Until one has been measured, it
 * needs as much time as was used before its handler started, because a later invocation could otherwise give it more than twice the time.
 * @type {(given: { time: number, elapsed: number, handlerStarted: number, longestCall?: number }) => boolean}
 */
function mayStartCall({ time, elapsed, handlerStarted, longestCall }) {
  const left = time - RESERVE_MS - elapsed;
  const needed = longestCall === undefined ? handlerStarted : 2 * longestCall;
  return left > 0 && left >= Math.max(needed, time / TURNS_MAX);
}

/**
 * Whether a batch starts only the messages that can probably finish. Other sources than SQS do from the third try on, because a third
 * stop can park a record.
 * @type {(engine: 'postgres' | 'redis', messages: Message[]) => boolean}
 */
function isPatient(engine, messages) {
  const receives = mostReceives(messages);
  return messages[0]?.item ? isSuspect(receives) : engine === 'redis' || isOverdue(receives);
}

/**
 * How many messages of a batch may run at once. A message never finishes beside one that blocks the thread or ends the process, so there
 * are fewer if most are overdue.
 * @type {(messages: Message[], concurrency: number) => number}
 */
function atOnce(messages, concurrency) {
  const overdue = messages.filter((message) => !message.item && isOverdue(receivesOf(message))).length;
  return 2 * overdue > messages.length ? Math.min(concurrency, Math.ceil(messages.length / OVERDUE_PER_WORKER)) : concurrency;
}

/** @param {number} receives */
const isOverdue = (receives) => receives > OVERDUE_AFTER && receives % OVERDUE_AFTER !== 0;

/**
 * The lanes of a batch, in the order in which they start. SQS may shuffle a batch. So some receives go by id and the next ones backwards,
 * which puts each lane ahead of a blocker once.
 * @type {(messages: Message[]) => Message[][]}
 */
function lanesOf(messages) {
  const lanes = split(messages).map((lane) => ({ lane, receives: mostReceives(lane), id: lane[lane.length - 1].record.messageId }));
  /** @param {number[]} counts */
  const at = (...counts) => lanes.filter(({ receives }) => counts.includes(receives));
  /** @type {(a: { id: string | number }, b: { id: string | number }) => number} */
  const byId = (a, b) => (a.id < b.id ? -1 : 1);
  const placed = [...at(2).reverse(), ...at(1), ...at(3).reverse(), ...at(6, 7).sort(byId), ...at(8, 9).sort(byId).reverse()];
  const isPlaced = new Set(placed);
  const drawn = lanes.filter((it) => !isPlaced.has(it)).map(({ lane }) => ({ lane, id: Math.random() }));
  return [...placed, ...drawn.sort(byId)].map(({ lane }) => lane);
}

/**
 * Whether `messagesToPostpone` can name a message of this batch, once we know which are done.
 * @type {(messages: Message[]) => boolean}
 */
function mayPostpone(messages) {
  return isSuspect(mostReceives(messages)) && messages.filter((message) => receivesOf(message) > 1).length > 1;
}

/**
 * The messages of a batch from SQS that must not start, because an invocation that dies acknowledges nothing. Even receives hold nobody,
 * because a program that fails its invocation for any open message would otherwise never run them.
 * @type {(messages: Message[]) => Message[]}
 */
function messagesToPostpone(messages) {
  /** @param {Message[]} lane */
  const finishedOf = (lane) => {
    const end = lane.findIndex(({ state }) => !state.isDone);
    return lane.slice(0, end < 0 ? undefined : end).filter(({ state }) => !state.isMismatch);
  };
  const highest = mostReceives(split(messages).flatMap(finishedOf));
  if (!isSuspect(highest) || highest % 2 === 0) return [];
  return messages.filter((it) => it.state.canRun && receivesOf(it) > 1);
}

/**
 * Marks the messages that `messagesToPostpone` names, and warns of them.
 * @type {(messages: Message[], log: import('../ground/log.js').Log) => void}
 */
function postpone(messages, log) {
  const postponed = messagesToPostpone(messages);
  for (const message of postponed) message.state.postpone();
  if (postponed.length) log('warn', `postponed ${postponed.length} redelivered message(s), ${POSTPONED}`);
}

/**
 * The messages of a lane run one after the other. A lane is a group on a FIFO queue or a stream, and otherwise one message.
 * @type {(messages: Message[]) => Message[][]}
 */
function split(messages) {
  /** @type {Map<unknown, Message[]>} */
  const lanes = new Map();
  for (const message of messages) {
    const name = message.group ?? message;
    if (!lanes.has(name)) lanes.set(name, []);
    lanes.get(name)?.push(message);
  }
  return [...lanes.values()];
}

/** @type {(messages: Message[]) => number} */
const mostReceives = (messages) => messages.reduce((most, message) => Math.max(most, receivesOf(message)), 1);

module.exports = { TURNS_MAX, atOnce, messagesToPostpone, postpone, isPatient, lanesOf, mayPostpone, mayStartCall, mostReceives, turnOf };
