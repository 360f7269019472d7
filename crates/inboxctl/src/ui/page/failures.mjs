// The view "Failures and dead letters", grouped by reason, the newest first.

import { bodyButton, noBodies, parkedButtons, redriveButton } from './action.mjs';
import { ask, setup, tryToAsk } from './api.mjs';
import { card, code, details, h, later, link, lookAgain, p, problem, quiet, row, sign, table } from './dom.mjs';
import { recordFate } from './story.mjs';
import { NO_LOG, OUTCOMES, WHO_LOGS, ago, common, counted, grouped, number, reasonOf, when } from './words.mjs';

/** @import {Failed, Failures, Letter, Parked, Queue} from './api.mjs' */

/** How many messages are listed below a reason. */
const LISTED = 50;

/** @param {string} first `letters` puts the dead letters first. */
export function failures(first) {
  const letters = setup.with_queue.map((consumer) =>
    later(`Reading the DLQ of ${consumer}…`, `The DLQ of ${consumer} could not be read`, () => deadLetters(consumer)),
  );
  const noQueue = quiet('To see DLQ messages, start the page with --queue CONSUMER=QUEUE.');
  const columns = [
    h('section', {}, h('h2', {}, 'Why messages failed'), later('Loading…', 'The failure log could not be read', reasons)),
    h('section', {}, h('h2', {}, 'DLQ messages'), letters.length ? letters : noQueue, later('', 'Parked records could not be read', parkedRecords)),
  ];
  return [row(h('h1', {}, 'Failures and DLQ messages'), lookAgain()), h('div', { class: 'columns' }, first === 'letters' ? columns.reverse() : columns)];
}

/** @param {string} count @param {string?} reason @param {import('./dom.mjs').Child} buttons */
const heading = (count, reason, buttons = null) =>
  row(h('h3', {}, sign('bad'), `${count}: `, reason === null ? 'the reason is not in the failure log, or is too old' : code(reason)), buttons);

/** @param {unknown[]} all */
const listTitle = (all) => (all.length > LISTED ? `The newest ${LISTED}` : 'Which ones');

/** @param {Failed} it */
const sameReason = (it) => JSON.stringify([it.consumer, it.outcome, reasonOf(it.error)]);

async function reasons() {
  /** @type {Failures} */
  const { messages, has_more, is_failure_log_used } = await ask({ failures: {} });
  if (!is_failure_log_used) return card('unknown', NO_LOG);
  // The database reads no more than 10,000 tries.
  const isCut = has_more || messages.reduce((sum, it) => sum + it.tries, 0) >= 10_000;
  /** @param {Failed[]} same */
  const reason = (same) => {
    const [last] = same;
    const first = same.map((it) => it.first_at).sort()[0];
    const rows = same.slice(0, LISTED).map((it) => {
      const id = it.message_id ?? it.transport_message_id;
      return [id === null ? 'without an id' : link(id), [code(it.error), quiet(`${counted(it.tries, 'attempt', 'attempts')}, the last on ${when(it.last_at)}`)]];
    });
    return card(
      'bad',
      heading(`${counted(same.length, 'message')}${isCut ? ' or more' : ''} of ${last.consumer}`, common(same.map((it) => it.error))),
      p('Since ', h('strong', {}, when(first)), isCut && ' or earlier', `. The last failed on ${when(last.last_at)}, ${ago(last.last_at)}.`),
      OUTCOMES[last.outcome] && quiet(OUTCOMES[last.outcome]),
      details(sameReason(last), listTitle(same), table(['Message', 'Reason'], rows)),
    );
  };
  return [
    grouped(messages, sameReason).map(reason),
    quiet(
      isCut && `These are the newest ${number(messages.length)} messages that failed. `,
      'Each message counts under the reason of its last failed attempt. It may have been processed since: open it to check. ',
      WHO_LOGS,
    ),
  ];
}

