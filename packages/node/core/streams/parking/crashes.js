'use strict';

// Finds a record that ends the process or blocks the thread. Nothing can be noted after that, so we note starts.
//
// A new process follows each one that has ended. So only a process's first batch of each shard gets a note, which is deleted when the
// batch ends. If we find such a note, the batch is watched: its records run one at a time, each with a note that is deleted when it ends.
// A note may also stay because of an outage, so a record's count grows only in such a first batch.

const { isGivenUpSoon, parkingOf } = require('./note');
const { isOpen, placeOf } = require('../../record/messages');
const { hindered } = require('../../record/state');

/** @import { Message } from '../../record/messages.js' */

/**
 * What this needs of the table of parked records.
 * @typedef {object} Table
 * @property {(message: Message, row: string, why: string, before: number) => Promise<boolean>} noteStart Returns whether it is now in the table.
 * @property {(rows: string[]) => Promise<boolean>} deleteUnlessParked Returns whether that has worked.
 */

const BATCH_BEGAN = "the record's batch started in a new process and has not ended";
const NEVER_ENDED =
  'the record has started alone and has not ended: it may hang, block the thread, or kill the process, for example by running out of ' +
  'memory';

/** After so many starts that have not ended, a record has failed. A broker that gives up soon leaves time for one less. */
const STARTS_MAX = 3;

/** If the source names no shard, so many of a process's first batches get a note. */
const FIRST_BATCHES = 10;

/** The consumers and shards of which this process has had a batch. @type {Set<string>} */
const seen = new Set();

/** Starts have a row of their own, so that they do not add up with the record's failures. @param {string} row */
const startRow = (row) => row.slice(0, -1) + (parseInt(row.slice(-1), 16) ^ 1).toString(16);

/** The starts of one batch. */
class CrashDetector {
  /** Whether the records must run one at a time, each between `begin` and `end`. */
  isWatched = false;
  #counts = false;
  /** The records whose notes we have yet to delete. @type {Set<Message>} */
  #noted = new Set();
  #table;

  /** @param {Table} table */
  constructor(table) {
    this.#table = table;
  }

  /** Call it before the first record starts. @type {(consumer: string, messages: Message[]) => Promise<void>} */
  async open(consumer, messages) {
    const first = messages.find((it) => it.parking?.row && it.state.canRun && isOpen(it) && !it.parking.isBehind);
    const row = first?.parking?.row;
    if (!first?.item || !row) return;
    const batch = seen.size < FIRST_BATCHES ? row : '';
    const shard = `${consumer} ${first.item.queue} ${/^(kinesis|kafka):/.test(first.item.source) ? first.item.id?.split(':')[0] : batch}`;
    this.#counts = !seen.has(shard);
    seen.add(shard);
    this.isWatched = messages.some(({ parking }) => parking?.starts && !parking.place);
    const deaths = messages.reduce((sum, { state, parking }) => sum + (state.isDone ? 0 : (parking?.starts ?? 0)), 0);
    if (this.isWatched && isGivenUpSoon(first) && deaths >= STARTS_MAX) {
      // No deliveries are left to find each record that kills, so the search goes on in the table.
      for (const message of messages) parkingOf(message).isBehind = Boolean(message.parking?.row) && isOpen(message);
    }
    if (this.isWatched || !this.#counts) return;
    this.#noted.add(first);
    await this.#table.noteStart(first, startRow(row), BATCH_BEGAN, 0);
  }

  /** In a watched batch: returns whether the record may run. If not, it is parked or stored. @param {Message} message */
  async begin(message) {
    const { row, starts = 0 } = parkingOf(message);
    if (!row) return true;
    this.#noted.add(message);
    if (starts && !this.#counts) return true;
    if (!(await this.#table.noteStart(message, startRow(row), NEVER_ENDED, starts))) return true;
    message.state.noteAttempt(hindered('aborted', NEVER_ENDED));
    return false;
  }

  /** Deletes the record's note, so that it is not blamed if the next one ends the process. @param {Message} message */
  async end(message) {
    const { row } = parkingOf(message);
    if (!row || !this.#noted.has(message) || placeOf(message)) return;
    if (await this.#table.deleteUnlessParked([startRow(row)])) this.#noted.delete(message);
  }

  /** Deletes the notes that are left. A record that is done or parked needs neither of its rows. @param {Message[]} messages */
  async close(messages) {
    const rows = messages.flatMap((message) => {
      const { row, starts } = parkingOf(message);
      if (!row) return [];
      if (starts && !isOpen(message)) return [row, startRow(row)];
      return this.#noted.has(message) ? [startRow(row)] : [];
    });
    if (rows.length) await this.#table.deleteUnlessParked(rows);
  }
}

module.exports = { STARTS_MAX, CrashDetector, startRow };
