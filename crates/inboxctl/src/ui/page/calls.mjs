// Describes the calls of `once`, and how to resolve those that block their message.

import { setup } from './api.mjs';
import { code, h, link, p, quiet, verdict } from './dom.mjs';
import { placeOf } from './search.mjs';

/**
 * @import {BlockingCall, Call} from './api.mjs'
 * @import {Story} from './search.mjs'
 */

/** @type {Record<string, string>} */
export const CALL_OUTCOMES = { done: 'done', running: 'it may still be running', unknown: 'its outcome is unknown' };

/** Why a finished call blocks its message. @type {Record<string, string>} */
const REASONS = {
  changed: 'done, but a retry had a different request',
  wrote: "done, but it wrote in the message's transaction, and a retry would skip that write",
  skipped: 'done, but a retry did not reach it',
};

/** A message can make a thousand calls, and the timeline has them all. */
const LISTED = 10;

/** A call without its own ID is stored as `key:SCOPE#KEY`, and errors show only the key. @param {Call | BlockingCall} call */
export const callId = (call) => call.id.replace(/^key:[^#]*#/, '');

/** @param {Call | BlockingCall} call @param {string} status A key of `CALL_OUTCOMES` or `REASONS`. */
function describe(call, status) {
  const { consumer, name, attempt } = call;
  // In a stack with several operate functions, the consumer's name selects one. Valid names need no quotes.
  const command = (/** @type {string} */ rest) => h('pre', {}, `${setup.commands.calls} ${rest} --consumer ${consumer}`);
  return [
    p('The call ', code(name), ' for ', code(callId(call)), `: ${REASONS[status] ?? CALL_OUTCOMES[status]}.`),
    status === 'running' && quiet('It cannot be resolved yet. By default, that takes two minutes.'),
    status === 'unknown' && [
      quiet(
        "If the call has a check, the next delivery resolves it. Otherwise, look it up in the service. If the service has acted, record the call's result:",
      ),
      command(`done ${attempt} --result VALUE`),
      quiet(
        'Use --result-json unless the result is a string. If the service has certainly not acted, let the next delivery make the call:',
      ),
      command(`not-done ${attempt}`),
    ],
    status in REASONS && [
      quiet(
        status === 'skipped'
          ? 'Fix the handler, or let the message continue without the call. It may then make new calls, such as a second charge:'
          : 'Fix the handler, and then let the retry use the earlier result:',
      ),
      command(`accept ${attempt}`),
    ],
    (status === 'unknown' || status in REASONS) && quiet('Then send the message back if it is in the DLQ, or retry its parked record.'),
  ];
}

/** @param {Story} story */
const blockingCalls = ({ blocking }) => (blocking instanceof Error ? [] : blocking.calls);

/** Lists a message's calls, starting with those that need an operator. @param {Call[]} calls @param {Story} story */
export function callList(calls, story) {
  const reasons = new Map(blockingCalls(story).map((call) => [call.attempt, call.reason]));
  const items = calls.map((call) => ({ call, status: (call.outcome === 'done' && reasons.get(call.attempt)) || call.outcome }));
  items.sort((a, b) => Number(a.status === 'done') - Number(b.status === 'done'));
  const lines = items.slice(0, LISTED).map(({ call, status }) => h('li', {}, describe(call, status)));
  return calls.length > 0 && [h('ul', {}, lines), calls.length > LISTED && quiet('The timeline has the other calls.')];
}

/**
 * Returns a card for each unresolved call that no other card shows. Either the search was for the call's ID or attempt,
 * or its message has been processed without it.
 * @param {Story} story
 */
export function callCards(story) {
  const processed = new Set(story.keys.map(placeOf));
  const own = new Map(story.calls?.map((call) => [call.attempt, call]));
  const matches = blockingCalls(story).filter((call) => {
    const known = own.get(call.attempt);
    return known ? processed.has(placeOf(known)) : call.attempt === story.id.toLowerCase() || call.id === story.id;
  });
  return matches
    .slice(0, LISTED)
    .map((call) =>
      verdict(
        call.running_until ? 'unknown' : 'bad',
        [`A call of ${call.consumer} ${call.running_until ? 'has no result yet' : 'needs manual action'}`],
        call.message_id !== null && !own.has(call.attempt) && p('It was made by the message ', link(call.message_id), '.'),
        describe(call, call.running_until ? 'running' : (call.reason ?? 'unknown')),
      ),
    );
}
