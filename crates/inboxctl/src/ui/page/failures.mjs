// The view "Failures and dead letters", grouped by reason, the most common first.

import { bodyButton, noBodies, parkedButtons, redriveButton } from './action.mjs';
import { ask, byReason, setup, tryToAsk } from './api.mjs';
import { card, code, details, h, later, link, lookAgain, p, problem, quiet, row, sign, table } from './dom.mjs';
import { recordFate } from './story.mjs';
import { NO_LOG, OUTCOMES, WHO_LOGS, ago, counted, number, when } from './words.mjs';

/** @import {Failed, Failure, Failures, Letter, Parked, Queue} from './api.mjs' */

/** How many messages are listed below a reason. */
const LISTED = 50;

/** @param {string} first `letters` puts the dead letters first. */
export function failures(first) {
  const letters = setup.with_queue.length > 0 && later('Loading…', 'The queues could not be read', queues);
  const noQueue = quiet('To see DLQ messages, start the page with --queue CONSUMER=QUEUE.');
  const columns = [
    h('section', {}, h('h2', {}, 'Why messages failed'), later('Loading…', 'The failure log could not be read', reasons)),
    h('section', {}, h('h2', {}, 'DLQ messages'), letters || noQueue, later('', 'Parked records could not be read', parkedRecords)),
  ];
  return [row(h('h1', {}, 'Failures and DLQ messages'), lookAgain()), h('div', { class: 'columns' }, first === 'letters' ? columns.reverse() : columns)];
}

/** @param {string} count @param {import('./dom.mjs').Child} reason @param {import('./dom.mjs').Child} buttons */
const heading = (count, reason, buttons = null) => row(h('h3', {}, sign('bad'), `${count}: `, reason), buttons);

/** @param {unknown[]} all */
const listTitle = (all) => (all.length > LISTED ? `The newest ${LISTED}` : 'Which ones');

/**
 * A redrive changes the MessageId, so entries without a key may be one message, unless they were failing at the same time.
 * @param {Failed[]} entries
 */
function fewestMessages(entries) {
  const keyless = entries.filter((it) => it.message_id === null);
  const overlaps = keyless.map(({ first_at }) => keyless.filter((it) => it.first_at <= first_at && first_at <= it.last_at).length);
  return entries.length - keyless.length + Math.max(0, ...overlaps);
}

