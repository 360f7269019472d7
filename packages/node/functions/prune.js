'use strict';

// Deletes old keys, failures and sent messages in small steps. The SQL function prune decides what is old.

const { ask } = require('./ask');

/** @import { Run } from './connection.js' */
/** @import { PruneAnswer } from './index.js' */
/** @import { PruneSettings } from './settings.js' */

/** @typedef {{ rows: number, next: string | null, stopped: PruneAnswer['stopped'] }} Step */

const STEP_ROWS = 1000;

/** The rest after each step, which leaves the disk to the consumers. */
const REST_MS = 10;

/** The time that we keep for the last step and the figures, at most. */
const RESERVE_MAX_MS = 5000;

/**
 * A dry run only counts. `figures` is the answer of the SQL function prune_figures, together with that of check_prune.
 * @type {(run: Run, settings: PruneSettings, isDryRun: boolean, until: number) => Promise<{ answer: PruneAnswer, figures: any }>}
 */
async function prune(run, settings, isDryRun, until) {
  const beginUntil = until - Math.min((until - Date.now()) / 3, RESERVE_MAX_MS);
  const { rows, stopped } = await deleteOld(run, settings, isDryRun ? 0 : STEP_ROWS, beginUntil).catch((error) => {
    if (error.code !== '22023' || settings.retention >= settings.sourceRetention) throw error;
    throw Object.assign(new Error(retentionTooShort(settings)), { code: error.code });
  });
  const figures = await ask(run, 'prune_figures', settings.consumers);
  const wrongName = isDryRun ? null : await checkNames(run, settings);
  const timeOrdered = figures.time_ordered?.oldest_seconds ?? null;
  const ages = [figures.oldest_seconds, timeOrdered].filter((age) => age !== null);
  const answer = {
    rows,
    finished: !stopped && timeOrdered === null,
    stopped,
    dry_run: isDryRun,
    ...(isDryRun && { retention_seconds: settings.retention }),
    oldest_seconds: ages.length ? Math.max(...ages) : null,
    consumers_with_keys: settings.consumers.filter((name) => presentIn(figures).includes(name)),
    warnings: warningsOf(settings, figures, wrongName?.warning),
  };
  return { answer, figures: { ...figures, ...wrongName } };
}

/** @type {(run: Run, settings: PruneSettings) => Promise<{ warning: string, records: object } | null>} */
function checkNames(run, { consumers }) {
  return ask(run, 'check_prune', consumers, process.env.AWS_LAMBDA_FUNCTION_NAME ?? null).catch((error) => {
    // Another prune holds a lock.
    if (error.code !== '55P03') throw error;
    return null;
  });
}

/**
 * The tables take turns, so that a backlog in one does not let the others grow. Keys go first, so a refused retention deletes nothing.
 * @type {(run: Run, settings: PruneSettings, rowsMax: number, beginUntil: number) => Promise<Omit<Step, 'next'>>}
 */
async function deleteOld(run, { consumers, retention, sourceRetention, failureRetention, outboxRetention }, rowsMax, beginUntil) {
  /** @type {{ call: [string, ...any[]], after?: string }[]} */
  const turns = [
    { call: ['prune', consumers, interval(retention), interval(sourceRetention)] },
    { call: ['prune_log', 'inbox_failure', interval(failureRetention), consumers] },
    { call: ['prune_log', 'outbox', interval(outboxRetention), null] },
  ];
  let [rows, stopped] = [0, /** @type {Step['stopped']} */ (null)];
  for (let turn; (turn = turns.shift()); ) {
    if (Date.now() >= beginUntil) return { rows, stopped: 'deadline' };
    const { call, after = null } = turn;
    const [name, ...values] = call;
    const step = await ask(run, name, ...values, rowsMax, after).catch(unlessLocked);
    rows += step.rows;
    stopped = step.stopped ?? stopped;
    if (step.stopped === 'another_runner') break;
    if (!step.next) continue;
    turns.push({ call, after: step.next });
    await sleep(REST_MS);
  }
  return { rows, stopped };
}

/** Replaces the SQL function's error message, which cannot name the setting. @param {PruneSettings} settings */
function retentionTooShort({ sourceRetention }) {
  const days = Math.ceil(sourceRetention / 86_400);
  return (
    'the retention is shorter than the source retention, so a redelivered message could be processed twice; ' +
    `increase LAMBDA_INBOX_RETENTION to keep keys for ${days} ${days === 1 ? 'day' : 'days'} or more`
  );
}

/** @type {(error: any) => Step} */
function unlessLocked(error) {
  if (error.code !== '55P03') throw error;
  return { rows: 0, next: null, stopped: 'locked' };
}

/** @type {(figures: { consumers: { consumer: string }[] }) => string[]} */
const presentIn = (figures) => figures.consumers.map(({ consumer }) => consumer);

/** @type {(settings: PruneSettings, figures: any, wrongName?: string) => string[]} */
function warningsOf({ consumers }, figures, wrongName) {
  const warnings = wrongName ? [wrongName] : [];
  const present = presentIn(figures);
  const absent = consumers.filter((consumer) => !present.includes(consumer));
  const others = present.filter((consumer) => !consumers.includes(consumer));
  if (!wrongName && absent.length && others.length) {
    warnings.push(
      `there are no keys of ${absent.join(', ')}, but there are keys of ${others.slice(0, 10).join(', ')}; ` +
        'check that the prune and the handler use the same consumer name',
    );
  }
  if (figures.time_ordered) warnings.push('the table inbox_by_time is not pruned here; use the Rust prune function or `inboxctl prune`');
  return warnings;
}

/**
 * PostgreSQL 14 reads no more than 68 years as seconds.
 * @type {(seconds: number) => string}
 */
const interval = (seconds) => `${Math.floor(seconds / 86_400)} days ${seconds % 86_400} seconds`;

/** @type {(ms: number) => Promise<void>} */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

module.exports = { prune };
