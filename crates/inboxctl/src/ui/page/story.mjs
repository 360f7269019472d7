// A message's timeline.

import { setup } from './api.mjs';
import { CALL_OUTCOMES, callId } from './calls.mjs';
import { card, code, h, link, p, problem, quiet, sign } from './dom.mjs';
import { processedAt } from './search.mjs';
import { counted, nameOf, when } from './words.mjs';

/**
 * @import {Fate, Key, ParkedRecord} from './api.mjs'
 * @import {Story} from './search.mjs'
 * @import {Children, Tone} from './dom.mjs'
 * @typedef {[time: string, tone: Tone, ...text: Children]} Step
 */

/** What the statuses of a parked record mean. @type {Record<string, string>} */
const STATUSES = {
  failing: 'It is failing. It is waiting to be redelivered, and will be parked or stored if it keeps failing.',
  abandoned: 'It was failing, and has not arrived for over an hour. Check that the mapping is enabled. If its source has discarded it, use `inboxctl parked retry` with its ID.',
  stored: "It is stored: it is retried automatically after its source's next batches, and its group waits behind it. If the record is invalid, run `inboxctl parked skip` to unblock the group.",
  parked: 'It is parked until you retry or drop it. Its group continues without it.',
  due: "It will be retried after its source's next batch.",
  running: 'It is being retried.',
};

/** @param {ParkedRecord} record */
export const recordFate = (record) => STATUSES[record.is_abandoned ? 'abandoned' : record.status].replace('inboxctl parked', () => setup.commands.parked);

/** @param {Fate} fate @returns {[Tone, string]} */
export function outboxFate({ status, done_at, due_at }) {
  if (status === 'sent' && done_at) return ['good', `sent on ${when(done_at)}`];
  if (status === 'skipped') return ['bad', 'never sent, because an operator skipped it'];
  if (status === 'parked') return ['bad', 'not sent, it needs manual action'];
  return ['unknown', `not sent yet, due on ${when(due_at)}`];
}

/** @param {string} text */
const title = (text) => h('strong', {}, text);

/** @param {Key} key @param {Story} story @returns {Step[]} */
function ofKey(key, story) {
  const time = processedAt(key, story);
  const published = story.published.get(key) ?? new Error('they were not read');
  const done = title(key.status === 'ignored' ? 'Ignored' : 'Processed');
  /** @type {Step} */
  const booked = [time, 'good', p(done, ` by ${key.consumer}`), quiet('under the MessageId ', code(key.transport_message_id))];
  if (published instanceof Error) {
    booked.push(problem('The messages that it published are not known', published));
    return [booked];
  }
  if (published.is_cut) booked.push(quiet('The outbox has been busy since. If the handler published a message late, it is missing here.'));
  /** @param {Fate} fate @returns {Step} */
  const sentOn = (fate) => {
    const [tone, text] = outboxFate(fate);
    return [
      fate.done_at ?? time, tone, p(title(fate.status === 'sent' ? 'Published' : 'To be published'), ` to ${nameOf(fate.destination)}`, fate.status !== 'sent' && `: ${text}`),
      quiet('as ', link(fate.id), !published.is_alone && '. It may belong to another message that was processed together with this one.'),
    ];
  };
  return [booked, ...published.messages.map(sentOn)];
}

/** @param {Fate} fate @returns {Step[]} */
function ofOutbox(fate) {
  const [tone, text] = outboxFate(fate);
  /** @type {Step} */
  const written = [fate.published_at, 'unknown', p(title('Put into the outbox'), ' for ', code(fate.destination))];
  return fate.done_at ? [written, [fate.done_at, tone, p(fate.status === 'sent' ? title('Sent') : [title('Skipped'), `: ${text}`])]] : [written];
}

/** @param {Story} story @param {ParkedRecord[]} parked */
export function timeline(story, parked) {
  const { keys, failures, calls, outbox } = story;
  // The time in a key that comes from an outbox is rounded.
  const sent = keys.flatMap((key) => (key.sent_at && key.source !== 'outbox' ? [key.sent_at] : []));
  /** @type {Step[]} */
  const steps = outbox ? ofOutbox(outbox) : [];
  for (const time of new Set(sent)) {
    // A key has the time of the delivery that was booked, which may be a later copy.
    const isCopy = failures.some((it) => it.failed_at < time && !keys.some((key) => key.transport_message_id === it.transport_message_id));
    steps.push([time, 'unknown', isCopy ? p(title('Sent again'), ', from the DLQ or by its producer') : p(title('Sent'), ' by its producer')]);
  }
  const tries = [...failures].reverse();
  for (const it of tries) {
    const isCopy = tries.find((first) => first.consumer === it.consumer)?.transport_message_id !== it.transport_message_id;
    const delivery = it.transport_message_id !== null && quiet(isCopy && 'after it was sent again, ', 'under the MessageId ', code(it.transport_message_id));
    steps.push([it.failed_at, 'bad', p(title(`Attempt ${it.receive_count} failed`), ` in ${it.consumer}: `, code(it.error)), delivery]);
  }
  for (const call of calls ?? []) {
    const made = p(title('Made the call'), ' ', code(call.name), ` in ${call.consumer}: ${CALL_OUTCOMES[call.outcome]}`);
    steps.push([call.started_at, call.outcome === 'done' ? 'good' : 'unknown', made, quiet('for ', code(callId(call)), ', attempt ', code(call.attempt))]);
  }
  for (const it of parked) {
    const what = it.failures ? `${counted(it.failures, 'attempt', 'attempts')} failed` : 'Waiting';
    steps.push([it.last_failed_at, 'bad', p(title(what), ` in ${it.consumer} since ${when(it.first_failed_at)}`)]);
  }
  steps.push(...keys.flatMap((key) => ofKey(key, story)));
  // The sort is stable, so a key stays behind a call with the same time.
  steps.sort(([a], [b]) => Date.parse(a) - Date.parse(b));
  /** @param {Step} step */
  const item = ([time, tone, ...text]) => h('li', {}, sign(tone), h('time', { datetime: time }, when(time)), h('div', {}, text));
  return steps.length > 0 && card('', h('ol', { class: 'timeline', 'aria-label': 'Timeline' }, steps.map(item)));
}
