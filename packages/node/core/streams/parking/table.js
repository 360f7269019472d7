'use strict';

// Sources other than SQS take no single record back. So we note a record's failures in a table, and a function in SQL decides whether
// its batch comes again, or whether the record is stored or parked there. The rule is in migrations/06_parking.sql, for all languages.

const { blameOf, expiring, isExpiring, isGivenUpSoon, parkingOf, weighStop } = require('./note');
const { recordOf } = require('../../source/item');
const { uuid5 } = require('../../key/key');
const { isOpen, placeOf, readItem } = require('../../record/messages');
const { State } = require('../../record/state');
const { queryWithRetry } = require('../../postgres/look-up');
const { patience } = require('../../settings');
const { clock } = require('../../ground/clock');
const { reason, sqlstate, withFix } = require('../../ground/errors');
const { bytes, first, literal, schema } = require('../../ground/sql');
const { untraced } = require('../../ground/trace-context');
const { STARTS_MAX, startRow } = require('./crashes');
const { judge, whyBehind } = require('../../outcome/verdict');

/** @import { PostgresInvocation } from '../../batch/invocation.js' */
/** @import { Message } from '../../record/messages.js' */

/** @typedef {'failed' | 'cut_short' | 'hopeless' | 'not_run' | 'behind' | 'started'} Cause */

/** The namespace of the rows' ids. The Rust library has the same. */
const ROWS = '6c616d6264615d698e626f7800000002';

/** A large batch is stored in parts, so that the next delivery can go on if the time ends. */
const STORED_AT_ONCE = 500;

/** Lambda's longest timeouts: of an ordinary function, and on Managed Instances. */
const TIMEOUT_MAX_SECONDS = 1800;
const MANAGED_TIMEOUT_MAX_SECONDS = 5400;

/** If the clock is behind by no more than this, a function with the longest timeout still keeps its records. */
const CLOCK_TOLERANCE_SECONDS = 60;

/** How often we repeat a write after a serialization failure, which can occur if we cannot choose the isolation level. */
const CONFLICT_RETRIES_MAX = 3;

/** The statuses of a row that keeps its record. @type {Record<string, 'parked' | 'stored' | undefined>} */
const PLACES = { parked: 'parked', stored: 'stored', due: 'stored' };

const FIX =
  'this source needs the table inbox_parked; run the migrations (`npx --no-install lambda-inbox migrate`), and grant the role ' +
  'SELECT, INSERT, UPDATE and DELETE on it';

/** The table of parked records, for one invocation. */
class Parking {
  /** Whether the records that run now are from the table. */
  runsDue = false;
  /** The records that run now: those of the event, or the last that were taken. @type {Message[]} */
  #batch = [];
  /** Whether an earlier delivery had finished all records of the event. @type {boolean | undefined} */
  #isRepeat;

  /** @param {PostgresInvocation} invocation */
  constructor(invocation) {
    this.invocation = invocation;
    this.consumer = invocation.consumer;
    this.form = invocation.form;
    this.log = invocation.log;
    const { seconds, mayOvertake } = patience();
    this.patience = `${seconds}, ${mayOvertake}`;
  }

  /**
   * Finds out which records have failed before, and which are in the table or must wait behind one. Returns whether any are stored or due.
   * @param {Message[]} messages
   */
  async lookUp(messages) {
    this.#batch = messages;
    for (const message of messages) message.parking = { row: rowId(this.consumer, message) };
    const asked = messages.map(parkingOf).flatMap(({ row }) => (row ? [row, startRow(row)] : []));
    const sql =
      "SELECT concat('.', string_agg(concat(',', id, ' ', failures, ' ', is_parked), '')) " +
      `FROM ${schema()}.failed_before(${literal(this.consumer)}, '{${asked}}')`;
    const answer = String(await queryWithRetry(this.invocation, sql, FIX));
    if (!answer.startsWith('.')) throw new TypeError("the function `query` must return the query's result");
    const rows = new Map(answer.split(',').map((row) => [row.split(' ')[0], row.split(' ')]));
    for (const message of messages) {
      const parking = parkingOf(message);
      if (!parking.row) continue;
      const [row, started] = [rows.get(parking.row), rows.get(startRow(parking.row))];
      if (row) message.record.attributes.ApproximateReceiveCount = String(Number(row[1]) + 1);
      parking.hadRow = Boolean(row);
      parking.starts = Number(started?.[1] ?? 0);
      if (row?.[2] === 't' || started?.[2] === 't') parking.place = 'parked';
    }
    if (rows.has('')) await this.#holdGroups();
    return rows.has('');
  }

