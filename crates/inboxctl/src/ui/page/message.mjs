// The view "A message": the answer first, then the story.

import { actionButton, bodyButton, outboxButtons, parkedButtons } from './action.mjs';
import { setup } from './api.mjs';
import { callCards, callList } from './calls.mjs';
import { searchDlq } from './dlq.mjs';
import { button, card, code, details, draw, h, later, lookAgain, p, problem, quiet, row, verdict } from './dom.mjs';
import { askedInstead, examples } from './examples.mjs';
import { findStory, placeOf, processedAt } from './search.mjs';
import { outboxFate, recordFate, timeline } from './story.mjs';
import { NO_LOG, OUTCOMES, counted, grouped, nameOf, when } from './words.mjs';

/**
 * @import {Call, Key, ParkedRecord, Try} from './api.mjs'
 * @import {DlqResult} from './dlq.mjs'
 * @import {Story} from './search.mjs'
 */

/** How long each table is searched for what no index finds: at first, and if somebody asks for more. */
const [FIRST_SECONDS, MORE_SECONDS] = [1, 30];

const NOT_FOUND =
  'No processed message, failure or unresolved call has exactly this ID. The message may still be in the queue, or have another ID. Old keys are pruned, too.';

/** @param {string} id */
export function message(id) {
  const heading = h('h1', {}, id ? ['What happened to ', code(id)] : 'What happened to a message?');
  if (!id)
    return [
      heading,
      p('Type its key, such as an order number, its SQS MessageId or its id in the outbox into the search field.'),
      examples(''),
    ];
  const box = h('div');
  /** @param {number} seconds */
  const search = (seconds) =>
    draw(
      box,
      later('Searching…', 'The search failed', () => answer(id, seconds, () => search(MORE_SECONDS))),
    );
  search(FIRST_SECONDS);
  const copy = async (/** @type {HTMLElement} */ self) => {
    await navigator.clipboard.writeText(location.href);
    self.textContent = 'Link copied';
  };
  const asked = askedInstead.get(id);
  askedInstead.delete(id);
  const note =
    asked && card('unknown', 'Nothing has exactly the id ', code(asked), '. This key is similar, so check that it is the one you meant.');
  return [
    row(
      heading,
      lookAgain(),
      button('Copy link', copy, { title: 'The link contains no token. It works for a colleague who runs this page too.' }),
    ),
    note,
    box,
  ];
}

/** Shows the database's answer, and completes it as the DLQs are searched. @param {string} id @param {number} seconds @param {() => void} searchFurther */
async function answer(id, seconds, searchFurther) {
  const story = await findStory(id, seconds);
  const box = h('div');
  const hasFailed = (/** @type {string} */ consumer) => Number(story.failures.some((failure) => failure.consumer === consumer));
  const consumers = [...setup.with_queue].sort((a, b) => hasFailed(b) - hasFailed(a));
  /** @type {Map<string, DlqResult>} */
  const dlqs = new Map(
    consumers.map((name) => [name, { note: h('div', { 'aria-busy': 'true' }, quiet(`Searching the DLQ of ${name}…`)) }]),
  );
  /** @type {HTMLElement | undefined} */
  let notFound;
  const show = () => {
    const results = [...dlqs.values()];
    const cards = verdicts(story, results);
    const reached = [story.keys_searched_back_to, story.failures_searched_back_to]
      .filter((time) => time !== null)
      .sort()
      .pop();
    draw(
      box,
      cards.length > 0
        ? cards
        : (notFound ??= verdict('unknown', [story.keys_searched_back_to ? 'Not found so far' : 'Not found'], p(NOT_FOUND), examples(id))),
      reached &&
        card('unknown', row(`The search timed out after going back to ${when(reached)}.`, button('Search further back', searchFurther))),
      results.map((result) => result.note),
      unsearchedDlqs(story),
      timeline(story, parkedRecords(story)),
      caveats(story),
    );
  };
  // Each search takes seconds, and a browser has few connections, so they take turns.
  const searchAll = async () => {
    for (const consumer of consumers) {
      dlqs.set(
        consumer,
        await searchDlq(consumer, story).catch((error) => ({ note: problem(`The DLQ of ${consumer} was not searched`, error) })),
      );
      if (!box.isConnected) return;
      show();
    }
  };
  show();
  searchAll();
  return box;
}

/** The note that a record's batch has begun may remain after the record has been processed. @param {Story} story */
function parkedRecords({ parked, keys }) {
  const isProcessed = (/** @type {ParkedRecord} */ record) =>
    keys.some((key) => key.consumer === record.consumer && key.message_id === record.key);
  return parked instanceof Error
    ? []
    : parked.records.filter((record) => record.status !== 'failing' || record.failures > 0 || !isProcessed(record));
}

