'use strict';

// Sends what the consumers have left in the outbox, for the destinations that this function may send to.

const { ENTRIES_MAX, clientOf } = require('../core/ground/aws');
const { jsonLog } = require('../core/ground/log');
const { sendRows } = require('../core/outbox/relay');
const { first } = require('../core/ground/sql');
const { ask } = require('./ask');

/** @import { Address } from '../core/ground/address.js' */
/** @import { Answer } from '../core/outbox/send.js' */
/** @import { Run } from './connection.js' */
/** @import { OutboxAnswer } from './index.js' */

/** The time that we keep for noting what was sent and for the figures, at most. */
const RESERVE_MAX_MS = 3000;

/** How long one destination may keep the others waiting. */
const TURN_MAX_MS = 10_000;

/** @type {(run: Run, destinations: Address[], until: number) => Promise<OutboxAnswer>} */
async function sendUnsent(run, destinations, until) {
  const sendUntil = until - Math.min((until - Date.now()) / 4, RESERVE_MAX_MS);
  // A request that is cut off counts as failed, and its group pauses. So no turn begins in the last tenth of the time.
  const beginUntil = sendUntil - (sendUntil - Date.now()) / 10;
  const turns = destinations.map((address) => ({ address, pages: [{ after: /** @type {string | null} */ (null), isRevisit: false }] }));
  let sent = 0;
  for (let turn; Date.now() < beginUntil && (turn = turns.shift()); ) {
    const { address, pages } = turn;
    const [{ after, isRevisit }] = pages.splice(0, 1);
    const { ids, next } = await ask(run, 'find_unsent', address.arn, after);
    const answers = ids.length ? await sendPage(run, address, ids, Math.min((sendUntil - Date.now()) / (turns.length + 1), TURN_MAX_MS)) : [];
    const count = (/** @type {string} */ wanted) => answers.filter(({ result }) => result === wanted).length;
    sent += count('sent');
    // Asking a destination that takes nothing again and again would only use up the time.
    if (!count('sent') && count('failed') > ENTRIES_MAX) continue;
    // Every page of groups gets a turn before any gets a second. Pages with nothing to send are not revisited, or each ten
    // messages of a long group would cost a scan of all blocked groups.
    if (next && !isRevisit) pages.unshift({ after: next, isRevisit: false });
    if (answers.length) pages.push({ after, isRevisit: true });
    if (pages.length) turns.push(turn);
  }
  const { parked, oldest_seconds } = await ask(run, 'outbox_backlog');
  if (!destinations.length && oldest_seconds > 0) {
    jsonLog()('warn', 'the outbox has unsent messages, but this function has no destinations; list their queue and topic ARNs in LAMBDA_INBOX_PUBLISH_TO');
  }
  return { sent, parked, oldest_seconds };
}

/** @type {(run: Run, address: Address, ids: string[], ms: number) => Promise<Answer[]>} */
async function sendPage(run, address, ids, ms) {
  const until = Date.now() + ms;
  const sender = { clients: { [address.service]: await clientOf(address) }, log: jsonLog() };
  await run('BEGIN ISOLATION LEVEL READ COMMITTED');
  const { answers } = await sendRows(sender, async (sql) => first(await run(sql)), { ids, transactions: [] }, until - ms / 10, until);
  await run('COMMIT');
  return answers;
}

module.exports = { sendUnsent };
