// The view "A message": the answer first, then the story.

import { actionButton, bodyButton, noBodies, outboxButtons, parkedButtons, redriveButton } from './action.mjs';
import { ask, setup, tryToAsk } from './api.mjs';
import { button, card, code, details, draw, h, later, link, lookAgain, p, problem, quiet, row, sign } from './dom.mjs';
import { askedInstead, examples } from './examples.mjs';
import { outboxFate, recordFate, timeline } from './story.mjs';
import { NO_LOG, OUTCOMES, counted, grouped, nameOf, when } from './words.mjs';

/**
 * @import {Explanation, Key, Parked, Published, Queue, Sought, Try} from './api.mjs'
 * @import {Children, Tone} from './dom.mjs'
 */

/** How long each table is searched for what no index finds: at first, and if somebody asks for more. */
const [FIRST_SECONDS, MORE_SECONDS] = [1, 30];

const NOT_FOUND = 'No processed message and no failure has exactly this id. The message may still be in the queue, or have another id. Old keys are pruned, too.';

/** @param {string} id */
export function message(id) {
  const heading = h('h1', {}, id ? ['What happened to ', code(id)] : 'What happened to a message?');
  if (!id) return [heading, p('Type its key, such as an order number, its SQS MessageId or its id in the outbox into the search field.'), examples('')];
  const box = h('div');
  /** @param {number} seconds */
  const search = (seconds) => draw(box, later('Searching…', 'The search failed', () => answer(id, seconds, () => search(MORE_SECONDS))));
  search(FIRST_SECONDS);
  const copy = async (/** @type {HTMLElement} */ self) => {
    await navigator.clipboard.writeText(location.href);
    self.textContent = 'Link copied';
  };
  const asked = askedInstead.get(id);
  askedInstead.delete(id);
  const note = asked && card('unknown', 'Nothing has exactly the id ', code(asked), '. This key is similar, so check that it is the one you meant.');
  return [row(heading, lookAgain(), button('Copy link', copy, { title: 'The link contains no token. It works for a colleague who runs this page too.' })), note, box];
}

/** @param {Tone} tone @param {Children} title @param {Children} children */
const verdict = (tone, title, ...children) => h('div', { class: `card verdict ${tone}` }, h('h2', {}, sign(tone), title), children);

/** One consumer can have the same id from several sources. Those are different messages. @param {Key | Try} it */
const placeOf = (it) => JSON.stringify([it.consumer, it.source ?? 'sqs']);

/** @param {string} id @param {number} seconds @param {() => void} searchFurther */
async function answer(id, seconds, searchFurther) {
  /** @type {[Explanation, Parked | Error]} */
  const [found, glance] = await Promise.all([ask({ explain: { id, seconds } }), tryToAsk({ glance: { id } })]);
  // The search ends at the first table that has a key. Another consumer may have its key in the other table.
  for (const consumer of new Set(found.keys.length ? found.failures.map((it) => it.consumer) : [])) {
    if (found.keys.some((key) => key.consumer === consumer)) continue;
    /** @type {Explanation} */
    const more = await ask({ explain: { id: found.keys[0].message_id, consumer, seconds } });
    found.keys.push(...more.keys);
    found.keys_searched_back_to ??= more.keys_searched_back_to;
  }
  /** @type {(Published | Error)[]} */
  const published = [];
  for (const key of found.keys) published.push(await tryToAsk({ overview: { published: key } }));
  const parked = glance instanceof Error ? { records: [], now: '' } : glance;
  // The note that its batch has begun may outlive a record's booking.
  const isBooked = (/** @type {import('./api.mjs').ParkedRecord} */ it) => found.keys.some((key) => key.consumer === it.consumer && key.message_id === it.key);
  parked.records = parked.records.filter((it) => it.status !== 'failing' || it.failures > 0 || !isBooked(it));
  const booked = new Set(found.keys.map(placeOf));
  // If the key was booked after a refusal, it had been forgotten, and the refused message may be the one that has it now.
  const isOutdated = (/** @type {Try} */ it) => found.keys.some((key) => placeOf(key) === placeOf(it) && key.processed_at > it.failed_at);
  const refused = found.failures.filter((it) => it.outcome === 'mismatch' && !isOutdated(it));
  const isBookedLater = (/** @type {Try} */ it) => it.message_id === null && found.keys.some((key) => key.consumer === it.consumer);
  const failed = grouped(found.failures.filter((it) => !booked.has(placeOf(it)) && !isBookedLater(it)), placeOf);
  const isKnown = found.keys.length + found.failures.length + parked.records.length > 0 || found.outbox !== null;
  const reached = [found.keys_searched_back_to, found.failures_searched_back_to].filter((it) => it !== null).sort().pop();
  const failing = [...new Set([...failed.flat(), ...refused].map((it) => it.consumer))];
  // If it has failed or was booked, we know whose message it is.
  const suspects = failing.length || found.keys.length ? failing : setup.with_queue;
  const title = `${found.calls?.length ? 'Key not' : 'Not'} found${found.keys_searched_back_to ? ' so far' : ''}`;
  const notFound = !isKnown && verdict('unknown', [title], p(NOT_FOUND), examples(id));
  /** @param {string} consumer */
  const whereItIs = (consumer) =>
    setup.with_queue.includes(consumer)
      ? amongLetters(consumer, id, notFound)
      : quiet(`This page cannot see whether it is still being retried or is in the DLQ. For that, start it with --queue ${consumer}=QUEUE.`);
  return [
    grouped(refused, (it) => `${placeOf(it)} ${it.transport_message_id}`).map(([it]) =>
      verdict('bad', [`Refused by ${it.consumer} on ${when(it.failed_at)}`], p('The message ', code(it.transport_message_id ?? id), ' was not processed. ', OUTCOMES.mismatch)),
    ),
    found.keys.map((key) => bookedCard(key, id, refused.length === 0)),
    failed.map((tries) => failedCard(tries, found.keys_searched_back_to !== null)),
    parked.records.map((it) =>
      verdict('bad', [`Not processed by ${it.consumer}`], p(recordFate(it)), p(code(it.reason)),
        row(parkedButtons([it], parked.now), bodyButton({ parked_body: { id: it.id } }))),
    ),
    found.outbox && outboxCard(found.outbox),
    notFound,
    reached && card('unknown', row(`The search timed out after going back to ${when(reached)}.`, button('Search further back', searchFurther))),
    found.outbox?.done_at !== null && parked.records.length === 0 && suspects.map(whereItIs),
    (isKnown || Boolean(found.calls?.length)) && card('', timeline(found, published, parked.records)),
    !found.calls && quiet("Calls of once are not shown: that needs the prune's database role, or an operate function of this release."),
    glance instanceof Error && problem('Parked records were not searched', glance),
    !found.is_failure_log_used && quiet(NO_LOG),
    !isKnown && setup.with_queue.length === 0 && quiet('The DLQ was not searched: start the page with --queue CONSUMER=QUEUE.'),
    found.keys.length > 0 && quiet('Skipped duplicates are not recorded, so they are not in the timeline.'),
  ];
}