  async #holdGroups() {
    const grouped = this.#batch.filter((it) => it.group !== undefined && isOpen(it));
    if (!grouped.length) return;
    /** @param {Message} message */
    const callFor = ({ item, group }) => `${schema()}.is_group_waiting(${literal(this.consumer)}, ${bytes(item?.source)}, ${bytes(group)})`;
    const calls = [...new Set(grouped.map(callFor))];
    const answer = String(await queryWithRetry(this.invocation, `SELECT array_to_string(ARRAY[${calls}], '')`, FIX));
    const waiting = new Set(calls.filter((_, position) => answer[position] === 't'));
    for (const message of grouped) parkingOf(message).isBehind = waiting.has(callFor(message));
  }

  /** The next stored or due records of a source. @param {string} source */
  async takeDue(source) {
    const { ends, settings } = this.invocation;
    const hasNotedAny = this.#batch.some(({ parking }) => parking?.row && parking.isNoted);
    this.#isRepeat ??= this.#batch.length > 0 && this.#neighbours() !== 'processed' && !hasNotedAny;
    this.runsDue = true;
    const left = Math.ceil((ends - clock.now()) / 1000);
    // More time than any function has means that the clock is behind. If we died, the records would stay reserved for that long.
    const seconds = left > MANAGED_TIMEOUT_MAX_SECONDS + CLOCK_TOLERANCE_SECONDS ? TIMEOUT_MAX_SECONDS : left;
    const values = `${literal(this.consumer)}, ${seconds}, ${this.#isRepeat}, ${this.patience}`;
    const due = `${schema()}.take_from(${bytes(source)}, ${values})`;
    const rows = "string_agg(concat(id, ' ', encode(record, 'hex')), ',' ORDER BY ordinality)";
    const answer = await this.#change(
      `SELECT ${rows} FROM ${due} WITH ORDINALITY`,
      'could not read the parked records that are due for a retry',
    );
    this.#batch = (answer ? answer.split(',') : []).map((line, position) => {
      const [row, record] = line.split(' ');
      const parking = { row, hadRow: true };
      try {
        return { ...readItem(JSON.parse(Buffer.from(record, 'hex').toString()), position, settings.reading), parking };
      } catch {
        const item = { source: '', id: row, queue: '', arn: null, group: null, sentAt: null, data: null, headers: {} };
        const state = new State();
        state.noteDefect('its stored record cannot be read');
        const record = recordOf(item, position);
        return { record, raw: record, item, state, parking };
      }
    });
    return this.#batch;
  }

  /** @type {import('../../batch/lanes.js').Parking['noteStop']} */
  noteStop(message, limit, isHurried) {
    weighStop(message, { limit, time: this.invocation.time, isHurried, wasDue: this.runsDue });
  }

  /**
   * Notes that these records have failed, if each has run and failed. If it cannot be noted, they stay with their source.
   * @param {Message[]} messages
   */
  async noteFailures(messages) {
    const causes = messages.map((it) => blameOf(it, this.#outcomeOf(it)));
    if (!causes.every((it) => it !== undefined)) return;
    await this.#note(messages, (it, position) => [causes[position], why(it, 'the handler returned, but no claim has committed')]);
  }

  /**
   * Counts a try for which the record is not to blame.
   * @type {(message: Message, text: string) => Promise<void>}
   */
  async noteTry(message, text) {
    await this.#note([message], () => ['not_run', why(message, text)]);
  }

  /** @type {import('./crashes.js').Table['noteStart']} */
  async noteStart(message, row, text, before) {
    const cause = before < STARTS_MAX - Number(isGivenUpSoon(message)) ? 'started' : 'failed';
    await this.form.rollBack?.();
    const status = await this.#change(
      `SELECT ${this.#call(message, row, cause, text, this.#neighbours())}`,
      'the start of an attempt could not be noted in the parking table',
    );
    if (status && status !== 'failing') setStatus(message, status);
    return Boolean(placeOf(message));
  }

  /** @type {import('./crashes.js').Table['deleteUnlessParked']} */
  async deleteUnlessParked(rows) {
    // The lock keeps another delivery from parking a row between our look and our DELETE.
    const failing = `SELECT id FROM ${schema()}.inbox_parked WHERE id = ANY ('{${rows}}') AND status = 'failing' FOR UPDATE`;
    await this.form.rollBack?.();
    const sql = `SELECT 1 FROM ${schema()}.release_records(ARRAY(${failing}), '{}')`;
    return Boolean(await this.#change(sql, 'could not update the parking table, so `inboxctl parked` may list an attempt that has ended'));
  }

  /** After a batch: deletes the rows of records that have committed after all, and gives back or notes those that did not run. */
  async close() {
    const messages = this.#batch;
    const committed = messages.filter(({ state, parking }) => state.isDone && (parking?.hadRow || parking?.isNoted));
    const notRun = messages.filter(({ state, parking }) => this.runsDue && !state.isDone && !parking?.isNoted);
    if (committed.length || notRun.length) {
      const sql = `SELECT 1 FROM ${schema()}.release_records(${ids(committed)}, ${ids(notRun)})`;
      await this.#change(sql, 'could not update the parking table, so `inboxctl parked` may list records that have committed');
    }
    if (this.runsDue) return;
    await this.#note(expiring(messages), (it) => ['not_run', why(it, 'too little time was left to start it')]);
    await this.#storeBehind();
    // A record without a row's id gets a new row each time. So it is noted only if the batch then does not come again.
    const open = messages.filter(isOpen);
    if (open.every(({ parking }) => !parking?.row)) await this.noteFailures(open);
    const count = messages.filter((it) => placeOf(it) === 'stored').length;
    if (count) this.log('warn', 'records are stored and will be retried automatically: see `inboxctl parked`', { count });
  }

  /** Stores the records whose group waits in the table. */
  async #storeBehind() {
    const waiting = new Set(
      this.#batch.filter((it) => it.parking?.isBehind || placeOf(it) === 'stored').flatMap(({ group }) => group ?? []),
    );
    const left = this.#batch.filter((it) => !it.state.isDone && !placeOf(it));
    const behind = left.filter(({ parking, group }) => parking?.isBehind || (group !== undefined && waiting.has(group)));
    for (const message of behind) parkingOf(message).isBehind = true;
    for (let at = 0; at < behind.length && (!at || placeOf(behind[at - 1])); at += STORED_AT_ONCE) {
      await this.#note(behind.slice(at, at + STORED_AT_ONCE), (it) => ['behind', whyBehind(it)]);
    }
  }

  /** @type {(messages: Message[], explain: (message: Message, position: number) => [Cause, string]) => Promise<void>} */
  async #note(messages, explain) {
    if (!messages.length) return;
    const neighbours = this.#neighbours();
    const calls = messages.map((it, position) => this.#call(it, it.parking?.row, ...explain(it, position), neighbours));
    // A handler may have left its transaction open.
    await this.form.rollBack?.();
    const answer = await this.#change(
      `SELECT array_to_string(ARRAY[${calls}], ',')`,
      'a failure could not be noted in the parking table, so the record is not parked yet',
    );
    if (answer) answer.split(',').forEach((status, position) => setStatus(messages[position], status));
  }

  /** @type {(message: Message, row: string | undefined, cause: Cause, text: string, neighbours?: string) => string} */
  #call(message, row, cause, text, neighbours) {
    const { item, key, group, state } = message;
    /** @param {(string | undefined)[]} words */
    const literals = (...words) => words.map((it) => (it ? literal(it) : 'NULL'));
    const texts = [item?.source, item?.id, key?.id, group, text, JSON.stringify(item)].map(bytes);
    const values = [...literals(this.consumer, row), ...texts, ...literals(cause, sqlstate(state.error), neighbours), isExpiring(message)];
    return `${schema()}.note_record(${values.join(', ')}, ${this.patience})`;
  }

  /** What has committed of the batch. */
  #neighbours() {
    return ['processed', 'duplicate'].find((outcome) => this.#batch.some((it) => it.state.isDone && this.#outcomeOf(it) === outcome));
  }

  /** @param {Message} message */
  #outcomeOf(message) {
    return judge(message, this.form.judgeAttempt).outcome;
  }

  /**
   * Runs a statement that writes, and returns its value. Warns and returns an empty text unless it has committed: if `query` ran it in
   * an open transaction, the source would forget a record that is stored nowhere.
   * @param {string} sql
   * @param {string} warning
   * @returns {Promise<string>}
   */
  async #change(sql, warning, retriesLeft = CONFLICT_RETRIES_MAX) {
    try {
      const answer = await untraced(() => this.form.write(`SELECT concat(pg_current_xact_id(), '/', (${sql}))`));
      const [transaction, value] = String(first(answer)).split('/');
      if (first(await this.form.query(`SELECT pg_xact_status(${literal(transaction)})`)) === 'committed') return value;
      throw new Error('`query` must run outside of any transaction');
    } catch (error) {
      await this.form.rollBack?.();
      if (sqlstate(error) === '40001' && retriesLeft) return this.#change(sql, warning, retriesLeft - 1);
      // Knex quotes the statement, which has the record with its body.
      this.log('warn', warning, { reason: reason(withFix(error, FIX), 0).replace(sql, '...') });
      return '';
    }
  }
}

