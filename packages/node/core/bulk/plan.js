'use strict';

// Which messages share a transaction. tests/conformance/sets has the cases.

const { isSuspect, receivesOf } = require('../record/messages');
const { lanesOf, mostReceives } = require('../batch/turns');

/** @import { Message } from '../record/messages.js' */

/** Sets get this many times smaller with each receive. */
const SMALLER = 4;

/**
 * Its key and its group. Messages that share one of them run one after the other.
 * @type {(message: Message) => string[]}
 */
function tiesOf({ key, group }) {
  const ties = key ? [`${key.source}\0${key.id}`] : [];
  return group === undefined ? ties : [...ties, `\0${group}`];
}

/**
 * A message is in a later wave than all before it that share a tie. So no handler has to keep an order within a set.
 * @type {(messages: Message[]) => Message[][]}
 */
function wavesOf(messages) {
  /** @type {Message[][]} */
  const waves = [];
  /** @type {Map<string, number>} */
  const firstFree = new Map();
  for (const message of messages) {
    const ties = tiesOf(message);
    const wave = Math.max(0, ...ties.map((tie) => firstFree.get(tie) ?? 0));
    for (const tie of ties) firstFree.set(tie, wave + 1);
    (waves[wave] ??= []).push(message);
  }
  return waves;
}

/**
 * New messages are one set. Those that were received before run apart from them, because one of them may never end.
 * @type {(wave: Message[]) => Message[][]}
 */
function setsOf(wave) {
  // Other sources than SQS count no receives, so the records of a wave share the highest count that we know.
  const counts = wave[0]?.item ? Array(wave.length).fill(mostReceives(wave)) : wave.map(receivesOf);
  const places = new Map(wave.map((message, place) => [message, place]));
  /** @type {(a: Message, b: Message) => number} */
  const byArrival = (a, b) => Number(places.get(a)) - Number(places.get(b));
  const sets = [];
  for (const receives of [...new Set(counts)].sort((a, b) => a - b)) {
    const alike = wave.filter((_, place) => counts[place] === receives);
    const size = Math.ceil(wave.length / SMALLER ** (receives - 1)) || 1;
    // Suspects change their order. Otherwise the same messages would be with one that never ends each time.
    const ordered = isSuspect(receives) ? lanesOf(alike).flat() : alike;
    for (let at = 0; at < ordered.length; at += size) sets.push(ordered.slice(at, at + size).sort(byArrival));
  }
  return sets;
}

module.exports = { setsOf, tiesOf, wavesOf };