async function parkedRecords() {
  /** @type {Parked | Error} */
  const glance = await tryToAsk({ glance: {} });
  if (glance instanceof Error) return quiet(`Parked records could not be read: ${glance.message}`);
  if (glance.counts.length === 0) return null;
  /** @type {Parked} */
  const { records, has_more, now } = await ask('parked');
  records.sort((a, b) => b.last_failed_at.localeCompare(a.last_failed_at));
  const groups = grouped(records, (it) => JSON.stringify([it.consumer, it.status, it.is_abandoned, reasonOf(it.reason)])).map((same) => {
    const [last] = same;
    const rows = same.map((it) => [link(it.key ?? it.message_id ?? it.id), code(it.source), when(it.last_failed_at), bodyButton({ parked_body: { id: it.id } })]);
    return card(
      'bad',
      heading(`${counted(same.length, `${last.status} record`)} of ${last.consumer}`, common(same.map((it) => it.reason)), parkedButtons(same, now)),
      quiet(recordFate(last)),
      details(last.id, 'Which ones', table(['Record', 'Source', 'Last attempt', ''], rows)),
    );
  });
  return [h('h2', {}, 'Stream and broker records'), groups, has_more && quiet('These are the oldest 100. To see more, run `inboxctl parked list` with a higher --limit.')];
}

/** @param {string} consumer */
async function deadLetters(consumer) {
  /** @type {Queue} */
  const { name, dead, is_fifo } = await ask({ queue: { consumer } });
  if (!dead) return card('bad', sign('bad'), 'The queue ', code(name), ' has no dead-letter queue, so messages that keep failing eventually expire. If it is a dead-letter queue itself, --queue must name the queue that feeds it.');
  /** @type {[Letter[], Failures | Error]} */
  const [letters, failures] = await Promise.all([ask({ letters: { consumer } }), tryToAsk({ failures: { consumer } })]);
  if (letters.length + dead.count === 0) return card('good', sign('good'), `${consumer} has no DLQ messages.`);
  const failed = new Map(failures instanceof Error ? [] : failures.messages.map((it) => [it.transport_message_id, it]));
  const all = letters.map((letter) => ({ ...letter, failure: failed.get(letter.message_id) }));
  const time = (/** @type {typeof all[0]} */ it) => (it.failure ? Date.parse(it.failure.last_at) : (it.sent_at ?? 0));
  all.sort((a, b) => time(b) - time(a));
  const groups = grouped(all, (it) => (it.failure ? sameReason(it.failure) : '')).map((same) => {
    const [{ failure }, ids] = [same[0], same.map((it) => it.message_id)];
    const rows = same.slice(0, LISTED).map((it) => [
      link(it.failure?.message_id ?? it.message_id),
      [it.failure && code(it.failure.error), it.sent_at !== null && quiet(`sent on ${when(it.sent_at)}`)],
      row(!is_fifo && redriveButton('Send back', consumer, [it.message_id]), bodyButton({ letter_body: { consumer, id: it.message_id } })),
    ]);
    return card(
      'bad',
      heading(counted(same.length, 'message'), failure ? common(same.map((it) => it.failure?.error ?? '')) : null, !is_fifo && redriveButton(`Send ${number(same.length)} back`, consumer, ids)),
      !failure && is_fifo && quiet('On a FIFO queue, messages also move to the DLQ if they wait behind one that fails.'),
      failure && quiet(`The last one failed ${ago(failure.last_at)}. `, OUTCOMES[failure.outcome]),
      details(same[0].message_id, listTitle(same), table(['Message', 'Reason', ''], rows)),
    );
  });
  const isAll = letters.length >= dead.count;
  return [
    row(
      h('h3', {}, `${consumer} has ${counted(Math.max(dead.count, letters.length), 'DLQ message')} in `, code(dead.name)),
      (groups.length > 1 || !isAll || is_fifo) && redriveButton('Send all back', consumer, null),
    ),
    quiet(
      'SQS no longer retries these messages. The buttons first check if it is safe to send them back, and change nothing before you confirm.',
      is_fifo && ' They are all sent back together, which keeps their order.',
      !isAll && ` ${number(letters.length)} are listed. The others are beyond the first 500, in flight or from another queue, or the SQS count is out of date.`,
    ),
    failures instanceof Error && problem('Their reasons could not be read', failures),
    groups,
    noBodies(),
  ];
}