async function reasons() {
  /** @type {Failures} */
  const { messages, has_more, is_failure_log_used } = await ask('failures');
  if (!is_failure_log_used) return card('unknown', NO_LOG);
  // The database reads no more than 10,000 tries.
  const isCut = has_more || messages.reduce((sum, it) => sum + it.tries, 0) >= 10_000;
  const open = messages.filter((it) => !it.is_processed);
  /** @param {[string, Failed[]]} group */
  const reason = ([error, same]) => {
    const [last] = same;
    const count = fewestMessages(same);
    const first = same.map((it) => it.first_at).sort()[0];
    const rows = same.slice(0, LISTED).map((it) => {
      const id = it.message_id ?? it.transport_message_id;
      return [id === null ? 'without an id' : link(id), [code(it.error), quiet(`${counted(it.tries, 'attempt', 'attempts')}, the last on ${when(it.last_at)}`)]];
    });
    return card(
      'bad',
      heading(`${counted(count, 'message')}${isCut || count < same.length ? ' or more' : ''} of ${last.consumer}`, code(error)),
      count < same.length && quiet(`There are ${number(same.length)} MessageIds, but a message without a key is listed again after each redrive.`),
      p('Since ', h('strong', {}, when(first)), isCut && ' or earlier', `. The last failed on ${when(last.last_at)}, ${ago(last.last_at)}.`),
      OUTCOMES[last.outcome] && quiet(OUTCOMES[last.outcome]),
      details(`${last.consumer} ${last.outcome} ${error}`, listTitle(same), table(['Message', 'Reason'], rows)),
    );
  };
  return [
    (await byReason(open, (it) => [it.consumer, it.outcome], (it) => it.error)).map(reason),
    open.length < messages.length && card('good', sign('good'), `${counted(messages.length - open.length, 'message')} failed earlier, but succeeded later.`),
    quiet(
      isCut && `These are the newest ${number(messages.length)} messages that failed. `,
      'Each message counts under the reason of its last failed attempt. One that has no key, or whose key is in the time-ordered table, stays listed after it succeeds. ',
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
  const groups = (await byReason(records, (it) => [it.consumer, it.status, it.is_abandoned], (it) => it.reason)).map(([reason, same]) => {
    const [last] = same;
    const rows = same.map((it) => [link(it.key ?? it.message_id ?? it.id), code(it.source), when(it.last_failed_at), bodyButton({ parked_body: { id: it.id } })]);
    return card(
      'bad',
      heading(`${counted(same.length, `${last.status} record`)} of ${last.consumer}`, code(reason), parkedButtons(same, now)),
      quiet(recordFate(last)),
      details(last.id, 'Which ones', table(['Record', 'Source', 'Last attempt', ''], rows)),
    );
  });
  return [h('h2', {}, 'Stream and broker records'), groups, has_more && quiet('These are the oldest 100. To see more, run ', code(`${setup.commands.parked} list`), ' with a higher --limit.')];
}

/** The DLQs are read one at a time, so the fullest comes first. */
async function queues() {
  const all = await Promise.all(setup.with_queue.map(async (consumer) => ({ consumer, queue: await tryToAsk({ queue: { consumer } }) })));
  all.sort((a, b) => (b.queue.dead?.count ?? 0) - (a.queue.dead?.count ?? 0));
  return all.map(({ consumer, queue }) => later(`Reading the DLQ of ${consumer}…`, `The DLQ of ${consumer} could not be read`, () => deadLetters(consumer, queue)));
}

/** @param {string} consumer @param {Queue | Error} queue */
async function deadLetters(consumer, queue) {
  if (queue instanceof Error) throw queue;
  const { name, dead, is_fifo } = queue;
  if (!dead) return card('bad', sign('bad'), 'The queue ', code(name), ' has no dead-letter queue, so messages that keep failing eventually expire. If it is a dead-letter queue itself, --queue must name the queue that feeds it.');
  /** @type {{letters: Letter[], read: number}} */
  const { letters, read } = dead.count > 0 ? await ask({ letters: { consumer } }) : { letters: [], read: 0 };
  const isAll = read >= dead.count;
  if (isAll && letters.length === 0) return card('good', sign('good'), `${consumer} has no DLQ messages in `, code(dead.name), '.');
  /** @type {(Failure & {last_at: string})[] | Error} */
  const failures = await tryToAsk({ overview: { last_failures: letters.map((it) => it.message_id) } });
  const noReason = failures instanceof Error ? 'the reason could not be read' : 'the reason is not in the failure log';
  const failed = new Map(failures instanceof Error ? [] : failures.map((it) => [it.transport_message_id, it]));
  const all = letters.map((letter) => ({ ...letter, failure: failed.get(letter.message_id) }));
  const time = (/** @type {typeof all[0]} */ it) => (it.failure ? Date.parse(it.failure.last_at) : (it.sent_at ?? 0));
  all.sort((a, b) => time(b) - time(a));
  const groups = (await byReason(all, (it) => [it.failure?.outcome], (it) => it.failure?.error ?? '')).map(([error, same]) => {
    const [{ failure }, ids] = [same[0], same.map((it) => it.message_id)];
    const rows = same.slice(0, LISTED).map((it) => [
      link(it.failure?.message_id ?? it.message_id),
      [it.failure && code(it.failure.error), it.sent_at !== null && quiet(`sent on ${when(it.sent_at)}`)],
      row(!is_fifo && redriveButton('Send back', consumer, [it.message_id]), bodyButton({ letter_body: { consumer, id: it.message_id } })),
    ]);
    return card(
      'bad',
      heading(counted(same.length, 'message'), failure ? code(error) : noReason, !is_fifo && redriveButton(`Send ${number(same.length)} back`, consumer, ids)),
      !failure && is_fifo && quiet('On a FIFO queue, messages also move to the DLQ if they wait behind one that fails.'),
      failure && quiet(`The last one failed ${ago(failure.last_at)}. `, OUTCOMES[failure.outcome]),
      details(same[0].message_id, listTitle(same), table(['Message', 'Reason', ''], rows)),
    );
  });
  return [
    row(
      h('h3', {}, `${consumer} has ${isAll ? '' : 'at least '}${counted(letters.length, 'DLQ message')} in `, code(dead.name)),
      (groups.length > 1 || !isAll || is_fifo) && redriveButton('Send all back', consumer, null),
    ),
    quiet(
      'SQS no longer retries these messages. The buttons first check if it is safe to send them back, and change nothing before you confirm.',
      is_fifo && ' They are all sent back together, which keeps their order.',
      read > letters.length && ` The DLQ also has ${counted(read - letters.length, 'message')} from other queues.`,
      !isAll && ` SQS counts ${number(dead.count)} in total. The others are beyond the first 500, in flight or behind ten of their FIFO group, or the count is out of date.`,
    ),
    failures instanceof Error && problem('Their reasons could not be read', failures),
    groups,
    noBodies(),
  ];
}