/**
 * The id of a record's row. Only RabbitMQ's ids are the producer's, who may use one twice or none; the inbox's key counts there. The
 * data counts too, unless AWS writes it and may add a field.
 * @type {(consumer: string, message: Message) => string | undefined}
 */
function rowId(consumer, { item, key }) {
  // A key from the content tells records apart that have one id.
  const isOfItsSource = key?.source === item?.source && /^(kinesis|kafka):/.test(key?.source ?? '');
  const id = isOfItsSource || item?.source === 'rabbitmq' ? key?.id : item?.id;
  if (!item || !id) return undefined;
  const data = item.source.startsWith('dynamodb:') ? '' : (item.data ?? '');
  return uuid5(ROWS, [`${consumer}\n${item.source}\n${id}\n${data}`]);
}

/** @type {(message: Message, status: string) => void} */
function setStatus(message, status) {
  const parking = parkingOf(message);
  parking.isNoted = true;
  parking.place = PLACES[status];
}

/** @type {(message: Message, withoutError: string) => string} */
const why = ({ state: { error } }, withoutError) => (error ? reason(error, 0) : withoutError);

/** @type {(messages: Message[]) => string} */
function ids(messages) {
  return `'{${messages.map(parkingOf).flatMap(({ row }) => row ?? [])}}'`;
}

module.exports = { Parking, rowId };
