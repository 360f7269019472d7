'use strict';

// The handler for a schedule: it prunes, then sends what is left in the outbox, and writes the metrics of both.

const { jsonLog } = require('../core/ground/log');
const { writeMetrics } = require('../core/batch/report');
const { connected, workUntil } = require('./connection');
const { prune } = require('./prune');
const { pruneSettings, warnOfOthers } = require('./settings');
const { sendUnsent } = require('./unsent');

/** @import { OutboxAnswer, PruneAnswer } from './index.js' */
/** @import { PruneSettings } from './settings.js' */

/** Sending ends before a schedule of one minute begins the next run. */
const SEND_MAX_MS = 50_000;

/**
 * See index.d.ts. The handler reads the variables, because it may share its file with a handler that does not have them.
 * @type {typeof import('./index.js').pruneHandler}
 */
function pruneHandler(options = {}) {
  return async (/** @type {any} */ event, context) => {
    const until = workUntil(context);
    const settings = pruneSettings(options);
    warnOfOthers();
    checkEvent(event);
    if (event?.dry_run) return (await connected(until, (run) => prune(run, settings, true, until))).answer;
    if (event?.relay) return { outbox: await sendAndReport(settings, until) };
    // Each part has its own connection and its own share of the time, so neither can keep the other from running.
    const [pruned] = await Promise.allSettled([pruneAndReport(settings, until - (until - Date.now()) / 3)]);
    const [sent] = await Promise.allSettled([sendAndReport(settings, until)]);
    if (pruned.status === 'fulfilled' && sent.status === 'fulfilled') return { ...pruned.value, outbox: sent.value };
    const failures = Object.entries({ 'the prune failed': pruned, 'the outbox was not sent': sent });
    throw new Error(failures.flatMap(([what, it]) => (it.status === 'rejected' ? `${what}: ${it.reason.message}` : [])).join('; and '));
  };
}

/**
 * Ignoring a longer retention, or a misspelt dry run, would delete more than was asked for. inboxctl also sends fields that are empty.
 * @type {(event: any) => void}
 */
function checkEvent(event) {
  if (typeof event !== 'object' || !event || Array.isArray(event) || ('detail-type' in event && 'source' in event)) return;
  const other = Object.keys(event).find((name) => !['dry_run', 'relay'].includes(name) && !['null', '{}'].includes(JSON.stringify(event[name])));
  if (other === undefined) return;
  throw new TypeError(
    `nothing was pruned, because this prune takes no "${other}" in its event, only dry_run and relay; ` +
      "remove the field, or change the function's environment variables",
  );
}

/** @type {(settings: PruneSettings, until: number) => Promise<PruneAnswer>} */
async function pruneAndReport(settings, until) {
  const began = Date.now();
  const { answer, report } = await connected(until, (run) => prune(run, settings, false, until));
  const { rows, finished, stopped, warnings } = answer;
  const [log, seconds] = [jsonLog(), (Date.now() - began) / 1000];
  for (const warning of warnings) log('warn', warning);
  if (finished) log('info', 'pruned', { rows, seconds });
  else log('warn', 'the prune did not finish; the next run continues', { rows, seconds, stopped });
  writeMetrics('prune', {
    rows,
    partitions_dropped: 0,
    oldest_key: answer.oldest_seconds ?? 0,
    rows_left: report.rows_left,
    finished: Number(finished && !report.wrong_name),
    oldest_transaction: report.oldest_transaction_seconds ?? 0,
    duration: seconds,
    // If the figures are missing, a 0 would end an alarm.
    ...(report.records && { parked_records: report.records.parked, oldest_waiting_record: report.records.oldest_seconds }),
  });
  return answer;
}

/** @type {(settings: PruneSettings, latest: number) => Promise<OutboxAnswer>} */
async function sendAndReport({ publishTo }, latest) {
  const until = Math.min(latest, Date.now() + SEND_MAX_MS);
  const answer = await connected(until, (run) => sendUnsent(run, publishTo, until));
  writeMetrics('outbox', { sent: answer.sent, parked: answer.parked, oldest: answer.oldest_seconds });
  return answer;
}

module.exports = { pruneHandler };
