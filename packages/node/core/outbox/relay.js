'use strict';

// Sends rows of the outbox. A sender locks the rows, sends them, notes the result and commits. If it dies in between, its locks go
// with its connection, and the rows are sent again with the same ids.

const { deadline } = require('../ground/aws');
const { clock } = require('../ground/clock');
const { withoutStatement } = require('./publish');
const { send } = require('./send');
const { schema } = require('../ground/sql');

/** @import { First, Log, Published, Transaction } from './outbox.js' */
/** @import { Answer, Clients, Row } from './send.js' */

/** @typedef {{ clients: Clients, log: Log, transaction: Transaction }} Sender */

/** How many rows one transaction asks for. */
const ROWS_MAX = 100;

/** The time that we keep for noting what was sent. */
const NOTE_MS = 300;

/**
 * Sends these rows, and what must go before them. Returns those whose transaction is still open, because a later call can send them.
 * @type {(sender: Sender, published: Published[], ends?: number) => Promise<Published[]>}
 */
async function relay(sender, published, ends) {
  const until = deadline(ends, NOTE_MS);
  // A request that is cut off counts as failed, and its group pauses. So none begins in the last tenth of the time.
  const beginUntil = until - (until - clock.now()) / 10;
  const uncommitted = [];
  for (let start = 0; start < published.length; ) {
    if (clock.now() >= beginUntil) throw new Error('there was no time left to send them');
    const some = published.slice(start, start + ROWS_MAX);
    const wanted = { ids: some.map(({ rowId }) => rowId), transactions: [...new Set(some.map(({ transactionId }) => transactionId))] };
    let page = { hasMore: false, open: /** @type {string[]} */ ([]) };
    /** @param {First} run */
    const work = async (run) => {
      page = await sendRows(sender, run, wanted, beginUntil, until);
    };
    await sender.transaction(work, until + NOTE_MS - clock.now()).catch((error) => {
      throw withoutStatement('the outbox cannot be used', error, 'grant the role SELECT and UPDATE on the table outbox');
    });
    if (page.hasMore) continue;
    uncommitted.push(...some.filter(({ transactionId }) => page.open.includes(transactionId)));
    start += ROWS_MAX;
  }
  return uncommitted;
}

/**
 * Locks the rows with these ids, sends them and notes the result, in the transaction of `run`. `open` names those of `transactions`
 * that have not ended.
 * @param {Omit<Sender, 'transaction'>} sender
 * @param {First} run
 * @param {{ ids: string[], transactions: string[] }} wanted
 * @param {number} beginUntil
 * @param {number} until
 * @returns {Promise<{ answers: Answer[], hasMore: boolean, open: string[] }>}
 */
async function sendRows({ clients, log }, run, { ids, transactions }, beginUntil, until) {
  const left = Math.max(0, Math.round(until + NOTE_MS - clock.now()));
  // The first character keeps a client's plugin from parsing the JSON.
  const sql = `SELECT '=' || ${schema()}.lock_unsent('{${ids}}', '{${transactions}}', '${left} ms')`;
  const { groups, has_more: hasMore, open } = JSON.parse(String(await run(sql)).slice(1));
  const answers = await sendInOrder(clients, groups, beginUntil, until);
  await note(run, answers, log);
  const wasCutOff = clock.now() >= beginUntil && answers.length < groups.flat().length;
  return { answers, hasMore: hasMore || wasCutOff, open };
}

/**
 * Sends the first row of each group, then the second, and so on. SQS may take some entries of a request and refuse others, so two
 * of a group are never in one request. After a failure the rest of the group waits.
 * @type {(clients: Clients, groups: Row[][], beginUntil: number, until: number) => Promise<Answer[]>}
 */
async function sendInOrder(clients, groups, beginUntil, until) {
  const all = [];
  while (groups.length && clock.now() < beginUntil) {
    const answers = await send(clients, groups.map(([row]) => row), until);
    const sent = new Set(answers.filter(({ result }) => result === 'sent').map(({ row }) => row));
    groups = groups.filter((rows) => rows.length > 1 && sent.has(rows[0])).map((rows) => rows.slice(1));
    all.push(...answers);
  }
  return all;
}

/** @type {(run: First, answers: Answer[], log: Log) => Promise<void>} */
async function note(run, answers, log) {
  if (!answers.length) return;
  const ids = answers.map(({ row }) => row.id);
  const results = answers.map(({ result }) => result);
  const errors = answers.map(({ error }) => (error === undefined ? 'NULL' : `decode('${Buffer.from(error).toString('hex')}', 'hex')`));
  const parked = String(await run(`SELECT ${schema()}.note_sent('{${ids}}', '{${results}}', CAST(ARRAY[${errors}] AS bytea[]))`));
  for (const { row, result, error } of answers) {
    const fields = { id: row.id, destination: row.destination, error };
    if (parked.includes(row.id)) log('error', 'outbox message parked', fields);
    else if (result !== 'sent') log('warn', 'outbox message not sent', fields);
  }
}

module.exports = { relay, sendRows };
