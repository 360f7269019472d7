// Requests to the server, and the forms of its answers.

import { grouped } from './words.mjs';

/**
 * @typedef {{exactly?: number, at_least?: number, about?: number}} Count
 * @typedef {{first: number, seconds: number, count: number}} Bars
 * @typedef {{name: string, is_read_only: boolean, shows_body: boolean, with_queue: string[], with_function: string[],
 *   may_have_other_queues: boolean, commands: Record<'calls' | 'parked' | 'relay', string>}} Setup
 *   `commands` have the options that reach this page's database.
 * @typedef {{consumer: string, source: string, message_id: string, transport_message_id: string, sent_at: string?,
 *   processed_at: string, status: string, layout: string}} Key
 * @typedef {{consumer: string, source: string?, message_id: string?, transport_message_id: string?, outcome: string, error: string}} Failure
 * @typedef {Failure & {failed_at: string, receive_count: number}} Try
 * @typedef {Failure & {tries: number, first_at: string, last_at: string, is_processed: boolean}} Failed
 * @typedef {{messages: Failed[], has_more: boolean, is_failure_log_used: boolean}} Failures
 * @typedef {{id: string, destination: string, status: string, published_at: string, due_at: string, done_at: string?, error: string?}} Fate
 * @typedef {{messages: Fate[], is_alone: boolean, is_cut: boolean}} Published
 * @typedef {{consumer: string, message_source: string, name: string, id: string, attempt: string, started_at: string, outcome: string}} Call
 * @typedef {{consumer: string, name: string, id: string, attempt: string, running_until: string?, message_id: string?,
 *   reason: string?}} BlockingCall
 * @typedef {{id: string, keys: Key[], failures: Try[], calls: Call[]?, outbox: Fate?, is_failure_log_used: boolean,
 *   keys_searched_back_to: string?, failures_searched_back_to: string?}} Explanation
 * @typedef {{id: string, consumer: string, status: string, source: string, message_id: string?, key: string?, reason: string,
 *   failures: number, first_failed_at: string, last_failed_at: string, is_abandoned: boolean}} ParkedRecord
 * @typedef {{now: string, counts: {consumer: string, status: string, count: Count}[], records: ParkedRecord[], has_more: boolean}} Parked
 * @typedef {{now: string, consumers: {consumer: string, newest_at: string}[], failures: {consumer: string, count: number}[],
 *   is_failure_log_used: boolean, outbox: {waiting: Count, parked: Count, oldest_at: string?}}} Status
 * @typedef {Record<'booked' | 'booked_by_time' | 'failed', Record<string, Count[]>>} Activity
 * @typedef {Record<string, (number | null)[]>} Metrics
 * @typedef {{name: string, is_fifo: boolean, waiting: number, hidden: number, dead: {name: string, count: number}?}} Queue
 * @typedef {{message_id: string, sent_at: number?}} Letter
 * @typedef {{message_id: string, original_ids?: string[], is_certain: boolean}} Match
 * @typedef {{letters_unseen?: number, letter?: Match?, other_letters?: Match[]}} Sought
 * @typedef {{id: string, destination: string, group: string?, status: string, error: string, behind: number}} Unsent
 * @typedef {{destination: string, waiting: number, parked: number, oldest_at: string}} Destination
 * @typedef {{findings: {severity: string, code: string, subject: string, seen: string, why: string, fix: string}[], not_checked: string[],
 *   errors: string[]}} Report
 */

// The token leaves the address at once, so the address can be shared. Other tabs of this browser find it in the storage.
const given = new URLSearchParams(location.search).get('token');
if (given) {
  history.replaceState(null, '', `/${location.hash}`);
}

/** @param {string?} secret @param {object} wish */
const post = (secret, wish) => fetch('api', { method: 'POST', headers: { authorization: `Bearer ${secret}` }, body: JSON.stringify(wish) });

/** A tab keeps its token. Otherwise an old tab would act on the database of a page that was started later. */
let token = localStorage.getItem('token');

/** A link with a wrong token must not replace the right one. */
export async function keepToken() {
  const answer = given && (await (await post(given, { ask: 'setup' })).json());
  if (given && !answer.error) localStorage.setItem('token', (token = given));
}

/** @param {{ask: string | object} | {preview: object} | {act: object}} wish @returns {Promise<any>} */
export async function send(wish) {
  const response = await post(token, wish).catch(() => {
    throw new Error('`inboxctl ui` is not responding. Start it again, and open the address that it prints');
  });
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.error);
  return answer;
}

/** @param {string | object} question */
export const ask = (question) => send({ ask: question });

/** For an answer that the rest of a view can do without. @param {string | object} question @returns {Promise<any>} */
export const tryToAsk = (question) => ask(question).catch((error) => error);

/**
 * Groups items as the dry run does, the most common reason first. Items with different `kind`s stay apart.
 * @template T @param {T[]} items @param {(item: T) => unknown[]} kind @param {(item: T) => string} error @returns {Promise<[string, T[]][]>}
 */
export async function byReason(items, kind, error) {
  /** @type {[string, T[]][]} */
  const groups = [];
  for (const same of grouped(items, (item) => JSON.stringify(kind(item)))) {
    /** @type {{text: string, members: number[]}[]} */
    const reasons = await ask({ reasons: same.map(error) });
    for (const { text, members } of reasons) groups.push([text, members.sort((a, b) => a - b).map((at) => same[at])]);
  }
  return groups.sort(([, a], [, b]) => b.length - a.length);
}

/** Is filled before the first view. @type {Setup} */
export const setup = {
  name: '',
  is_read_only: true,
  shows_body: false,
  with_queue: [],
  with_function: [],
  may_have_other_queues: false,
  commands: { calls: '', parked: '', relay: '' },
};
