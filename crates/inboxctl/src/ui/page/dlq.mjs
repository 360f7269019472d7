// Searches a consumer's DLQ for a message. A timeout or a crash leaves no trace in the database, so only this can show that it failed.

import { bodyButton, noBodies, redriveButton } from './action.mjs';
import { ask } from './api.mjs';
import { code, link, p, problem, quiet, row, verdict } from './dom.mjs';
import { extendStory, idsOf } from './search.mjs';
import { counted } from './words.mjs';

/**
 * @import {Match, Queue, Sought} from './api.mjs'
 * @import {Child} from './dom.mjs'
 * @import {Story} from './search.mjs'
 * @typedef {{card?: HTMLElement, note?: Child}} DlqResult It has a `card` if the search has found something.
 */

/** A short ID, such as 7, can appear in many bodies. */
const LISTED = 10;

/** Also adds to `story` what the database has under the other IDs of the copies. @param {string} consumer @param {Story} story @returns {Promise<DlqResult>} */
export async function searchDlq(consumer, story) {
  /** @type {Queue} */
  const queue = await ask({ queue: { consumer } });
  /** @type {Sought} */
  const { letter, other_letters = [], letters_unseen } = queue.dead?.count ? await ask({ letter: { consumer, ids: idsOf(story) } }) : {};
  const matches = letter ? [letter, ...other_letters] : [];
  const copies = matches.filter((match) => match.is_certain);
  const ids = copies.flatMap((copy) => [copy.message_id, ...(copy.original_ids ?? [])]);
  const error = ids.length > 0 && (await extendStory(story, ids).catch((error) => problem('Its other IDs were not searched', error)));
  const isProcessed = story.keys.some((key) => key.consumer === consumer);
  const unseen = letters_unseen ? `${counted(letters_unseen, 'message')} in the DLQ of ${consumer} could not be searched. ` : '';
  if (letter) {
    const card = copies.length > 0 ? copiesCard(consumer, queue, copies, story) : mentionsCard(consumer, queue, matches, isProcessed);
    return { card, note: [unseen && quiet(unseen), error || null] };
  }
  const absent = queue.dead ? `It is not in the DLQ of ${consumer} (${queue.dead.name}). ` : `The queue of ${consumer} has no DLQ. `;
  const backlog = queue.waiting + queue.hidden;
  const mayWait = !isProcessed && backlog > 0 && `It may still be in the queue ${queue.name}, which has ${counted(backlog, 'message')}.`;
  return { note: quiet(unseen ? `${unseen}It is not among the others. ` : absent, mayWait) };
}

/** @param {string} consumer @param {Queue} queue @param {Match[]} copies @param {Story} story */
function copiesCard(consumer, { dead, is_fifo }, copies, { keys, failures, calls }) {
  const ids = copies.map((copy) => copy.message_id);
  const isKnown = [...keys, ...failures, ...(calls ?? [])].some((item) => item.consumer === consumer);
  return verdict(
    'bad',
    [`${ids.length > 1 ? `${ids.length} copies are` : 'It is'} in the DLQ of ${consumer}`],
    p('SQS has moved it to ', code(dead?.name ?? ''), '. It is not retried unless somebody sends it back.'),
    !isKnown &&
      p(
        'No failure was logged, which is usual after a timeout or a crash. It may have made calls, such as a charge. ',
        'If its key is in the body or an attribute, search for that key to see them.',
      ),
    ids.map((id) => row('MessageId', code(id), bodyButton({ letter_body: { consumer, id } }))),
    row(is_fifo ? redriveButton('Send all DLQ messages back', consumer, null) : redriveButton('Send back', consumer, ids)),
    noBodies(),
  );
}

/** Shows messages that only have the ID in their body or an attribute. @param {string} consumer @param {Queue} queue @param {Match[]} matches @param {boolean} isProcessed */
function mentionsCard(consumer, { is_fifo }, matches, isProcessed) {
  const ids = matches.slice(0, LISTED).map((match) => match.message_id);
  return verdict(
    isProcessed ? 'unknown' : 'bad',
    [`${counted(matches.length, 'message')} in the DLQ of ${consumer} ${matches.length > 1 ? 'contain' : 'contains'} its key or ID`],
    p(
      isProcessed
        ? `A match may be a duplicate of the message that ${consumer} has processed, or another message.`
        : 'A match may be this message, or another one that mentions it.',
      ' It is not retried unless somebody sends it back.',
    ),
    ids.map((id) =>
      row('MessageId', link(id), !is_fifo && redriveButton('Send back', consumer, [id]), bodyButton({ letter_body: { consumer, id } })),
    ),
    matches.length > LISTED && quiet(`These are the oldest ${LISTED}.`),
    is_fifo && row(redriveButton('Send all DLQ messages back', consumer, null)),
    noBodies(),
  );
}