/** @param {Key} key @param {string} id @param {boolean} isOwn Not so if the key may be another message's. */
function bookedCard(key, id, isOwn) {
  const { consumer, source, message_id } = key;
  const isIgnored = key.status === 'ignored';
  const forget = isOwn && actionButton('Forget the key', 'Forget this key?', { forget: { consumer, source, key: message_id } });
  return verdict(
    isIgnored ? 'unknown' : 'good',
    [`${isIgnored ? 'Ignored on purpose' : 'Processed'} by ${consumer} on ${when(key.processed_at)}`],
    p(message_id !== id && ['Its key is ', code(message_id), '. '], 'If it is redelivered, it is skipped.'),
    forget && details(placeOf(key), 'If it has to be processed a second time', row(forget)),
  );
}

/** @param {Try[]} tries The newest first. @param {boolean} isSearchCut */
function failedCard(tries, isSearchCut) {
  const [last] = tries;
  const hasNoKey = last.message_id === null;
  return verdict(
    'bad',
    [`${isSearchCut || hasNoKey ? 'No key found in' : 'Not processed by'} ${last.consumer}`],
    p(`${counted(tries.length, 'attempt', 'attempts')} failed, the last on ${when(last.failed_at)}: `, code(last.error)),
    hasNoKey && p('It failed before its key was known. If it was sent again and processed, only a search for its key finds that.'),
    quiet(OUTCOMES[last.outcome], ' A processed message would not appear here if its key was forgotten or pruned since.'),
  );
}

/** @param {import('./api.mjs').Fate} fate */
function outboxCard(fate) {
  const [tone, text] = outboxFate(fate);
  const isStuck = fate.done_at === null && fate.error !== null;
  return verdict(tone, [`For ${nameOf(fate.destination)}: ${text}`], isStuck && [p(code(fate.error ?? '')), row(outboxButtons(fate.id))]);
}

/** Each search takes seconds, and a browser has few connections. So they take turns. @type {Promise<unknown>} */
let turn = Promise.resolve();

/** @param {string} consumer @param {string} id @param {HTMLElement | false} notFound */
function amongLetters(consumer, id, notFound) {
  /** @type {HTMLElement} */
  const box = later(`Searching the DLQ of ${consumer}…`, `The DLQ of ${consumer} was not searched`, async () => {
    /** @type {Queue} */
    const { name, dead, waiting, hidden, is_fifo } = await ask({ queue: { consumer } });
    /** @type {Promise<Sought>} */
    const search = turn.then(() => (dead?.count && box.isConnected ? ask({ letter: { consumer, id } }) : {}));
    turn = search.catch(() => null);
    const { letter, other_letters = [], letters_unseen } = await search;
    if (letter && !letter.is_certain) {
      return card('unknown', `A message in the DLQ of ${consumer} contains this id, but may be a different message: `, link(letter.message_id));
    }
    if (letter) {
      if (notFound) notFound.remove();
      const ids = [letter, ...other_letters].filter((it) => it.is_certain).map((it) => it.message_id);
      const back = is_fifo ? redriveButton('Send all DLQ messages back', consumer, null) : redriveButton('Send back', consumer, ids);
      const copies = ids.map((id) => row('MessageId', code(id), bodyButton({ letter_body: { consumer, id } })));
      const text = p('SQS has moved it to ', code(dead?.name ?? ''), '. It is not retried unless somebody sends it back.');
      return verdict('bad', [`${ids.length > 1 ? `${ids.length} copies are` : 'It is'} in the DLQ of ${consumer}`], text, copies, row(back), noBodies());
    }
    return quiet(
      letters_unseen ? `It is not among the visible DLQ messages of ${consumer}, but ${letters_unseen} are hidden. ` : `It is not in the DLQ of ${consumer}. `,
      waiting + hidden > 0 && `${notFound ? 'If it was sent, it' : 'It'} may still be in the queue ${name}, which has ${counted(waiting + hidden, 'message')}.`,
    );
  });
  return box;
}