/** Returns the cards that say what has happened, with bad news first. @param {Story} story @param {DlqResult[]} dlqs */
function verdicts(story, dlqs) {
  const { id, keys, failures, calls, outbox, parked } = story;
  const processed = new Set(keys.map(placeOf));
  // If the key was stored after a refusal, it had been forgotten, and the refused message may be the one that has it now.
  const isOutdated = (/** @type {Try} */ failure) =>
    keys.some((key) => placeOf(key) === placeOf(failure) && key.processed_at > failure.failed_at);
  const refused = failures.filter((failure) => failure.outcome === 'mismatch' && !isOutdated(failure));
  const gotKeyLater = (/** @type {Try} */ failure) => failure.message_id === null && keys.some((key) => key.consumer === failure.consumer);
  const open = [...failures.filter((failure) => !gotKeyLater(failure)), ...(calls ?? [])].filter((item) => !processed.has(placeOf(item)));
  return [
    ...grouped(refused, (failure) => `${placeOf(failure)} ${failure.transport_message_id}`).map(([failure]) =>
      verdict(
        'bad',
        [`Refused by ${failure.consumer} on ${when(failure.failed_at)}`],
        p('The message ', code(failure.transport_message_id ?? id), ' was not processed. ', OUTCOMES.mismatch),
      ),
    ),
    ...grouped(open, placeOf).map((items) => unprocessedCard(items, story)),
    ...callCards(story),
    ...parkedRecords(story).map((record) =>
      verdict(
        'bad',
        [`Not processed by ${record.consumer}`],
        p(recordFate(record)),
        p(code(record.reason)),
        row(parkedButtons([record], parked instanceof Error ? '' : parked.now), bodyButton({ parked_body: { id: record.id } })),
      ),
    ),
    ...dlqs.flatMap((result) => result.card ?? []),
    ...keys.map((key) => processedCard(key, story, refused.length === 0)),
    ...(outbox ? [outboxCard(outbox)] : []),
  ];
}

/** The page knows no queues but those in its options, so it always says where it has not looked. @param {Story} story */
function unsearchedDlqs({ keys, failures, calls }) {
  const named = new Set([...failures, ...(calls ?? [])].map((item) => item.consumer));
  const unsearched = [...named].filter(
    (consumer) => !setup.with_queue.includes(consumer) && !keys.some((key) => key.consumer === consumer),
  );
  if (unsearched.length > 0) {
    return unsearched.map((consumer) =>
      quiet(`The DLQ of ${consumer} was not searched. For that, start the page with --queue ${consumer}=QUEUE.`),
    );
  }
  const which = setup.with_queue.length > 0 ? 'If another consumer receives it too, its DLQ was not searched' : 'No DLQ was searched';
  return quiet(`${which}. For that, start the page with --queue CONSUMER=QUEUE.`);
}

/** @param {Story} story */
const caveats = ({ keys, calls, blocking, parked, is_failure_log_used }) => [
  !calls && quiet("Calls of once are not shown: that needs the prune's database role, or an operate function of this release."),
  calls && blocking instanceof Error && problem('Calls that block a message were not searched', blocking),
  !(blocking instanceof Error) && blocking.has_more && quiet('Only the first 10,000 calls that block a message were searched.'),
  parked instanceof Error && problem('Parked records were not searched', parked),
  !is_failure_log_used && quiet(NO_LOG),
  keys.length > 0 && quiet('Skipped duplicates are not recorded, so they are not in the timeline.'),
];

/** @param {Key} key @param {Story} story @param {boolean} isOwn Not so if the key may be another message's. */
function processedCard(key, story, isOwn) {
  const { consumer, source, message_id } = key;
  const isIgnored = key.status === 'ignored';
  const forget = isOwn && actionButton('Forget the key', 'Forget this key?', { forget: { consumer, source, key: message_id } });
  return verdict(
    isIgnored ? 'unknown' : 'good',
    [`${isIgnored ? 'Ignored on purpose' : 'Processed'} by ${consumer} on ${when(processedAt(key, story))}`],
    p(message_id !== story.id && ['Its key is ', code(message_id), '. '], 'If it is redelivered, it is skipped.'),
    forget && details(placeOf(key), 'If it has to be processed a second time', row(forget)),
  );
}

/** @param {(Try | Call)[]} items One consumer's failures, newest first, and its calls. @param {Story} story */
function unprocessedCard(items, story) {
  const [{ consumer }] = items;
  const tries = items.filter((item) => 'failed_at' in item);
  const calls = items.filter((item) => 'attempt' in item);
  const last = tries.at(0);
  const hasNoKey = last?.message_id === null;
  const made = calls.length > 0 ? `, but ${counted(calls.length, 'call was', 'calls were')} made` : '';
  return verdict(
    'bad',
    [`${story.keys_searched_back_to || hasNoKey ? 'No key found in' : 'Not processed by'} ${consumer}${made}`],
    last
      ? p(`${counted(tries.length, 'attempt', 'attempts')} failed, the last on ${when(last.failed_at)}: `, code(last.error))
      : p('No failure was logged. The handler may still be running, may have timed out or crashed, or may have no failure log.'),
    callList(calls, story),
    hasNoKey &&
      p(
        'It failed before its key was known. If it was sent again and processed, only a search for its key finds that. ',
        'Attempts after a redrive appear once it is back in the DLQ, and only those since the last redrive.',
      ),
    quiet(
      last && OUTCOMES[last.outcome],
      !hasNoKey && ' A processed message also appears like this if its key was forgotten or pruned since.',
    ),
  );
}

/** @param {import('./api.mjs').Fate} fate */
function outboxCard(fate) {
  const [tone, text] = outboxFate(fate);
  const isStuck = fate.done_at === null && fate.error !== null;
  return verdict(tone, [`For ${nameOf(fate.destination)}: ${text}`], isStuck && [p(code(fate.error ?? '')), row(outboxButtons(fate.id))]);
}
