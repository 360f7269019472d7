'use strict';

// One run of the prune. The SQL functions in migrations/08_prune_run.sql decide what to delete, and write the report.

const { ask } = require('./ask');

/** @import { Run } from './connection.js' */
/** @import { PruneAnswer } from './index.js' */
/** @import { PruneSettings } from './settings.js' */

const BATCH_ROWS = 5000;

/** A batch ends early if it takes this long, because deleting large results of `once` could exceed the role's statement timeout. */
const BATCH_MAX_MS = 1000;

/** The delay between two batches, which leaves I/O capacity for the consumers. */
const PAUSE_MS = 10;

/** The maximum time reserved for finishing the last batch, and for the report. */
const RESERVE_MAX_MS = 5000;

/**
 * Returns the handler's response, and the whole report of the SQL function end_prune. A dry run only counts.
 * @type {(run: Run, settings: PruneSettings, isDryRun: boolean, until: number) => Promise<{ answer: PruneAnswer, report: any }>}
 */
async function prune(run, settings, isDryRun, until) {
  const deadline = until - Math.min((until - Date.now()) / 3, RESERVE_MAX_MS);
  let state = await ask(run, 'begin_prune', settingsJson(settings, isDryRun));
  while (state.tasks.length && Date.now() < deadline) {
    state = await ask(run, 'prune_batch', JSON.stringify(state), Math.min(deadline - Date.now(), BATCH_MAX_MS) / 1000);
    if (state.tasks.length) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  const report = await ask(run, 'end_prune', JSON.stringify(state));
  return { answer: answerOf(settings, report), report };
}

/** @type {(settings: PruneSettings, isDryRun: boolean) => string} */
function settingsJson(settings, isDryRun) {
  return JSON.stringify({
    consumers: settings.consumers,
    retention: settings.retention,
    retention_per_consumer: settings.retentionPerConsumer,
    source_retention: settings.sourceRetention,
    failure_retention: settings.failureRetention,
    outbox_retention: settings.outboxRetention,
    batch_rows: BATCH_ROWS,
    dry_run: isDryRun,
    function_name: process.env.AWS_LAMBDA_FUNCTION_NAME,
  });
}

/** @type {(settings: PruneSettings, report: Required<PruneAnswer>) => PruneAnswer} */
function answerOf(settings, { rows, finished, stopped, dry_run, oldest_seconds, consumers, warnings }) {
  const consumers_with_keys = consumers.filter((entry) => entry.oldest_seconds !== null).map((entry) => entry.consumer);
  const answer = { rows, finished, stopped, dry_run, oldest_seconds, consumers_with_keys, warnings };
  if (!dry_run) return answer;
  // Include retention_seconds only if the consumers are listed by name and share one retention, because `inboxctl verify` assumes both.
  const hasOneRetention = !settings.consumers.includes('*') && !Object.keys(settings.retentionPerConsumer).length;
  return { ...answer, consumers, ...(hasOneRetention && { retention_seconds: settings.retention }) };
}

module.exports = { prune };
